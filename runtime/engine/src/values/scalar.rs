//! The values of the types in `bloomish/ir/scalars.py`: decimals, times, UUIDs.
//!
//! Each is a number with the code of its type. The engine orders, stores and sends any of them. It
//! computes the usual cases of money and time itself, and leaves all others to Python.

use crate::values::operators::Arith;
use crate::values::word::{HEAD, SCALAR, SHIFT, Word};
use std::cmp::Ordering;

pub const DECIMAL: u8 = 2;
pub const DATE: u8 = 3;
pub const DATETIME: u8 = 4;
pub const TIMEDELTA: u8 = 5;
pub const UUID: u8 = 6;

/// Dates count days since 1970, and the other times count microseconds.
pub const DAY: i128 = 86_400_000_000;
pub const FIRST_DAY: i128 = -719_162;
const END_DAY: i128 = 2_932_897;
const LONGEST: i128 = 1_000_000_000 * DAY;

/// A decimal has at most this many digits, none further from the point than `PLACES`.
const DIGITS: u32 = 38;
const PLACES: i32 = 100;
/// A decimal that fits into a word is stored as a number of millionths.
const MILLIONTHS: i32 = -6;

/// The value `number * 10^exponent`. Only decimals have an exponent other than 0.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Scalar {
    pub code: u8,
    pub exponent: i32,
    pub number: i128,
}

/// Is the word a scalar of this type, and not a handle?
#[inline(always)]
pub fn is_small(word: Word, code: u8) -> bool {
    word & HEAD == u64::from(code) << 3 | SCALAR
}

impl Scalar {
    pub fn new(code: u8, number: i128) -> Scalar {
        Scalar { code, exponent: 0, number }
    }

    #[inline(always)]
    pub fn of_word(word: Word) -> Scalar {
        let code = (word >> 3 & 7) as u8;
        let exponent = if code == DECIMAL { MILLIONTHS } else { 0 };
        Scalar { code, exponent, number: i128::from(word as i64 >> SHIFT) }
    }

    /// Return the word of a small value. Others are interned.
    #[inline(always)]
    pub fn word(self) -> Option<Word> {
        let number = match self.code {
            DECIMAL => self.in_units(MILLIONTHS)?,
            0..8 => self.number,
            _ => return None,
        };
        let fits = (-1 << (63 - SHIFT)..1 << (63 - SHIFT)).contains(&number);
        fits.then_some((number as u64) << SHIFT | u64::from(self.code) << 3 | SCALAR)
    }

    /// Return the value in units of `10^exponent`. Return `None` if that is not an integer, or
    /// if it overflows.
    #[inline(always)]
    fn in_units(self, exponent: i32) -> Option<i128> {
        if self.exponent == exponent || self.number == 0 {
            return Some(self.number);
        }
        let factor = 10_i128.checked_pow(self.exponent.abs_diff(exponent))?;
        match self.exponent > exponent {
            true => self.number.checked_mul(factor),
            false => (self.number % factor == 0).then(|| self.number / factor),
        }
    }

    /// Return the value as an `i64`, if it is an integer that fits.
    pub fn to_integer(self) -> Option<i64> {
        self.in_units(0)?.try_into().ok()
    }

    /// Return the canonical form of the value, in which a decimal's `number` does not end in zero.
    pub fn to_canonical(mut self) -> Scalar {
        if self.number == 0 {
            self.exponent = 0;
        }
        while self.code == DECIMAL && self.number != 0 && self.number % 10 == 0 {
            (self.number, self.exponent) = (self.number / 10, self.exponent + 1);
        }
        self
    }

    /// Return the value if it is in the range of its type. Return `None` otherwise, and for a type
    /// whose range the engine does not know.
    #[inline(always)]
    pub fn checked(self) -> Option<Scalar> {
        let range = match self.code {
            DECIMAL if self.word().is_some() => return Some(self),
            DECIMAL => {
                let Scalar { number, exponent, .. } = self.to_canonical();
                let digits = number.unsigned_abs().ilog10() + 1;
                let near = exponent >= -PLACES && exponent + digits as i32 <= PLACES;
                return (digits <= DIGITS && near).then_some(self);
            }
            DATE => FIRST_DAY..END_DAY,
            DATETIME => FIRST_DAY * DAY..END_DAY * DAY,
            TIMEDELTA => DAY - LONGEST..LONGEST,
            UUID => return (self.exponent == 0).then_some(self),
            _ => return None,
        };
        (self.exponent == 0 && range.contains(&self.number)).then_some(self)
    }

    /// Parse a decimal in the format of Python's `str`.
    pub fn parse(text: &str) -> Option<Scalar> {
        Scalar::parse_amount(text.as_bytes()).or_else(|| Scalar::parse_any(text))
    }

