//! Delivers each message of a durable channel exactly once.
//!
//! `runtime/node/step/durable_delivery.py` defines the protocol, and explains it. This file repeats it,
//! function by function. `tests/runtime/node/step/test_native_delivery.py` requires equal results.

use crate::maintenance::engine::Engine;
use crate::node::durable_frames::{Channel, Message, ReceivedNumbers};
use crate::node::durable_frames::{
    channels_in, frame_of_rows, packed_channels, put_received_numbers,
};
use crate::node::frames::{ArrivalMark, USUAL, can_take_frame, take_frame};
use crate::store::stored_rows::StoredRows;
use crate::values::wire::{put_array, put_blob, put_int, put_str};
use crate::values::word::Word;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet, VecDeque};

/// Frames, each with the node at the other end.
pub type AddressedFrames = Vec<(String, Vec<u8>)>;
/// For each stream of a sender, oldest first: which of its messages a tick has taken.
pub type Streams = Vec<(String, ReceivedNumbers)>;
/// The sender, the stream and the number of a message.
type MessageId = (String, String, i64);
/// The first number in the sender's outbox, and the frame of a message.
type WaitingMessage = (i64, Vec<u8>);

/// The receiver in the row of `-sent` that has the reserved numbers.
const ALL_RECEIVERS: &str = "";

/// `DeliverySettings` of `runtime/node/step/durable_delivery.py`.
#[derive(Default, pyo3::FromPyObject)]
pub struct DeliverySettings {
    address: String,
    stream: String,
    channels: HashMap<String, Option<usize>>,
    fifo: HashSet<String>,
    in_memory: HashSet<String>,
    unstored: HashSet<String>,
    lossy: HashSet<String>,
    bounded: HashSet<String>,
    reserve: i64,
    backlog: usize,
    window: usize,
    streams: usize,
    largest: usize,
    resident: Option<(usize, usize)>,
}

/// Which messages to one receiver are on their way.
#[derive(Default)]
pub struct Outgoing {
    pub numbers: VecDeque<i64>,
    pub size: usize,
    pub sent: usize,
    /// The number of the last message since the node has started, or 0.
    last: i64,
    /// Whether messages were repeated since the last acknowledgement.
    pub is_silent: bool,
    /// The lossy messages that leave once, and are in no outbox.
    unkept: Vec<(i64, Vec<u8>)>,
    /// The last number that has joined `numbers`. All later messages of the outbox are spilled.
    pub newest_resident: i64,
    pub spilled: usize,
    pub spilled_size: usize,
    pub spilled_channels: BTreeSet<String>,
    /// The last number that has entered the outbox.
    pub newest: i64,
    /// Spilled messages up to this number are removed as soon as they are read back.
    pub dropped: i64,
}

impl Outgoing {
    /// Note that the next message is in memory.
    pub fn add_resident(&mut self, number: i64, size: usize) {
        self.numbers.push_back(number);
        self.size += size;
        self.newest_resident = number;
        self.newest = self.newest.max(number);
    }

    /// Note further messages that are only on the disk, up to the number `newest`.
    pub fn count_spilled(&mut self, messages: usize, size: usize, newest: i64) {
        self.spilled += messages;
        self.spilled_size += size;
        self.newest = newest;
    }

    /// Return how many messages are not acknowledged.
    pub fn messages(&self) -> usize {
        self.numbers.len() + self.spilled
    }

    /// Return whether the messages in memory take at least 1/`share` of their room.
    fn is_full(&self, resident: Option<(usize, usize)>, share: usize) -> bool {
        resident.is_some_and(|(messages, size)| {
            self.numbers.len() * share >= messages || self.size * share >= size
        })
    }
}

