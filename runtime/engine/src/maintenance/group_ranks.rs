//! The rows of a group whose only aggregate is `index`.
//!
//! If rules read only the first ranks, the engine derives no others: see
//! `runtime/evaluate/plan/top_k.py`. A change then costs the logarithm of its group, and the rows
//! that it moves among those first ranks.

use crate::plan::program::AggregatePlan;
use crate::relations::sorted_multiset::{Entry, Pair, SortedMultiset, UNRANKED};
use crate::values::interner::Interner;
use crate::values::word::{NONE, Word};

/// Behind its cut, a group keeps one in this many of its rows as candidates, and `SPARE` more.
const SHARE: usize = 8;
const SPARE: usize = 32;

/// Write the rows of some matches whose rank is below `cut`, in the order of their ranks.
pub fn ranked_rows(
    interner: &mut Interner,
    aggregate: &AggregatePlan,
    matches: &mut [&[Word]],
    cut: u32,
    rows: &mut Vec<Word>,
) {
    let (value, per) = (aggregate.columns[0].value, aggregate.columns[0].by);
    matches.sort_unstable_by(|a, b| a[per].cmp(&b[per]).then(interner.cmp(a[value], b[value])));
    for rivals in matches.chunk_by(|a, b| a[per] == b[per]) {
        for (tied, rank) in rivals.chunk_by(|a, b| a[value] == b[value]).zip(0..cut) {
            for found in tied {
                rows.extend_from_slice(&found[..aggregate.plain.len()]);
                rows.push(interner.int(rank.into()));
            }
        }
    }
}

/// The rows of a large group, in order. Rows with equal values always have the same `rank`. It is
/// `UNRANKED` if the relation does not have these rows.
pub struct Ranks {
    /// For each row: the ranked value, and the plain columns outside the group. Several such columns
    /// make a tuple.
    members: SortedMultiset,
    /// The value of `per`, which all matches must share.
    per: Word,
    /// If set, `members` lacks the rows above this value, because they are far from the cut.
    horizon: Option<Word>,
    /// The horizon moves closer once there are more members than this.
    room: usize,
    /// The value of the last rank before the cut, if the group has that many ranks.
    edge: Option<Word>,
    /// The least and the greatest value that came or left since the last `renumber`.
    changed: Option<Pair>,
    /// The rows that the relation must gain (true) or lose (false), in this order.
    moves: Vec<(Entry, bool)>,
}

impl Ranks {
    /// If `is_whole` is set, the group never gets a horizon.
    pub fn new(per: Word, is_whole: bool) -> Ranks {
        let (members, room) = (SortedMultiset::default(), if is_whole { usize::MAX } else { 0 });
        Ranks { members, per, horizon: None, room, edge: None, changed: None, moves: Vec::new() }
    }

    /// Add a match if `sign` is 1, and remove it if `sign` is -1.
    pub fn apply_delta(
        &mut self,
        interner: &mut Interner,
        aggregate: &AggregatePlan,
        found: &[Word],
        sign: i64,
    ) -> Option<()> {
        let column = &aggregate.columns[0];
        if found[column.by] != self.per {
            return None;
        }
        let value = found[column.value];
        if is_above(interner, value, self.horizon) {
            return Some(());
        }
        let pair = match found[aggregate.group..aggregate.plain.len()] {
            [other] => [value, other],
            ref others => [value, interner.tuple(others)],
        };
        let is_cut_off = is_above(interner, value, self.edge);
        let rank_of_tie = |members: &SortedMultiset| match is_cut_off {
            true => Some(UNRANKED),
            false => members.first_with(interner, value).map(|tied| tied.rank),
        };
        let (entry, tie) = if sign > 0 {
            let tie = rank_of_tie(&self.members);
            (self.members.add(interner, pair, tie.unwrap_or(UNRANKED)), tie)
        } else {
            (self.members.remove(interner, pair)?, rank_of_tie(&self.members))
        };
        if entry.count == u32::from(sign > 0) && entry.rank != UNRANKED {
            self.moves.push((entry, sign > 0));
        }
        // A row that ties with another one moves no rank.
        if tie.is_none() {
            let [least, most] = self.changed.get_or_insert([value, value]);
            *least = std::cmp::min_by(*least, value, |&a, &b| interner.cmp(a, b));
            *most = std::cmp::max_by(*most, value, |&a, &b| interner.cmp(a, b));
        }
        Some(())
    }

