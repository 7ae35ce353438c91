//! Builds the indexes and the totals of large relations before a rule reads them.
//!
//! Otherwise the first call that needs one would stall its node for as long as that takes. The
//! engine looks for such work after its first tick, and again whenever large relations have changed
//! by some thousand rows. So a relation gets its indexes while that is still quick, and few rows
//! ever wait for their place in a sorted index.
//!
//! A user's function may be slow, hang, or end the process. So an index on it is built in slices,
//! and `CallWatchdog.run_in_advance` guards each call. Totals would call the function at each
//! write without that guard, so they wait until calls have needed them.

use crate::maintenance::strata::Fixpoint;
use crate::plan::program::{Plan, RulePlan};
use crate::plan::steps::{Access, Atom, Branch, Step, Steps, UsedIndex};
use crate::relations::relation::Relation;
use crate::relations::sorted_index::{Ranking, rank_in_index};
use std::sync::Mutex;
use std::thread;
use std::time::{Duration, Instant};

/// While the smallest large relation is replaced once, the engine looks this often.
const LOOKS: usize = 8;
/// A group is large if it has this fraction of the rows of the smallest large relation.
const GROUPS: usize = 32;
/// How long users' functions may run for indexes before the node is ready, and after a later tick.
const FIRST_SLICE: Duration = Duration::from_secs(60);
const LATER_SLICE: Duration = Duration::from_millis(10);
/// Each thread that sorts needs memory for a copy of its index.
const MOST_THREADS: usize = 4;

/// Which relations are large, and when to look at them again.
pub struct LargeRelations {
    /// A relation is large from this many rows on.
    rows: usize,
    /// Set if the indexes for the changes of views are built, too, and not only those for events.
    for_views: bool,
    /// How many more rows may change until the next look.
    changes_left: usize,
    /// How long users' functions may run in the next look.
    slice: Duration,
    /// The rules whose totals were computed in advance. That is tried once, because totals may
    /// fail, or turn out to be too dear.
    tried: Vec<usize>,
}

impl LargeRelations {
    pub fn new(rows: usize, for_views: bool) -> LargeRelations {
        LargeRelations { rows, for_views, changes_left: 0, slice: FIRST_SLICE, tried: Vec::new() }
    }

    /// Return from how many matches on a group gets its summary in advance.
    pub fn large_group(&self) -> usize {
        if self.for_views { self.rows / GROUPS } else { usize::MAX }
    }

    pub fn try_totals_again(&mut self) {
        self.tried.clear();
    }

    fn has(&self, plan: &Plan, relations: &[Relation], place: usize) -> bool {
        let (spec, rows) = (&plan.relations[place], relations[place].live());
        // An index on a user's function takes much longer for each row.
        let is_slow = || spec.computed.iter().any(|column| column.calls_user_function);
        !spec.ephemeral && (rows >= self.rows || (rows >= self.rows / LOOKS && is_slow()))
    }

    /// Count the changes of a relation, before they are committed.
    #[inline(always)]
    pub fn note_changes(&mut self, plan: &Plan, relations: &[Relation], place: usize) {
        if self.has(plan, relations, place) {
            let relation = &relations[place];
            let added = (relation.len() - relation.start()) as usize;
            let changes = added + relation.removed_so_far().len();
            self.changes_left = self.changes_left.saturating_sub(changes);
        }
    }

    pub fn is_due(&self) -> bool {
        self.changes_left == 0
    }
}

impl Fixpoint<'_, '_> {
    /// Between two ticks, build what later ticks may read. New totals have to be committed.
    #[inline(never)]
    pub fn prepare_large_relations(&mut self, large: &mut LargeRelations) {
        large.changes_left = large.rows / LOOKS;
        let end = Instant::now() + std::mem::replace(&mut large.slice, LATER_SLICE);
        self.prepare_active_rules(large, end);
        let (plan, tried) = (self.plan, large.tried.len());
        for (rule, spec) in plan.rules.iter().enumerate() {
            let Some(totals) = spec.totals.as_deref() else { continue };
            let head = plan.rules[totals.keeping].head;
            let may_try = !totals.calls_user_function && !large.tried.contains(&rule);
            if !self.has_totals(head) && may_try && self.reads_many_rows(spec, large) {
                large.tried.push(rule);
                self.work.is_foreseen[head] = true;
                self.compute_totals(rule, totals.keeping);
            }
        }
        if large.tried.len() > tried {
            self.prepare_active_rules(large, end);
        }
        if self.env.has_postponed {
            large.changes_left = 0;
        }
    }

    /// May one match of a rule read so many rows of a large relation that totals pay?
    fn reads_many_rows(&self, spec: &RulePlan, large: &LargeRelations) -> bool {
        spec.full.iter().any(|step| {
            matches!(step, Step::Rows(atom) if large.has(self.plan, self.relations, atom.relation)
                && atom.max_rows_per_match(self.relations) / 2 > self.plan.few)
        })
    }