#[derive(Default)]
pub struct Delivery {
    terms: DeliverySettings,
    pub least_number: i64,
    pub outbox: StoredRows<(String, i64), Vec<u8>>,
    pub sent: StoredRows<String, (String, i64)>,
    pub taken: StoredRows<String, Streams>,
    pub outgoing: BTreeMap<String, Outgoing>,
    /// The keys of the spilled messages that wait for their commit.
    spilling: Vec<(String, i64)>,
    /// The messages that wait for a tick, their order, and how many of them the last `offer` put
    /// into the tick.
    waiting: HashMap<MessageId, WaitingMessage>,
    order: VecDeque<MessageId>,
    offered: usize,
    /// For each sender: its latest stream, and the FIFO messages that must wait until their
    /// predecessors are taken. These messages are keyed by number.
    early: HashMap<String, (String, HashMap<i64, WaitingMessage>)>,
    /// For each sender: the number of the last message that has moved from `early` to `waiting`.
    admitted: HashMap<String, i64>,
    owed: BTreeSet<(String, String)>,
}

impl Delivery {
    pub fn new(terms: DeliverySettings) -> Delivery {
        Delivery { terms, least_number: 1, ..Delivery::default() }
    }

    /// Reserve the first numbers of this start, if some messages are only in memory.
    pub fn reserve_numbers(&mut self) {
        if !self.terms.in_memory.is_empty() {
            self.reserve_from(self.least_number);
        }
    }

    fn reserve_from(&mut self, number: i64) {
        let (stream, _) = self.reserved();
        self.sent.set(ALL_RECEIVERS.into(), (stream, number + self.terms.reserve));
    }

    pub fn reserved(&self) -> (String, i64) {
        let known = self.sent.rows.get(ALL_RECEIVERS).cloned();
        known.unwrap_or_else(|| (self.terms.stream.clone(), 0))
    }

    pub fn has_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    pub fn has_early(&self) -> bool {
        self.early.values().any(|one| !one.1.is_empty())
    }

    /// Return whether the engine can read all messages that have arrived and are not yet taken.
    pub fn can_read_all(&self, engine: &mut Engine) -> bool {
        let early = self.early.values().flat_map(|one| one.1.values());
        self.waiting.values().chain(early).all(|(_, frame)| can_take_frame(engine, frame))
    }

    pub fn has_fifo(&self) -> bool {
        !self.terms.fifo.is_empty()
    }

    /// Return the size at which the rows of a tick are split into several frames.
    pub fn frame_limit(&self) -> usize {
        if self.has_fifo() { self.terms.largest } else { USUAL }
    }

    pub fn is_unfinished(&self) -> bool {
        let tables = [self.outbox.has_changed(), self.sent.has_changed(), self.taken.has_changed()];
        !self.owed.is_empty() || tables.contains(&true)
    }

    /// Return whether a commit must come before anything else leaves the node. The removal of an
    /// acknowledged message may wait.
    pub fn must_sync(&self) -> bool {
        !self.owed.is_empty()
            || self.sent.has_changed()
            || self.taken.has_changed()
            || self.outbox.has_new_rows()
    }

    /// Put the durable rows of a frame for a known node into the outbox. Return the other rows.
    pub fn add_to_outbox(&mut self, receiver: &str, frame: Vec<u8>) -> Option<Vec<u8>> {
        let channels = channels_in(&frame).expect("the engine has made the frame");
        let (durable, plain): (Vec<_>, Vec<_>) =
            channels.into_iter().partition(|one| self.terms.channels.contains_key(one.0));
        if durable.is_empty() || frame.len() > self.terms.largest {
            return Some(frame);
        }
        if !self.may_drop(receiver, &durable) {
            self.add_message(receiver, &durable);
        }
        (!plain.is_empty()).then(|| frame_of_rows(&self.terms.address, &packed_channels(&plain)))
    }

    fn may_drop(&self, receiver: &str, channels: &[Channel]) -> bool {
        let DeliverySettings { lossy, bounded, backlog, .. } = &self.terms;
        self.outgoing.get(receiver).is_some_and(|outgoing| {
            let droppable = if outgoing.messages() < *backlog { lossy } else { bounded };
            outgoing.is_silent && are_all_in(channels, droppable)
        })
    }

