//! The steps of a join plan that read a relation: scans, deltas and lookups, and their negations.

use crate::execution::exec::{ALL, Delta, Exec, Mode, TickResult};
use crate::execution::match_batch::{Batch, Registers, RowLineage, StepResults};
use crate::execution::tick_environment::Env;
use crate::plan::steps::{Access, Atom, Branch, Order, Step, Steps, UsedIndex};
use crate::relations::batch_lanes::{LANES, Lanes};
use crate::relations::relation::Relation;
use crate::values::word::{Word, hash_words, unrolled};
use std::collections::BTreeSet;
use std::ops::Range;

/// The most columns that a lookup uses.
const WIDEST: usize = 16;

/// Which rows of its relation an atom sees.
#[derive(Clone, Copy, PartialEq)]
enum Visibility {
    Alive,
    /// Live rows whose rank is below this.
    Older(u64),
    /// Rows that are alive, or were there at the start of the tick.
    Known,
    /// Rows that were there at the start of the tick.
    AtStart,
    /// Rows that are alive, and were there at the start of the tick.
    Kept,
}

/// The search for the rows that match an atom.
struct Search<'s> {
    atom: &'s Atom,
    relation: &'s Relation,
    seen: Visibility,
    /// Rows from this id on are not seen.
    cap: u32,
    /// Set if one row is enough for each partial match, because no second row can exist or is
    /// needed.
    single: bool,
}

impl Search<'_> {
    #[inline(always)]
    fn is_visible(&self, id: u32) -> bool {
        let relation = self.relation;
        id < self.cap
            && match self.seen {
                Visibility::Alive => relation.alive(id),
                Visibility::Older(rank) => relation.alive(id) && relation.rank(id) < rank,
                Visibility::Known => relation.is_alive_or_was(id),
                Visibility::AtStart => id < relation.start() && relation.is_alive_or_was(id),
                Visibility::Kept => relation.is_unchanged(id),
            }
    }

    /// Does the row match the atom in the columns that the lookup has not already compared?
    #[inline(always)]
    fn matches_remaining_columns(&self, regs: Registers, id: u32) -> bool {
        let value = |column: u16| self.relation.row(id)[usize::from(column)];
        self.atom.checks.iter().all(|&(column, operand)| value(column) == regs.operand(operand))
            && self.atom.equal.iter().all(|&(a, b)| value(a) == value(b))
    }

    #[inline(always)]
    fn has_no_checks(&self) -> bool {
        self.atom.checks.is_empty() && self.atom.equal.is_empty()
    }

    /// Is each live row with the right key a match?
    fn takes_all_alive(&self) -> bool {
        self.seen == Visibility::Alive && self.has_no_checks()
    }

    /// Can the search find the row with one lookup of the primary key among the live rows?
    fn is_by_key(&self) -> bool {
        self.atom.access == Access::Primary
            && !matches!(self.seen, Visibility::Known | Visibility::AtStart)
    }

    /// Write the values that a match looks up into `room`, and return them.
    #[inline(always)]
    fn key<'k>(&self, regs: Registers, room: &'k mut [Word]) -> &'k [Word] {
        for (word, &operand) in room.iter_mut().zip(&self.atom.key[..]) {
            *word = regs.operand(operand);
        }
        &room[..self.atom.key.len()]
    }

    /// Find the row with each match's key.
    #[inline(never)]
    fn look_up_keys(&self, batch: &Batch, found: &mut StepResults) {
        let takes_all = self.takes_all_alive() && self.cap == ALL;
        unrolled!(width = self.atom.key.len(), {
            let mut room = [0; WIDEST];
            for lane in batch.lanes {
                let regs = batch.lane(lane);
                self.key(regs, &mut room[..width]);
                if let Some(id) = self.relation.look_up(&room[..width]) {
                    let fits = takes_all
                        || self.is_visible(id) && self.matches_remaining_columns(regs, id);
                    found.push_if(fits, lane, id);
                }
            }
        })
    }

    /// Prefetch the rows that a batch will look up by key, so that their cache misses overlap.
    fn prefetch_keys(&self, batch: &Batch) {
        if self.atom.key.is_empty() || !self.relation.is_large() || batch.lanes.size() < 4 {
            return;
        }
        let mut hashes = [0; LANES];
        for (hash, lane) in hashes.iter_mut().zip(batch.lanes) {
            *hash = hash_words(self.atom.key.iter().map(|&part| batch.lane(lane).operand(part)));
        }
        self.relation.read_hashes_ahead(&hashes[..batch.lanes.size()]);
    }
}

