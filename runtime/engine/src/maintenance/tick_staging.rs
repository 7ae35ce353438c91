//! How a tick ends: what it stages for the next one, what it sends, and what it hands out.

use crate::execution::exec::{Failures, TickFailure, TickResult};
use crate::execution::tick_environment::Env;
use crate::maintenance::batch_merging::{FEW, has_growing_values, merge_neighbours};
use crate::maintenance::state::{Change, Outcome, OutputRows, Rows};
use crate::maintenance::strata::Fixpoint;
use crate::plan::program::{Kind, RULES, RelationPlan, TABLE, TablePlan};
use crate::relations::relation::Relation;
use crate::values::word::{Word, push_row, same_words};

/// The row that the next tick will hold for a key.
#[derive(Default)]
struct StagedRow {
    is_there: bool,
    row: Vec<Word>,
    /// The rule or source that first derived the row.
    origin: u32,
    /// Another row with the same key, while it is merged.
    other: Vec<Word>,
}

impl StagedRow {
    fn get(&self) -> Option<&[Word]> {
        self.is_there.then_some(&self.row)
    }
}

/// Merge `old` into a row with the same key. Return false if that fails.
fn try_merge(env: &mut Env, spec: &RelationPlan, old: &[Word], row: &mut [Word]) -> bool {
    spec.plain.iter().all(|&place| old[place] == row[place])
        && spec.merges.iter().all(|(place, lattice)| {
            env.merge(old[*place], row[*place], lattice).map(|word| row[*place] = word).is_ok()
        })
}

impl Fixpoint<'_, '_> {
    /// Compute which rows of a table are deleted, replaced or inserted at the start of the next
    /// tick. `keys` gets the keys that the next tick must check again.
    pub fn stage_table(
        &mut self,
        table: &TablePlan,
        contested: &[Word],
        change: &mut Change,
        keys: &mut Vec<Word>,
        outcome: &mut Outcome,
    ) -> TickResult<()> {
        // Each of `<+`, `<-` and `<+-` has at most two relations: an event and a view.
        let (mut room, mut count) = ([0; 6], 0);
        for source in table.sources() {
            if self.work.is_used(source) && !self.relations[source].is_empty() {
                room[count] = source;
                count += 1;
            }
        }
        let filled = &room[..count];
        if filled.is_empty() || self.stage_distinct_new_rows(table, filled, change) {
            return Ok(());
        }
        let has = |kind| filled.iter().any(|&source| self.plan.relations[source].kind == kind);
        let (standing, has_events) = (has(Kind::View), has(Kind::Event));
        change.clear();
        let width = self.plan.relations[table.relation].key;
        let touched = self.touched_keys(table, filled, standing, contested);
        for &(source, slot) in &table.plus {
            if let Some(slot) = slot {
                let columns = &self.plan.relations[source].indexes[slot];
                self.relations[source].ensure_index(slot, columns);
            }
        }
        let (mut row, mut failures) = (StagedRow::default(), Failures::default());
        for padded in touched.chunks_exact(width.max(1)) {
            let key = &padded[..width];
            let there = self.relations[table.relation].find(key);
            let masked = match self.staged_row(table, key, there, &mut row) {
                Ok(masked) => masked,
                Err(fail) => {
                    failures.note(Err(fail), &self.env)?;
                    continue;
                }
            };
            let old = there.map(|id| self.relations[table.relation].row(id));
            if old != row.get() {
                change.out.extend_from_slice(old.unwrap_or_default());
                change.new.extend_from_slice(row.get().unwrap_or_default());
            } else if old.is_some_and(|row| self.is_deleted(table, row)) {
                // A standing rule deletes this row, and an event may have inserted it again. The
                // next tick lacks that event, so it must run to delete the row.
                outcome.again |= has_events;
            }
            if masked {
                keys.extend_from_slice(padded);
            }
        }
        self.work.give_back(touched);
        failures.end()
    }

