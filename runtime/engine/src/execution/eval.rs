//! Computes expressions over the registers of a match.
//!
//! `None` is a bottom: arithmetic with it gives `None`, and every order comparison with it is
//! false. The caller adds the rule and the rows to an error.

use crate::execution::error::{DIVISION_BY_ZERO, Error, EvalResult};
use crate::execution::log_packing;
use crate::execution::log_rounds;
use crate::execution::match_batch::Registers;
use crate::execution::tick_environment::Env;
use crate::plan::expr::{Expr, Field, Packing};
use crate::values::interner::Interner;
use crate::values::lattice;
use crate::values::operators::{Arith, Compare};
use crate::values::scalar::{DECIMAL, Scalar};
use crate::values::word::{
    FALSE, NONE, OBJ, TAG, TRUE, Value, Word, bool_word, cmp_at_sight, cmp_int_float, is_small_int,
    small_int,
};
use std::cmp::Ordering;

impl Field {
    /// Return the item in the usual case: the tuple is in a register, and nothing is converted.
    #[inline(always)]
    fn read_directly(&self, regs: Registers, interner: &Interner) -> Option<Word> {
        let Expr::Reg(reg) = self.of else {
            return None;
        };
        let item = *interner.tuple_items(regs[reg]).get(self.place)?;
        lattice::fits_at_sight(interner, item, &self.type_).then_some(item)
    }

    fn eval(&self, regs: Registers, env: &mut Env) -> Eval {
        let word = match &self.of {
            // `as_record` puts a value into a tuple only to take it out again.
            Expr::Tuple(items) if items.len() == 1 && self.place == 0 => {
                let item = items[0].eval(regs, env)?;
                let is_shallow = env.interner.depth(item) < env.externals.limits.depth;
                if let Some(word) = env.try_conform(item, &self.type_).filter(|_| is_shallow) {
                    return Ok(word);
                }
                env.check_depth(|all| all.tuple(&[item]))?
            }
            of => of.eval(regs, env)?,
        };
        let item = match env.interner.value(word) {
            Value::Tuple(items) => items.get(self.place).copied(),
            Value::None if self.lattice => return Ok(NONE),
            _ => None,
        };
        item.and_then(|item| env.try_conform(item, &self.type_))
            .ok_or_else(|| env.misfit_text(self.misfit, word).into())
    }
}

pub type Eval = EvalResult<Word>;

impl Expr {
    /// Return the value if it can be read directly. Return `None` if it must be computed.
    #[inline(always)]
    pub fn read_directly(&self, regs: Registers, env: &Env) -> Option<Word> {
        match self {
            Expr::Reg(reg) => Some(regs[*reg]),
            Expr::Const(word) => Some(*word),
            Expr::Here => Some(env.here),
            Expr::Field(field) => field.read_directly(regs, env.interner),
            _ => None,
        }
    }

    #[inline(always)]
    pub fn eval(&self, regs: Registers, env: &mut Env) -> Eval {
        match self.read_directly(regs, env) {
            Some(word) => Ok(word),
            None => self.compute(regs, env),
        }
    }

