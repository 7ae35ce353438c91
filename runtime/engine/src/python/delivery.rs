//! The durable channels of a node, for `runtime/node/step/native_delivery.py`.

use crate::node::delivery::{self, AddressedFrames, DeliverySettings, Streams};
use crate::node::frames::can_take_frame;
use crate::python::node::Node;
use pyo3::prelude::*;
use std::collections::BTreeMap;

/// The stored rows of the outbox, of the last numbers, and of the taken messages.
type Tables = (Vec<(String, i64, Vec<u8>)>, Vec<(String, String, i64)>, Vec<(String, Streams)>);

#[pyclass(subclass)]
pub struct Delivery(pub delivery::Delivery);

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
        let all = self.0.outgoing.iter();
        all.filter_map(|(name, one)| Some((name.as_str(), *one.numbers.front()?))).collect()
    }

    fn last_numbers(&self) -> BTreeMap<&str, i64> {
        let all = self.0.outgoing.iter();
        all.filter_map(|(name, one)| Some((name.as_str(), *one.numbers.back()?))).collect()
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

    fn _behind(&self, backlog: usize) -> Vec<&str> {
        let behind = self.0.outgoing.iter().filter(|one| one.1.numbers.len() > backlog);
        behind.map(|one| one.0.as_str()).collect()
    }

    fn _repeat(&mut self, receiver: &str) {
        if let Some(outgoing) = self.0.outgoing.get_mut(receiver) {
            outgoing.sent = 0;
            outgoing.is_silent = !outgoing.numbers.is_empty();
        }
    }

    fn _drop(&mut self, receiver: &str) {
        if let Some((stream, _)) = self.0.sent.rows.get(receiver).cloned() {
            self.0.drop_acknowledged(receiver, &stream, (i64::MAX, Vec::new()));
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
        for (receiver, number) in delivery.outbox.rows.keys() {
            delivery.outgoing.entry(receiver.clone()).or_default().numbers.push_back(*number);
        }
    }
}