    /// Stage the usual case: all staged rows are new, and have different keys.
    /// Return false in any other case.
    fn stage_distinct_new_rows(
        &mut self,
        table: &TablePlan,
        filled: &[usize],
        change: &mut Change,
    ) -> bool {
        if !filled.iter().all(|&source| self.relations[source].is_new()) {
            return false;
        }
        let (rows, seen) = (&self.relations[table.relation], &mut self.work.keys);
        let spec = &self.plan.relations[table.relation];
        seen.reuse_with_width(rows.key);
        for source in filled {
            let staged = &self.relations[*source];
            let (deletes, replaces) =
                (table.minus.contains(source), table.replace.contains(source));
            let may_meet = filled.len() > 1 || staged.key > rows.key && staged.live() > 1;
            rows.prefetch_keys(&staged.words()[staged.start() as usize * rows.arity..]);
            for row in staged.added().map(|id| staged.row(id)) {
                if may_meet && seen.insert(&row[..rows.key], 0).is_err() {
                    return false;
                }
                match (rows.find(row).map(|id| rows.row(id)), deletes) {
                    (Some(old), true) if same_words(old, row) => push_row(&mut change.out, old),
                    (None, false) => push_row(&mut change.new, row),
                    (Some(old), false) if !same_words(old, row) => {
                        let start = change.new.len();
                        push_row(&mut change.new, row);
                        if !replaces
                            && !try_merge(&mut self.env, spec, old, &mut change.new[start..])
                        {
                            return false;
                        }
                        match same_words(old, &change.new[start..]) {
                            true => change.new.truncate(start),
                            false => push_row(&mut change.out, old),
                        }
                    }
                    _ => {}
                }
            }
        }
        true
    }

    /// Return the keys of the rows that may change, each once.
    fn touched_keys(
        &mut self,
        table: &TablePlan,
        filled: &[usize],
        standing: bool,
        contested: &[Word],
    ) -> Vec<Word> {
        let width = self.plan.relations[table.relation].key;
        let mut keys = self.work.buffer();
        let touched = &mut self.work.keys;
        touched.reuse_with_width(width);
        for key in contested.chunks_exact(width.max(1)) {
            let _ = touched.insert(&key[..width], 0);
        }
        for &source in filled {
            let relation = &self.relations[source];
            for id in relation.added() {
                let _ = touched.insert(&relation.row(id)[..width], 0);
            }
        }
        if standing {
            let relation = &self.relations[table.relation];
            for id in relation.start()..relation.len() {
                let _ = touched.insert(&relation.row(id)[..width], 0);
            }
        }
        for key in touched.rows() {
            keys.extend_from_slice(key);
            if width == 0 {
                keys.push(self.env.here);
            }
        }
        keys
    }

    /// Find the row that the next tick holds for a key. Return whether one rule deletes a row that
    /// another rule inserts. The key must then be checked again at the next tick.
    fn staged_row(
        &mut self,
        table: &TablePlan,
        key: &[Word],
        there: Option<u32>,
        row: &mut StagedRow,
    ) -> TickResult<bool> {
        row.is_there = false;
        let mut masked = false;
        for &replace in &table.replace {
            if let Some(id) = self.relations[replace].find(key) {
                masked |= row.is_there;
                self.add(table.relation, row, replace, id)?;
            }
        }
        let replaced = row.is_there;
        if let Some(id) = there {
            let deleted = self.is_deleted(table, self.relations[table.relation].row(id));
            masked |= deleted;
            if !deleted && !replaced {
                self.add(table.relation, row, table.relation, id)?;
            }
        }
        for &(plus, slot) in &table.plus {
            let Some(slot) = slot else {
                if let Some(id) = self.relations[plus].find(key) {
                    self.add(table.relation, row, plus, id)?;
                }
                continue;
            };
            let count = self.relations[plus].rows_of(slot, key).len();
            if count >= FEW && self.add_at_once(table.relation, row, plus, slot, key)? {
                masked |= replaced;
                continue;
            }
            for at in 0..count {
                let id = self.relations[plus].rows_of(slot, key)[at];
                if self.relations[plus].alive(id) {
                    masked |= replaced;
                    self.add(table.relation, row, plus, id)?;
                }
            }
        }
        Ok(masked)
    }

