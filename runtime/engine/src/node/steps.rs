//! The native loop: it waits, reads, ticks, commits, answers and sends, without the interpreter.
//!
//! `runtime/node/step/native_loop.py` starts a *run* of such steps, and takes note of what it has done.

use crate::execution::exec::TickFailure;
use crate::maintenance::engine::{Engine, TickSeries};
use crate::node::answers::Answers;
use crate::node::clocks_and_polling::{monotonic, uptime, wait};
use crate::node::connections::READ;
use crate::node::core::{Core, Driver, Policy, State, interned};
use crate::node::frames::{
    Destination, can_take_frame, first_frame, first_intact_frame, take_frame,
};
use crate::node::outbound::Outbound;
use crate::node::reply_encoding::{CONFIRMED, INSERTED, reply};
use crate::node::request_decoding::insert_turns::InsertTurns;
use crate::node::request_decoding::{read_confirmation, take_insert, take_questions};
use crate::node::watch_updates::{Update, Updates};
use crate::store::journal::{Commit, Journal, join};
use crate::values::wire::put_str;
use crate::values::word::Mixer;
use hashbrown::HashSet;
use pyo3::prelude::*;
use std::os::fd::RawFd;

/// The first bytes of an acknowledgement, `[6, number]`.
const ACK: &[u8] = b"\x92\x06";

/// The time limits of a run, in seconds from its start, and the time that its rules read as
/// `now()`.
#[derive(FromPyObject)]
pub struct TimeLimits {
    /// When the next timer of Python's event loop is due.
    timeout: f64,
    /// After this time, the run starts no tick, and leaves the next one to Python.
    look: f64,
    /// How long the run may last, counted from its first read.
    linger: f64,
    /// How much time the run may spend in ticks.
    work: f64,
    /// The changes of durable channels are committed at most this many seconds after they happen.
    commit: f64,
    now: f64,
    /// Whether the first tick is due without any read.
    pub wants_tick: bool,
    /// The uptime at which Python has read `now`. Without it, the clock stands still.
    read_at: Option<f64>,
}

/// Why Python must finish a step.
pub enum HandoffReason {
    Failed(Box<TickFailure>),
    Unusual(TickSeries),
}

/// What the steps of a run have done.
#[derive(Default)]
pub struct StepReport {
    pub ticks: usize,
    pub rows_in: usize,
    pub rows_out: usize,
    /// How long each series has taken.
    pub seconds: Vec<f64>,
    /// The sum of `seconds`.
    work: f64,
    pub commits: Vec<Commit>,
    /// How many entries of `State::writes` are in `commits`.
    pub saved: usize,
    /// The `errno` of a commit that has failed.
    pub fault: Option<i32>,
    pub has_news: bool,
    /// The inserts that have no reply yet: the socket, the number and the request of each.
    pub inserts: Vec<(RawFd, i64, Vec<u8>)>,
    /// The last step, with its time, if Python must finish it.
    pub unfinished: Option<(HandoffReason, f64)>,
}

pub struct Steps<'a> {
    pub engine: &'a mut Engine,
    pub post: &'a Destination,
    pub policy: &'a Policy,
    /// The inputs that take questions. The next fields list the inputs that take inserts now, and
    /// the outputs with answers.
    pub inputs: &'a [String],
    pub insertable: &'a [String],
    pub answering: &'a [usize],
    pub turns: InsertTurns,
    pub updates: Updates,
    /// Whether Python must learn of each write at once, because clients watch queries.
    pub writes_are_watched: bool,
    pub state: State,
    /// `None` if the node has no disk, or a slow disk, to which only Python commits.
    pub journal: Option<Journal>,
    /// The serial numbers of the long values that the journal has.
    pub known: &'a mut HashSet<u64, Mixer>,
    pub outlet: Outbound<'a>,
    pub answers: Answers<'a>,
    pub done: StepReport,
}