    fn compute(&self, regs: Registers, env: &mut Env) -> Eval {
        match self {
            Expr::Reg(reg) => Ok(regs[*reg]),
            Expr::Const(word) => Ok(*word),
            Expr::Neg(operand) => {
                let word = operand.eval(regs, env)?;
                match env.interner.value(word) {
                    Value::None => Ok(NONE),
                    Value::Int(value) => whole(env.interner, -i128::from(value)),
                    Value::Float(value) => Ok(env.interner.float(-value)),
                    Value::Scalar(_) => env.call_scalar_function("computed", "-", &[word]),
                    _ => Err(format!("-{}: not a number", env.repr(word)).into()),
                }
            }
            Expr::Not(operand) => {
                let value = operand.eval_condition(regs, env)?;
                Ok(bool_word(!value))
            }
            Expr::Tried(inner) => Ok(inner.eval(regs, env).unwrap_or(TRUE)),
            Expr::And(left, right) => {
                Ok(bool_word(left.eval_condition(regs, env)? && right.eval_condition(regs, env)?))
            }
            Expr::Or(left, right) => {
                Ok(bool_word(left.eval_condition(regs, env)? || right.eval_condition(regs, env)?))
            }
            Expr::When(test, then, otherwise) => {
                if test.eval_condition(regs, env)? { then } else { otherwise }.eval(regs, env)
            }
            Expr::Arith(op, left, right) => {
                let (a, b) = (left.eval(regs, env)?, right.eval(regs, env)?);
                arithmetic(env, *op, a, b)
            }
            Expr::Compare(op, left, right) => {
                let (a, b) = (left.eval(regs, env)?, right.eval(regs, env)?);
                Ok(bool_word(compare(env.interner, *op, a, b)))
            }
            Expr::Merge(lattice, left, right) => {
                let (a, b) = (left.eval(regs, env)?, right.eval(regs, env)?);
                env.merge_values(lattice.as_ref(), a, b)
            }
            Expr::Call(number, args) => {
                let mut words = Vec::with_capacity(args.len());
                for arg in args {
                    words.push(arg.eval(regs, env)?);
                }
                env.call(*number, &words)
            }
            Expr::Unpacked(number, packed) => {
                let packed = packed.eval(regs, env)?;
                let value = log_packing::decode_msgpack(env.interner, packed);
                value
                    .filter(|&it| env.is_shallow(it))
                    .map_or_else(|| env.call(*number, &[packed]), Ok)
            }
            Expr::Size(of) => {
                let word = of.eval(regs, env)?;
                match lattice::length(env.interner, word) {
                    Some(length) => Ok(env.interner.int(length as i64)),
                    None => Err(format!("size({}): it has no size", env.repr(word)).into()),
                }
            }
            Expr::Contains(whole, part) => {
                let (whole, part) = (whole.eval(regs, env)?, part.eval(regs, env)?);
                Ok(bool_word(lattice::contains(env.interner, whole, part)))
            }
            Expr::OrSet(method, or_set, element) => {
                let (or_set, element) = (or_set.eval(regs, env)?, element.eval(regs, env)?);
                env.check_depth(|all| method.apply(all, or_set, element))
            }
            Expr::At(map, key, bottom) => {
                let (map, key) = (map.eval(regs, env)?, key.eval(regs, env)?);
                lattice::value_at(env.interner, map, key).map_or_else(|| bottom.eval(regs, env), Ok)
            }
            Expr::Batched(commands, slot, by_sender) => {
                let (commands, slot) = (commands.eval(regs, env)?, slot.eval(regs, env)?);
                Ok(log_rounds::assign_rounds(env.interner, commands, slot, *by_sender)?)
            }
            Expr::Packed(how, value) => {
                let value = value.eval(regs, env)?;
                Ok(match how {
                    Packing::AsReceived => log_packing::as_log_receives(env.interner, value),
                    Packing::Marked => log_packing::with_set_marks(env.interner, value),
                    Packing::Unmarked => log_packing::without_set_marks(env.interner, value),
                    Packing::NextPage => log_packing::end_of_vote_page(env.interner, value),
                })
            }
            Expr::Here => Ok(env.here),
            Expr::Now => Ok(env.now()),
            Expr::TickNumber => Ok(env.interner.int(env.tick)),
            Expr::Tuple(items) => {
                // Most tuples are short, so their items fit into an array on the stack.
                let mut few = [NONE; 8];
                let Some(words) = few.get_mut(..items.len()) else {
                    let words = list(items, regs, env)?;
                    return env.check_depth(|all| all.tuple(&words));
                };
                for (word, item) in words.iter_mut().zip(items) {
                    *word = item.eval(regs, env)?;
                }
                env.check_depth(|all| all.tuple(words))
            }
            Expr::Set(items) if items.len() == 1 => {
                let word = items[0].eval(regs, env)?;
                env.check_depth(|all| all.sorted_set(&[word]))
            }
            Expr::Set(items) => {
                let words = list(items, regs, env)?;
                env.check_depth(|all| all.set(words))
            }
            Expr::Map(pairs) => {
                let mut words = Vec::with_capacity(pairs.len());
                for (key, value) in pairs {
                    let pair = [key.eval(regs, env)?, value.eval(regs, env)?];
                    words.push(env.interner.tuple(&pair));
                }
                words.sort_by(|&a, &b| env.interner.cmp(a, b));
                env.check_depth(|all| all.tuple(&words))
            }
            Expr::Field(field) => field.eval(regs, env),
            Expr::Conform(type_, misfit, inner) => {
                let word = inner.eval(regs, env)?;
                env.conform(word, type_, *misfit)
            }
        }
    }

    /// Return the value of a condition.
    #[inline(always)]
    pub fn eval_condition(&self, regs: Registers, env: &mut Env) -> EvalResult<bool> {
        if let Expr::Compare(op, left, right) = self {
            let (a, b) = (left.eval(regs, env)?, right.eval(regs, env)?);
            return Ok(compare(env.interner, *op, a, b));
        }
        match self.eval(regs, env)? {
            TRUE => Ok(true),
            FALSE => Ok(false),
            other => {
                Err(format!("{} is used as a condition and is not a bool", env.repr(other)).into())
            }
        }
    }
}

