//! What a tick may use besides rows: values, Python functions and the clock.

use crate::execution::call_timing::Stopwatch;
use crate::execution::error::{Error, EvalResult, OVERFLOW};
use crate::execution::gil::Gil;
use crate::execution::limits::{CallMemory, Limits};
use crate::relations::relation::Relation;
use crate::values::interner::Interner;
use crate::values::lattice::{self, Callbacks};
use crate::values::operators::Arith;
use crate::values::python_conversion::{ConversionCache, from_python, row_to_python, to_python};
use crate::values::types::{Lattice, Type};
use crate::values::word::{Value, Word};
use pyo3::exceptions::PyOverflowError;
use pyo3::prelude::*;
use pyo3::types::PyTuple;

/// The Python functions that a program calls, by number. They report errors as exceptions.
pub struct Externals {
    pub functions: Vec<Py<PyAny>>,
    pub merges: Vec<Py<PyAny>>,
    /// `misfit(number, value) -> str`: the message for a value that does not fit.
    pub misfit: Py<PyAny>,
    /// `priority(rule number, group values, value) -> bytes`: the order in which `choose` prefers
    /// values.
    pub priority: Py<PyAny>,
    /// A `bloomish.runtime.evaluate.call_timeouts.CallWatchdog`.
    pub stopwatch: Py<PyAny>,
    /// `left_out(rule number, rows, message)`: a lenient rule could not compute a match.
    pub left_out: Py<PyAny>,
    pub limits: Limits,
}

/// A call that takes too long, and the rule in which its time ran out.
pub struct OverdueCall {
    id: String,
    pub rule: usize,
    pub message: String,
}

pub struct Env<'a> {
    pub interner: &'a mut Interner,
    pub externals: &'a Externals,
    pub converted: &'a mut ConversionCache,
    pub gil: &'a Gil<'a>,
    pub here: Word,
    pub now: f64,
    pub now_word: Option<Word>,
    pub tick: i64,
    /// Two sets and their union, as a cache. A tick often adds the same voter to the same set of
    /// voters in many rows.
    pub last_union: [Word; 3],
    /// The last operation on scalars that Python computed, and its result. Many matches of a tick
    /// make a `datetime` of the same `now()`.
    pub last_computed: Option<((Arith, Word, Word), Word)>,
    /// A cache of the last conversion: a value, a type of the plan, and the converted value. Many
    /// matches of a rule read fields of the same argument of a call.
    pub last_fitted: ((Word, *const Type), Option<Word>),
    /// How many values this tick has derived. `allowed` is the limit for a node that holds no rows.
    pub derived: usize,
    pub allowed: usize,
    /// The tick fails once the interner's `created_bytes` exceed this. So a failure that an
    /// expression tolerates is noticed at the next check.
    pub byte_ceiling: usize,
    /// How many of the derived values count towards the budget of a service's calls.
    pub metered: usize,
    /// How many rows the current run has read.
    pub visited: usize,
    /// See `Plan::few`.
    pub few: usize,
    /// How many failures of one rule are compared before one is reported: see `Failures`.
    pub compared_failures: usize,
    /// Set if a function was interrupted, or has met a fault of this machine. More calls could each
    /// take as long.
    pub has_fault: bool,
    /// Set while a user's function runs for an index that no rule has asked for yet.
    pub in_advance_until: Option<std::time::Instant>,
    /// Set if rows still wait for an index, because its time was over.
    pub has_postponed: bool,
    pub memory: CallMemory,
    pub stopwatch: Stopwatch,
    /// Set while a rule runs that counts towards the time limit of its call.
    pub timed: bool,
    /// The calls that exceeded their time limit in an earlier attempt at this tick.
    pub overdue: &'a mut Vec<OverdueCall>,
}

struct Merges<'a> {
    externals: &'a Externals,
    gil: &'a Gil<'a>,
}

impl Callbacks for Merges<'_> {
    fn merge(
        &mut self,
        interner: &mut Interner,
        number: usize,
        a: Word,
        b: Word,
    ) -> Result<Word, String> {
        let run = || -> PyResult<Bound<'_, PyAny>> {
            let args =
                (to_python(self.gil.py(), interner, a)?, to_python(self.gil.py(), interner, b)?);
            self.externals.merges[number].bind(self.gil.py()).call1(args)
        };
        let value = run().map_err(|error| error.value(self.gil.py()).to_string())?;
        from_python(interner, &value)
    }
}