    /// Bring the ranks up to date, and call `apply` with each row that the group gains (true) or
    /// loses (false). Return `None` instead if the rows beyond the horizon are needed.
    pub fn update(
        &mut self,
        interner: &mut Interner,
        aggregate: &AggregatePlan,
        group: &[Word],
        row: &mut Vec<Word>,
        mut apply: impl FnMut(&[Word], bool),
    ) -> Option<()> {
        // The gains come last, because one member may gain the very row that another one loses.
        let gained = self.renumber(interner, aggregate.cut).into_iter().map(|entry| (entry, true));
        let moves = std::mem::take(&mut self.moves).into_iter().chain(gained);
        if self.horizon.is_some() && self.edge.is_none() {
            return None;
        }
        for (Entry { pair: [_, others], rank, .. }, is_gained) in moves {
            row.clear();
            row.extend_from_slice(group);
            match aggregate.plain.len() - aggregate.group {
                1 => row.push(others),
                _ => row.extend_from_slice(interner.tuple_items(others)),
            }
            row.push(interner.int(rank.into()));
            apply(row, is_gained);
        }
        Some(())
    }

    /// After `update`, drop the members that are far behind the cut, if there are many. The group
    /// has so many `matches`.
    pub fn trim(&mut self, interner: &Interner, matches: usize) {
        if self.members.distinct() <= self.room || self.edge.is_none() {
            return;
        }
        let behind = self.members.entries().skip_while(|entry| entry.rank != UNRANKED);
        let last = behind.map(|entry| entry.pair[0]).nth(matches / SHARE + SPARE);
        if let Some(last) = last {
            self.members.drop_above(interner, last);
            self.horizon = Some(last);
        }
        self.room = self.members.distinct() * 3 / 2;
    }

    /// Give the members their new ranks. Add the lost rows to `moves`, and return the gained ones.
    fn renumber(&mut self, interner: &Interner, cut: u32) -> Vec<Entry> {
        let mut gained = Vec::new();
        let Some([least, most]) = self.changed.take() else {
            return gained;
        };
        let old_edge = self.edge.take();
        let (before, entries) = self.members.split_at(interner, least);
        let mut last = before.map(|entry| (entry.pair[0], entry.rank));
        for entry in entries {
            let value = entry.pair[0];
            let place = last.map_or(0, |(other, place)| place + u32::from(other != value));
            let rank = if place < cut { place } else { UNRANKED };
            if place + 1 == cut {
                self.edge = Some(value);
            }
            if rank != entry.rank {
                self.moves.extend((entry.rank != UNRANKED).then_some((*entry, false)));
                entry.rank = rank;
                gained.extend((rank != UNRANKED).then_some(*entry));
            } else if rank == UNRANKED && is_above(interner, value, old_edge) {
                break; // no later row had a rank, either
            } else if rank != UNRANKED && is_above(interner, value, Some(most)) {
                self.edge = old_edge;
                break; // no later rank moves, either
            }
            last = Some((value, place));
        }
        gained
    }

    /// Keep the values of the group from being freed.
    pub fn mark(&self, interner: &mut Interner) {
        self.members.entries().for_each(|entry| interner.mark(&entry.pair));
        interner.mark(&[self.per, self.horizon.unwrap_or(NONE)]);
    }
}

fn is_above(interner: &Interner, value: Word, limit: Option<Word>) -> bool {
    limit.is_some_and(|limit| interner.cmp(value, limit).is_gt())
}