fn list(items: &[Expr], regs: Registers, env: &mut Env) -> EvalResult<Vec<Word>> {
    items.iter().map(|item| item.eval(regs, env)).collect()
}

fn whole(interner: &mut Interner, value: i128) -> Eval {
    match i64::try_from(value) {
        Ok(value) => Ok(interner.int(value)),
        Err(_) => Err(Error::too_large(value)),
    }
}

fn real(interner: &mut Interner, value: f64) -> Eval {
    if value.is_nan() {
        return Err("the result is not a number (NaN)".to_string().into());
    }
    Ok(interner.float(value))
}

/// Return the result in the usual case: the operands and the result are small ints.
#[inline(always)]
pub fn small_arithmetic(op: Arith, a: Word, b: Word) -> Option<Word> {
    if !is_small_int(a | b) {
        return None;
    }
    // The sum of two ints of 61 bits cannot overflow 64 bits.
    let (x, y) = (a as i64 >> 3, b as i64 >> 3);
    small_int(match op {
        Arith::Add => x + y,
        Arith::Sub => x - y,
        Arith::Mul => x.checked_mul(y)?,
        Arith::Floor if y > 0 => x.div_euclid(y),
        Arith::Mod if y > 0 => x.rem_euclid(y),
        _ => return None,
    })
}

/// Join two values for `+`, unless the result alone exceeds the limit of a tick.
fn concatenated<T: Copy>(env: &Env, x: &[T], y: &[T]) -> EvalResult<Vec<T>> {
    let bytes = size_of_val(x) + size_of_val(y);
    env.require_room(if bytes > env.externals.limits.bytes { bytes } else { 0 })?;
    Ok([x, y].concat())
}

fn arithmetic(env: &mut Env, op: Arith, a: Word, b: Word) -> Eval {
    if let Some(word) = small_arithmetic(op, a, b) {
        return Ok(word);
    }
    match (env.interner.value(a), env.interner.value(b)) {
        (Value::Str(x), Value::Str(y)) if op == Arith::Add => {
            let [left, right] = &mut [[0; 9]; 2];
            let joined = concatenated(env, x.bytes(left), y.bytes(right))?;
            Ok(env.interner.text(&joined).expect("two strings make a string"))
        }
        (Value::Bytes(x), Value::Bytes(y)) if op == Arith::Add => {
            let joined = concatenated(env, x, y)?;
            Ok(env.interner.bytes(&joined))
        }
        (Value::Tuple(x), Value::Tuple(y)) if op == Arith::Add => {
            let joined = concatenated(env, x, y)?;
            Ok(env.interner.tuple(&joined))
        }
        (Value::None, _) | (_, Value::None) => Ok(NONE),
        (Value::Int(x), Value::Int(y)) => ints(env, op, x, y),
        (Value::Int(x), Value::Float(y)) => floats(env, op, a, b, x as f64, y),
        (Value::Float(x), Value::Int(y)) => floats(env, op, a, b, x, y as f64),
        (Value::Float(x), Value::Float(y)) => floats(env, op, a, b, x, y),
        (Value::Scalar(_), _) | (_, Value::Scalar(_)) => scalars(env, op, a, b),
        _ => Err(format!("{} {} {}: not two numbers", env.repr(a), op.text(), env.repr(b)).into()),
    }
}

/// Return a value as a scalar, and whether it was an int. An int becomes a decimal.
#[inline(always)]
fn as_scalar(interner: &Interner, word: Word) -> Option<(Scalar, bool)> {
    match interner.value(word) {
        Value::Scalar(_) => Some((interner.scalar(word), false)),
        Value::Int(int) => Some((Scalar::new(DECIMAL, int.into()), true)),
        _ => None,
    }
}

#[inline(never)]
fn scalars(env: &mut Env, op: Arith, a: Word, b: Word) -> Eval {
    let both = as_scalar(env.interner, a).zip(as_scalar(env.interner, b));
    match both.and_then(|(x, y)| x.0.compute(op, y.0, (x.1, y.1))) {
        Some(value) => Ok(env.interner.scalar_word(value)),
        None => env.python_arithmetic(op, a, b),
    }
}

/// Every int up to this limit is exact as a float. So the quotient of two such ints is rounded only
/// once.
const EXACT: i64 = 1 << 53;

