//! Takes the state of a node from Python, lets `node/steps.rs` run, and reports what it has done.

use crate::execution::gil::Gil;
use crate::maintenance::engine::Engine;
use crate::node::answers::{Answers, Asked};
use crate::node::connections::{Connection, Connections, READ};
use crate::node::core::{Policy, State};
use crate::node::outbound::Outbound;
use crate::node::request_decoding::insert_turns::{InsertTurns, Sharing};
use crate::node::steps::{HandoffReason, StepReport, Steps, TimeLimits};
use crate::node::traffic_counters::{Calls, Sent};
use crate::node::watch_updates::Updates;
use crate::python::delivery::Delivery;
use crate::python::native_core::{PythonPolicy, named};
use crate::python::node::{Layer, Node};
use crate::store::journal::{Changes, Journal};
use crate::values::word::Mixer;
use hashbrown::HashSet;
use pyo3::exceptions::{PyKeyError, PyRuntimeError};
use pyo3::intern;
use pyo3::prelude::*;
use pyo3::types::{PyBytes, PyDict};
use pyo3::{PyTraverseError, PyVisit};
use std::os::fd::RawFd;
use std::sync::Arc;

/// `UnsavedState` of `runtime/node/step/core.py`.
#[derive(FromPyObject)]
struct Unsaved<'py>(bool, bool, bool, Vec<Bound<'py, PyDict>>);

/// `ClientExpectations` of `runtime/node/clients/request_handlers.py`.
#[derive(FromPyObject)]
struct Awaited(usize, Vec<String>, bool, bool, (bool, bool), Vec<Sharing>);

#[pyclass]
pub struct NativeLoop {
    node: Py<Node>,
    delivery: Py<Delivery>,
    asked: Py<Asked>,
    policy: Policy,
    /// The inputs that take questions, and those that take inserts.
    inputs: (Vec<String>, Vec<String>),
    answering: Vec<usize>,
    /// The long values that the journal holds: Python's dictionary of them, and their serial
    /// numbers.
    long: Option<Py<PyDict>>,
    known: HashSet<u64, Mixer>,
    /// The sockets and the peers that the last run used. The next run borrows them at its start,
    /// while it still holds the interpreter lock.
    sockets: Vec<RawFd>,
    peers: Vec<String>,
    room: Vec<u8>,
}

#[pymethods]
impl NativeLoop {
    #[new]
    fn new(
        node: Bound<'_, Node>,
        delivery: Py<Delivery>,
        asked: Py<Asked>,
        given: PythonPolicy,
        answering: Vec<String>,
    ) -> PyResult<NativeLoop> {
        let evaluator = node.borrow();
        let policy = given.of(&evaluator)?;
        Ok(NativeLoop {
            node: node.clone().unbind(),
            delivery,
            asked,
            policy,
            inputs: Default::default(),
            answering: outputs(&evaluator.engine, &answering).collect(),
            long: None,
            known: HashSet::default(),
            sockets: Vec::new(),
            peers: Vec::new(),
            room: vec![0; READ],
        })
    }

    /// Say which inputs take questions in the next runs, and which take inserts.
    fn take_rows_of(&mut self, questions: Vec<String>, inserts: Vec<String>) {
        self.inputs = (questions, inserts);
    }

    fn __traverse__(&self, visit: PyVisit<'_>) -> Result<(), PyTraverseError> {
        visit.call(&self.node)?;
        visit.call(&self.delivery)
    }

