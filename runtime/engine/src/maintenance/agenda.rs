//! The agenda of a tick: the strata and tables that some change affects.
//!
//! In a program of a hundred rules, five may have work in a tick. So the engine visits nothing just
//! because it exists. A relation that changes puts its readers on the agenda, and only relations
//! that changed are committed.

use crate::execution::batch::Column;
use crate::plan::program::{Kind, Plan, RulePlan, StratumPlan};
use crate::relations::relation::Relation;
use crate::values::word::Word;
use std::ops::Range;

/// Buffers up to this many words are kept for reuse, and at most `KEPT_BUFFERS` of them.
const KEPT_ROOM: usize = 1 << 13;
const KEPT_BUFFERS: usize = 4;

/// Which strata and tables depend on which relation. It follows from the plan alone.
pub struct Agenda {
    /// For each relation, the strata that read it or compute it.
    watchers: Vec<Box<[u32]>>,
    /// The rules that run at each tick although no event drives them: the stratum of each, and the
    /// relations that it reads.
    undriven: Vec<(u32, Vec<usize>)>,
    /// For each relation, the tables that it is staged for, by number of their plan.
    tables: Vec<Box<[u32]>>,
    /// For each stratum that only derives events, without recursion: its part of `prompted`.
    simple: Vec<Option<Range<u32>>>,
    prompted: Vec<Prompted>,
}

/// A rule that derives nothing unless two relations have got rows in this tick.
///
/// Most rules on the agenda lack one. This small record shows that without a look at the rule.
pub struct Prompted {
    pub rule: u32,
    needs: [Option<u32>; 2],
}

impl Agenda {
    pub fn new(plan: &Plan) -> Agenda {
        let mut watchers = vec![Vec::new(); plan.relations.len()];
        let mut undriven = Vec::new();
        for (stratum, number) in plan.strata.iter().zip(0u32..) {
            for relation in followed(plan, stratum) {
                watchers[relation].push(number);
            }
            let rules = stratum.rules.iter().map(|&rule| &plan.rules[rule]);
            let rules = rules.filter(|rule| is_undriven(plan, rule));
            undriven.extend(rules.map(|rule| (number, rule.reads.clone())));
        }
        let mut tables = vec![Vec::new(); plan.relations.len()];
        for (table, number) in plan.tables.iter().zip(0u32..) {
            for relation in table.sources().chain([table.relation]) {
                tables[relation].push(number);
            }
        }
        let boxed = |lists: Vec<Vec<u32>>| lists.into_iter().map(Vec::into_boxed_slice).collect();
        let mut prompted = Vec::new();
        let simple = plan.strata.iter().map(|stratum| {
            let start = prompted.len() as u32;
            is_simple(plan, stratum).then(|| {
                prompted.extend(stratum.rules.iter().map(|&rule| {
                    let events = drivers(plan, &plan.rules[rule]);
                    let mut fresh = events.filter(|&read| !plan.relations[read].tracked);
                    let needs = [fresh.next(), fresh.last()].map(|read| read.map(|at| at as u32));
                    Prompted { rule: rule as u32, needs }
                }));
                start..prompted.len() as u32
            })
        });
        let simple = simple.collect();
        Agenda { watchers: boxed(watchers), undriven, tables: boxed(tables), simple, prompted }
    }

    /// Return the rules of a stratum if it needs no more than one run of each.
    pub fn simple_rules(&self, stratum: usize) -> Option<&[Prompted]> {
        let Range { start, end } = self.simple[stratum].clone()?;
        Some(&self.prompted[start as usize..end as usize])
    }
}

fn is_simple(plan: &Plan, stratum: &StratumPlan) -> bool {
    let is_simple = |rule: &RulePlan| {
        let head = &plan.relations[rule.head];
        rule.each_tick && rule.aggregate.is_none() && head.kind == Kind::Event && !head.tracked
    };
    !stratum.recursive && stratum.rules.iter().all(|&rule| is_simple(&plan.rules[rule]))
}

/// Return the relations whose changes can mean work for a stratum.
fn followed(plan: &Plan, stratum: &StratumPlan) -> Vec<usize> {
    let mut found = stratum.relations.clone();
    for &rule in &stratum.rules {
        let rule = &plan.rules[rule];
        if is_undriven(plan, rule) {
            found.extend(&rule.reads);
        } else if rule.each_tick {
            found.extend(drivers(plan, rule));
        } else {
            found.extend(rule.deltas.iter().map(|delta| delta.relation));
        }
    }
    found.sort_unstable();
    found.dedup();
    found
}

