//! The cache lines of the plan that each rule reads when it runs.
//!
//! A node waits for the network between its ticks, and other processes then take over the
//! processor's cache. A rule reaches its plan through a dozen pointers, and would wait for one
//! cache miss after the other. So it asks for all these lines at once, before it begins.

use crate::plan::program::{Plan, RulePlan};
use crate::plan::steps::{Step, Steps};
use crate::relations::prefetch::{LINE, prefetch};
use crate::relations::relation::Relation;
use std::collections::BTreeSet;

/// A plan with fewer rules than this probably stays in the cache.
const MANY_RULES: usize = 64;
/// A rule asks for at most so many lines, because a long rule seldom takes all its steps.
const MOST_LINES: usize = 32;

pub struct PlanLines {
    /// The addresses of the lines. All lists are joined in `lines`, and `starts` says where the list
    /// of each rule begins. Both are empty for a small plan.
    lines: Vec<usize>,
    starts: Vec<u32>,
}

impl PlanLines {
    pub fn new(plan: &Plan) -> PlanLines {
        let (mut lines, mut starts) = (Vec::new(), Vec::new());
        if plan.rules.len() >= MANY_RULES {
            starts.push(0);
            for rule in &plan.rules {
                lines.extend(CacheLines::of(plan, rule).in_order.iter().take(MOST_LINES));
                starts.push(lines.len() as u32);
            }
        }
        PlanLines { lines, starts }
    }

    /// Begin to load the plan of a rule that is about to run, and the relation of its head.
    #[inline(always)]
    pub fn prefetch_rule(&self, plan: &Plan, relations: &[Relation], rule: usize) {
        if let Some(&[from, to]) = self.starts.get(rule..rule + 2) {
            self.lines[from as usize..to as usize].iter().for_each(|&line| prefetch(line));
            let head = std::ptr::from_ref(&relations[plan.rules[rule].head]) as usize;
            (0..size_of::<Relation>()).step_by(LINE).for_each(|at| prefetch(head + at));
        }
    }
}

/// Cache lines, each once.
#[derive(Default)]
struct CacheLines {
    known: BTreeSet<usize>,
    in_order: Vec<usize>,
}

impl CacheLines {
    /// Return the lines of a rule, about in the order in which it reads them.
    fn of(plan: &Plan, rule: &RulePlan) -> CacheLines {
        let mut lines = CacheLines::default();
        lines.add(std::slice::from_ref(rule));
        lines.add(&rule.reads);
        match rule.each_tick {
            true => lines.add_steps(&rule.full),
            false => lines.add(&rule.deltas),
        }
        lines.add(&rule.args.regs);
        lines.add(&rule.args.computed);
        lines.add(std::slice::from_ref(&plan.relations[rule.head]));
        lines
    }

    fn add_steps(&mut self, steps: &Steps) {
        self.add(&steps.main.indexes);
        for step in steps.iter().take_while(|step| !matches!(step, Step::End)) {
            self.add(std::slice::from_ref(step));
            if let Step::Rows(atom) | Step::Absent(atom) = step {
                self.add(&atom.columns);
                self.add(&atom.key);
                self.add(&atom.checks);
                self.add(&atom.binds);
                self.add(&atom.carried);
            }
        }
    }

    fn add<T>(&mut self, items: &[T]) {
        let start = items.as_ptr() as usize;
        let lines = start / LINE..(start + size_of_val(items)).div_ceil(LINE);
        let new = lines.filter(|&line| !items.is_empty() && self.known.insert(line));
        self.in_order.extend(new.map(|line| line * LINE));
    }
}