impl Steps<'_> {
    /// Take steps until Python has work. `room` is the buffer for one read.
    ///
    /// Return whether Python must check the sockets.
    pub fn run(&mut self, poller: RawFd, times: &TimeLimits, room: &mut [u8]) -> bool {
        let (began, mut end, mut commit) = (uptime(), times.timeout, f64::INFINITY);
        loop {
            let left = end.min(commit) - (uptime() - began);
            let time_limit = if self.outlet.wants_tick { 0.0 } else { left };
            let (sockets, mut has_other_work) = wait(poller, time_limit);
            let passed = uptime() - began;
            if passed >= times.look {
                return true;
            }
            end = end.min(passed + times.linger);
            for socket in sockets {
                has_other_work |= self.read(socket, room).is_none();
            }
            self.outlet.send_due(self.engine);
            if self.outlet.wants_tick && !self.outlet.links.need_python {
                self.step(times.now + times.read_at.map_or(0.0, |read_at| uptime() - read_at));
            }
            commit = commit.min(passed + times.commit);
            self.commit_messages(passed >= commit);
            if !self.outlet.delivery.is_unfinished() {
                commit = f64::INFINITY;
            }
            let is_over = self.done.work >= times.work || uptime() - began >= end;
            if has_other_work || self.outlet.links.need_python || is_over {
                return has_other_work;
            }
        }
    }

    /// Commit the changes of durable channels, if a commit is due. A slow disk is left to Python.
    fn commit_messages(&mut self, is_due: bool) {
        if !self.outlet.delivery.is_unfinished() || self.outlet.links.need_python {
            return;
        }
        if self.has_slow_disk() {
            self.outlet.links.need_python = true;
        } else if is_due {
            let has_failed = !self.commit();
            self.outlet.links.need_python |= has_failed;
            self.outlet.links.flush();
        }
    }

    /// Put the rows that have arrived on a socket into the next tick. Return `None` if Python must
    /// read it.
    fn read(&mut self, socket: RawFd, room: &mut [u8]) -> Option<()> {
        let link = self.outlet.links.read(socket, room)?;
        let (mut rest, mut confirmations) = (&link.unread[..], Vec::new());
        if let Some(session) = &link.session {
            let (mut asked, now) = (self.answers.asked.lock(), monotonic());
            let is_input = |name: &str| self.inputs.iter().any(|one| one == name);
            let (mut has_rows, mut quota) = (false, link.quota);
            loop {
                let note = |name: &str, number, arrival| {
                    if let Some(calls) = &mut self.answers.calls {
                        calls.open.insert(name.to_string(), arrival);
                    }
                    asked.insert(name.to_string(), (socket, number, now));
                    link.last_request = Some(number);
                };
                let (size, count) =
                    take_questions(self.engine, rest, session, quota, is_input, note);
                (link.frames_in, link.bytes_in) = (link.frames_in + count, link.bytes_in + size);
                quota = quota.saturating_sub(count);
                (rest, has_rows) = (&rest[size..], has_rows || size > 0);
                let Some((body, after)) = first_frame(rest) else { break };
                let may_join =
                    |input: &str, rows: &[_], width| self.turns.join(socket, input, rows, width);
                if let Ok(number) = take_insert(self.engine, body, self.insertable, may_join) {
                    self.done.inserts.push((socket, number, body.to_vec()));
                    (link.last_request, has_rows) = (Some(number), true);
                } else if let Ok((number, answers)) = read_confirmation(body) {
                    link.confirmed = link.confirmed.max(answers);
                    confirmations.push(number);
                } else {
                    break;
                }
                rest = after;
            }
            self.outlet.wants_tick |= has_rows;
            self.done.has_news |= has_rows;
        } else if let Some((peer, prefix)) = &link.peer {
            while let Some((body, after)) = first_intact_frame(rest, link.has_checksums) {
                if body.starts_with(prefix) {
                    let Some((rows, _)) = take_frame(self.engine, body) else { break };
                    self.outlet.wants_tick |= rows > 0;
                } else {
                    let accepts = |rows: &[u8]| can_take_frame(self.engine, rows);
                    let Some(()) = self.outlet.delivery.receive(peer, body, accepts) else { break };
                    self.outlet.wants_tick |= self.outlet.delivery.has_waiting();
                }
                (link.frames_in, link.bytes_in) = (link.frames_in + 1, link.bytes_in + body.len());
                rest = after;
            }
        } else {
            // A connection to a peer. Its acknowledgements stay in `unread`, for Python.
            while let Some((_, after)) = first_frame(rest).filter(|one| one.0.starts_with(ACK)) {
                rest = after;
            }
            self.outlet.links.need_python |= !rest.is_empty();
            return Some(());
        }
        let is_long =
            rest.first_chunk().is_some_and(|size| u32::from_be_bytes(*size) > READ as u32);
        let needs_python = is_long || first_frame(rest).is_some();
        link.unread.drain(..link.unread.len() - rest.len());
        self.outlet.links.need_python |= needs_python;
        for number in confirmations {
            self.outlet.links.queue_frame(socket, &reply(number, CONFIRMED));
        }
        self.outlet.links.flush();
        Some(())
    }

    /// Tick, write and sync, answer and send: as `TickLoop.step` does in Python.
    fn step(&mut self, now: f64) {
        self.outlet.wants_tick = false;
        self.turns.clear();
        let (began, written) = (monotonic(), self.state.writes.len());
        let (series, updates) = match self.tick(now) {
            Ok(ticked) => ticked,
            Err(why) => {
                self.done.unfinished = Some((why, now));
                self.outlet.links.need_python = true;
                return;
            }
        };
        self.count(&series, monotonic() - began);
        let may_answer = !series.shown.is_empty() && self.answers.are_awaited();
        let may_update = !series.shown.is_empty() && self.updates.has_watchers();
        let is_seen = may_answer || may_update || !self.done.inserts.is_empty();
        if self.core(now).is_urgent(&series, is_seen) && !self.commit() {
            self.outlet.links.need_python = true;
            return;
        }
        self.updates.send(&mut self.outlet.links, &updates);
        for (socket, number, _) in self.done.inserts.drain(..) {
            self.outlet.links.queue_retained_frame(socket, reply(number, INSERTED));
        }
        if may_answer {
            self.answer(&series);
        }
        // Clients should not wait for the frames. Otherwise a peer gets its acknowledgement and its
        // rows in one write, and wakes only once.
        if is_seen {
            self.outlet.links.flush();
        }
        let frames = self.core(now).frames();
        self.outlet.send(self.engine, frames);
        self.outlet.wants_tick |= series.again || self.outlet.delivery.has_waiting();
        if self.state.writes.len() > written {
            self.done.has_news = true;
            self.outlet.links.need_python |= self.writes_are_watched;
        }
    }

    /// Take a series of ticks, and find the updates for its watchers.
    fn tick(&mut self, now: f64) -> Result<(TickSeries, Vec<Update>), HandoffReason> {
        let series = self.core(now).tick().map_err(HandoffReason::Failed)?;
        let may_need_slow_disk = self.has_slow_disk() && self.core(now).is_urgent(&series, true);
        let is_unusual = self.state.is_unusual || may_need_slow_disk;
        let is_usual = !is_unusual && self.is_only_for_clients(&series);
        match is_usual.then(|| self.updates.of(self.engine, &mut self.outlet.links, &series)) {
            Some(Some(updates)) => Ok((series, updates)),
            _ => Err(HandoffReason::Unusual(series)),
        }
    }

    /// Is every output row of the series either an answer or an update for watchers? Then Python
    /// need not read these rows. A hidden output shows no rows.
    fn is_only_for_clients(&self, series: &TickSeries) -> bool {
        let all = series.shown.iter().flat_map(|tick| [&tick.events, &tick.added, &tick.removed]);
        all.flatten().all(|(output, rows)| {
            rows.is_empty() || self.answering.contains(output) || self.updates.is_watched(*output)
        })
    }

    fn count(&mut self, series: &TickSeries, seconds: f64) {
        let done = &mut self.done;
        done.ticks += series.ticks;
        done.rows_in += series.rows_in;
        done.rows_out += series.rows_out + std::mem::take(&mut self.state.rows_early);
        done.seconds.push(seconds);
        done.work += seconds;
        done.has_news |= !series.shown.is_empty();
    }

    fn has_slow_disk(&self) -> bool {
        self.policy.has_disk && self.journal.is_none()
    }

    /// Commit all writes so far, and queue the acknowledgements of their messages. Return whether
    /// the disk has the writes.
    fn commit(&mut self) -> bool {
        assert!(!self.has_slow_disk(), "Python commits to a slow disk");
        assert!(self.done.fault.is_none(), "no commit follows one that has failed");
        let (state, done) = (&mut self.state, &mut self.done);
        let writes = if self.policy.has_disk { &state.writes[done.saved..] } else { &[] };
        let mut content = join(self.engine, writes.iter().flatten(), self.known);
        for (table, changes) in self.outlet.delivery.changes(state.unsynced) {
            put_str(&mut content, table.as_bytes());
            content.extend(changes);
        }
        if let Some(journal) = self.journal.as_mut().filter(|_| !content.is_empty()) {
            match journal.commit(content) {
                Ok(commit) => done.commits.push(commit),
                Err(fault) => {
                    done.fault = Some(fault.raw_os_error().unwrap_or(libc::EIO));
                    return false;
                }
            }
        }
        done.saved += writes.len();
        (state.unsynced, state.must_sync, state.has_voted) = (false, false, false);
        let acknowledgements = interned(self.engine, self.outlet.delivery.acknowledgements());
        self.outlet.queue(self.engine, acknowledgements);
        true
    }

    fn answer(&mut self, series: &TickSeries) {
        for tick in &series.shown {
            for &output in self.answering {
                let found = tick.events.iter().chain(&tick.added).filter(|one| one.0 == output);
                for (_, rows) in found {
                    self.answers.send(self.engine, &mut self.outlet.links, output, rows);
                }
            }
        }
    }
}

impl<'a> Steps<'a> {
    fn core(&mut self, now: f64) -> Core<'_, Outbound<'a>> {
        let Steps { policy, state, engine, post, outlet, .. } = self;
        Core { policy, state, engine, post, gil: outlet.gil, driver: outlet, now }
    }
}
