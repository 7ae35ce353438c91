//! Sends the frames of a node during a run of the native loop: to its peers, and to the node
//! itself.

use crate::execution::gil::Gil;
use crate::maintenance::engine::Engine;
use crate::node::connections::Connections;
use crate::node::core::{Driver, Frames, interned};
use crate::node::delivery::{AddressedFrames, Delivery};
use crate::node::frames::{can_take_frame, take_frame};
use crate::node::traffic_counters::Sent;
use crate::values::wire::LARGEST;
use pyo3::prelude::*;

pub struct Outbound<'a> {
    pub gil: &'a Gil<'a>,
    pub links: Connections<'a>,
    pub delivery: &'a mut Delivery,
    /// Frames that Python must send, because it has not lent their connections.
    pub unsent: AddressedFrames,
    /// Set once a frame was too large to send. Python then gets all further frames, because they
    /// may have increases of its lattice values.
    pub has_oversized: bool,
    pub wants_tick: bool,
    /// The counts of rows for the console; `None` unless a console is watching. The frames in
    /// `unsent` are counted by Python.
    pub sent: Option<Sent>,
}

impl Outbound<'_> {
    fn count(&mut self, frame: &[u8]) {
        if let Some(sent) = &mut self.sent {
            _ = sent.count_frame(frame);
        }
    }

    /// Send the messages of durable channels that fit into the window now, after acknowledgements.
    pub fn send_due(&mut self, engine: &mut Engine) {
        let due = interned(engine, self.delivery.messages_due());
        if !due.is_empty() {
            self.send(engine, due);
        }
    }

    /// Let frames leave with the next `flush` of the connections.
    pub fn queue(&mut self, engine: &mut Engine, frames: Frames) {
        for (to, body) in frames {
            let peer = engine.interner.string(to).unwrap_or_default();
            self.has_oversized |= body.len() > LARGEST;
            if self.has_oversized {
                self.links.need_python = true;
            } else if to == engine.here {
                if take_frame(engine, &body).is_some() {
                    self.count(&body);
                    self.wants_tick = true;
                    continue;
                }
                if self
                    .delivery
                    .receive(&peer, &body, |rows| can_take_frame(engine, rows))
                    .is_some()
                {
                    self.count(&body);
                    self.wants_tick |= self.delivery.has_waiting();
                    self.send_due(engine);
                    continue;
                }
                self.links.need_python = true;
            } else if let Some(socket) = self.links.socket_to(&peer) {
                self.count(&body);
                self.links.queue_retained_frame(socket, body);
                continue;
            }
            self.unsent.push((peer, body));
        }
    }
}

impl Driver for Outbound<'_> {
    fn send(&mut self, engine: &mut Engine, frames: Frames) {
        self.queue(engine, frames);
        self.links.flush();
    }

    fn has_called(&mut self) -> bool {
        if !self.gil.was_used() {
            return false;
        }
        let has_called =
            self.links.call_python(|lender| lender.call_method0("has_called")?.extract());
        // SAFETY: the ticks are over, and a run has Python objects only within `Gil::with`.
        unsafe { self.gil.release() };
        has_called.unwrap_or(true)
    }

    fn knows(&mut self, node: &str) -> bool {
        self.links.socket_to(node).is_some()
    }

    fn delivery(&mut self) -> &mut Delivery {
        self.delivery
    }
}
