//! The agenda of a tick: the rules, tables and channels that some change affects.
//!
//! In a program of a thousand rules, only twenty may have work in a tick. So the engine never loops
//! over all rules or all relations. A relation that changes puts its readers on the agenda, and
//! only relations that changed are committed.
//!
//! After a node has been idle, little of its data is in the processor's cache. So the agenda is
//! compact, and tells whether a rule has work without reading the rule or its relations.

use crate::execution::call_timing::RuleClock;
use crate::execution::limits::{DependentViews, MemoryRole};
use crate::execution::match_batch::Column;
use crate::maintenance::event_rule_skipping::{Selector, bit_of, selected, shared_selectors};
use crate::maintenance::plan_prefetch::PlanLines;
use crate::maintenance::stored_matches::StoredMatches;
use crate::plan::program::{Kind, Plan, RulePlan, StratumPlan};
use crate::relations::relation::Relation;
use crate::values::interner::Interner;
use crate::values::word::Word;

/// Buffers up to this many words are kept for reuse, and at most `KEPT_BUFFERS` of them.
const KEPT_ROOM: usize = 1 << 15;
const KEPT_BUFFERS: usize = 4;

/// The flags of a relation. `CHANGED`: it has changed in this tick. `USED`: it has rows, or had
/// some when the tick began.
const CHANGED: u8 = 1;
const USED: u8 = 2;

/// A piece of work in a tick. The number selects the rule, stratum, table or other part of the
/// plan.
#[derive(Clone, Copy)]
pub enum Task {
    /// Run a rule whose relation is empty at the start of each tick, and not recursive.
    Event(u32),
    /// Like `Event`, but run the rule only if `bit` is set in the result of `selector`. The bit
    /// stands for the name that the rule matches: see `event_rule_skipping.rs`.
    Selected {
        rule: u32,
        selector: u16,
        bit: u8,
    },
    /// Bring the stratum of a rule up to date. Its first rule has the place `first` in the agenda.
    Stratum {
        stratum: u32,
        first: u32,
    },
    Table(u32),
    Staged(u32),
    Send(u32),
    Output(u32),
}

struct Entry {
    task: Task,
    /// The task has no work unless all these relations are `USED`. Spare entries name the last
    /// place of `flags`, which is always `USED`.
    needs: [u32; 5],
}

/// All tasks in the order in which a tick does them. It follows from the plan alone.
pub struct Agenda {
    entries: Vec<Entry>,
    /// For each relation: the entries that become due when it changes. All lists are joined in
    /// `watchers`, and `starts` says where each list begins.
    watchers: Vec<u32>,
    starts: Vec<u32>,
    /// A bit for each rule that runs at each tick although no event drives it.
    undriven: Vec<u64>,
    /// How many entries are rules.
    rules: usize,
    /// The facts that are inserted at a later tick than the first.
    pub later_facts: Vec<usize>,
    selectors: Vec<Selector>,
    /// For each rule: how its rows count towards the memory of ordered calls.
    pub roles: Vec<MemoryRole>,
    /// For each table plan: the views that depend on the table.
    pub followers: Vec<DependentViews>,
    pub plan_lines: PlanLines,
}

