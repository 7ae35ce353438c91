//! Lets a simulator take single steps with `node/core.rs`, the core of the native loop.
//!
//! `runtime/node/step/native_core.py` uses this. Nothing here touches a socket, a file or a clock.

use crate::execution::gil::Gil;
use crate::maintenance::engine::Engine;
use crate::node::core::{Core, Driver, Frames, Policy, State};
use crate::node::delivery;
use crate::python::delivery::Delivery;
use crate::python::node::Node;
use pyo3::prelude::*;
use pyo3::{PyTraverseError, PyVisit};
use std::time::Duration;

type Names = std::collections::HashSet<String>;

/// `NativePolicy` of `runtime/node/step/core.py`.
#[derive(FromPyObject)]
pub struct PythonPolicy {
    has_disk: bool,
    commits_series: bool,
    limit: usize,
    seconds: f64,
    recoverable: Names,
    outboxes: Names,
    votes: Names,
    configurations: Names,
    log_channels: Names,
    durable_channels: Names,
    command_steps: Vec<String>,
    signals: Vec<String>,
}

impl PythonPolicy {
    /// Return this policy, with indexes into the node's plan instead of names.
    pub fn of(self, node: &Node) -> PyResult<Policy> {
        let plan = &node.engine.plan;
        let tables =
            |names: &Names| plan.tables.iter().map(|one| names.contains(&one.name)).collect();
        let sends =
            |names: &Names| plan.sends.iter().map(|one| names.contains(&one.wire)).collect();
        let relations = |names: &[String]| -> PyResult<Vec<usize>> {
            names.iter().map(|name| node.relation(name)).collect()
        };
        Ok(Policy {
            has_disk: self.has_disk,
            commits_series: self.commits_series,
            limit: self.limit,
            time_limit: Duration::from_secs_f64(self.seconds),
            recoverable: tables(&self.recoverable),
            outboxes: tables(&self.outboxes),
            votes: tables(&self.votes),
            configurations: tables(&self.configurations),
            of_logs: sends(&self.log_channels),
            durable: sends(&self.durable_channels),
            command_steps: relations(&self.command_steps)?,
            signals: relations(&self.signals)?,
        })
    }
}

pub fn named(engine: &Engine, frames: Frames) -> Vec<(Option<String>, Vec<u8>)> {
    frames.into_iter().map(|(to, body)| (engine.interner.string(to), body)).collect()
}

/// A driver that collects the early frames instead of sending them. It asks Python for `has_called`
/// and `knows`.
struct CollectingDriver<'a> {
    gil: &'a Gil<'a>,
    python: &'a Py<PyAny>,
    delivery: &'a mut delivery::Delivery,
    sent: Frames,
    error: Option<PyErr>,
}

impl CollectingDriver<'_> {
    fn ask(&mut self, question: impl FnOnce(&Bound<PyAny>) -> PyResult<bool>) -> bool {
        let answer = self.gil.with(|py| question(self.python.bind(py)));
        answer.map_err(|error| self.error = Some(error)).unwrap_or_default()
    }
}

impl Driver for CollectingDriver<'_> {
    fn send(&mut self, _: &mut Engine, mut frames: Frames) {
        self.sent.append(&mut frames);
    }

    fn has_called(&mut self) -> bool {
        self.gil.was_used() && self.ask(|python| python.call_method0("has_called")?.extract())
    }

    fn knows(&mut self, node: &str) -> bool {
        self.ask(|python| python.call_method1("knows", (node,))?.extract())
    }

    fn delivery(&mut self) -> &mut delivery::Delivery {
        self.delivery
    }
}

#[pyclass]
pub struct NativeCore {
    node: Py<Node>,
    delivery: Py<Delivery>,
    policy: Policy,
}

#[pymethods]
impl NativeCore {
    #[new]
    fn new(node: Bound<'_, Node>, delivery: Py<Delivery>, given: PythonPolicy) -> PyResult<Self> {
        let policy = given.of(&node.borrow())?;
        Ok(NativeCore { node: node.unbind(), delivery, policy })
    }

    fn __traverse__(&self, visit: PyVisit<'_>) -> Result<(), PyTraverseError> {
        visit.call(&self.node)?;
        visit.call(&self.delivery)
    }

    /// Take a series of ticks, and return the fields of a `Step`.
    ///
    /// Return `None`, and do nothing, if a message waits that only Python can read.
    fn step<'py>(
        &self,
        python: &Bound<'py, PyAny>,
        now: f64,
        flags: (bool, bool, bool),
    ) -> PyResult<Option<Bound<'py, PyAny>>> {
        let py = python.py();
        let mut node = self.node.bind(py).try_borrow_mut()?;
        let delivery = &mut self.delivery.bind(py).try_borrow_mut()?.0;
        let Node { engine, post, .. } = &mut *node;
        if !delivery.can_read_all(engine) {
            return Ok(None);
        }
        let (must_sync, unsynced, has_voted) = flags;
        let mut state = State { must_sync, unsynced, has_voted, ..State::default() };
        let (gil, python, policy) = (&Gil::new(py), python.as_unbound(), &self.policy);
        let mut driver = CollectingDriver { gil, python, delivery, sent: Vec::new(), error: None };
        let mut core =
            Core { policy, state: &mut state, engine, post, gil, driver: &mut driver, now };
        let ticked = core.tick();
        let series = ticked.as_ref().ok().filter(|_| !core.state.is_unusual);
        let urgent = series.map(|done| (core.is_urgent(done, false), core.is_urgent(done, true)));
        gil.py();
        if let Some(error) = driver.error {
            return Err(error);
        }
        let done = match ticked {
            Ok(series) => node.done(py, &series, &[])?,
            Err(fail) => node.failure(py, &fail)?,
        };
        let mut long = Default::default();
        let writes = state.writes.iter().map(|one| node.packed(py, one, &mut long));
        let writes = writes.collect::<PyResult<Vec<_>>>()?;
        let engine = &node.engine;
        let unsaved = (state.must_sync, state.unsynced, state.has_voted, writes);
        let waiting = (named(engine, state.held), named(engine, state.early), state.rows_early);
        let step = (done, engine.number, named(engine, driver.sent), unsaved, waiting, urgent);
        Ok(Some(step.into_pyobject(py)?.into_any()))
    }
}