    /// Merge all rows of `source` with this key into `staged`, if that saves copies. Return false
    /// if they must be added one by one, which also names the row at fault.
    fn add_at_once(
        &mut self,
        head: usize,
        staged: &mut StagedRow,
        source: usize,
        slot: usize,
        key: &[Word],
    ) -> TickResult<bool> {
        let (spec, relation) = (&self.plan.relations[head], &self.relations[source]);
        let mut ids = relation.rows_of(slot, key).iter().copied().filter(|&id| relation.alive(id));
        let Some(first) = ids.next().filter(|_| has_growing_values(spec)) else {
            return Ok(false);
        };
        let rows: Vec<&[Word]> =
            [first].into_iter().chain(ids).map(|id| relation.row(id)).collect();
        let (merged, origin) =
            (merge_neighbours(&mut self.env, spec, &rows), relation.origin(first));
        if merged.len() > spec.arity {
            return Ok(false);
        }
        if staged.is_there {
            self.join(head, &mut staged.row, staged.origin, &merged, origin)?;
        } else {
            (staged.is_there, staged.row, staged.origin) = (true, merged, origin);
        }
        Ok(true)
    }

    /// Merge a row of `source` into `staged`, the row that `head` will hold at the next tick.
    fn add(
        &mut self,
        head: usize,
        staged: &mut StagedRow,
        source: usize,
        id: u32,
    ) -> TickResult<()> {
        let relation = &self.relations[source];
        let is_old = source == head && id < relation.start();
        let origin = if is_old { TABLE } else { relation.origin(id) };
        let place = if staged.is_there { &mut staged.other } else { &mut staged.row };
        place.clear();
        place.extend_from_slice(relation.row(id));
        if staged.is_there {
            return self.join(head, &mut staged.row, staged.origin, &staged.other, origin);
        }
        (staged.is_there, staged.origin) = (true, origin);
        Ok(())
    }

    fn is_deleted(&self, table: &TablePlan, row: &[Word]) -> bool {
        table.minus.iter().any(|&minus| self.relations[minus].contains(row))
    }

    /// Merge `new` into a row with the same key.
    fn join(
        &mut self,
        head: usize,
        row: &mut [Word],
        first: u32,
        new: &[Word],
        origin: u32,
    ) -> TickResult<()> {
        let spec = &self.plan.relations[head];
        if spec.plain.iter().any(|&place| row[place] != new[place]) {
            return Err(self.key_conflict(head, first, origin, row.to_vec(), new.to_vec()));
        }
        for (place, lattice) in &spec.merges {
            row[*place] = self.env.merge(row[*place], new[*place], lattice).map_err(|reason| {
                let message = format!("merging into {}: {reason}", spec.name);
                TickFailure::new(vec![origin], vec![(head, new.to_vec())], message)
            })?;
        }
        Ok(())
    }

    /// Stage the `<+` rows of a collection that is empty at the start of each tick.
    pub fn stage_rows(
        &mut self,
        place: usize,
        outcome: &mut Outcome,
        (events, view): &mut (Vec<Word>, Change),
    ) -> TickResult<()> {
        let spec = &self.plan.staged[place];
        let had = |relations: &[Relation], row: &[Word]| {
            let mut both = [spec.events, spec.view].into_iter().flatten();
            both.any(|(_, base)| relations[base].contains(row))
        };
        if let Some((source, _)) = spec.events {
            for row in self.relations[source].rows() {
                events.extend_from_slice(row);
                outcome.again |= !had(self.relations, row);
            }
        }
        if let Some((source, _)) = spec.view {
            let relation = &self.relations[source];
            for id in relation.removed() {
                let row = relation.row(id);
                view.out.extend_from_slice(row);
                // The end of an event needs no further tick, but a row that leaves a view does.
                outcome.again |=
                    !spec.events.is_some_and(|(source, _)| self.relations[source].contains(row));
            }
            for id in relation.added() {
                view.new.extend_from_slice(relation.row(id));
                outcome.again |= !had(self.relations, relation.row(id));
            }
        }
        self.check_staged(place, events, view)
    }

