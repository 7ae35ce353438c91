//! The matches that the engine keeps for a rule, so that it need not search for them again.
//!
//! A *group* is the set of matches that agree in the columns which identify a head row. Most rules
//! keep nothing, because their backward query finds a group quickly. Two kinds of rules do not:
//!
//! - A large group of an aggregate is slow to compute anew. It gets a `GroupSummary`.
//! - No index finds the matches of a computed column, such as `at // 60`. Once the backward queries
//!   of a rule have wasted as much work as one whole evaluation takes, all its groups are kept.
//!
//! Like an index, this state changes no result. It is built when it is needed, but a replica gives a
//! very large group its summary at once. No snapshot has it, and a failed tick drops what it has touched.

use crate::execution::tick_environment::Env;
use crate::maintenance::group_summary::GroupSummary;
use crate::plan::program::AggregatePlan;
use crate::values::interner::Interner;
use crate::values::word::{Mixer, Word};
use hashbrown::HashMap;

#[derive(Default)]
pub struct StoredMatches {
    pub groups: HashMap<Box<[Word]>, Group, Mixer>,
    /// Set if `groups` has every group of the rule.
    pub is_whole: bool,
    /// How many rows the backward queries have visited in vain. After a failed attempt to keep
    /// totals, this begins below zero.
    pub waste: i64,
    /// How many matches the last attempt to keep all groups has found, or has given up at.
    pub size: usize,
    /// How many rows were visited to keep the groups up to date, since one was last read.
    pub upkeep: usize,
    /// The number of the last tick that has touched these matches.
    pub tick: i64,
}

#[derive(Default)]
pub struct Group {
    /// How many matches the group has.
    pub count: i64,
    pub summary: Option<GroupSummary>,
    /// Without a summary, the matches are those in `came` that are not in `left`. Both stay empty if
    /// a match has no columns but those of its group.
    came: Vec<Word>,
    left: Vec<Word>,
}

impl StoredMatches {
    /// Add a match if `sign` is 1, and remove it if `sign` is -1. Its first `key` columns name its
    /// group. Return `None` if the state is of no use any more.
    pub fn apply_delta(
        &mut self,
        env: &mut Env,
        aggregate: Option<&AggregatePlan>,
        (found, key): (&[Word], usize),
        sign: i64,
    ) -> Option<()> {
        let group = match self.groups.get_mut(&found[..key]) {
            Some(group) => group,
            None if !self.is_whole => return Some(()),
            None if sign > 0 => self.groups.entry(found[..key].into()).or_default(),
            None => return None, // a function has given two results for the same arguments
        };
        group.count += sign;
        if group.count == 0 {
            self.groups.remove(&found[..key]);
            return Some(());
        }
        match (&mut group.summary, aggregate) {
            (Some(summary), Some(aggregate)) => summary.apply_delta(env, aggregate, found, sign)?,
            _ if found.len() == key => {}
            _ if sign > 0 => group.came.extend_from_slice(found),
            _ => group.left.extend_from_slice(found),
        }
        if 2 * group.left.len() > group.came.len() {
            group.flatten_rows(found.len())?;
        }
        Some(())
    }

    /// Keep the values of all matches from being freed.
    pub fn mark(&self, interner: &mut Interner) {
        for (key, group) in &self.groups {
            [&key[..], &group.came, &group.left].iter().for_each(|words| interner.mark(words));
            group.summary.iter().for_each(|summary| summary.mark(interner));
        }
    }
}

impl Group {
    pub fn summarised(count: usize, summary: GroupSummary) -> Group {
        Group { count: count as i64, summary: Some(summary), ..Group::default() }
    }

    /// Return the matches, each of `width` words. Return `None` if they are not known.
    pub fn flatten_rows(&mut self, width: usize) -> Option<&[Word]> {
        if !self.left.is_empty() {
            let [came, left] = [&self.came, &self.left].map(|words| {
                let mut matches: Vec<&[Word]> = words.chunks_exact(width).collect();
                matches.sort_unstable();
                matches
            });
            let mut left = left.into_iter().peekable();
            let staying = came.into_iter().filter(|one| left.next_if_eq(one).is_none());
            let staying = staying.flatten().copied().collect();
            (self.came, self.left) = (staying, Vec::new());
        }
        (self.came.len() == self.count as usize * width).then_some(&self.came)
    }
}
