//! Decides how many ticks share a commit, and which messages may leave before the disk sync.
//!
//! `runtime/node/step/core.py` defines that policy, and explains it. This file repeats its ordinary
//! part, function by function. `tests/runtime/node/step/test_native_core.py` requires equal decisions.

use crate::execution::exec::TickResult;
use crate::execution::gil::Gil;
use crate::maintenance::engine::{Engine, TickSeries};
use crate::node::delivery::{AddressedFrames, Delivery};
use crate::node::frames::{ArrivalMark, Destination};
use crate::store::journal::{Changes, take_changes};
use crate::values::word::Word;
use std::mem::take;
use std::time::{Duration, Instant};

/// Frames, each with its destination.
pub type Frames = Vec<(Word, Vec<u8>)>;

pub fn interned(engine: &mut Engine, frames: AddressedFrames) -> Frames {
    frames.into_iter().map(|(to, body)| (engine.interner.str(&to), body)).collect()
}

/// What the core knows about a program.
pub struct Policy {
    pub has_disk: bool,
    pub commits_series: bool,
    /// How many ticks a series may have, and how long it may take.
    pub limit: usize,
    pub time_limit: Duration,
    /// For each table plan: whether peers can restore it, whether it is an outbox for a log,
    /// whether it holds votes, and whether it lists the members of a log.
    pub recoverable: Vec<bool>,
    pub outboxes: Vec<bool>,
    pub votes: Vec<bool>,
    pub configurations: Vec<bool>,
    /// For each send plan: whether its channel belongs to a log, and whether it is durable.
    pub of_logs: Vec<bool>,
    pub durable: Vec<bool>,
    /// The relations that have rows while a command takes effect in several ticks. In `signals`, a
    /// row means that Python must finish the series.
    pub command_steps: Vec<usize>,
    pub signals: Vec<usize>,
}

/// What the core needs from its driver during a series.
pub trait Driver {
    fn send(&mut self, engine: &mut Engine, frames: Frames);
    /// Return whether a function or a long join has run since the last call.
    fn has_called(&mut self) -> bool;
    /// Return whether a node surely belongs to the cluster.
    fn knows(&mut self, node: &str) -> bool;
    fn delivery(&mut self) -> &mut Delivery;
}

/// The state of the core. Python hands it over, and takes it back.
#[derive(Default)]
pub struct State {
    pub must_sync: bool,
    pub unsynced: bool,
    pub has_voted: bool,
    /// The changes of each run of ticks, in order.
    pub writes: Vec<Vec<Changes>>,
    pub held: Frames,
    pub early: Frames,
    pub rows_early: usize,
    /// Whether Python must finish the current series.
    pub is_unusual: bool,
}

pub struct Core<'a, D> {
    pub policy: &'a Policy,
    pub state: &'a mut State,
    pub engine: &'a mut Engine,
    pub post: &'a Destination,
    pub gil: &'a Gil<'a>,
    pub driver: &'a mut D,
    pub now: f64,
}

