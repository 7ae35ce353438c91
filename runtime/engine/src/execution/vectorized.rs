//! Computes an expression for all matches of a batch at once, in the usual cases.
//!
//! Each part of the expression is then one short loop. In an unusual case, or at any error, this
//! module gives up, and `eval` computes one match after the other.

use crate::execution::eval::{compare, small_arithmetic};
use crate::execution::match_batch::{Batch, Column};
use crate::execution::tick_environment::Env;
use crate::plan::expr::{Expr, Field};
use crate::relations::batch_lanes::{LANES, Lanes};
use crate::values::interner::Interner;
use crate::values::lattice::fits_at_sight;
use crate::values::operators::Compare;
use crate::values::types::Type;
use crate::values::word::{NONE, Word};

impl Expr {
    /// Put the value of each match into a register, and return true.
    ///
    /// Return false if the batch has only one match, or if some value is `None` or needs a
    /// conversion. The caller then computes one match after the other.
    #[inline(always)]
    pub fn bind_all(&self, reg: u16, type_: &Type, batch: &mut Batch, env: &mut Env) -> bool {
        batch.lanes.size() > 1 && self.bind_several(reg, type_, batch, env)
    }

    #[inline(never)]
    fn bind_several(&self, reg: u16, type_: &Type, batch: &mut Batch, env: &mut Env) -> bool {
        let mut room: Column = [NONE; LANES];
        let values = &mut room[..batch.lanes.size()];
        let is_done = self.eval_for_batch(batch, env, values).is_some()
            && !values.contains(&NONE)
            && all_pass_type_test(env.interner, values, type_);
        if is_done {
            batch.write(reg, values);
        }
        is_done
    }

    /// Write one value for each match, in the order of the lanes.
    fn eval_for_batch(&self, batch: &Batch, env: &mut Env, values: &mut [Word]) -> Option<()> {
        match self {
            Expr::Const(word) => values.fill(*word),
            Expr::Here => values.fill(env.here),
            Expr::Now => values.fill(env.now()),
            Expr::Reg(reg) => batch.read(*reg, values),
            Expr::Field(field) => field.eval_for_batch(batch, env.interner, values)?,
            Expr::Arith(op, left, right) => {
                let mut others: Column = [NONE; LANES];
                left.eval_for_batch(batch, env, values)?;
                right.eval_for_batch(batch, env, &mut others[..values.len()])?;
                for (word, &other) in values.iter_mut().zip(&others) {
                    *word = small_arithmetic(*op, *word, other)?;
                }
            }
            Expr::Tuple(items) if !items.is_empty() => {
                let mut rows = vec![NONE; values.len() * items.len()];
                for (place, item) in items.iter().enumerate() {
                    item.eval_for_batch(batch, env, values)?;
                    let cells = rows.chunks_exact_mut(items.len()).map(|row| &mut row[place]);
                    cells.zip(&*values).for_each(|(cell, &word)| *cell = word);
                }
                values.copy_from_slice(&env.interner.tuples(rows.chunks_exact(items.len())));
                values.iter().all(|&word| env.is_shallow(word)).then_some(())?;
            }
            Expr::Conform(type_, _, inner) => {
                inner.eval_for_batch(batch, env, values)?;
                if !matches!(**inner, Expr::Tuple(_)) {
                    return all_pass_type_test(env.interner, values, type_).then_some(());
                }
                for word in values {
                    *word = env.try_conform(*word, type_)?;
                }
            }
            _ => return None,
        }
        Some(())
    }

    /// Return the lanes that pass a comparison.
    ///
    /// Return `None` if an operand must be computed, or if the rule runs under a time limit.
    #[inline(always)]
    pub fn compare_all(&self, batch: &Batch, env: &Env) -> Option<Lanes> {
        let (Expr::Compare(op, left, right), false) = (self, env.timed) else { return None };
        if let (Compare::Eq | Compare::Ne, Expr::Tuple(left), Expr::Tuple(right)) =
            (op, &**left, &**right)
        {
            let equal = equal_tuples(left, right, batch, env)?;
            return Some(if matches!(op, Compare::Eq) {
                equal
            } else {
                batch.lanes.without(equal)
            });
        }
        let mut kept = Lanes::default();
        for lane in batch.lanes {
            let regs = batch.lane(lane);
            let (a, b) = (left.read_directly(regs, env)?, right.read_directly(regs, env)?);
            kept.add_if(compare(env.interner, *op, a, b), lane);
        }
        Some(kept)
    }
}

/// Return the lanes in which two tuples have the same items, without interning the tuples. An edit
/// compares each of its rows in this way.
#[inline(never)]
fn equal_tuples(left: &[Expr], right: &[Expr], batch: &Batch, env: &Env) -> Option<Lanes> {
    (left.len() == right.len()).then_some(())?;
    let mut equal = Lanes::default();
    for lane in batch.lanes {
        // A tuple that would nest too deeply must fail.
        let fits = |&word: &Word| env.interner.depth(word) < env.externals.limits.depth;
        let read = |item: &Expr| item.read_directly(batch.lane(lane), env).filter(fits);
        let mut is_equal = true;
        for (left, right) in left.iter().zip(right) {
            is_equal &= read(left)? == read(right)?;
        }
        equal.add_if(is_equal, lane);
    }
    Some(equal)
}

impl Field {
    fn eval_for_batch(
        &self,
        batch: &Batch,
        interner: &Interner,
        values: &mut [Word],
    ) -> Option<()> {
        let Expr::Reg(reg) = self.of else { return None };
        batch.read(reg, values);
        for word in &mut *values {
            *word = *interner.tuple_items(*word).get(self.place)?;
        }
        all_pass_type_test(interner, values, &self.type_).then_some(())
    }
}

/// Do all values pass the quick type test `fits_at_sight`? The usual types get loops of their own.
fn all_pass_type_test(interner: &Interner, values: &[Word], type_: &Type) -> bool {
    let mut words = values.iter();
    match type_ {
        Type::Any => true,
        Type::Int => words.all(|&word| fits_at_sight(interner, word, &Type::Int)),
        Type::Str => words.all(|&word| fits_at_sight(interner, word, &Type::Str)),
        _ => words.all(|&word| fits_at_sight(interner, word, type_)),
    }
}