impl Atom {
    /// Return the most rows that the atom reads for any match.
    #[inline(always)]
    pub fn max_rows_per_match(&self, relations: &[Relation]) -> usize {
        match self.access {
            Access::Index(slot) if !self.key.is_empty() => {
                relations[self.relation].max_bucket_size(slot)
            }
            Access::Index(_) | Access::Scan => relations[self.relation].live(),
            Access::Primary | Access::Delta => 1,
        }
    }

    /// Return the most rows that a branch may read in place of this atom.
    ///
    /// If a branch has k of n rows, a scan that stops after `first` of them reads about
    /// `first * n / k` rows. The two costs are equal at the square root of `first * n`.
    ///
    /// A branch may begin with k authors, and then read the first posts of each. The scan finds
    /// these posts sooner if there are few other authors. So n is then the number of all authors.
    fn most_rows_of_branch(&self, steps: &Steps, branch: &Branch, relations: &[Relation]) -> usize {
        let Some(order) = self.order.as_ref().filter(|order| order.first > 0) else {
            return usize::MAX;
        };
        let later = branch.indexes.iter().filter(|index| index.step != branch.start);
        let groups = later.filter_map(|index| match &steps[index.step] {
            Step::Rows(atom) if atom.order.as_ref().is_some_and(|order| order.first > 0) => {
                Some(relations[index.relation].bucket_count(index.slot))
            }
            _ => None,
        });
        let all = groups.take(1).fold(self.max_rows_per_match(relations), usize::min);
        (order.first as f64 * all as f64).sqrt() as usize
    }

    /// Return how many rows the atom reads for one match. A range is counted only up to `limit`.
    #[inline(always)]
    fn rows_per_match(
        &self,
        relations: &[Relation],
        env: &Env,
        regs: Registers,
        limit: usize,
    ) -> usize {
        let Access::Index(slot) = self.access else {
            return self.max_rows_per_match(relations);
        };
        let (relation, mut room) = (&relations[self.relation], [0; WIDEST]);
        room.iter_mut().zip(&self.key[..]).for_each(|(word, &part)| *word = regs.operand(part));
        let key = &room[..self.key.len()];
        let Some(order) = &self.order else {
            return relation.rows_of(slot, key).len();
        };
        match order.rows(relation, (slot, key), ALL, regs, env) {
            Some(ids) => ids.take(limit).count(),
            None if key.is_empty() => relation.live(),
            None => relation.rows_of(slot, key).len(),
        }
    }

    /// Return the lanes that match `row`, and bind the row's values in these lanes.
    #[inline(always)]
    pub fn take_row(&self, row: &[Word], batch: &mut Batch) -> Lanes {
        let value = |column: u16| row[usize::from(column)];
        if self.equal.iter().any(|&(a, b)| value(a) != value(b)) {
            return Lanes::default();
        }
        let mut lanes = batch.lanes;
        let keys = self.columns.iter().copied().zip(self.key.iter().copied());
        for (column, operand) in keys.chain(self.checks.iter().copied()) {
            for lane in std::mem::take(&mut lanes) {
                lanes.add_if(batch.lane(lane).operand(operand) == value(column), lane);
            }
        }
        for &(column, reg) in &self.binds {
            lanes.for_each(|lane| batch.set(reg, lane, value(column)));
        }
        lanes
    }
}