    fn add_message(&mut self, receiver: &str, channels: &[Channel]) {
        let (first_stream, reserved) = self.reserved();
        let known = self.sent.rows.get(receiver).cloned();
        let is_new = known.is_none();
        let (stream, stored) = known.unwrap_or((first_stream, 0));
        let is_full = |one: &Outgoing| one.spilled > 0 || one.is_full(self.terms.resident, 1);
        let spills = self.outgoing.get(receiver).is_some_and(is_full);
        let is_in_memory = !spills && are_all_in(channels, &self.terms.in_memory);
        let last = self.outgoing.get(receiver).map_or(0, |outgoing| outgoing.last);
        let number = if last > 0 { last + 1 } else { self.least_number.max(stored + 1) };
        if is_in_memory && number > reserved {
            self.reserve_from(number);
        }
        let outgoing = self.outgoing.entry(receiver.into()).or_default();
        assert!(outgoing.newest < number, "the numbers of messages rise");
        outgoing.last = number;
        if !is_in_memory {
            self.sent.set(receiver.into(), (stream, number));
        } else if is_new {
            self.sent.set_in_memory(receiver.into(), (stream, 0));
        }
        let (key, rows) = ((receiver.into(), number), packed_channels(channels));
        if outgoing.messages() == 0 && are_all_in(channels, &self.terms.lossy) {
            outgoing.unkept.push((number, rows));
            return;
        }
        let size = rows.len();
        if is_in_memory {
            self.outbox.set_in_memory(key, rows);
        } else {
            self.outbox.set(key, rows);
            for &earlier in outgoing.numbers.iter().rev() {
                if !self.outbox.store((receiver.into(), earlier)) {
                    break;
                }
            }
        }
        if spills {
            self.spilling.push((receiver.into(), number));
            outgoing.count_spilled(1, size, number);
            outgoing.spilled_channels.extend(channels.iter().map(|one| one.0.to_string()));
        } else {
            outgoing.add_resident(number, size);
        }
    }

    /// Return the receivers with room for spilled messages, and the numbers these follow.
    pub fn wanted_from_disk(&self) -> BTreeMap<&str, i64> {
        let has_room = |one: &Outgoing| one.spilled > 0 && !one.is_full(self.terms.resident, 2);
        let wanting = self.outgoing.iter().filter(|one| has_room(one.1));
        wanting.map(|(name, one)| (name.as_str(), one.newest_resident)).collect()
    }

    /// Take the next spilled messages, as many as fit. All of them must be committed.
    pub fn read_back<Fault>(
        &mut self,
        receiver: &str,
        messages: impl Iterator<Item = Result<(i64, Vec<u8>), Fault>>,
    ) -> Result<(), Fault> {
        assert!(self.spilling.is_empty(), "messages are read after their commit");
        let outgoing = self.outgoing.entry(receiver.into()).or_default();
        for message in messages {
            let (number, rows) = message?;
            outgoing.add_resident(number, rows.len());
            outgoing.spilled -= 1;
            outgoing.spilled_size -= rows.len();
            let frame = frame_of_rows(receiver, &rows);
            let channels = channels_in(&frame).into_iter().flatten();
            outgoing.spilled_channels.extend(channels.map(|one| one.0.to_string()));
            self.outbox.rows.insert((receiver.into(), number), rows);
            if outgoing.is_full(self.terms.resident, 1) {
                break;
            }
        }
        if outgoing.spilled == 0 {
            outgoing.spilled_channels.clear();
        }
        if outgoing.dropped > 0 {
            self.remove_dropped(receiver);
        }
        Ok(())
    }

