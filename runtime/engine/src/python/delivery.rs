//! The durable channels of a node, for `runtime/node/step/native_delivery.py`.

use crate::node::delivery::{self, AddressedFrames, DeliverySettings, Outgoing, Streams};
use crate::node::frames::can_take_frame;
use crate::python::node::Node;
use pyo3::prelude::*;
use pyo3::pybacked::PyBackedBytes;
use std::collections::{BTreeMap, BTreeSet};

/// The stored rows of the outbox, of the last numbers, and of the taken messages.
type Tables = (Vec<(String, i64, Vec<u8>)>, Vec<(String, String, i64)>, Vec<(String, Streams)>);

#[pyclass(subclass)]
pub struct Delivery(pub delivery::Delivery);

impl Delivery {
    /// Return a figure for each receiver that has not taken everything.
    fn of_unfinished<'a, T>(&'a self, figure: impl Fn(&'a Outgoing) -> T) -> BTreeMap<&'a str, T> {
        let unfinished = self.0.outgoing.iter().filter(|one| one.1.messages() > 0);
        unfinished.map(|(name, one)| (name.as_str(), figure(one))).collect()
    }
}

#[pymethods]
impl Delivery {
    #[new]
    fn new(terms: DeliverySettings) -> Delivery {
        Delivery(delivery::Delivery::new(terms))
    }

    #[getter]
    fn waiting(&self) -> bool {
        self.0.has_waiting()
    }

    #[getter]
    fn has_early(&self) -> bool {
        self.0.has_early()
    }

    #[getter]
    fn unfinished(&self) -> bool {
        self.0.is_unfinished()
    }

    #[getter]
    fn must_sync(&self) -> bool {
        self.0.must_sync()
    }

    fn due(&mut self) -> AddressedFrames {
        self.0.messages_due()
    }

    fn unacknowledged(&self) -> BTreeMap<&str, i64> {
        self.of_unfinished(|one| one.numbers.front().copied().unwrap_or(one.newest_resident + 1))
    }

    fn last_numbers(&self) -> BTreeMap<&str, i64> {
        self.of_unfinished(|one| one.newest)
    }

    fn _backlogs(&self) -> BTreeMap<&str, (usize, usize, &BTreeSet<String>)> {
        self.of_unfinished(|one| {
            (one.messages(), one.size + one.spilled_size, &one.spilled_channels)
        })
    }

    fn count_spilled(&mut self, receiver: String, messages: usize, size: usize, newest: i64) {
        self.0.outgoing.entry(receiver).or_default().count_spilled(messages, size, newest);
    }

    fn wanted_from_disk(&self) -> BTreeMap<&str, i64> {
        self.0.wanted_from_disk()
    }

    fn read_back(&mut self, receiver: &str, messages: &Bound<PyAny>) -> PyResult<()> {
        let messages = messages.try_iter()?.map(|message| {
            let (number, rows): (i64, PyBackedBytes) = message?.extract()?;
            Ok((number, rows.to_vec()))
        });
        self.0.read_back(receiver, messages)
    }

    fn acknowledgements(&mut self) -> AddressedFrames {
        self.0.acknowledgements()
    }

    #[pyo3(signature = (has_writes = false))]
    fn packed_changes(&mut self, has_writes: bool) -> BTreeMap<&'static str, Vec<u8>> {
        self.0.changes(has_writes).into_iter().collect()
    }

    fn reserve_numbers(&mut self) {
        self.0.reserve_numbers();
    }

    fn _keep(&mut self, receiver: &str, frame: &[u8]) -> Option<Vec<u8>> {
        self.0.add_to_outbox(receiver, frame.to_vec())
    }

    fn _behind(&self, messages: usize, size: usize) -> Vec<&str> {
        let is_behind =
            |one: &Outgoing| one.spilled > 0 || one.numbers.len() > messages || one.size > size;
        let behind = self.0.outgoing.iter().filter(|one| is_behind(one.1));
        behind.map(|one| one.0.as_str()).collect()
    }

    fn _repeat(&mut self, receiver: &str) {
        if let Some(outgoing) = self.0.outgoing.get_mut(receiver) {
            outgoing.sent = 0;
            outgoing.is_silent = !outgoing.numbers.is_empty();
        }
    }

    fn _drop(&mut self, receiver: &str) {
        if let Some(outgoing) = self.0.outgoing.get_mut(receiver) {
            outgoing.dropped = outgoing.newest;
            self.0.remove_dropped(receiver);
        }
    }

    /// Handle a frame, and return whether it was a message of a durable channel.
    fn _receive(&mut self, peer: &str, frame: &[u8]) -> bool {
        self.0.receive(peer, frame, |_| true).is_some()
    }

    fn _is_regular(&self, node: &mut Node, frame: &[u8]) -> bool {
        can_take_frame(&mut node.engine, frame)
    }

    fn _offer(&mut self, node: &mut Node) -> AddressedFrames {
        self.0.offer(&mut node.engine).into_iter().collect()
    }

    fn accept(&mut self) {
        self.0.accept();
    }

    fn _load(&mut self, tables: Tables, least_number: i64) {
        let (delivery, (outbox, sent, taken)) = (&mut self.0, tables);
        delivery.outbox.rows.extend(outbox.into_iter().map(|row| ((row.0, row.1), row.2)));
        delivery.sent.rows.extend(sent.into_iter().map(|row| (row.0, (row.1, row.2))));
        delivery.taken.rows.extend(taken);
        delivery.least_number = least_number.max(delivery.reserved().1 + 1);
        for ((receiver, number), rows) in &delivery.outbox.rows {
            delivery
                .outgoing
                .entry(receiver.clone())
                .or_default()
                .add_resident(*number, rows.len());
        }
    }
}