/// Return the ephemeral relations that a per-tick rule reads. They are usually empty, and then the
/// rule is skipped.
fn drivers<'p>(plan: &'p Plan, rule: &'p RulePlan) -> impl Iterator<Item = usize> + 'p {
    rule.reads.iter().copied().filter(|&read| plan.relations[read].ephemeral)
}

fn is_undriven(plan: &Plan, rule: &RulePlan) -> bool {
    rule.each_tick && drivers(plan, rule).next().is_none()
}

/// The agenda of the current tick, and buffers that its runs share.
pub struct Work {
    strata: Vec<u64>,
    /// The relations that changed, each once.
    pub changed: Vec<usize>,
    known: Vec<bool>,
    tables: Vec<bool>,
    pub columns: Vec<Column>,
    buffers: Vec<Vec<Word>>,
    /// The keys of the table that is being staged.
    pub keys: Relation,
    /// For each relation of the current stratum: the rows from `lo` to `hi` are this round's delta.
    pub lo: Vec<u32>,
    pub hi: Vec<u32>,
    /// For each rule: has it ever derived something? A snapshot does not include this.
    pub fired: Vec<bool>,
}

impl Work {
    pub fn new(plan: &Plan) -> Work {
        Work {
            strata: vec![0; plan.strata.len().div_ceil(64)],
            changed: Vec::new(),
            known: vec![false; plan.relations.len()],
            tables: vec![false; plan.tables.len()],
            columns: Vec::new(),
            buffers: Vec::new(),
            keys: Relation::new(0, 0, false, false, 0),
            lo: vec![0; plan.relations.len()],
            hi: vec![0; plan.relations.len()],
            fired: vec![false; plan.rules.len()],
        }
    }

    /// Begin a tick.
    pub fn begin(&mut self, agenda: &Agenda, relations: &[Relation]) {
        for place in self.changed.drain(..) {
            self.known[place] = false;
        }
        self.tables.fill(false);
        self.strata.fill(0);
        for (stratum, reads) in &agenda.undriven {
            if reads.iter().all(|&read| !relations[read].is_empty()) {
                self.strata[*stratum as usize / 64] |= 1 << (stratum % 64);
            }
        }
    }

    /// Put the readers of a changed relation on the agenda.
    pub fn change(&mut self, agenda: &Agenda, relation: usize) {
        if self.known[relation] {
            return;
        }
        self.known[relation] = true;
        self.changed.push(relation);
        for &stratum in &agenda.watchers[relation] {
            self.strata[stratum as usize / 64] |= 1 << (stratum % 64);
        }
        for &table in &agenda.tables[relation] {
            self.tables[table as usize] = true;
        }
    }

    pub fn has_changed(&self, relation: usize) -> bool {
        self.known[relation]
    }

    /// Has this tick brought the events that a rule needs?
    pub fn prompts(&self, rule: &Prompted) -> bool {
        rule.needs.iter().flatten().all(|&read| self.known[read as usize])
    }

    /// Have the events or the view of a collection changed?
    pub fn either_changed(&self, events: Option<usize>, view: Option<usize>) -> bool {
        events.is_some_and(|events| self.known[events]) || view.is_some_and(|view| self.known[view])
    }

    /// Could this tick's changes stage something for the table?
    pub fn is_table_due(&self, table: usize) -> bool {
        self.tables[table]
    }

    /// Return an empty buffer.
    pub fn buffer(&mut self) -> Vec<Word> {
        self.buffers.pop().unwrap_or_default()
    }

    pub fn give_back(&mut self, mut buffer: Vec<Word>) {
        if buffer.capacity() <= KEPT_ROOM && self.buffers.len() < KEPT_BUFFERS {
            buffer.clear();
            self.buffers.push(buffer);
        }
    }

    /// Return the first stratum on the agenda, from this number on.
    pub fn next_stratum(&self, from: usize) -> Option<usize> {
        let mut place = from / 64;
        let mut word = self.strata.get(place)? & (u64::MAX << (from % 64));
        while word == 0 {
            place += 1;
            word = *self.strata.get(place)?;
        }
        Some(place * 64 + word.trailing_zeros() as usize)
    }
}
