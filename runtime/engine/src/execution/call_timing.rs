//! How much time each call of a service has taken in this tick: see
//! `bloomish.runtime.evaluate.call_timeouts`.
//!
//! The calls of a tick share their joins. So a run reads the clock now and then, and charges the
//! time since the last reading to the call whose match it is working on.

use crate::values::word::Word;
use std::collections::HashMap;
use std::time::Instant;

/// After this many matches or scanned rows, a run looks at the clock.
const WORK: usize = 1 << 12;
/// Like `WORK`, but for a run that belongs to no call. Few runs do that much work.
const LONG_WORK: usize = 1 << 22;
/// Python is asked for the limit of a call when the call has taken this many seconds.
const BRIEF: f64 = 0.01;

#[derive(Default)]
pub struct Stopwatch {
    work: usize,
    run_work: usize,
    last: Option<Instant>,
    /// The seconds that each call has taken, and its limit if that is known.
    calls: HashMap<Word, (f64, Option<f64>)>,
}

impl Stopwatch {
    /// Begin a run. The time between two runs belongs to no call.
    pub fn begin(&mut self) {
        self.last = None;
        self.run_work = 0;
    }

    /// After each `LONG_WORK` units of work, return the seconds since this run first read the
    /// clock. Otherwise return `None`.
    #[inline(always)]
    pub fn long_run_seconds(&mut self) -> Option<f64> {
        (self.run_work >= LONG_WORK).then(|| {
            self.run_work = 0;
            self.last.get_or_insert_with(Instant::now).elapsed().as_secs_f64()
        })
    }

    #[inline(always)]
    pub fn add(&mut self, work: usize) {
        self.work += work;
        self.run_work += work;
    }

    /// Note that a Python function is about to run. That may take any time.
    pub fn before_function(&mut self) {
        self.last.get_or_insert_with(Instant::now);
        self.work = WORK;
    }

    #[inline(always)]
    pub fn is_due(&self) -> bool {
        self.work >= WORK
    }

    /// Charge a call with the time since the last clock reading. Return whether the call has
    /// exceeded its limit.
    pub fn charge(&mut self, call: Word, limit: impl FnOnce() -> f64) -> bool {
        let now = Instant::now();
        let elapsed = now - self.last.replace(now).unwrap_or(now);
        self.work = 0;
        let (taken, known) = self.calls.entry(call).or_default();
        *taken += elapsed.as_secs_f64();
        *taken > BRIEF && *taken >= *known.get_or_insert_with(limit)
    }
}

/// A run that takes this many seconds is slow enough to read the clock for each further run.
const SLOW_RUN: f64 = 20e-6;
/// Of the quick runs of a rule, one in this many is timed.
const STRIDE: u32 = 127;
/// A run that was not timed, and has read this many rows, is charged `ROW` seconds for each.
const MANY_ROWS: usize = 1 << 10;
const ROW: f64 = 10e-9;

/// Estimates the time of one rule's runs. Reading the clock costs as much as a quick run does.
#[derive(Clone, Default)]
pub struct RuleClock {
    pub seconds: f64,
    /// How many more runs are not timed, and how many were not since the last timed one.
    skips: u32,
    skipped: u32,
}

impl RuleClock {
    #[inline(always)]
    pub fn begin(&self) -> Option<Instant> {
        (self.skips == 0).then(Instant::now)
    }

    #[inline(always)]
    pub fn end(&mut self, begun: Option<Instant>, rows: usize) {
        if let Some(begun) = begun {
            let taken = begun.elapsed().as_secs_f64();
            self.seconds += taken + f64::from(self.skipped) * taken.min(SLOW_RUN);
            (self.skips, self.skipped) = (if taken < SLOW_RUN { STRIDE - 1 } else { 0 }, 0);
        } else if rows < MANY_ROWS {
            (self.skips, self.skipped) = (self.skips - 1, self.skipped + 1);
        } else {
            self.seconds += rows as f64 * ROW;
            self.skips = 0;
        }
    }
}
