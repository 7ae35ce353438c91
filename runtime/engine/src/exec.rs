//! Runs one join plan: nested loops over scans, deltas and index lookups.
//!
//! A plan runs in one of several modes (`Mode`): to find what can be derived now, to find what may
//! have depended on removed rows, or to test whether one given row can be derived.
//!
//! A condition that cannot be computed fails the tick only if all other literals match. So the
//! result never depends on the order of the literals.

use crate::env::Env;
use crate::expr::{self, Expr};
use crate::lattice::Type;
use crate::plan::{Access, Atom, Head, Operand, Out, RulePlan, Step, Steps, RULES};
use crate::relation::Relation;
use crate::values::{hash_words, Value, Word, NONE};

/// The reason why a tick failed.
#[derive(Debug)]
pub struct Fail {
    /// The rules and sources at fault, as `plan::ORIGINS` numbers them.
    pub origins: Vec<u32>,
    pub rows: Vec<(usize, Vec<Word>)>,
    pub message: String,
}

pub type Run<T> = Result<T, Box<Fail>>;

#[derive(Clone, Copy, PartialEq)]
pub enum Mode {
    /// Match the rows that are there now.
    Now,
    /// Find at least all matches that were there and are lost. Removed rows count as present, and a
    /// negated atom sees only rows that stayed.
    Lost,
    /// Find each match that came or went exactly once. Literals left of the driver see the current
    /// rows, and those right of it see the rows at the start of the tick.
    Between,
}

pub enum Delta<'a> {
    None,
    Ids(&'a [u32]),
    Range(u32, u32),
}

/// No limit on the row ids that a run may see.
pub const ALL: u32 = u32::MAX;
/// How many matching rows are found, before the first of them is used.
const AT_ONCE: usize = 32;
/// The most columns that a lookup uses.
const WIDEST: usize = 16;

/// One run of a join plan: what to run, and in which mode.
pub struct Job<'a> {
    pub rule: usize,
    pub steps: &'a Steps,
    pub head: &'a Head,
    pub registers: usize,
    pub mode: Mode,
    pub delta: Delta<'a>,
    /// The literal whose changed rows drive the run.
    pub driver: Option<u16>,
    /// For each step: the run sees only ids below this limit. Empty means no limits.
    pub caps: &'a [u32],
    /// Atoms marked `ordered` match only rows whose rank is below this.
    pub rank: u64,
    /// Stop at the first match, and derive nothing.
    pub exists: bool,
    /// Set if an aggregate must see every match.
    pub counts: bool,
    /// Values for the registers from this one on.
    pub preset: (usize, &'a [Word]),
}

impl<'a> Job<'a> {
    pub fn new(rule: usize, spec: &'a RulePlan, steps: &'a Steps) -> Job<'a> {
        Job {
            rule,
            steps,
            head: &spec.args,
            registers: spec.registers,
            mode: Mode::Now,
            delta: Delta::None,
            driver: None,
            caps: &[],
            rank: u64::MAX,
            exists: false,
            counts: spec.aggregate.is_some(),
            preset: (0, &[]),
        }
    }
}

/// Buffers that one run leaves to the next.
#[derive(Default)]
pub struct Scratch {
    regs: Vec<Word>,
    trail: Vec<u32>,
}

struct Exec<'a, 'e> {
    job: &'a Job<'a>,
    relations: &'a [Relation],
    env: &'a mut Env<'e>,
    steps: &'a [Step],
    tail: Option<&'a [Out]>,
    mode: Mode,
    driver: Option<u16>,
    rank: u64,
    exists: bool,
    regs: &'a mut [Word],
    trail: &'a mut [u32],
    out: &'a mut Vec<Word>,
    key: [Word; WIDEST],
    pending: Option<String>,
    unknown: Vec<u16>,
}

/// Run a plan. Return whether a match exists, if `exists` was asked for.
pub fn run(
    job: &Job<'_>,
    relations: &[Relation],
    env: &mut Env<'_>,
    scratch: &mut Scratch,
    out: &mut Vec<Word>,
) -> Run<bool> {
    let Scratch { regs, trail } = scratch;
    regs.clear();
    regs.resize(job.registers.max(1), NONE);
    let (start, words) = job.preset;
    regs[start..start + words.len()].copy_from_slice(words);
    trail.clear();
    trail.resize(job.steps.len(), 0);
    let mut exec = Exec {
        job,
        relations,
        env,
        steps: job.steps,
        tail: job.steps.tail.as_deref(),
        mode: job.mode,
        driver: job.driver,
        rank: job.rank,
        exists: job.exists,
        regs,
        trail,
        out,
        key: [NONE; WIDEST],
        pending: None,
        unknown: Vec::new(),
    };
    exec.go(0)
}