    /// Remove the messages in memory that were dropped for a receiver that has left.
    pub fn remove_dropped(&mut self, receiver: &str) {
        let stream = self.sent.rows[receiver].0.clone();
        self.drop_acknowledged(receiver, &stream, (self.outgoing[receiver].dropped, Vec::new()));
    }

    /// Return the messages to send now. They must have been committed.
    pub fn messages_due(&mut self) -> AddressedFrames {
        let mut due = Vec::new();
        for (receiver, Outgoing { numbers, sent, unkept, .. }) in &mut self.outgoing {
            for (number, rows) in unkept.drain(..) {
                let stream = &self.sent.rows[receiver].0;
                let message = Message::Kept { stream, first: number, number, rows: &rows };
                due.push((receiver.clone(), message.packed()));
            }
            while *sent < numbers.len().min(self.terms.window) {
                let (first, number) = (numbers[0], numbers[*sent]);
                *sent += 1;
                let key = (receiver.clone(), number);
                if let Some(rows) = self.outbox.rows.get(&key) {
                    assert!(self.outbox.is_committed(&key), "a message is sent after its commit");
                    let stream = &self.sent.rows[receiver].0;
                    let message = Message::Kept { stream, first, number, rows };
                    due.push((receiver.clone(), message.packed()));
                }
            }
        }
        due
    }

    /// Forget the messages that the receiver has committed.
    fn drop_acknowledged(
        &mut self,
        receiver: &str,
        stream: &str,
        (below, beyond): ReceivedNumbers,
    ) {
        let Some(outgoing) = self.outgoing.get_mut(receiver) else { return };
        if self.sent.rows[receiver].0 != stream {
            return;
        }
        outgoing.is_silent = false;
        let Outgoing { numbers, size, sent, newest_resident, .. } = outgoing;
        let taken = numbers.iter().take_while(|&&one| one <= below).chain(&beyond);
        for &number in taken.filter(|&&one| one <= *newest_resident) {
            let key = (receiver.into(), number);
            *size -= self.outbox.rows.get(&key).map_or(0, Vec::len);
            self.outbox.remove(key);
        }
        let is_gone = |&number: &i64| !self.outbox.rows.contains_key(&(receiver.into(), number));
        while let Some(done) = numbers.front().copied().filter(is_gone) {
            numbers.pop_front();
            let is_at_gap = numbers.front().is_some_and(|&next| next > done + 1);
            *sent = if is_at_gap { 0 } else { sent.saturating_sub(1) };
        }
    }

    /// Handle a message. Return `None` for any other frame, and if `accepts` refuses its rows.
    pub fn receive(
        &mut self,
        peer: &str,
        message: &[u8],
        accepts: impl FnOnce(&[u8]) -> bool,
    ) -> Option<()> {
        match Message::read(message).ok()? {
            Message::Committed { stream, taken } => self.drop_acknowledged(peer, stream, taken),
            Message::Kept { stream, first, number, rows } => {
                let frame = Some(frame_of_rows(peer, rows)).filter(|frame| accepts(frame))?;
                let (below, beyond) = self.taken_of(peer, stream);
                let name = (peer.to_string(), stream.to_string(), number);
                if number <= below || beyond.contains(&number) {
                    self.owed.insert((name.0, name.1));
                } else if let Some(known) = self.waiting.get_mut(&name) {
                    if first > known.0 {
                        *known = (first, frame);
                    }
                } else if !self.is_fifo(&frame) {
                    self.wait(name, (first, frame));
                } else {
                    let (known, early) = self.early.entry(name.0).or_default();
                    if known != stream {
                        *known = name.1;
                        early.clear();
                    }
                    early.insert(number, (first, frame));
                    if number <= first.max(below.saturating_add(1)) {
                        self.admit(peer, stream, number);
                    }
                }
            }
        }
        Some(())
    }

    fn is_fifo(&self, frame: &[u8]) -> bool {
        let is_fifo = |one: &Channel| self.terms.fifo.contains(one.0);
        self.has_fifo() && channels_in(frame).is_some_and(|all| all.iter().any(is_fifo))
    }