    fn prepare_active_rules(&mut self, large: &LargeRelations, end: Instant) {
        let plan = self.plan;
        // Buckets grow. So do not wait until they are large, when the relation may be much larger.
        self.env.few = self.env.small_bucket_size(true);
        let mut rules = plan.active_rules(|relation| self.has_totals(relation));
        rules.retain(|rule| rule.each_tick || large.for_views);
        self.build_in_parallel(&rules, large);
        for rule in rules {
            rule.later_plans().for_each(|steps| self.prepare_large(steps, &steps.main, large, end));
            let ranks = rule.aggregate.as_ref().is_some_and(|aggregate| aggregate.ranks);
            if ranks && large.has(plan, self.relations, rule.head) {
                self.relations[rule.head].ensure_index(0, &plan.relations[rule.head].indexes[0]);
            }
        }
        self.env.few = plan.few;
    }

    /// Build the missing indexes of the main branches on several cores. `prepare_large` does the rest.
    fn build_in_parallel(&mut self, rules: &[&RulePlan], large: &LargeRelations) {
        let (relations, interner, few) = (&*self.relations, &*self.env.interner, self.env.few);
        let mut missing: Vec<(&Steps, &UsedIndex)> = (rules.iter())
            .flat_map(|rule| rule.later_plans())
            .flat_map(|steps| steps.main.indexes.iter().map(move |index| (steps, index)))
            .filter(|(_, index)| large.has(self.plan, relations, index.relation))
            .filter(|(_, index)| !relations[index.relation].has_index(index.slot, None))
            .collect();
        missing.sort_by_key(|(_, index)| (index.relation, index.slot, index.order.is_none()));
        missing.dedup_by_key(|(_, index)| (index.relation, index.slot));
        if missing.len() < 2 {
            return;
        }
        missing.sort_by_key(|(_, index)| index.order.is_some()); // the slowest are taken first
        let cores = thread::available_parallelism().map_or(1, usize::from);
        let threads = cores.min(missing.len()).min(MOST_THREADS);
        let (missing, built) = (Mutex::new(missing), Mutex::new(Vec::new()));
        let next = || missing.lock().ok()?.pop();
        let work = || {
            while let Some((steps, used)) = next() {
                let relation = &relations[used.relation];
                let mut index = relation.new_index(&used.columns);
                let order = steps.atom(used.step).order.as_ref();
                let pays =
                    order.is_none_or(|order| !order.ignores_bucket(index.longest as usize, few));
                if let Some(at) = used.order.filter(|&at| pays && usize::from(at) < relation.arity)
                {
                    index.sort(relation.words(), relation.arity, at, |row| {
                        Ranking::At(rank_in_index(interner, row[usize::from(at)]))
                    });
                }
                if let Ok(mut built) = built.lock() {
                    built.push((used, index));
                }
            }
        };
        thread::scope(|scope| {
            // If no thread can be started, this one does all the work.
            (1..threads).for_each(|_| drop(thread::Builder::new().spawn_scoped(scope, work)));
            work();
        });
        for (used, index) in built.into_inner().unwrap_or_default() {
            self.relations[used.relation].set_index(used.slot, index);
        }
    }

    /// Like `prepare_branch`, for only the large relations. Users' functions may run until `end`.
    fn prepare_large(
        &mut self,
        steps: &Steps,
        branch: &Branch,
        large: &LargeRelations,
        end: Instant,
    ) {
        let plan = self.plan;
        for index in &branch.indexes {
            let spec = &plan.relations[index.relation];
            let computed = index.order.and_then(|at| usize::from(at).checked_sub(spec.arity));
            let has_user_code = computed.is_some_and(|at| spec.computed[at].calls_user_function);
            self.env.in_advance_until = has_user_code.then_some(end);
            match index.order {
                _ if !large.has(plan, self.relations, index.relation) => {}
                Some(column) => self.sort(steps, index, column),
                None => self.relations[index.relation].ensure_index(index.slot, &index.columns),
            }
            (self.env.in_advance_until, self.env.has_fault) = (None, false);
        }
        for &at in &branch.forks {
            if let (Step::Fork(branches), true) = (&steps[at], self.may_divert(steps.atom(at + 1)))
            {
                branches.iter().for_each(|branch| self.prepare_large(steps, branch, large, end));
            }
        }
    }

    /// May a later tick take a branch in place of this atom? The rows of events tell nothing.
    fn may_divert(&self, usual: &Atom) -> bool {
        let relation = &self.relations[usual.relation];
        let rows = match usual.access {
            Access::Index(slot) if !relation.has_index(slot, None) => relation.live(),
            _ => usual.max_rows_per_match(self.relations),
        };
        rows > self.env.few && !self.plan.relations[usual.relation].ephemeral
    }
}
