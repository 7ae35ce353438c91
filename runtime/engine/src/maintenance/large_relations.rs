//! Builds the indexes and the totals of large relations before a rule reads them.
//!
//! Otherwise the first call that needs one would stall its node for as long as that takes. The
//! engine looks for such work after its first tick, and again whenever large relations have changed
//! by some thousand rows. So a relation gets its indexes while that is still quick, and few rows
//! ever wait for their place in a sorted index.
//!
//! A user's function may hang, or end the process. So it runs only when a rule needs its result.

use crate::maintenance::strata::Fixpoint;
use crate::plan::program::{Plan, RulePlan};
use crate::plan::steps::{Access, Atom, Branch, Step, Steps};
use crate::relations::relation::Relation;

/// While the smallest large relation is replaced once, the engine looks this often.
const LOOKS: usize = 8;

/// Which relations are large, and when to look at them again.
pub struct LargeRelations {
    /// A relation is large from this many rows on.
    rows: usize,
    /// Set if the indexes for the changes of views are built, too, and not only those for events.
    for_views: bool,
    /// How many more rows may change until the next look.
    changes_left: usize,
    /// The rules whose totals were computed in advance. That is tried once, because totals may
    /// turn out to be empty, or too dear.
    tried: Vec<usize>,
}

impl LargeRelations {
    pub fn new(rows: usize, for_views: bool) -> LargeRelations {
        LargeRelations { rows, for_views, changes_left: 0, tried: Vec::new() }
    }

    fn has(&self, plan: &Plan, relations: &[Relation], place: usize) -> bool {
        relations[place].live() >= self.rows && !plan.relations[place].ephemeral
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
        self.prepare_active_rules(large);
        let (plan, tried) = (self.plan, large.tried.len());
        for (rule, spec) in plan.rules.iter().enumerate() {
            let Some(totals) = spec.totals.as_deref() else { continue };
            let is_missing = self.relations[plan.rules[totals.keeping].head].is_empty();
            let may_try = !totals.calls_user_function && !large.tried.contains(&rule);
            if is_missing && may_try && self.reads_many_rows(spec, large) {
                large.tried.push(rule);
                self.compute_totals(rule, totals.keeping);
            }
        }
        if large.tried.len() > tried {
            self.prepare_active_rules(large);
        }
    }

    /// May one match of a rule read so many rows of a large relation that totals pay?
    fn reads_many_rows(&self, spec: &RulePlan, large: &LargeRelations) -> bool {
        spec.full.iter().any(|step| {
            matches!(step, Step::Rows(atom) if large.has(self.plan, self.relations, atom.relation)
                && atom.max_rows_per_match(self.relations) / 2 > self.plan.few)
        })
    }

    fn prepare_active_rules(&mut self, large: &LargeRelations) {
        let plan = self.plan;
        // Buckets grow. So do not wait until they are large, when the relation may be much larger.
        self.env.few = self.env.small_bucket_size(true);
        let rules = plan.active_rules(|relation| !self.relations[relation].is_empty());
        for rule in rules.into_iter().filter(|rule| rule.each_tick || large.for_views) {
            rule.later_plans().for_each(|steps| self.prepare_large(steps, &steps.main, large));
            let ranks = rule.aggregate.as_ref().is_some_and(|aggregate| aggregate.ranks);
            if ranks && large.has(plan, self.relations, rule.head) {
                self.relations[rule.head].ensure_index(0, &plan.relations[rule.head].indexes[0]);
            }
        }
        self.env.few = plan.few;
    }

    /// Like `prepare_branch`, for only the large relations.
    fn prepare_large(&mut self, steps: &Steps, branch: &Branch, large: &LargeRelations) {
        let plan = self.plan;
        for index in &branch.indexes {
            let spec = &plan.relations[index.relation];
            let computed = index.order.and_then(|at| usize::from(at).checked_sub(spec.arity));
            let may_sort = computed.is_none_or(|at| !spec.computed[at].calls_user_function);
            match index.order {
                _ if !large.has(plan, self.relations, index.relation) => {}
                Some(column) if may_sort => self.sort(steps, index, column),
                _ => self.relations[index.relation].ensure_index(index.slot, &index.columns),
            }
        }
        for &at in &branch.forks {
            if let (Step::Fork(branches), true) = (&steps[at], self.may_divert(steps.atom(at + 1)))
            {
                branches.iter().for_each(|branch| self.prepare_large(steps, branch, large));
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