impl Agenda {
    pub fn new(plan: &Plan) -> Agenda {
        let always = plan.relations.len() as u32;
        let mut watchers = vec![Vec::new(); plan.relations.len()];
        let mut entries = Vec::new();
        let mut add = |task, needed: &[usize], watched: &[usize]| {
            watched.iter().for_each(|&relation| watchers[relation].push(entries.len() as u32));
            let mut needs = [always; 5];
            needs.iter_mut().zip(needed).for_each(|(need, &relation)| *need = relation as u32);
            entries.push(Entry { task, needs });
        };
        let selectors = shared_selectors(plan);
        let mut depth = vec![0; plan.relations.len()];
        let (mut rules, mut undriven) = (0, Vec::new());
        for (stratum, number) in plan.strata.iter().zip(0u32..) {
            stratum.relations.iter().for_each(|&relation| depth[relation] = number + 1);
            let (first, is_simple) = (rules as u32, is_simple(plan, stratum));
            for &rule in &stratum.rules {
                let spec = &plan.rules[rule];
                let is_event = |relation: &usize| plan.relations[*relation].ephemeral;
                let mut needed = spec.reads.to_vec();
                needed.retain(|read| !stratum.relations.contains(read));
                // The event that is derived last is most likely the rarest.
                needed.sort_by_key(|read| std::cmp::Reverse((is_event(read), depth[*read])));
                let watched: Vec<usize> = match spec.each_tick {
                    true => needed.iter().copied().filter(is_event).take(1).collect(),
                    false => watched_relations(plan, spec),
                };
                if spec.each_tick && !spec.reads.iter().any(is_event) {
                    undriven.push(rules);
                }
                let shared = |(selector, word): (Selector, Word)| {
                    let selector = selectors.iter().position(|&one| one == selector)?;
                    Some((u16::try_from(selector).ok()?, bit_of(word)))
                };
                let rule = rule as u32;
                let task = match (is_simple, selected(plan, spec).and_then(shared)) {
                    (true, Some((selector, bit))) => Task::Selected { rule, selector, bit },
                    (true, None) => Task::Event(rule),
                    (false, _) => Task::Stratum { stratum: number, first },
                };
                add(task, &needed, &watched);
                rules += 1;
            }
        }
        for (table, number) in plan.tables.iter().zip(0..) {
            let watched: Vec<usize> = table.sources().chain([table.relation]).collect();
            add(Task::Table(number), &[], &watched);
        }
        let both = |pair: [Option<usize>; 2]| pair.into_iter().flatten().collect::<Vec<_>>();
        for (staged, number) in plan.staged.iter().zip(0..) {
            add(Task::Staged(number), &[], &both([staged.events.unzip().0, staged.view.unzip().0]));
        }
        for (send, number) in plan.sends.iter().zip(0..) {
            add(Task::Send(number), &[], &both([send.events, send.standing]));
        }
        for (output, number) in plan.outputs.iter().zip(0..) {
            add(Task::Output(number), &[], &both([output.events, output.view]));
        }
        let mut bits = vec![0; entries.len().div_ceil(64)];
        undriven.into_iter().for_each(|entry| set(&mut bits, entry));
        let mut starts = vec![0];
        watchers.iter().for_each(|one| starts.push(starts[starts.len() - 1] + one.len() as u32));
        let is_later = |&place: &usize| {
            plan.facts[place].at.is_some() || plan.relations[plan.facts[place].relation].ephemeral
        };
        let later_facts = (0..plan.facts.len()).filter(is_later).collect();
        Agenda {
            entries,
            watchers: watchers.concat(),
            starts,
            undriven: bits,
            rules,
            later_facts,
            selectors,
            roles: plan.rules.iter().map(|rule| MemoryRole::of(plan, rule)).collect(),
            followers: plan.tables.iter().map(|it| DependentViews::of(plan, it.relation)).collect(),
            plan_lines: PlanLines::new(plan),
        }
    }
}

fn set(bits: &mut [u64], place: usize) {
    bits[place / 64] |= 1 << (place % 64);
}

/// Does a stratum need no more than one run of each rule?
fn is_simple(plan: &Plan, stratum: &StratumPlan) -> bool {
    let is_simple = |rule: &RulePlan| {
        let head = &plan.relations[rule.head];
        rule.each_tick && head.kind == Kind::Event && !head.tracked
    };
    !stratum.recursive && stratum.rules.iter().all(|&rule| is_simple(&plan.rules[rule]))
}

/// Return the relations whose changes can give work to a rule that does not run at every tick.
fn watched_relations(plan: &Plan, rule: &RulePlan) -> Vec<usize> {
    let mut found: Vec<usize> = rule.deltas.iter().map(|delta| delta.relation).collect();
    // A row that a table loses comes back if the rule still derives it.
    found.extend(Some(rule.head).filter(|&head| plan.relations[head].kind == Kind::Table));
    found.sort_unstable();
    found.dedup();
    found
}

/// The agenda of the current tick, and buffers that its runs share.
pub struct Work {
    /// A bit for each entry of the agenda.
    due: Vec<u64>,
    flags: Vec<u8>,
    /// For each selector: a bit for each value that it has found in this tick, or 0 if it has not
    /// run yet.
    found: Vec<u64>,
    /// Set if all rules are due, whatever they read.
    in_full: bool,
    /// The relations that changed, each once.
    pub changed: Vec<usize>,
    pub columns: Vec<Column>,
    pub buffers: Vec<Vec<Word>>,
    /// The keys of the table that is being staged, or the groups of an aggregate. The box gives the
    /// relation its alignment, which the memory of a Python object lacks.
    pub keys: Box<Relation>,
    /// For each relation of the current stratum: the rows from `lo` to `hi` are this round's delta.
    pub lo: Vec<u32>,
    pub hi: Vec<u32>,
    /// For each rule: has it ever derived something? A snapshot does not include this.
    pub fired: Vec<bool>,
    /// For each output: has its view ever had rows? A snapshot does not include this either.
    pub shown: Vec<bool>,
    /// For each rule: how many rows it has read so far, and the matches that are kept for it. A
    /// snapshot includes neither.
    pub visited: Vec<usize>,
    pub matches: Vec<Option<Box<StoredMatches>>>,
    /// For each relation: has it totals that were computed in advance? These are kept even while
    /// they are empty.
    pub is_foreseen: Vec<bool>,
    /// A group with this many matches gets its summary before a change needs it.
    pub large_group: usize,
    /// For each rule: the time of its joins so far.
    pub clocks: Vec<RuleClock>,
}