    fn wait(&mut self, name: MessageId, message: WaitingMessage) {
        if self.waiting.insert(name.clone(), message).is_none() {
            self.order.push_back(name);
        }
    }

    fn early_of(
        &mut self,
        sender: &str,
        stream: &str,
    ) -> Option<&mut HashMap<i64, WaitingMessage>> {
        self.early.get_mut(sender).filter(|one| one.0 == stream).map(|one| &mut one.1)
    }

    /// Move the message with this number from `early` to `waiting`, if it has arrived, and if no
    /// other message from there still waits.
    fn admit(&mut self, sender: &str, stream: &str, number: i64) {
        let is_waiting = |&last| self.waiting.contains_key(&(sender.into(), stream.into(), last));
        if self.admitted.get(sender).is_some_and(is_waiting) {
            return;
        }
        if let Some(message) = self.early_of(sender, stream).and_then(|all| all.remove(&number)) {
            self.admitted.insert(sender.into(), number);
            self.wait((sender.into(), stream.into(), number), message);
        }
    }

    /// Return the number of the early message that follows the taken ones, up to `below`.
    fn next_early(&mut self, sender: &str, stream: &str, below: i64) -> i64 {
        let next = below.saturating_add(1);
        let early = self.early_of(sender, stream).filter(|all| !all.contains_key(&next));
        let after_gaps = early.into_iter().flatten().filter(|(number, one)| **number <= one.0);
        after_gaps.map(|one| *one.0).min().unwrap_or(next)
    }

    /// Put waiting messages into the next tick. Stop before the first message that shares a key
    /// with an earlier one. The messages stay in `waiting` until `accept` is called.
    ///
    /// A message with a row that does not fit the program gets a tick of its own. The engine does
    /// not read it: it is returned as a frame, with its sender.
    pub fn offer(&mut self, engine: &mut Engine) -> Option<(String, Vec<u8>)> {
        let mut there = HashSet::new();
        self.offered = 0;
        for name in &self.order {
            let (mark, frame) = (ArrivalMark::of(engine), &self.waiting[name].1);
            if take_frame(engine, frame).is_none() {
                if self.offered > 0 {
                    break;
                }
                self.offered = 1;
                return Some((name.0.clone(), frame.clone()));
            }
            if self.order.len() > 1 {
                let keys = self.keys(engine, &mark);
                if !keys.is_disjoint(&there) {
                    mark.undo(engine);
                    break;
                }
                there.extend(keys);
            }
            self.offered += 1;
        }
        None
    }

    /// Count the messages of the last offer as taken.
    pub fn accept(&mut self) {
        for _ in 0..std::mem::take(&mut self.offered) {
            self.accept_first();
        }
    }

    /// Return the keys of the rows that have arrived since `mark`, each with its arrival plan.
    fn keys(&self, engine: &Engine, mark: &ArrivalMark) -> HashSet<(usize, Vec<Word>)> {
        let keys = mark.rows_since(engine).map(|(place, row)| {
            let wire = engine.plan.arrivals[place].wire.as_ref();
            let columns = wire.and_then(|wire| *self.terms.channels.get(wire)?);
            (place, row[..columns.unwrap_or(row.len())].to_vec())
        });
        keys.collect()
    }