    /// Take steps. Return whether Python must look at the sockets, and the fields of a `Run` if
    /// anything has happened.
    fn run<'py>(
        &mut self,
        lender: &Bound<'py, PyAny>,
        times: (RawFd, TimeLimits),
        unsaved: Unsaved<'py>,
        journal: Option<(Journal, Bound<'py, PyDict>)>,
        awaited: Awaited,
    ) -> PyResult<(bool, Option<Bound<'py, PyDict>>)> {
        let py = lender.py();
        let (journal, long) = journal.unzip();
        long.map(|long| self.follow(long)).transpose()?;
        let mut node = self.node.bind(py).try_borrow_mut()?;
        let mut delivery = self.delivery.bind(py).try_borrow_mut()?;
        let Unsaved(must_sync, unsynced, has_voted, writes) = unsaved;
        let writes = writes.iter().map(|packed| changes_of(&node.engine, packed));
        let writes: Vec<_> = writes.collect::<PyResult<_>>()?;
        let inherited = writes.len();
        let Awaited(older, watched, writes_are_watched, is_congested, counts, sharing) = awaited;
        let (calls, sent) = (counts.0.then(Calls::default), counts.1.then(Sent::default));
        let updates = Updates::new(outputs(&node.engine, &watched));
        let (Node { engine, post, .. }, gil) = (&mut *node, Gil::new(py));
        let mut links = Connections::new(&gil, lender.as_unbound());
        self.sockets.iter().for_each(|&socket| _ = links.get(socket));
        self.peers.iter().for_each(|peer| _ = links.socket_to(peer));
        let (poller, times) = times;
        let (delivery, wants_tick) = (&mut delivery.0, times.wants_tick);
        let mut steps = Steps {
            engine,
            post,
            policy: &self.policy,
            inputs: &self.inputs.0,
            insertable: if is_congested { &[] } else { &self.inputs.1 },
            answering: &self.answering,
            turns: InsertTurns::new(sharing),
            updates,
            writes_are_watched,
            state: State { must_sync, unsynced, has_voted, writes, ..State::default() },
            journal,
            known: &mut self.known,
            outlet: Outbound {
                gil: &gil,
                links,
                delivery,
                unsent: Vec::new(),
                has_oversized: false,
                wants_tick,
                sent,
            },
            answers: Answers {
                asked: self.asked.get(),
                older,
                waits: vec![],
                untold: vec![],
                calls,
            },
            done: StepReport::default(),
        };
        // SAFETY: a run has Python objects only within `Gil::with`, and within a tick.
        unsafe { gil.release() };
        let has_other_work = steps.run(poller, &times, &mut self.room);
        gil.py();
        let Steps { state, outlet, answers: Answers { waits, untold, calls, .. }, done, .. } =
            steps;
        let Outbound {
            links: Connections { sockets, peers, error, .. },
            unsent,
            wants_tick,
            sent,
            ..
        } = outlet;
        if let Some(error) = error {
            return Err(PyRuntimeError::new_err(error));
        }
        let used = sockets.into_iter().filter_map(|(at, link)| Some((at, link?)));
        let used: Vec<_> = used.filter(|(_, link)| link.is_used).collect();
        let has_committed = !done.commits.is_empty() || done.fault.is_some();
        if used.is_empty()
            && unsent.is_empty()
            && !(times.wants_tick || wants_tick || has_committed)
        {
            return Ok((has_other_work, None));
        }
        self.sockets = used.iter().map(|one| one.0).collect();
        let is_used = |socket: Option<RawFd>| socket.is_some_and(|at| self.sockets.contains(&at));
        self.peers = peers.into_iter().filter(|one| is_used(one.1)).map(|one| one.0).collect();
        let run = report(py, &node, done)?;
        let mut long = Default::default();
        let writes = state.writes[inherited..].iter().map(|one| node.packed(py, one, &mut long));
        let writes = writes.collect::<PyResult<Vec<_>>>()?;
        run.set_item("unsaved", (state.must_sync, state.unsynced, state.has_voted, writes))?;
        let (held, early) = (named(&node.engine, state.held), named(&node.engine, state.early));
        run.set_item("waiting", (held, early, state.rows_early))?;
        run.set_item("used", used.into_iter().map(connection_usage).collect::<Vec<_>>())?;
        run.set_item("unsent", unsent)?;
        run.set_item("wants_tick", wants_tick)?;
        run.set_item("waits", waits)?;
        report_traffic(&run, &node.engine, calls.unwrap_or_default(), sent.unwrap_or_default())?;
        run.set_item("untold", node.untold(py, &untold)?)?;
        Ok((has_other_work, Some(run)))
    }
}