impl<'a> Exec<'a, '_> {
    /// Return the only row of an atom's relation, if this run sees that row and no other.
    #[inline(always)]
    pub fn only_visible_row(&self, at: usize, atom: &Atom) -> Option<&'a [Word]> {
        let (job, relation) = (self.job, &self.relations[atom.relation]);
        let id = relation.only_row().filter(|_| atom.access != Access::Delta)?;
        let is_seen = match job.mode {
            Mode::Now => !atom.ordered || job.rank == u64::MAX,
            Mode::Lost | Mode::Between => !relation.has_changes(),
        };
        (is_seen && job.caps.get(at).is_none_or(|&cap| id < cap)).then(|| relation.row(id))
    }

    /// Run each branch with the matches for which it begins with far fewer rows than the next step.
    /// Return the lanes of the other matches, or `None` if the run is over.
    #[inline(never)]
    pub fn run_branches(
        &mut self,
        at: usize,
        branches: &[Branch],
        batch: &mut Batch,
    ) -> TickResult<Option<Lanes>> {
        let (steps, relations) = (self.job.steps, self.relations);
        let few = self.env.small_bucket_size(self.job.is_bulk);
        let (usual, mut staying) = (steps.atom(at + 1), batch.lanes);
        let needs_one_row = usual.binds.is_empty() && !self.job.counts;
        if needs_one_row || usual.max_rows_per_match(relations) <= few {
            return Ok(Some(staying));
        }
        // A bucket may have grown since the run began. The branches then lack their indexes.
        let mut indexes = branches.iter().flat_map(|branch| &branch.indexes);
        let is_ready = |index: &UsedIndex| {
            index.columns.is_empty() || relations[index.relation].has_index(index.slot, None)
        };
        if !indexes.all(is_ready) {
            return Ok(Some(staying));
        }
        let rivals = || branches.iter().map(|one| steps.atom(one.start));
        let has_ranges = rivals().chain([usual]).any(|atom| atom.order.is_some());
        let most_of = |branch| usual.most_rows_of_branch(steps, branch, relations).max(few);
        let most = branches.iter().map(most_of).max().unwrap_or(few);
        let mut chosen = [usize::MAX; LANES];
        for lane in batch.lanes {
            let regs = batch.lane(lane);
            // Counting a range takes as long as reading it. So count only as far as the least.
            let mut limit = if has_ranges { few } else { usize::MAX / 4 };
            loop {
                let rows = usual.rows_per_match(relations, self.env, regs, 2 * limit + 1);
                if rows <= few {
                    break;
                }
                let sizes = rivals().zip(branches).map(|(one, branch)| {
                    let size = one.rows_per_match(relations, self.env, regs, limit + 1);
                    if size > most_of(branch) { size.max(rows).max(limit + 1) } else { size }
                });
                let (least, number) = sizes.zip(0..).min().unwrap_or((rows, 0));
                if least <= limit || rows <= 2 * limit {
                    chosen[lane] = if 2 * least < rows { number } else { usize::MAX };
                    break;
                }
                if limit >= most {
                    break;
                }
                limit = most.min(4 * limit + 1);
            }
        }
        for (number, branch) in branches.iter().enumerate() {
            let mut lanes = Lanes::default();
            staying.for_each(|lane| lanes.add_if(chosen[lane] == number, lane));
            if !lanes.is_empty() && self.run_steps(branch.start, batch.select_lanes(lanes))? {
                return Ok(None);
            }
            staying = staying.without(lanes);
        }
        Ok(Some(staying))
    }

    /// Run the next steps with the rows that match an atom. Return true if the run is over.
    #[inline(never)]
    pub fn rows(&mut self, at: usize, atom: &Atom, mut batch: Batch) -> TickResult<bool> {
        let job = self.job;
        let relation = &self.relations[atom.relation];
        let seen = match job.mode {
            Mode::Now if atom.ordered && job.rank != u64::MAX => Visibility::Older(job.rank),
            Mode::Now => Visibility::Alive,
            Mode::Lost if relation.has_no_dead_rows() => Visibility::Alive,
            Mode::Lost => Visibility::Known,
            Mode::Between if job.driver.is_some_and(|driver| atom.literal < driver) => {
                Visibility::Alive
            }
            Mode::Between => Visibility::AtStart,
        };
        if atom.access == Access::Scan {
            self.env.count_work(relation.live() * batch.lanes.size());
        }
        let cap = job.caps.get(at).copied().unwrap_or(ALL);
        // If the atom binds nothing, a second matching row would only derive the same head row.
        let single = atom.binds.is_empty() && !job.counts
            || seen == Visibility::Alive && atom.access != Access::Delta && relation.live() == 1;
        let mut search = Search { atom, relation, seen, cap, single };
        search.single |= search.is_by_key();
        let mut found = StepResults::new();
        let is_over = match (&atom.order, atom.access) {
            (Some(order), Access::Index(slot))
                if order.first > 0
                    && !search.single
                    && !order.ignores_bucket(relation.max_bucket_size(slot), self.env.few) =>
            {
                return self.scan_in_order(at, &search, slot, order, batch);
            }
            (Some(order), Access::Index(slot)) => {
                self.search_range(at, &search, (slot, order), &mut batch, &mut found)?
            }
            _ => self.search(at, &search, &mut batch, &mut found)?,
        };
        Ok(is_over || found.count > 0 && self.take(at, &search, &mut batch, &found)?)
    }

    /// Like `search`, but read only a range of each bucket that has an order.
    #[inline(never)]
    fn search_range(
        &mut self,
        at: usize,
        search: &Search,
        (slot, order): (usize, &Order),
        batch: &mut Batch,
        found: &mut StepResults,
    ) -> TickResult<bool> {
        let (relation, mut room) = (search.relation, [0; WIDEST]);
        let needs_one_row = !order.witness_tests.is_empty()
            && !search.single
            && !self.job.counts
            && self.has_all_values();
        for lane in batch.lanes {
            let key = search.key(batch.lane(lane), &mut room);
            let range = order.rows(relation, (slot, key), search.cap, batch.lane(lane), self.env);
            let mut step = RowCollector { exec: self, at, search, batch, lane, found };
            let fits = |regs: Registers, id| {
                search.is_visible(id) && search.matches_remaining_columns(regs, id)
            };
            let mut visited = 0;
            let over = match range {
                Some(ids) if needs_one_row => {
                    step.gather_until_witness(ids.inspect(|_| visited += 1), order, fits)
                }
                Some(ids) => step.gather(ids.inspect(|_| visited += 1), fits),
                None if key.is_empty() => step.gather_matching(relation.span(), fits),
                None => step.gather_matching(relation.rows_of(slot, key).iter().copied(), fits),
            };
            self.env.visited += visited;
            if over? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Run the next steps with the rows of a sorted index, for one match after the other.
    #[inline(never)]
    fn scan_in_order(
        &mut self,
        at: usize,
        search: &Search,
        slot: usize,
        order: &Order,
        mut batch: Batch,
    ) -> TickResult<bool> {
        let mut room = [0; WIDEST];
        let has_ties = self.job.steps.breaks_ties_after(at);
        for lane in batch.lanes {
            let regs = batch.lane(lane);
            let key = search.key(regs, &mut room);
            let Some((index, bucket)) = search.relation.sorted(slot, key, order.column) else {
                continue;
            };
            let ([below, ranks, above], first_rank) = order.ranks(self.env.interner, regs);
            let mut rows = index
                .rows(bucket, below)
                .chain(index.rows(bucket, ranks))
                .chain(index.rows(bucket, above));
            let mut next = || if order.descending { rows.next_back() } else { rows.next() };
            let wanted = if order.first == 0 { usize::MAX } else { order.first };
            let (mut derived, mut last) = (BTreeSet::<Box<[Word]>>::new(), None);
            let (mut row, mut fruitless) = (next(), 0);
            // Rows of equal rank have no order among them, so all of them count.
            while row.is_some_and(|(rank, _)| derived.len() < wanted || Some(rank) == last) {
                let (mut found, start) = (StepResults::new(), self.out.len());
                let counts = order.first > 0 && row.map(|(rank, _)| rank) != first_rank.as_ref();
                // The ties of one value may fill the page. So a batch of values grows only while
                // they give no row.
                let size = wanted.min(LANES).min(if has_ties { 1 + fruitless } else { LANES });
                while let Some((rank, id)) = row.filter(|_| found.count < size) {
                    if derived.len() >= wanted && Some(rank) != last {
                        break;
                    }
                    let fits = search.is_visible(id)
                        && search.matches_remaining_columns(batch.lane(lane), id);
                    found.push_if(fits, lane, id);
                    self.env.visited += 1;
                    (last, row) = (Some(rank), next());
                }
                if found.count > 0 && self.take(at, search, &mut batch, &found)? {
                    return Ok(true);
                }
                fruitless = if self.out.len() == start { fruitless + found.count } else { 0 };
                if counts {
                    derived.extend(self.out[start..].chunks(self.job.head.len()).map(Box::from));
                }
            }
        }
        Ok(false)
    }

    /// Return the lanes for which no row matches an atom.
    #[inline(never)]
    pub fn unmatched_lanes(
        &mut self,
        at: usize,
        atom: &Atom,
        batch: &mut Batch,
    ) -> TickResult<Lanes> {
        let relation = &self.relations[atom.relation];
        let seen = match (self.job.mode, self.job.driver) {
            (Mode::Lost, Some(driver)) if atom.literal == driver => Visibility::AtStart,
            (Mode::Lost, _) => Visibility::Kept,
            (Mode::Between, Some(driver)) if atom.literal > driver => Visibility::AtStart,
            (Mode::Between, Some(driver)) if atom.literal == driver && self.job.loses => {
                Visibility::AtStart
            }
            _ => Visibility::Alive,
        };
        let search = Search { atom, relation, seen, cap: ALL, single: true };
        let mut found = StepResults::new();
        self.search(at, &search, batch, &mut found)?;
        Ok(batch.lanes.without(found.lanes_with_results()))
    }

    /// Gather the matching rows in `found`. Run the next steps whenever they fill a batch.
    ///
    /// The rows of the last, partial batch stay in `found` for the caller.
    #[inline(never)]
    fn search(
        &mut self,
        at: usize,
        search: &Search,
        batch: &mut Batch,
        found: &mut StepResults,
    ) -> TickResult<bool> {
        let &Search { atom, relation, cap, .. } = search;
        if let Access::Index(slot) = atom.access {
            return self.search_index(at, search, slot, batch, found);
        }
        search.prefetch_keys(batch);
        if search.is_by_key() {
            search.look_up_keys(batch, found);
            self.env.visited += batch.lanes.size();
            return Ok(false);
        }
        let takes_all = search.takes_all_alive();
        let takes_span = takes_all && cap == ALL && !search.single && relation.has_no_gaps();
        let mut room = [0; WIDEST];
        for lane in batch.lanes {
            let key = search.key(batch.lane(lane), &mut room);
            let mut step = RowCollector { exec: self, at, search, batch, lane, found };
            let fits = |regs: Registers, id| {
                search.is_visible(id) && search.matches_remaining_columns(regs, id)
            };
            let over = match (atom.access, &step.exec.job.delta) {
                (Access::Delta, &Delta::Ids(ids)) => step
                    .gather_matching(ids.iter().copied(), |regs, id| {
                        search.matches_remaining_columns(regs, id)
                    }),
                (Access::Delta, &Delta::Range(from, to)) if search.has_no_checks() => {
                    step.gather_matching(from..to, |_, id| relation.alive(id))
                }
                (Access::Delta, &Delta::Range(from, to)) => step
                    .gather_matching(from..to, |regs, id| {
                        relation.alive(id) && search.matches_remaining_columns(regs, id)
                    }),
                (Access::Delta, Delta::None) => Ok(false),
                (Access::Scan, _) if takes_span => step.all(relation.span()),
                (Access::Scan, _) if takes_all => {
                    step.gather_matching(relation.span(), |_, id| id < cap && relation.alive(id))
                }
                (Access::Scan, _) => step.gather_matching(relation.span(), fits),
                (Access::Primary, _) => step.gather_matching(
                    relation.find_current_and_previous(key).into_iter().flatten(),
                    fits,
                ),
                (Access::Index(_), _) => unreachable!("see `search_index`"),
            };
            if over? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Like `search`, for an atom that looks up an index.
    #[inline(never)]
    fn search_index(
        &mut self,
        at: usize,
        search: &Search,
        slot: usize,
        batch: &mut Batch,
        found: &mut StepResults,
    ) -> TickResult<bool> {
        let &Search { atom, relation, cap, .. } = search;
        let Some(index) = relation.index(slot) else {
            return Ok(false);
        };
        let takes_all = search.takes_all_alive() && relation.has_no_dead_rows();
        let key = |lane, place: usize| batch.lane(lane).operand(atom.key[place]);
        let mut buckets = [0; LANES];
        let rows = (relation.words(), relation.arity);
        for lane in index.find_all(rows, batch.lanes, key, &mut buckets) {
            let ids = index.ids(buckets[lane]).iter().copied();
            let mut step = RowCollector { exec: self, at, search, batch, lane, found };
            let over = match takes_all {
                true => step.gather_matching(ids, |_, id| id < cap),
                false => step.gather_matching(ids, |regs, id| {
                    search.is_visible(id) && search.matches_remaining_columns(regs, id)
                }),
            };
            if over? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Bind the rows that were found, and run the next steps.
    #[inline(never)]
    fn take(
        &mut self,
        at: usize,
        search: &Search,
        batch: &mut Batch,
        found: &StepResults,
    ) -> TickResult<bool> {
        let &Search { atom, relation, single, .. } = search;
        let trail = RowLineage { before: batch.trail, atom: Some(atom), found, spread: !single };
        let next = match single {
            true => Batch {
                columns: batch.columns,
                lanes: found.lanes_with_results(),
                trail: Some(&trail),
            },
            false => batch.expand_results(self.job.registers, &atom.carried, &trail),
        };
        for &(column, reg) in &atom.binds {
            let from = &relation.words()[usize::from(column)..];
            let values = found.ids().iter().map(|&id| from[id as usize * relation.arity]);
            let to = &mut next.columns[usize::from(reg)];
            match single {
                true => values.zip(found.lanes()).for_each(|(word, &lane)| {
                    to[usize::from(lane) % LANES] = word;
                }),
                false => values.zip(to).for_each(|(word, place)| *place = word),
            }
        }
        self.run_steps(at + 1, next)
    }
}

/// Collects the rows that extend one partial match, the match in `lane`.
struct RowCollector<'g, 'a, 'e, 'b> {
    exec: &'g mut Exec<'a, 'e>,
    at: usize,
    search: &'g Search<'g>,
    batch: &'g mut Batch<'b>,
    lane: usize,
    found: &'g mut StepResults,
}

impl RowCollector<'_, '_, '_, '_> {
    /// Gather all these rows. Return true if the run is over.
    fn all(&mut self, mut ids: Range<u32>) -> TickResult<bool> {
        let full = self.exec.job.batch_size();
        while !ids.is_empty() {
            let end = ids.end.min(ids.start + (full - self.found.count) as u32);
            self.found.extend(self.lane, ids.start..end);
            self.exec.env.visited += (end - ids.start) as usize;
            ids.start = end;
            if self.found.count == full && self.flush_gathered()? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Gather the rows that fit, up to the first that passes the `witness_tests`. Return true if
    /// the run is over.
    fn gather_until_witness(
        &mut self,
        ids: impl Iterator<Item = u32>,
        order: &Order,
        fits: impl Fn(Registers, u32) -> bool,
    ) -> TickResult<bool> {
        let RowCollector { lane, search, .. } = *self;
        for id in ids {
            if !fits(self.batch.lane(lane), id) {
                continue;
            }
            for &(column, reg) in &search.atom.binds {
                self.batch.set(reg, lane, search.relation.row(id)[usize::from(column)]);
            }
            let regs = self.batch.lane(lane);
            let mut tests = order.witness_tests.iter();
            let is_witness =
                tests.all(|test| test.eval_condition(regs, self.exec.env).unwrap_or(false));
            // The later steps repeat the tests, and report their failures.
            if self.gather(std::iter::once(id), |_, _| true)? {
                return Ok(true);
            }
            if is_witness {
                break;
            }
        }
        Ok(false)
    }

    /// Gather each row in `ids` for which `fits` holds. Return true if the run is over.
    #[inline(always)]
    fn gather_matching(
        &mut self,
        mut ids: impl Iterator<Item = u32>,
        fits: impl Fn(Registers, u32) -> bool,
    ) -> TickResult<bool> {
        let before = ids.size_hint().0;
        let over = self.gather(&mut ids, fits);
        self.exec.env.visited += before.saturating_sub(ids.size_hint().0);
        over
    }

    #[inline(always)]
    fn gather(
        &mut self,
        mut ids: impl Iterator<Item = u32>,
        fits: impl Fn(Registers, u32) -> bool,
    ) -> TickResult<bool> {
        let RowCollector { lane, search, .. } = *self;
        if search.single {
            if let Some(id) = ids.find(|&id| fits(self.batch.lane(lane), id)) {
                self.found.push_if(true, lane, id);
            }
            return Ok(false);
        }
        let full = self.exec.job.batch_size();
        loop {
            let regs = self.batch.lane(lane);
            self.found.fill(full, lane, &mut ids, |id| fits(regs, id));
            if self.found.count < full {
                return Ok(false);
            }
            if self.flush_gathered()? {
                return Ok(true);
            }
        }
    }

    /// Run the next steps with the gathered rows, and empty `found`. Return true if the run is
    /// over.
    #[inline(always)]
    fn flush_gathered(&mut self) -> TickResult<bool> {
        let over = self.exec.take(self.at, self.search, self.batch, self.found)?;
        self.found.count = 0;
        Ok(over)
    }
}