    fn accept_first(&mut self) {
        let name = self.order.pop_front().expect("an offered message waits");
        let (first, frame) = self.waiting.remove(&name).expect("an offered message waits");
        let (sender, stream, number) = name;
        let before = self.taken_of(&sender, &stream);
        let has_jumped = first > before.0.saturating_add(1);
        if let Some(early) = self.early_of(&sender, &stream).filter(|_| has_jumped) {
            early.retain(|&other, _| other >= first);
        }
        let least = before.0;
        let taken = with_number(before, first, number);
        let is_taken = taken.0 >= least && (number <= taken.0 || taken.1.contains(&number));
        assert!(is_taken, "a message that was taken stays taken");
        let next = self.next_early(&sender, &stream, taken.0);
        self.admit(&sender, &stream, next);
        let mut streams = self.taken.rows.get(&sender).cloned().unwrap_or_default();
        streams.retain(|one| one.0 != stream);
        streams.push((stream.clone(), taken));
        streams.drain(..streams.len().saturating_sub(self.terms.streams));
        let has_unstored = !self.terms.unstored.is_empty();
        let channels = has_unstored.then(|| channels_in(&frame)).flatten();
        let is_on = |wires| channels.as_ref().is_some_and(|all| are_all_in(all, wires));
        if is_on(&self.terms.unstored) {
            self.taken.set_in_memory(sender.clone(), streams);
        } else {
            self.taken.set(sender.clone(), streams);
        }
        if first < number || !is_on(&self.terms.lossy) {
            self.owed.insert((sender, stream));
        }
    }

    fn taken_of(&self, sender: &str, stream: &str) -> ReceivedNumbers {
        let mut streams = self.taken.rows.get(sender).into_iter().flatten();
        streams.find(|one| one.0 == stream).map(|one| one.1.clone()).unwrap_or_default()
    }

    /// Return the acknowledgements that the senders get after a commit.
    pub fn acknowledgements(&mut self) -> AddressedFrames {
        let is_committed = self.owed.is_empty() || !self.taken.has_changed();
        assert!(is_committed, "a message is acknowledged after its commit");
        let owed = std::mem::take(&mut self.owed).into_iter();
        let answer = |(sender, stream): (String, String)| {
            let taken = self.taken_of(&sender, &stream);
            (sender, Message::Committed { stream: &stream, taken }.packed())
        };
        owed.map(answer).collect()
    }

    /// Return the packed changes of each table since the last call. A commit that `has_writes`
    /// anyway also stores the taken numbers that are only in memory.
    pub fn changes(&mut self, has_writes: bool) -> Vec<(&'static str, Vec<u8>)> {
        if has_writes || self.outbox.has_new_rows() {
            self.taken.store_all();
        }
        let outbox = self.outbox.changes(|out, (receiver, number), rows| {
            begin_row(out, 3, receiver);
            put_int(out, *number);
            put_blob(out, rows);
        });
        for key in self.spilling.drain(..) {
            self.outbox.rows.remove(&key);
        }
        let sent = self.sent.changes(|out, receiver, (stream, last)| {
            begin_row(out, 3, receiver);
            put_str(out, stream.as_bytes());
            put_int(out, *last);
        });
        let taken = self.taken.changes(|out, sender, streams| {
            begin_row(out, 2, sender);
            put_array(out, streams.len());
            for (stream, taken) in streams {
                begin_row(out, 2, stream);
                put_array(out, 2);
                put_received_numbers(out, taken);
            }
        });
        let tables = [("-outbox", outbox), ("-sent", sent), ("-taken", taken)];
        tables.into_iter().filter_map(|(name, changes)| Some((name, changes?))).collect()
    }
}

fn are_all_in(channels: &[Channel], wires: &HashSet<String>) -> bool {
    channels.iter().all(|one| wires.contains(one.0))
}

fn begin_row(out: &mut Vec<u8>, columns: usize, first: &str) {
    put_array(out, columns);
    put_str(out, first.as_bytes());
}

/// Add `number` to the taken numbers. All numbers below `first` count as taken, too.
fn with_number((below, beyond): ReceivedNumbers, first: i64, number: i64) -> ReceivedNumbers {
    let mut below = below.max(first.saturating_sub(1));
    let later = beyond.into_iter().chain([number]).filter(|&other| other > below);
    let mut beyond: BTreeSet<i64> = later.collect();
    while beyond.remove(&below.saturating_add(1)) {
        below += 1;
    }
    (below, beyond.into_iter().collect())
}