impl Work {
    pub fn new(plan: &Plan, agenda: &Agenda) -> Work {
        let mut flags = vec![0; plan.relations.len()];
        flags.push(USED);
        Work {
            due: agenda.undriven.clone(),
            flags,
            in_full: false,
            changed: Vec::new(),
            columns: Vec::new(),
            buffers: Vec::new(),
            keys: Box::new(Relation::new(0, 0, false, false, 0)),
            lo: vec![0; plan.relations.len()],
            hi: vec![0; plan.relations.len()],
            fired: vec![false; plan.rules.len()],
            shown: vec![false; plan.outputs.len()],
            visited: vec![0; plan.rules.len()],
            matches: plan.rules.iter().map(|_| None).collect(),
            is_foreseen: vec![false; plan.relations.len()],
            large_group: usize::MAX,
            clocks: vec![RuleClock::default(); plan.rules.len()],
            found: vec![0; agenda.selectors.len()],
        }
    }

    /// Begin a tick. The first one runs all rules.
    pub fn begin(&mut self, agenda: &Agenda, first: bool) {
        self.due.copy_from_slice(&agenda.undriven);
        self.found.fill(0);
        self.in_full = first;
        if first {
            let is_output = |entry: &Entry| matches!(entry.task, Task::Output(_));
            let due = agenda.entries.iter().enumerate();
            let due = due.filter(|(place, entry)| *place < agenda.rules || is_output(entry));
            due.for_each(|(place, _)| set(&mut self.due, place));
        }
    }

    /// Clear the `CHANGED` flag of a relation, and note whether it has rows.
    pub fn clear_changed(&mut self, relation: usize, has_rows: bool) {
        self.flags[relation] = if has_rows { USED } else { 0 };
    }

    /// Put the readers of a changed relation on the agenda.
    pub fn schedule_readers(&mut self, agenda: &Agenda, relation: usize) {
        if self.has_changed(relation) {
            return;
        }
        self.flags[relation] = CHANGED | USED;
        self.changed.push(relation);
        let (from, to) = (agenda.starts[relation], agenda.starts[relation + 1]);
        for &entry in &agenda.watchers[from as usize..to as usize] {
            set(&mut self.due, entry as usize);
        }
    }

    /// Put a table on the agenda.
    pub fn recheck(&mut self, agenda: &Agenda, table: usize) {
        set(&mut self.due, agenda.rules + table);
    }

    pub fn has_changed(&self, relation: usize) -> bool {
        self.flags[relation] & CHANGED != 0
    }

    /// Does the relation have rows, or did it begin the tick with some?
    pub fn is_used(&self, relation: usize) -> bool {
        self.flags[relation] & USED != 0
    }

    fn is_void(&self, entry: &Entry) -> bool {
        !(self.in_full || entry.needs.iter().all(|&relation| self.is_used(relation as usize)))
    }

    /// Could the task at this place have work?
    pub fn is_due(&self, agenda: &Agenda, place: usize) -> bool {
        self.due[place / 64] & 1 << (place % 64) != 0 && !self.is_void(&agenda.entries[place])
    }

    /// Return the next task that could have work, from the place `from` on. Advance `from` past
    /// that task.
    pub fn next_task(&self, agenda: &Agenda, from: &mut usize) -> Option<Task> {
        loop {
            let mut place = *from / 64;
            let mut word = self.due.get(place)? & (u64::MAX << (*from % 64));
            while word == 0 {
                place += 1;
                word = *self.due.get(place)?;
            }
            *from = place * 64 + word.trailing_zeros() as usize + 1;
            let entry = &agenda.entries[*from - 1];
            if !self.is_void(entry) {
                return Some(entry.task);
            }
        }
    }

    /// Return a bit for each value that a selector finds in this tick.
    pub fn selector_bits(
        &mut self,
        agenda: &Agenda,
        selector: usize,
        relations: &[Relation],
        interner: &Interner,
    ) -> u64 {
        if self.found[selector] == 0 {
            self.found[selector] = agenda.selectors[selector].bits(relations, interner);
        }
        self.found[selector]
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
}
