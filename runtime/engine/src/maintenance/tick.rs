//! The course of a tick: staged rows, facts and arrivals enter their relations. Then the agenda runs.

use crate::execution::exec::{ALL, TickResult};
use crate::maintenance::batch_merging::{FEW, has_growing_values, merge_neighbours};
use crate::maintenance::state::{Change, NextTick, Outcome};
use crate::maintenance::strata::Fixpoint;
use crate::maintenance::tick_agenda::Task;
use crate::plan::program::{ARRIVAL, FACT, FactsPlan, Kind, ROSTER, STAGED, TABLE};
use crate::relations::relation::Relation;
use crate::values::word::Word;

/// The size of a table's relation when the rules began to run: (table plan, number of rows, number
/// of removals).
pub type TableSizeMark = (usize, u32, usize);

impl Fixpoint<'_, '_> {
    pub fn start(
        &mut self,
        tables: &[usize],
        pending: &[Change],
        staged: &[(Vec<Word>, Change)],
        arrivals: &[Vec<Word>],
        loaded: bool,
    ) -> TickResult<(usize, Vec<TableSizeMark>)> {
        let plan = self.plan;
        let mut marks = Vec::new();
        for &place in tables.iter().filter(|&&place| !pending[place].is_empty()) {
            let table = plan.tables[place].relation;
            self.apply(table, &pending[place], TABLE)?;
            let relation = &self.relations[table];
            marks.push((place, relation.len(), relation.removed_so_far().len()));
            self.schedule_readers(table);
        }
        let all: Vec<usize> = if self.first { (0..plan.facts.len()).collect() } else { Vec::new() };
        for &place in if self.first { &all } else { &self.agenda.later_facts } {
            let facts = &plan.facts[place];
            self.facts(facts, loaded)?;
            self.relations[facts.relation].cancel_reinserted();
            self.schedule_readers(facts.relation);
        }
        let mut rows_in = 0;
        for (spec, rows) in plan.arrivals.iter().zip(arrivals) {
            if !rows.is_empty() {
                rows_in += self.insert_arrivals(spec.relation, rows)?;
                self.schedule_readers(spec.relation);
            }
        }
        for (spec, (events, view)) in plan.staged.iter().zip(staged) {
            if let (Some((_, base)), false) = (spec.events, events.is_empty()) {
                self.put_all(base, events, STAGED, ALL)?;
                self.schedule_readers(base);
            }
            if let (Some((_, base)), false) = (spec.view, view.is_empty()) {
                self.apply(base, view, STAGED)?;
                self.schedule_readers(base);
            }
        }
        for &place in &self.work.changed {
            // A row that was removed at the end of the last tick may have arrived again.
            if plan.relations[place].kind != Kind::Table {
                self.relations[place].cancel_reinserted();
            }
        }
        Ok((rows_in, marks))
    }

    /// Do what is on the agenda: run the rules, and then decide what the next tick starts with.
    pub fn run(
        &mut self,
        contested: &[Vec<Word>],
        hidden: &[bool],
        next: &mut NextTick,
        outcome: &mut Outcome,
    ) -> TickResult<()> {
        let (plan, mut from) = (self.plan, 0);
        while let Some(task) = self.work.next_task(self.agenda, &mut from) {
            match task {
                Task::Event(rule) => self.run_event_rule(rule as usize)?,
                Task::Selected { rule, selector, bit } => {
                    let (agenda, interner) = (self.agenda, &*self.env.interner);
                    if self.work.selector_bits(agenda, selector.into(), self.relations, interner)
                        >> bit
                        & 1
                        != 0
                    {
                        self.run_event_rule(rule as usize)?;
                    }
                }
                Task::Stratum { stratum, first } => {
                    let stratum = &plan.strata[stratum as usize];
                    self.update_stratum(stratum, first as usize)?;
                    stratum.relations.iter().for_each(|&relation| self.schedule_readers(relation));
                    from = first as usize + stratum.rules.len();
                }
                Task::Table(place) => {
                    let place = place as usize;
                    next.tables.push(place);
                    let (change, keys) = (&mut next.pending[place], &mut next.contested[place]);
                    self.stage_table(
                        &plan.tables[place],
                        &contested[place],
                        change,
                        keys,
                        outcome,
                    )?;
                    outcome.again |= !change.is_empty();
                }
                Task::Staged(place) => {
                    self.stage_rows(place as usize, outcome, &mut next.staged[place as usize])?;
                }
                Task::Send(place) => {
                    next.sends.push(place as usize);
                    self.collect_outgoing(place as usize, &mut next.leaving[place as usize])?;
                }
                Task::Output(place) => self.output(place as usize, hidden[place as usize], outcome),
            }
        }
        Ok(())
    }

    fn apply(&mut self, head: usize, change: &Change, origin: u32) -> TickResult<()> {
        self.relations[head].remove_rows(&change.out, |_| ());
        self.put_all(head, &change.new, origin, ALL)
    }

    fn facts(&mut self, facts: &FactsPlan, loaded: bool) -> TickResult<()> {
        let number = self.env.tick;
        let arity = self.plan.relations[facts.relation].arity.max(1);
        let origin = if facts.roster { ROSTER } else { FACT };
        if self.plan.relations[facts.relation].ephemeral {
            if facts.at.is_none_or(|at| at == number) {
                for row in facts.rows.chunks_exact(arity) {
                    self.put(facts.relation, row, origin)?;
                }
            }
            return Ok(());
        }
        match facts.at {
            None if facts.durable && loaded => return Ok(()),
            Some(at) if at + 1 == number && !facts.table => {
                // These facts held at one tick only. They have a relation of their own.
                self.relations[facts.relation].remove_all();
                return Ok(());
            }
            Some(at) if at != number => return Ok(()),
            _ => {}
        }
        for row in facts.rows.chunks_exact(arity) {
            self.put(facts.relation, row, origin)?;
        }
        Ok(())
    }

    /// Insert the arrivals of one collection. Return the number of distinct rows.
    fn insert_arrivals(&mut self, head: usize, rows: &[Word]) -> TickResult<usize> {
        let spec = &self.plan.relations[head];
        let arity = spec.arity.max(1);
        if spec.key == spec.arity {
            let relation = &mut self.relations[head];
            let before = relation.live();
            relation.reserve(rows.len() / arity);
            relation.insert_all(rows, 0, ARRIVAL);
            return Ok(relation.live() - before);
        }
        let mut distinct = Relation::new(arity, arity, false, false, 0);
        for row in rows.chunks_exact(arity) {
            let _ = distinct.insert(row, 0);
        }
        let mut ordered: Vec<&[Word]> = distinct.rows().collect();
        ordered.sort_by(|a, b| self.env.interner.cmp_rows(a, b));
        let merged;
        if ordered.len() >= FEW && has_growing_values(spec) {
            merged = merge_neighbours(&mut self.env, spec, &ordered);
            ordered = merged.chunks_exact(arity).collect();
        }
        for row in ordered {
            self.put(head, row, ARRIVAL)?;
        }
        Ok(distinct.live())
    }
}