    /// Check that the rows staged for one key agree.
    fn check_staged(&mut self, place: usize, events: &[Word], view: &Change) -> TickResult<()> {
        let spec = &self.plan.staged[place];
        let head = &self.plan.relations[spec.relation];
        if head.plain.is_empty() || events.is_empty() && view.new.is_empty() {
            return Ok(());
        }
        let mut rows: Vec<(Vec<Word>, u32)> = Vec::new();
        for (source, _) in [spec.events, spec.view].into_iter().flatten() {
            let relation = &self.relations[source];
            rows.extend(relation.ids().map(|id| (relation.row(id).to_vec(), relation.origin(id))));
        }
        let mut known = Relation::new(head.arity, head.key, false, true, 0);
        for (row, origin) in rows {
            match known.insert(&row, 0) {
                Ok(id) => known.set_origin(id, origin),
                Err(id) => {
                    let mut there = known.row(id).to_vec();
                    self.join(spec.relation, &mut there, known.origin(id), &row, origin)?;
                }
            }
        }
        Ok(())
    }

    /// Collect the rows of a channel that leave at this tick.
    pub fn collect_outgoing(&mut self, place: usize, rows: &mut Vec<Word>) -> TickResult<()> {
        let spec = &self.plan.sends[place];
        if let Some(events) = spec.events {
            for row in self.relations[events].rows() {
                rows.extend_from_slice(row);
            }
        }
        let Some(standing) = spec.standing else {
            return Ok(());
        };
        let relation = &self.relations[standing];
        let new: Vec<u32> = relation.added().collect();
        if new.is_empty() {
            return Ok(());
        }
        let both = !rows.is_empty();
        for id in new {
            let row = self.relations[standing].row(id);
            let known =
                both && spec.events.is_some_and(|events| self.relations[events].contains(row));
            if !known {
                rows.extend_from_slice(row);
            }
        }
        let head = &self.plan.relations[spec.channel];
        if both && !head.merges.is_empty() {
            *rows = self.merge_outgoing(spec.channel, rows)?;
        }
        Ok(())
    }

    /// Merge the lattice values that one tick sends under the same key.
    fn merge_outgoing(&mut self, channel: usize, rows: &[Word]) -> TickResult<Vec<Word>> {
        let head = &self.plan.relations[channel];
        let mut merged = Relation::new(head.arity, head.key, false, false, 0);
        for row in rows.chunks_exact(head.arity) {
            if let Err(id) = merged.insert(row, 0) {
                let mut joined = merged.row(id).to_vec();
                self.join(channel, &mut joined, RULES, row, RULES)?;
                merged.remove(id);
                let _ = merged.insert(&joined, 0);
            }
        }
        Ok(merged.rows().flatten().copied().collect())
    }

    /// Add the rows of an output to the outcome. For a hidden output, note only that it has
    /// changed.
    pub fn output(&mut self, place: usize, hidden: bool, outcome: &mut Outcome) {
        let output = &self.plan.outputs[place];
        let show = |from: &Relation, ids: &mut dyn Iterator<Item = u32>, shown: &mut OutputRows| {
            let mut ids = ids.peekable();
            if ids.peek().is_some() {
                let listed = ids.take_while(|_| !hidden);
                let mut rows: Rows = listed.map(|id| from.row(id).to_vec()).collect();
                rows.sort_unstable_by(|a, b| self.env.interner.cmp_rows(a, b));
                shown.push((place, rows));
            }
        };
        if let Some(events) = output.events.map(|events| &self.relations[events]) {
            show(events, &mut events.ids(), &mut outcome.events);
        }
        if let Some(view) = output.view.map(|view| &self.relations[view]) {
            self.work.shown[place] |= !view.is_empty();
            if self.first {
                // The rows of a table that was loaded are new to clients.
                return show(view, &mut view.ids(), &mut outcome.added);
            }
            show(view, &mut view.added(), &mut outcome.added);
            show(view, &mut view.removed(), &mut outcome.removed);
        }
    }
}