impl<'a> Exec<'a, '_> {
    #[inline(always)]
    fn operand(&self, operand: Operand) -> Word {
        match operand {
            Operand::Reg(reg) => self.regs[usize::from(reg)],
            Operand::Const(word) => word,
        }
    }

    /// Run the steps from this one on. Return true if the run is over.
    #[inline(never)]
    fn go(&mut self, at: usize) -> Run<bool> {
        self.go_inline(at)
    }

    /// Run steps with at most one result in a loop, and recurse only for the others.
    #[inline(always)]
    fn go_inline(&mut self, from: usize) -> Run<bool> {
        for (step, at) in self.steps[from..].iter().zip(from..) {
            let passed = match step {
                Step::Rows(atom) if self.poisoned_atom(atom) => {
                    return self.rows_of_unknown(at, atom)
                }
                Step::Rows(atom) if atom.access == Access::Primary && self.mode == Mode::Now => {
                    let found = self.relations[atom.relation].find(self.key(atom));
                    matches!(found, Some(id) if self.only_row(at, atom, id))
                }
                Step::Rows(atom)
                    if atom.access == Access::Scan && self.relations[atom.relation].len() == 1 =>
                {
                    self.only_row(at, atom, 0)
                }
                Step::Rows(atom) => return self.rows(at, atom),
                Step::Absent(atom) => {
                    let skipped = self.mode == Mode::Lost && self.driver == Some(atom.literal);
                    skipped || self.poisoned_atom(atom) || self.absent(atom)
                }
                Step::Test { uses, .. } | Step::Same { uses, .. } if self.poisoned(uses) => true,
                Step::Test { test, .. } => match test.truth(self.regs, self.env) {
                    Ok(holds) => holds,
                    Err(message) => return self.postpone(at, message, []),
                },
                Step::Same { reg, value, type_, .. } => match value.eval(self.regs, self.env) {
                    Ok(word) => self.shaped(word, type_.as_ref()) == self.regs[usize::from(*reg)],
                    Err(message) => return self.postpone(at, message, []),
                },
                Step::Let { reg, uses, .. } if self.poisoned(uses) => {
                    return self.poison(at, [*reg])
                }
                Step::Let { reg, value, type_, .. } => match value.eval(self.regs, self.env) {
                    Ok(word) => {
                        self.regs[usize::from(*reg)] = self.shaped(word, type_.as_ref());
                        true
                    }
                    Err(message) => return self.postpone(at, message, [*reg]),
                },
                Step::Each { binds, uses, .. } if self.poisoned(uses) => {
                    return self.poison(at, binds.iter().map(|bind| bind.1))
                }
                Step::Each { source, count, binds, same, equal, .. } => {
                    return self.each(at, source, *count, binds, same, equal)
                }
            };
            if !passed {
                return Ok(false);
            }
        }
        self.emit()
    }

    /// Return the value in the form of a column's type, or unchanged if there is no type.
    #[inline(always)]
    fn shaped(&mut self, word: Word, type_: Option<&Type>) -> Word {
        match type_ {
            Some(type_) => self.env.shape(word, type_),
            None => word,
        }
    }

    fn poisoned(&self, uses: &[u16]) -> bool {
        !self.unknown.is_empty() && uses.iter().any(|reg| self.unknown.contains(reg))
    }

    fn is_unknown(&self, operand: Operand) -> bool {
        matches!(operand, Operand::Reg(reg) if self.unknown.contains(&reg))
    }

    #[inline(always)]
    fn poisoned_atom(&self, atom: &Atom) -> bool {
        !self.unknown.is_empty()
            && (atom.key.iter().any(|&operand| self.is_unknown(operand))
                || atom.checks.iter().any(|&(_, operand)| self.is_unknown(operand)))
    }

    #[cold]
    fn poison(&mut self, at: usize, regs: impl IntoIterator<Item = u16>) -> Run<bool> {
        let known = self.unknown.len();
        self.unknown.extend(regs);
        let found = self.go(at + 1);
        self.unknown.truncate(known);
        found
    }

    /// Continue after a failed computation. The failure counts only if all other literals match.
    #[cold]
    fn postpone(
        &mut self,
        at: usize,
        message: String,
        regs: impl IntoIterator<Item = u16>,
    ) -> Run<bool> {
        if self.mode == Mode::Lost || self.exists {
            // This match would have failed the tick that derived it.
            return Ok(false);
        }
        let first = self.pending.is_none();
        if first {
            self.pending = Some(message);
        }
        let found = self.poison(at, regs);
        if first {
            self.pending = None;
        }
        found
    }

    #[inline(always)]
    fn visible(&self, relation: &Relation, atom: &Atom, id: u32, cap: u32) -> bool {
        if id >= cap {
            return false;
        }
        match self.mode {
            Mode::Now => {
                relation.alive(id)
                    && (self.rank == u64::MAX || !atom.ordered || relation.rank(id) < self.rank)
            }
            Mode::Lost => relation.known(id),
            Mode::Between if self.driver.is_some_and(|driver| atom.literal < driver) => {
                relation.alive(id)
            }
            Mode::Between => id < relation.start() && relation.known(id),
        }
    }

    #[inline(always)]
    fn matches(&self, atom: &Atom, relation: &Relation, id: u32) -> bool {
        let value = |column: u16| relation.row(id)[usize::from(column)];
        for &(column, operand) in &atom.checks {
            if value(column) != self.operand(operand) {
                return false;
            }
        }
        atom.equal.is_empty() || atom.equal.iter().all(|&(a, b)| value(a) == value(b))
    }

    #[inline(always)]
    fn bind(&mut self, at: usize, atom: &Atom, row: &[Word], id: u32) {
        for &(column, reg) in &atom.binds {
            self.regs[usize::from(reg)] = row[usize::from(column)];
        }
        self.trail[at] = id;
    }

    /// Return the key for an atom's lookup.
    #[inline(always)]
    fn key(&mut self, atom: &Atom) -> &[Word] {
        for (place, &operand) in atom.key.iter().enumerate() {
            self.key[place] = self.operand(operand);
        }
        &self.key[..atom.key.len()]
    }

    fn cap(&self, at: usize) -> u32 {
        self.job.caps.get(at).copied().unwrap_or(ALL)
    }

    /// Bind the only row that may match an atom. Return whether it does.
    #[inline(always)]
    fn only_row(&mut self, at: usize, atom: &Atom, id: u32) -> bool {
        let relation = &self.relations[atom.relation];
        let fits =
            self.visible(relation, atom, id, self.cap(at)) && self.matches(atom, relation, id);
        if fits {
            self.bind(at, atom, relation.row(id), id);
        }
        fits
    }

    /// Go on with each row that matches an atom.
    #[inline(never)]
    fn rows(&mut self, at: usize, atom: &Atom) -> Run<bool> {
        let relation = &self.relations[atom.relation];
        let cap = self.cap(at);
        let visible = |exec: &Self, id| exec.visible(relation, atom, id, cap);
        let is_plain = self.mode == Mode::Now && self.rank == u64::MAX && relation.whole();
        match (atom.access, &self.job.delta) {
            (Access::Delta, Delta::Ids(ids)) => {
                self.among(at, atom, ids.iter().copied(), |_, _| true)
            }
            (Access::Delta, &Delta::Range(from, to)) => {
                self.among(at, atom, from..to, |_, id| relation.alive(id))
            }
            (Access::Delta, Delta::None) => Ok(false),
            (Access::Scan, _) if is_plain => {
                self.among(at, atom, relation.span(), |_, id| id < cap && relation.alive(id))
            }
            (Access::Scan, _) => self.among(at, atom, relation.span(), visible),
            (Access::Primary, _) => {
                let ids = relation.find_known(self.key(atom));
                self.among(at, atom, ids.into_iter().flatten(), visible)
            }
            (Access::Index(slot), _) => {
                let ids = relation.rows_of(slot, self.key(atom)).iter().copied();
                match is_plain {
                    true => self.among(at, atom, ids, |_, id| id < cap),
                    false => self.among(at, atom, ids, visible),
                }
            }
        }
    }

    /// Go on with those of the rows that are visible and match, several at a time.
    #[inline(always)]
    fn among(
        &mut self,
        at: usize,
        atom: &Atom,
        ids: impl Iterator<Item = u32>,
        visible: impl Fn(&Self, u32) -> bool,
    ) -> Run<bool> {
        let relation = &self.relations[atom.relation];
        // If the atom binds nothing, its other rows would derive the same again.
        let once = atom.binds.is_empty() && !self.job.counts;
        let enough = if once || self.exists { 1 } else { AT_ONCE };
        let all_match = atom.checks.is_empty() && atom.equal.is_empty();
        let (mut found, mut count) = ([0; AT_ONCE], 0);
        for id in ids {
            found[count] = id;
            count +=
                usize::from(visible(self, id) && (all_match || self.matches(atom, relation, id)));
            if count == enough {
                let over = self.take(at, atom, &found[..count])?;
                if over || once {
                    return Ok(over);
                }
                count = 0;
            }
        }
        Ok(count > 0 && self.take(at, atom, &found[..count])?)
    }

    /// Go on with rows that match.
    #[inline(always)]
    fn take(&mut self, at: usize, atom: &Atom, ids: &[u32]) -> Run<bool> {
        let relation = &self.relations[atom.relation];
        match self.tail {
            Some(tail) if at + 1 == self.steps.len() && !self.exists && self.pending.is_none() => {
                self.emit_all(tail, relation, ids);
                Ok(false)
            }
            _ => self.bind_each(at, atom, relation, ids),
        }
    }

    #[inline(never)]
    fn bind_each(&mut self, at: usize, atom: &Atom, relation: &Relation, ids: &[u32]) -> Run<bool> {
        relation.read_rows_ahead(ids);
        if ids.len() == AT_ONCE {
            self.look_up_ahead(at, atom, ids);
        }
        for &id in ids {
            self.bind(at, atom, relation.row(id), id);
            if self.go_inline(at + 1)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Read ahead what the next step will look up for these rows.
    #[inline(never)]
    fn look_up_ahead(&mut self, at: usize, atom: &Atom, ids: &[u32]) {
        let Some(Step::Rows(next) | Step::Absent(next)) = self.steps.get(at + 1) else {
            return;
        };
        let (relation, sought) = (&self.relations[atom.relation], &self.relations[next.relation]);
        if next.access == Access::Scan || !sought.is_large() {
            return;
        }
        let mut hashes = [0; AT_ONCE];
        for (hash, &id) in hashes.iter_mut().zip(ids) {
            self.bind(at, atom, relation.row(id), id);
            *hash = hash_words(self.key(next));
        }
        let index = if let Access::Index(slot) = next.access { Some(slot) } else { None };
        sought.read_hashes_ahead(index, &mut hashes);
    }

    /// Derive a row from each row of the last atom, column by column.
    #[inline(never)]
    fn emit_all(&mut self, tail: &[Out], relation: &Relation, ids: &[u32]) {
        let start = self.out.len();
        self.out.resize(start + ids.len() * tail.len(), 0);
        for (place, &out) in tail.iter().enumerate() {
            let (cells, width) = (&mut self.out[start + place..], tail.len());
            let word = match out {
                Out::Reg(reg) => self.regs[usize::from(reg)],
                Out::Const(word) => word,
                Out::Here => self.env.here,
                Out::Column(column) => {
                    let values = &relation.words()[usize::from(column)..];
                    for (nth, &id) in ids.iter().enumerate() {
                        cells[nth * width] = values[id as usize * relation.arity];
                    }
                    continue;
                }
            };
            (0..ids.len()).for_each(|nth| cells[nth * width] = word);
        }
    }

    /// Match all rows of an atom some of whose columns could not be computed. Those columns match
    /// anything.
    #[cold]
    fn rows_of_unknown(&mut self, at: usize, atom: &Atom) -> Run<bool> {
        let keys = atom.columns.iter().copied().zip(atom.key.iter().copied());
        let checks = keys
            .chain(atom.checks.iter().copied())
            .filter(|&(_, operand)| !self.is_unknown(operand))
            .collect();
        self.rows(at, &Atom { checks, access: Access::Scan, ..atom.clone() })
    }

    #[inline(always)]
    fn absent(&mut self, atom: &Atom) -> bool {
        let relation = &self.relations[atom.relation];
        if relation.is_empty() {
            return true;
        }
        let there = |exec: &Self, id: u32| {
            let seen = if exec.mode == Mode::Lost { relation.kept(id) } else { relation.alive(id) };
            seen && exec.matches(atom, relation, id)
        };
        match atom.access {
            Access::Scan | Access::Delta => !relation.ids().any(|id| there(self, id)),
            Access::Primary => !relation.find(self.key(atom)).is_some_and(|id| there(self, id)),
            Access::Index(slot) => {
                !relation.rows_of(slot, self.key(atom)).iter().any(|&id| there(self, id))
            }
        }
    }

    #[inline(never)]
    fn each(
        &mut self,
        at: usize,
        source: &'a Expr,
        count: usize,
        binds: &[(u16, u16)],
        same: &[(u16, Operand)],
        equal: &[(u16, Word)],
    ) -> Run<bool> {
        let regs = binds.iter().map(|bind| bind.1);
        let word = match source.eval(self.regs, self.env) {
            Ok(word) => word,
            Err(message) => return self.postpone(at, message, regs),
        };
        let items = match self.env.interner.value(word) {
            Value::None => return Ok(false),
            Value::Set(items) => items.to_vec(),
            Value::Tuple(items) => {
                let mut items = items.to_vec();
                items.sort_unstable_by(|&a, &b| self.env.interner.cmp(a, b));
                items.dedup();
                items
            }
            _ => {
                let message = format!("each: {} has no elements", self.env.repr(word));
                return self.postpone(at, message, regs);
            }
        };
        for item in items {
            let single = [item];
            let parts = if count == 1 {
                &single
            } else {
                match self.env.interner.value(item) {
                    Value::Tuple(parts) if parts.len() == count => parts,
                    _ => {
                        let shown = self.env.repr(item);
                        let message = format!("each: the element {shown} is not a pair");
                        return self.postpone(at, message, regs);
                    }
                }
            };
            for &(place, reg) in binds {
                self.regs[usize::from(reg)] = parts[usize::from(place)];
            }
            if self.agrees(parts, same, equal) && self.go(at + 1)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn agrees(&self, parts: &[Word], same: &[(u16, Operand)], equal: &[(u16, Word)]) -> bool {
        let part = |place: u16| parts[usize::from(place)];
        same.iter().all(|&(place, operand)| {
            self.is_unknown(operand) || self.operand(operand) == part(place)
        }) && equal.iter().all(|&(place, word)| expr::equal(self.env.interner, word, part(place)))
    }

    #[inline(always)]
    fn emit(&mut self) -> Run<bool> {
        if let Some(message) = &self.pending {
            let message = message.clone();
            return self.stop(self.steps.len(), message);
        }
        if self.exists {
            return Ok(true);
        }
        let start = self.out.len();
        let regs = &*self.regs;
        self.out.extend(self.job.head.regs.iter().map(|&reg| regs[usize::from(reg)]));
        for (place, arg) in &self.job.head.others {
            // A bottom derives no row, so its type is not checked.
            let value = match &arg.value {
                Expr::Conform(type_, misfit, inner) if arg.known => {
                    match inner.eval(self.regs, self.env) {
                        Ok(word) if word != NONE => self.env.conform(word, type_, *misfit),
                        other => other,
                    }
                }
                value => value.eval(self.regs, self.env),
            };
            match value {
                Ok(NONE) if arg.known => {
                    self.out.truncate(start);
                    return Ok(false);
                }
                Ok(word) => self.out[start + place] = word,
                Err(message) => {
                    self.out.truncate(start);
                    return self.stop(self.steps.len(), message);
                }
            }
        }
        Ok(false)
    }

    /// Fail the tick, and report the matched rows in the order of the rule's text.
    #[cold]
    fn stop(&self, at: usize, message: String) -> Run<bool> {
        if self.mode == Mode::Lost || self.exists {
            return Ok(false);
        }
        let mut rows: Vec<(u16, usize, Vec<Word>)> = Vec::new();
        for (step, &id) in self.steps[..at].iter().zip(&*self.trail) {
            if let Step::Rows(atom) = step {
                let row = self.relations[atom.relation].row(id).to_vec();
                rows.push((atom.literal, atom.relation, row));
            }
        }
        rows.sort_by_key(|row| row.0);
        rows.dedup_by_key(|row| row.0);
        Err(Box::new(Fail {
            origins: vec![RULES + self.job.rule as u32],
            rows: rows.into_iter().map(|(_, rel, row)| (rel, row)).collect(),
            message,
        }))
    }
}