impl<D: Driver> Core<'_, D> {
    /// Run one tick, and the further ticks that follow it directly.
    pub fn tick(&mut self) -> TickResult<TickSeries> {
        self.offer();
        self.driver.delivery().accept();
        self.engine.sweep(self.gil);
        let done = if self.policy.commits_series { self.whole_series()? } else { self.series()? };
        self.state.is_unusual |= self.has_rows(&self.policy.signals);
        Ok(done)
    }

    fn offer(&mut self) {
        let irregular = self.driver.delivery().offer(self.engine);
        assert!(irregular.is_none(), "only regular messages wait during a run");
    }

    /// Return whether the disk must have the writes before anything else leaves the node.
    pub fn is_urgent(&mut self, done: &TickSeries, is_seen: bool) -> bool {
        self.state.has_voted || (done.rows_out > 0 || is_seen) && self.must_sync()
    }

    fn must_sync(&mut self) -> bool {
        self.state.must_sync || self.driver.delivery().must_sync()
    }

    /// Return the frames of a series that have not left early.
    pub fn frames(&mut self) -> Frames {
        let mut frames = take(&mut self.state.early);
        frames.append(&mut self.state.held);
        frames.append(&mut self.queued());
        frames.append(&mut interned(self.engine, self.driver.delivery().messages_due()));
        frames.sort_by(|a, b| self.engine.interner.cmp(a.0, b.0));
        frames
    }

    fn series(&mut self) -> TickResult<TickSeries> {
        let Policy { has_disk, limit, time_limit, .. } = *self.policy;
        let (mut done, has_written) = self.run(limit, time_limit, has_disk)?;
        if !(has_disk && done.again && done.rows_out > 0) || done.ticks == limit {
            return Ok(done);
        }
        if !self.state.must_sync {
            self.state.early = self.queued();
            if self.policy.votes.contains(&true) && !has_written {
                self.leave_early(&mut done);
            }
        }
        if let Ok((more, _)) = self.run(limit - done.ticks, time_limit, false) {
            if !self.state.early.is_empty() && self.state.must_sync {
                self.leave_early(&mut done);
            }
            done.follow(more);
        }
        Ok(done)
    }

    fn leave_early(&mut self, done: &mut TickSeries) {
        self.release_early();
        self.state.rows_early = take(&mut done.rows_out);
    }

    fn whole_series(&mut self) -> TickResult<TickSeries> {
        let Policy { limit, time_limit, .. } = *self.policy;
        let end = Instant::now() + time_limit;
        let (mut done, has_written) = self.run(limit, time_limit, true)?;
        self.keep(has_written);
        let has_fifo = self.driver.delivery().has_fifo();
        while (done.again || has_fifo && self.may_take_more()) && done.ticks < 2 * limit {
            let mut ticks = limit.saturating_sub(done.ticks);
            let left = end.saturating_duration_since(Instant::now());
            if ticks == 0 || left.is_zero() {
                if !(done.again && self.has_rows(&self.policy.command_steps)) {
                    break;
                }
                ticks = 1;
            }
            let ran = match done.again {
                true => self.run(ticks, left, false),
                false => self.run_with_next_messages(ticks, left),
            };
            let Ok((more, has_written)) = ran else { break };
            self.keep(has_written);
            done.follow(more);
        }
        Ok(done)
    }

    fn may_take_more(&mut self) -> bool {
        self.driver.delivery().has_waiting() && !self.has_rows(&self.policy.signals)
    }

    fn run_with_next_messages(
        &mut self,
        limit: usize,
        time_limit: Duration,
    ) -> TickResult<(TickSeries, bool)> {
        let mark = ArrivalMark::of(self.engine);
        self.offer();
        let ran = self.run(limit, time_limit, false);
        match ran {
            Ok(_) => self.driver.delivery().accept(),
            Err(_) => mark.undo(self.engine),
        }
        ran
    }

    fn keep(&mut self, has_written: bool) {
        let is_used = self.engine.queue.iter().map(|rows| !rows.is_empty());
        let (mut are_of_logs, mut are_durable) = (true, false);
        for (send, _) in is_used.enumerate().filter(|&(_, is_used)| is_used) {
            are_of_logs &= self.policy.of_logs[send];
            are_durable |= self.policy.durable[send];
        }
        let mut frames = self.queued();
        if are_durable {
            frames = self.without_durable_rows(frames);
        }
        let (must_sync, state) = (self.must_sync(), &mut *self.state);
        match are_of_logs && state.held.is_empty() && !must_sync {
            true => state.early.append(&mut frames),
            false => state.held.append(&mut frames),
        }
        if !state.early.is_empty() && (state.must_sync || !has_written) {
            self.release_early();
        }
    }

    /// Move the rows of durable channels into the outbox, and return frames with the other rows.
    ///
    /// Stop at the first receiver that is not known to belong to the cluster. Its frame and all
    /// later frames stay unchanged, and Python must finish the series.
    fn without_durable_rows(&mut self, frames: Frames) -> Frames {
        let mut rest = Vec::new();
        for (to, frame) in frames {
            let receiver = self.engine.interner.string(to).unwrap_or_default();
            self.state.is_unusual |= to != self.engine.here && !self.driver.knows(&receiver);
            let plain = match self.state.is_unusual {
                true => Some(frame),
                false => self.driver.delivery().add_to_outbox(&receiver, frame),
            };
            rest.extend(plain.map(|frame| (to, frame)));
        }
        rest
    }

    fn release_early(&mut self) {
        self.driver.send(self.engine, take(&mut self.state.early));
    }

    /// Run some ticks, and record their writes. Also return whether they wrote anything.
    fn run(
        &mut self,
        limit: usize,
        time_limit: Duration,
        until_sent: bool,
    ) -> TickResult<(TickSeries, bool)> {
        let done = self.engine.run(self.gil, self.now, limit, time_limit, until_sent)?;
        let (changes, has_called) = (take_changes(self.engine), self.driver.has_called());
        if changes.is_empty() {
            return Ok((done, false));
        }
        let (policy, state) = (self.policy, &mut *self.state);
        if policy.has_disk {
            state.unsynced = true;
            state.must_sync |= has_called;
            for one in &changes {
                let is_delivery = policy.outboxes[one.table] && one.only_removes;
                state.must_sync |= !(policy.recoverable[one.table] || is_delivery);
                state.has_voted |= policy.votes[one.table];
                state.is_unusual |= policy.configurations[one.table];
            }
        }
        state.writes.push(changes);
        Ok((done, true))
    }

    fn queued(&mut self) -> Frames {
        self.post.frames(self.engine, self.driver.delivery().frame_limit())
    }

    fn has_rows(&self, relations: &[usize]) -> bool {
        relations.iter().any(|&place| self.engine.relations[place].live() > 0)
    }
}