impl NativeLoop {
    /// Update `known` with the long values that Python has written to the journal. A different
    /// dictionary means that the journal was emptied.
    fn follow(&mut self, long: Bound<'_, PyDict>) -> PyResult<()> {
        if !self.long.as_ref().is_some_and(|same| same.is(&long)) {
            self.known.clear();
        }
        if long.len() > self.known.len() {
            let newest = long.call_method0(intern!(long.py(), "__reversed__"))?;
            for serial in newest.try_iter()?.take(long.len() - self.known.len()) {
                self.known.insert(serial?.extract()?);
            }
        }
        self.long = Some(long.unbind());
        Ok(())
    }
}

fn outputs<'a>(engine: &'a Engine, names: &'a [String]) -> impl Iterator<Item = usize> + 'a {
    names.iter().filter_map(|name| engine.plan.outputs.iter().position(|one| one.name == *name))
}

fn report<'py>(py: Python<'py>, node: &Node, done: StepReport) -> PyResult<Bound<'py, PyDict>> {
    let run = PyDict::new(py);
    run.set_item("number", node.engine.number)?;
    run.set_item("ticks", done.ticks)?;
    run.set_item("rows_in", done.rows_in)?;
    run.set_item("rows_out", done.rows_out)?;
    run.set_item("has_standing_sends", node.engine.has_standing_sends())?;
    run.set_item("seconds", done.seconds)?;
    run.set_item("commits", done.commits)?;
    run.set_item("inserts", done.inserts)?;
    run.set_item("saved", done.saved)?;
    run.set_item("fault", done.fault)?;
    run.set_item("has_news", done.has_news)?;
    let unfinished = match done.unfinished {
        Some((HandoffReason::Failed(fail), now)) => Some((node.failure(py, &fail)?, now)),
        Some((HandoffReason::Unusual(series), now)) => Some((node.done(py, &series, &[])?, now)),
        None => None,
    };
    run.set_item("unfinished", unfinished)?;
    Ok(run)
}

fn report_traffic(run: &Bound<PyDict>, engine: &Engine, calls: Calls, sent: Sent) -> PyResult<()> {
    let input = |arrival: usize| &engine.plan.arrivals[arrival].name;
    let open: Vec<_> = calls.open.into_iter().map(|(name, at)| (name, input(at))).collect();
    let replies = calls.replies.into_iter().map(|(at, name, outcome, reason, seconds, count)| {
        (at.map(input), name, outcome, reason, seconds, count)
    });
    run.set_item("traffic", (open, replies.collect::<Vec<_>>(), Vec::from_iter(sent.0)))
}

/// Return the fields of a `ConnectionUsage` of `runtime/node/step/connection_handoff.py`.
#[allow(clippy::type_complexity)]
fn connection_usage(
    (socket, link): (RawFd, Connection),
) -> (RawFd, (usize, usize), usize, (Option<i64>, i64), Vec<Vec<u8>>, Vec<u8>, Vec<u8>) {
    let Connection { frames_in, bytes_in, bytes_out, sent, unwritten, unread, .. } = link;
    let requests = (link.last_request, link.confirmed);
    (socket, (frames_in, bytes_in), bytes_out, requests, sent, unwritten, unread)
}

/// The inverse of `Node::packed`.
fn changes_of(engine: &Engine, packed: &Bound<'_, PyDict>) -> PyResult<Vec<Changes>> {
    let mut found = Vec::new();
    for (name, rows) in packed {
        let name: &str = name.extract()?;
        let table = engine.plan.tables.iter().position(|one| one.name == name);
        let table = table.ok_or_else(|| PyKeyError::new_err(name.to_string()))?;
        let mut long = Vec::new();
        if !rows.is_exact_instance_of::<PyBytes>() {
            for (serial, value) in rows.getattr("long")?.cast_into::<PyDict>()? {
                let (form, bytes): (u8, Bound<PyAny>) = value.extract()?;
                let bytes = match bytes.cast::<Layer>() {
                    Ok(layer) => Arc::clone(&layer.get().0),
                    Err(_) => Arc::from(bytes.cast::<PyBytes>()?.as_bytes()),
                };
                long.push((serial.extract()?, form, bytes));
            }
        }
        let rows = rows.cast::<PyBytes>()?.as_bytes().to_vec();
        found.push(Changes { table, rows, only_removes: false, long });
    }
    Ok(found)
}