fn ints(env: &mut Env, op: Arith, x: i64, y: i64) -> Eval {
    let (a, b) = (i128::from(x), i128::from(y));
    if b == 0 && !matches!(op, Arith::Add | Arith::Sub | Arith::Mul) {
        return Err(Error::new(
            format!("{x} {} {y}: division by zero", op.text()),
            DIVISION_BY_ZERO,
        ));
    }
    let value = match op {
        Arith::Add => a + b,
        Arith::Sub => a - b,
        Arith::Mul => a * b,
        Arith::Div if x.abs_diff(0) <= EXACT as u64 && y.abs_diff(0) <= EXACT as u64 => {
            return real(env.interner, x as f64 / y as f64);
        }
        Arith::Div => return env.python_quotient(x, y),
        Arith::Floor => floor(a, b),
        Arith::Mod => a - b * floor(a, b),
        Arith::Truncate => a / b,
    };
    whole(env.interner, value)
}

fn floor(a: i128, b: i128) -> i128 {
    let quotient = a / b;
    if a % b != 0 && (a < 0) != (b < 0) { quotient - 1 } else { quotient }
}

fn floats(env: &mut Env, op: Arith, a: Word, b: Word, x: f64, y: f64) -> Eval {
    let value = match op {
        Arith::Add => x + y,
        Arith::Sub => x - y,
        Arith::Mul => x * y,
        Arith::Truncate => {
            return Err(format!("{} div {}: not two ints", env.repr(a), env.repr(b)).into());
        }
        _ if y == 0.0 => {
            let message =
                format!("{} {} {}: division by zero", env.repr(a), op.text(), env.repr(b));
            return Err(Error::new(message, DIVISION_BY_ZERO));
        }
        Arith::Div => x / y,
        Arith::Floor => floor_and_mod(x, y).0,
        Arith::Mod => floor_and_mod(x, y).1,
    };
    real(env.interner, value)
}

/// Compute what CPython's `float.__divmod__` does.
fn floor_and_mod(x: f64, y: f64) -> (f64, f64) {
    let mut modulo = x % y;
    let mut quotient = (x - modulo) / y;
    if modulo != 0.0 {
        if (y < 0.0) != (modulo < 0.0) {
            modulo += y;
            quotient -= 1.0;
        }
    } else {
        modulo = 0.0f64.copysign(y);
    }
    let floor = if quotient != 0.0 {
        let floor = quotient.floor();
        if quotient - floor > 0.5 { floor + 1.0 } else { floor }
    } else {
        0.0f64.copysign(x / y)
    };
    (floor, modulo)
}

/// Compare two numbers by value. An int equals the float, and the decimal, of the same value.
fn compare_numbers(interner: &Interner, a: Word, b: Word) -> Option<Ordering> {
    match (interner.value(a), interner.value(b)) {
        (Value::Int(x), Value::Int(y)) => Some(x.cmp(&y)),
        (Value::Float(x), Value::Float(y)) => x.partial_cmp(&y),
        (Value::Int(x), Value::Float(y)) => Some(cmp_int_float(x, y)),
        (Value::Float(x), Value::Int(y)) => Some(cmp_int_float(y, x).reverse()),
        (Value::Scalar(_), Value::Int(_)) | (Value::Int(_), Value::Scalar(_)) => {
            let (x, y) = (as_scalar(interner, a)?.0, as_scalar(interner, b)?.0);
            (x.code == y.code).then(|| x.order(y))
        }
        _ => None,
    }
}

#[inline(always)]
pub fn equal(interner: &Interner, a: Word, b: Word) -> bool {
    // Two values with the same tag are equal only if their words are. That does not hold for
    // interned values: an interned int may equal an interned float.
    let one_kind = a & TAG == b & TAG && a & TAG != OBJ;
    a == b || !one_kind && compare_numbers(interner, a, b) == Some(Ordering::Equal)
}

#[inline(always)]
pub fn compare(interner: &Interner, op: Compare, a: Word, b: Word) -> bool {
    match op {
        Compare::Eq => return equal(interner, a, b),
        Compare::Ne => return !equal(interner, a, b),
        _ => {}
    }
    if a == NONE || b == NONE {
        return false;
    }
    let order = cmp_at_sight(a, b)
        .or_else(|| compare_numbers(interner, a, b))
        .unwrap_or_else(|| interner.cmp(a, b));
    match op {
        Compare::Lt => order == Ordering::Less,
        Compare::Le => order != Ordering::Greater,
        Compare::Gt => order == Ordering::Greater,
        _ => order != Ordering::Less,
    }
}