impl Env<'_> {
    /// Return the size up to which a bucket is read without a look at the branches of a fork.
    #[inline(always)]
    pub fn small_bucket_size(&self, is_bulk: bool) -> usize {
        if is_bulk { self.few / 8 } else { self.few }
    }

    /// May a tick derive this many values?
    ///
    /// The limit is `allowed` plus the number of values that the node holds. So a node can always
    /// scan its tables and rebuild its views.
    #[inline(always)]
    pub fn is_within_value_limit(&self, values: usize, relations: &[Relation]) -> bool {
        let held = |relation: &Relation| relation.start() as usize * relation.arity.max(2);
        values <= self.allowed || values - self.allowed <= relations.iter().map(held).sum::<usize>()
    }

    /// Return whether the ordered calls of this tick may use `bytes` more bytes of memory.
    pub fn has_memory(&mut self, bytes: usize) -> bool {
        self.memory.allows(bytes, || {
            let stopwatch = self.externals.stopwatch.bind(self.gil.py());
            stopwatch.call_method0("spare_memory").and_then(|one| one.extract()).unwrap_or(Some(0))
        })
    }

    /// Count `work` more matches or scanned rows.
    #[inline(always)]
    pub fn count_work(&mut self, work: usize) {
        self.stopwatch.add(work);
        // SAFETY: a tick has Python objects only within the methods of `Env`, and in `may_go_on`.
        unsafe { self.gil.count_work(work) };
    }

    /// May the tick build `bytes` more bytes of values?
    #[inline(always)]
    pub fn has_room(&self, bytes: usize) -> bool {
        self.interner.created_bytes + bytes <= self.byte_ceiling
    }

    /// Fail an expression unless the tick may build `bytes` more bytes of values.
    #[inline(always)]
    pub fn require_room(&self, bytes: usize) -> EvalResult<()> {
        match self.has_room(bytes) {
            true => Ok(()),
            false => Err(self.externals.limits.too_many_bytes.clone().into()),
        }
    }

    pub fn now(&mut self) -> Word {
        *self.now_word.get_or_insert_with(|| self.interner.float(self.now))
    }

    pub fn is_shallow(&self, word: Word) -> bool {
        self.interner.depth(word) <= self.externals.limits.depth
    }

    /// Return a new tuple or set, unless it is nested too deeply.
    #[inline(always)]
    pub fn check_depth(&mut self, make: impl FnOnce(&mut Interner) -> Word) -> EvalResult<Word> {
        self.require_room(0)?;
        let word = make(self.interner);
        match self.is_shallow(word) {
            true => Ok(word),
            false => {
                Err(format!("a value is nested deeper than {}", self.externals.limits.depth).into())
            }
        }
    }

    pub fn repr(&self, word: Word) -> String {
        to_python(self.gil.py(), self.interner, word)
            .and_then(|value| Ok(value.repr()?.to_string()))
            .unwrap_or_else(|error| error.to_string())
    }

    pub fn call(&mut self, number: usize, args: &[Word]) -> EvalResult<Word> {
        self.require_room(0)?;
        if self.timed {
            self.stopwatch.before_function();
        }
        let py = self.gil.py();
        let mut run = || -> PyResult<Bound<'_, PyAny>> {
            let mut values = Vec::with_capacity(args.len());
            for &arg in args {
                values.push(self.converted.argument(py, self.interner, arg)?);
            }
            let (function, values) = (&self.externals.functions[number], PyTuple::new(py, values)?);
            match self.in_advance_until {
                None => function.bind(py).call1(values),
                Some(_) => self
                    .externals
                    .stopwatch
                    .bind(py)
                    .call_method1("run_in_advance", (function, values)),
            }
        };
        let value = run().map_err(|error| {
            let is_fault = error.value(py).getattr("is_fault").and_then(|one| one.extract());
            self.has_fault |= is_fault.unwrap_or(true);
            Error::from_python(py, &error)
        })?;
        Ok(from_python(self.interner, &value)?)
    }

    /// Charge a call with the time since the last clock reading. Return the call's record if it has
    /// now exceeded its time limit.
    pub fn charge_call_time(&mut self, call: Word, rule: usize) -> Option<&OverdueCall> {
        let (gil, interner, stopwatch) = (self.gil, &*self.interner, &self.externals.stopwatch);
        let ask = |what| {
            let py = gil.py();
            stopwatch.bind(py).call_method1(what, (to_python(py, interner, call)?,))
        };
        let limit = || ask("limit").and_then(|limit| limit.extract()).unwrap_or(f64::INFINITY);
        if !self.stopwatch.charge(call, limit) {
            return None;
        }
        let message = ask("message").map_or_else(|error| error.to_string(), |one| one.to_string());
        self.overdue.push(OverdueCall { id: self.repr(call), rule, message });
        self.overdue.last()
    }

    /// Return the record of a call, if the call is already known to have exceeded its time limit.
    pub fn known_overdue(&self, call: Word) -> Option<&OverdueCall> {
        let id = self.repr(call);
        self.overdue.iter().find(|one| one.id == id)
    }

    /// Tell Python that a lenient rule has left out a match.
    pub fn report_skipped_match(&self, rule: usize, rows: &[(usize, Vec<Word>)], error: &Error) {
        let report = || -> PyResult<_> {
            let converted = |(relation, row): &(usize, Vec<Word>)| {
                Ok((*relation, row_to_python(self.gil.py(), self.interner, row)?))
            };
            let rows = rows.iter().map(converted).collect::<PyResult<Vec<_>>>()?;
            self.externals.left_out.bind(self.gil.py()).call1((
                rule,
                rows,
                &error.message,
                &error.cause,
            ))
        };
        if let Err(error) = report() {
            error.write_unraisable(self.gil.py(), None);
        }
    }

    pub fn priority(&mut self, rule: usize, group: &[Word], value: Word) -> EvalResult<Vec<u8>> {
        let run = || -> PyResult<Vec<u8>> {
            let mut values = Vec::with_capacity(group.len());
            for &word in group {
                values.push(to_python(self.gil.py(), self.interner, word)?);
            }
            let value = to_python(self.gil.py(), self.interner, value)?;
            self.externals
                .priority
                .bind(self.gil.py())
                .call1((rule, PyTuple::new(self.gil.py(), values)?, value))?
                .extract()
        };
        run().map_err(|error| Error::from_python(self.gil.py(), &error))
    }

    /// Add floats as Python's `math.fsum` does: rounded once, whatever the order.
    pub fn exact_sum(&mut self, floats: &[f64]) -> EvalResult<f64> {
        let run = || -> PyResult<f64> {
            let math = self.gil.py().import("math")?;
            math.call_method1("fsum", (floats.to_vec(),))?.extract()
        };
        run().map_err(|error| {
            let py = self.gil.py();
            let cause = if error.is_instance_of::<PyOverflowError>(py) { OVERFLOW } else { "" };
            Error::new(format!("sum: {}", error.value(py)), cause)
        })
    }

    pub fn python_mean(&mut self, total: i128, count: usize) -> EvalResult<Word> {
        const EXACT: i128 = 1 << 53;
        if total.abs() <= EXACT {
            return Ok(self.interner.float(total as f64 / count as f64));
        }
        let run = || -> PyResult<f64> {
            let operator = self.gil.py().import("operator")?;
            operator.call_method1("truediv", (total, count))?.extract()
        };
        let value = run().map_err(|error| Error::from_python(self.gil.py(), &error))?;
        Ok(self.interner.float(value))
    }

    /// Let Python apply an operator, for operands that the engine does not handle.
    pub fn python_arithmetic(&mut self, op: Arith, a: Word, b: Word) -> EvalResult<Word> {
        if let Some((_, result)) = self.last_computed.filter(|last| last.0 == (op, a, b)) {
            return Ok(result);
        }
        let result = self.call_scalar_function("computed", op.text(), &[a, b])?;
        self.last_computed = Some(((op, a, b), result));
        Ok(result)
    }

    /// Call a function of `bloomish.ir.scalars` with the name of an operation, and its operands.
    pub fn call_scalar_function(
        &mut self,
        name: &str,
        op: &str,
        words: &[Word],
    ) -> EvalResult<Word> {
        self.call_operation("bloomish.ir.scalars", name, op, words)
    }

    /// Call a function of a Python module with the name of an operation, and its operands.
    pub fn call_operation(
        &mut self,
        module: &str,
        name: &str,
        op: &str,
        words: &[Word],
    ) -> EvalResult<Word> {
        self.require_room(0)?;
        let run = || -> PyResult<Bound<'_, PyAny>> {
            let operands = row_to_python(self.gil.py(), self.interner, words)?;
            self.gil.py().import(module)?.call_method1(name, (op, operands))
        };
        let value = run().map_err(|error| Error::from_python(self.gil.py(), &error))?;
        Ok(from_python(self.interner, &value)?)
    }

    /// Divide two ints that are too large for a float, and round once.
    pub fn python_quotient(&mut self, x: i64, y: i64) -> EvalResult<Word> {
        let run = || -> PyResult<f64> {
            let operator = self.gil.py().import("operator")?;
            operator.call_method1("truediv", (x, y))?.extract()
        };
        let value = run().map_err(|error| Error::from_python(self.gil.py(), &error))?;
        Ok(self.interner.float(value))
    }

    /// Convert a value to the form that a column of this type holds. Return `None` if the value
    /// does not fit the type.
    #[inline(always)]
    pub fn try_conform(&mut self, word: Word, type_: &Type) -> Option<Word> {
        if lattice::fits_at_sight(self.interner, word, type_) {
            return Some(word);
        }
        self.converted_to(word, type_)
    }

    #[inline(never)]
    fn converted_to(&mut self, word: Word, type_: &Type) -> Option<Word> {
        let asked = (word, std::ptr::from_ref(type_));
        if self.last_fitted.0 != asked {
            let mut calls = Merges { externals: self.externals, gil: self.gil };
            self.last_fitted =
                (asked, lattice::conform(self.interner, &mut calls, word, type_).ok());
        }
        self.last_fitted.1
    }

    #[inline(always)]
    pub fn conform(&mut self, word: Word, type_: &Type, misfit: usize) -> EvalResult<Word> {
        self.try_conform(word, type_).ok_or_else(|| self.misfit_text(misfit, word).into())
    }

    /// Convert a value to the form that a column of this type holds. A value that does not fit is
    /// returned unchanged, so it equals no value in the column.
    pub fn conform_to_column(&mut self, word: Word, type_: &Type) -> Word {
        self.try_conform(word, type_).unwrap_or(word)
    }

    pub fn misfit_text(&self, misfit: usize, word: Word) -> String {
        let run = || -> PyResult<String> {
            let value = to_python(self.gil.py(), self.interner, word)?;
            self.externals.misfit.bind(self.gil.py()).call1((misfit, value))?.extract()
        };
        run().unwrap_or_else(|error| error.value(self.gil.py()).to_string())
    }

    pub fn merge(&mut self, a: Word, b: Word, lattice: &Lattice) -> Result<Word, String> {
        if matches!(lattice, Lattice::Set(_)) && a != b {
            if self.last_union[..2] != [a, b] {
                self.last_union = [a, b, lattice::union(self.interner, a, b)];
            }
            return Ok(self.last_union[2]);
        }
        let mut calls = Merges { externals: self.externals, gil: self.gil };
        lattice::merge(self.interner, &mut calls, a, b, lattice)
    }

    /// Merge one or more values at once.
    pub fn merge_all(&mut self, values: &[Word], lattice: &Lattice) -> Result<Word, String> {
        let mut calls = Merges { externals: self.externals, gil: self.gil };
        lattice::merge_all(self.interner, &mut calls, values, lattice)
    }

    /// Merge two values for `|` in an expression. Where the lattice is unknown, both must be sets.
    pub fn merge_values(
        &mut self,
        lattice: Option<&Lattice>,
        a: Word,
        b: Word,
    ) -> EvalResult<Word> {
        self.require_room(0)?;
        if let Some(lattice) = lattice {
            return Ok(self.merge(a, b, lattice)?);
        }
        match (self.interner.value(a), self.interner.value(b)) {
            (Value::Set(_), Value::Set(_)) => Ok(lattice::union(self.interner, a, b)),
            _ => Err(format!("{} | {}: not two values of one lattice", self.repr(a), self.repr(b))
                .into()),
        }
    }
}