    /// Read the usual decimal: at most eleven digits before the point, and six after it.
    fn parse_amount(text: &[u8]) -> Option<Scalar> {
        let (sign, text) = text.strip_prefix(b"-").map_or((1, text), |rest| (-1, rest));
        let point = text.iter().position(|&byte| byte == b'.').unwrap_or(text.len());
        let (whole, fraction) = (&text[..point], text.get(point + 1..).unwrap_or_default());
        if whole.len() > 11 || fraction.len() > 6 {
            return None;
        }
        let add = |number: i64, &byte: &u8| {
            byte.is_ascii_digit().then(|| number * 10 + i64::from(byte - b'0'))
        };
        let digits = whole.iter().chain(fraction).try_fold(0, add)?;
        let number = sign * digits * 10_i64.pow(6 - fraction.len() as u32);
        Some(Scalar { code: DECIMAL, exponent: MILLIONTHS, number: number.into() })
    }

    fn parse_any(text: &str) -> Option<Scalar> {
        let (digits, exponent) = text.split_once(['E', 'e']).unwrap_or((text, "0"));
        let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
        let (mut number, mut zeros) = (0_i128, 0_u32);
        for byte in whole.trim_start_matches('-').bytes().chain(fraction.bytes()) {
            match char::from(byte).to_digit(10)? {
                0 => zeros += u32::from(number != 0),
                digit => {
                    let room = number.checked_mul(10_i128.checked_pow(zeros + 1)?)?;
                    (number, zeros) = (room.checked_add(digit.into())?, 0);
                }
            }
        }
        let moved = i16::try_from(i64::from(zeros) - fraction.len() as i64).ok()?;
        let exponent = i32::from(exponent.parse::<i16>().ok()?) + i32::from(moved);
        let number = if whole.starts_with('-') { -number } else { number };
        Scalar { code: DECIMAL, exponent, number }.checked()
    }

    /// Write a decimal for Python, with at least two places.
    pub fn text(self) -> String {
        let Scalar { number, exponent, .. } = self.to_canonical();
        let zeros = (exponent + 2).max(0) as usize;
        format!("{number}{:0<zeros$}E{}", "", exponent.min(-2))
    }

    /// Return the nearest float.
    pub fn float(self) -> f64 {
        match self.exponent {
            0 => self.number as f64,
            MILLIONTHS if self.number.unsigned_abs() < 1 << 53 => self.number as f64 / 1e6,
            _ => self.text().parse().unwrap_or(0.0),
        }
    }

    /// Compare by type, and then by value.
    pub fn order(self, other: Scalar) -> Ordering {
        let unit = self.exponent.min(other.exponent);
        self.code.cmp(&other.code).then_with(|| match (self.in_units(unit), other.in_units(unit)) {
            (Some(a), Some(b)) => a.cmp(&b),
            (None, _) => self.number.cmp(&0),
            (_, None) => 0.cmp(&other.number),
        })
    }

    /// Can the aggregate `sum` add values of this type?
    pub fn is_summable(self) -> bool {
        matches!(self.code, DECIMAL | TIMEDELTA)
    }

    /// Return the exact result of an operator, or `None` if Python has to decide.
    ///
    /// An int counts as a decimal, and `ints` says which operands were ints.
    #[inline(always)]
    pub fn compute(self, op: Arith, other: Scalar, ints: (bool, bool)) -> Option<Scalar> {
        let code = match (op, self.code, other.code) {
            (Arith::Add | Arith::Sub | Arith::Mul, DECIMAL, DECIMAL) => DECIMAL,
            (Arith::Mul, TIMEDELTA, _) if ints.1 => TIMEDELTA,
            (Arith::Mul, _, TIMEDELTA) if ints.0 => TIMEDELTA,
            (Arith::Add | Arith::Sub, DATE, TIMEDELTA) => {
                let days = other.number.div_euclid(DAY);
                let days = if op == Arith::Add { days } else { -days };
                return Scalar::new(DATE, self.number + days).checked();
            }
            (Arith::Sub, DATE, DATE) => {
                return Some(Scalar::new(TIMEDELTA, (self.number - other.number) * DAY));
            }
            (Arith::Add | Arith::Sub, DATETIME | TIMEDELTA, TIMEDELTA) => self.code,
            (Arith::Sub, DATETIME, DATETIME) => TIMEDELTA,
            _ => return None,
        };
        if op == Arith::Mul {
            let number = self.number.checked_mul(other.number)?;
            return Scalar { code, exponent: self.exponent + other.exponent, number }.checked();
        }
        let exponent = self.exponent.min(other.exponent);
        let (a, b) = (self.in_units(exponent)?, other.in_units(exponent)?);
        let number = if op == Arith::Add { a.checked_add(b) } else { a.checked_sub(b) }?;
        Scalar { code, exponent, number }.checked()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decimals_come_back_in_their_order() {
        let texts = ["-1E+99", "-19.90", "-1E-100", "0.00", "0.0000001", "0.5", "20", "1.5E+40"];
        let all = texts.map(|text| Scalar::parse(text).expect(text));
        for pair in all.windows(2) {
            assert_eq!(pair[0].order(pair[1]), Ordering::Less);
            assert!(pair[0].float() < pair[1].float());
        }
        for one in all {
            assert_eq!(
                Scalar::parse(&one.text()).map(Scalar::to_canonical),
                Some(one.to_canonical())
            );
        }
        for text in ["NaN", "Infinity", "1E+100", "1E-101"] {
            assert_eq!(Scalar::parse(text), None);
        }
    }
}
