//! The text of scalars in SQLite: `text` and `read` of `bloomish/ir/scalars.py`, for usual values.
//!
//! Python takes over where these functions return `None`.

use crate::values::scalar::{DATE, DATETIME, DAY, DECIMAL, Scalar, TIMEDELTA, UUID};
use std::io::Write;

const MICROSECONDS: i64 = DAY as i64;
/// The days from 1 March of the year 0 to 1970, and the days in 400 years.
const BEFORE_1970: i64 = 719_468;
const ERA: i64 = 146_097;
/// The code of each type whose text is known here, and the name of its class in Python.
const CLASSES: [(u8, &str); 5] = [
    (DECIMAL, "Decimal"),
    (DATE, "date"),
    (DATETIME, "datetime"),
    (TIMEDELTA, "timedelta"),
    (UUID, "UUID"),
];

impl Scalar {
    /// Return the name of the value's class in Python, if `put_text` knows its text.
    pub fn class(self) -> Option<&'static str> {
        CLASSES.iter().find(|class| class.0 == self.code).map(|class| class.1)
    }

    /// Return the value that has this class and this text.
    pub fn of_class(name: &str, text: &str) -> Option<Scalar> {
        Scalar::of_text(CLASSES.iter().find(|class| class.1 == name)?.0, text)
    }

    /// Append the text of a value that is `checked`.
    pub fn put_text(self, text: &mut Vec<u8>) -> Option<()> {
        match self.code {
            DECIMAL => put_decimal(text, self.to_canonical()),
            DATE => put_date(text, self.number as i64),
            DATETIME => put_datetime(text, self.number as i64),
            TIMEDELTA => put_duration(text, self.number).ok()?,
            UUID => {
                let start = text.len();
                write!(text, "{:032x}", self.number as u128 ^ 1 << 127).ok()?;
                [20, 16, 12, 8].into_iter().for_each(|place| text.insert(start + place, b'-'));
            }
            _ => return None,
        }
        Some(())
    }

    /// Parse a text. Return `None` unless `put_text` would write exactly this text for the value.
    pub fn of_text(code: u8, text: &str) -> Option<Scalar> {
        let bytes = text.as_bytes();
        let value = match code {
            DECIMAL => Scalar::parse(text)?,
            DATE => Scalar::new(code, days(bytes)?.into()),
            DATETIME => Scalar::new(code, microseconds(bytes)?.into()),
            TIMEDELTA => Scalar::new(code, duration(text)?),
            UUID => {
                let number = u128::from_str_radix(&text.replace('-', ""), 16).ok()?;
                Scalar::new(code, (number ^ 1 << 127) as i128)
            }
            _ => return None,
        };
        let mut again = Vec::with_capacity(bytes.len());
        value.checked()?.put_text(&mut again)?;
        (again == bytes).then_some(value)
    }

    /// Parse a time such as `2030-01-31T09:30:00Z` or `2030-01-31 09:30:00.25+01`.
    pub fn of_zoned_time(text: &str) -> Option<Scalar> {
        let (day, clock) = text.split_at_checked(10)?;
        let clock = clock.as_bytes();
        let [b'T' | b' ', _, _, b':', _, _, b':', _, _, rest @ ..] = clock else {
            return None;
        };
        let (mut zone, mut fraction) = (rest, 0);
        if let [b'.', after @ ..] = rest {
            let digits = after.iter().take_while(|byte| byte.is_ascii_digit()).count();
            (1..=6).contains(&digits).then_some(())?;
            fraction = number(after, 0, digits)? * 10_i64.pow(6 - digits as u32);
            zone = &after[digits..];
        }
        let below = |text: &[u8], start, end| number(text, start, 2).filter(|&found| found < end);
        let offset = match zone {
            [b'Z'] => 0,
            [b'+' | b'-', _, _] => 60 * below(zone, 1, 24)?,
            [b'+' | b'-', _, _, b':', _, _] => 60 * below(zone, 1, 24)? + below(zone, 4, 60)?,
            _ => return None,
        };
        let offset = if zone[0] == b'-' { -offset } else { offset };
        let minutes = 60 * below(clock, 1, 24)? + below(clock, 4, 60)? - offset;
        let time = (60 * minutes + below(clock, 7, 60)?) * 1_000_000 + fraction;
        Scalar::new(DATETIME, Scalar::of_text(DATE, day)?.number * DAY + i128::from(time)).checked()
    }
}

fn put_decimal(text: &mut Vec<u8>, value: Scalar) {
    let places = (-value.exponent).max(2) as usize;
    let zeros = (value.exponent + places as i32) as usize;
    let digits = format!("{}{:0<zeros$}", value.number.unsigned_abs(), "");
    let digits = format!("{digits:0>width$}", width = places + 1);
    let (whole, fraction) = digits.as_bytes().split_at(digits.len() - places);
    text.extend((value.number < 0).then_some(b'-'));
    text.extend_from_slice(whole);
    text.push(b'.');
    text.extend_from_slice(fraction);
}

/// Write a number that is not negative, with at most six digits.
#[inline(always)]
fn put_number(text: &mut Vec<u8>, before: &[u8], number: i64, width: usize) {
    let (mut digits, mut number) = ([0; 6], number as u32);
    for digit in digits[..width].iter_mut().rev() {
        (*digit, number) = (b'0' + (number % 10) as u8, number / 10);
    }
    text.extend_from_slice(before);
    text.extend_from_slice(&digits[..width]);
}

/// Write a date. The computation begins each year in March, so that a leap day is the last day of a
/// year.
fn put_date(text: &mut Vec<u8>, days: i64) {
    let (era, day) = ((days + BEFORE_1970) / ERA, (days + BEFORE_1970) % ERA);
    let year = (day - day / 1460 + day / 36_524 - day / (ERA - 1)) / 365;
    let day = day - (365 * year + year / 4 - year / 100);
    let month = (5 * day + 2) / 153;
    put_number(text, b"", 400 * era + year + i64::from(month >= 10), 4);
    put_number(text, b"-", (month + 2) % 12 + 1, 2);
    put_number(text, b"-", day - (153 * month + 2) / 5 + 1, 2);
}

fn put_datetime(text: &mut Vec<u8>, number: i64) {
    let time = number.rem_euclid(MICROSECONDS);
    let (seconds, fraction) = (time / 1_000_000, time % 1_000_000);
    put_date(text, number.div_euclid(MICROSECONDS));
    put_number(text, b"T", seconds / 3600, 2);
    put_number(text, b":", seconds / 60 % 60, 2);
    put_number(text, b":", seconds % 60, 2);
    if fraction != 0 {
        put_number(text, b".", fraction, 6);
    }
    text.extend_from_slice(b"+00:00");
}

/// Write a duration as in ISO 8601: `P3DT4H`.
fn put_duration(text: &mut Vec<u8>, number: i128) -> std::io::Result<()> {
    let (days, time) = (number.abs() / DAY, (number.abs() % DAY) as i64);
    let (seconds, fraction) = (time / 1_000_000, time % 1_000_000);
    text.extend_from_slice(if number < 0 { b"-P" } else { b"P" });
    if days > 0 {
        write!(text, "{days}D")?;
    }
    text.extend((time > 0 || days == 0).then_some(b'T'));
    for (amount, unit) in [(seconds / 3600, 'H'), (seconds / 60 % 60, 'M')] {
        if amount > 0 {
            write!(text, "{amount}{unit}")?;
        }
    }
    if fraction > 0 {
        write!(text, "{}.{}S", seconds % 60, format!("{fraction:06}").trim_end_matches('0'))?;
    } else if seconds % 60 > 0 || number == 0 {
        write!(text, "{}S", seconds % 60)?;
    }
    Ok(())
}

/// Return the microseconds of a duration. The result is right only for a text of `put_duration`.
fn duration(text: &str) -> Option<i128> {
    let (sign, parts) = text.split_once('P')?;
    let mut sum = 0;
    for part in parts.split_inclusive(['D', 'H', 'M', 'S']) {
        let (amount, unit) = part.split_at_checked(part.len() - 1)?;
        let amount = amount.trim_start_matches('T');
        let (whole, fraction) = amount.split_once('.').unwrap_or((amount, "0"));
        let seconds = match unit {
            "D" => 86_400,
            "H" => 3600,
            "M" => 60,
            _ => 1,
        };
        let scale = 10_i128.pow(6_usize.checked_sub(fraction.len())? as u32);
        sum += i128::from(whole.parse::<u32>().ok()?) * seconds * 1_000_000;
        sum += i128::from(fraction.parse::<u32>().ok()?) * scale;
    }
    Some(if sign.is_empty() { sum } else { -sum })
}

fn number(text: &[u8], start: usize, width: usize) -> Option<i64> {
    let add =
        |sum: i64, &byte: &u8| byte.is_ascii_digit().then(|| sum * 10 + i64::from(byte - b'0'));
    text.get(start..start + width)?.iter().try_fold(0, add)
}

fn days(text: &[u8]) -> Option<i64> {
    let (month, day) = (number(text, 5, 2)?, number(text, 8, 2)?);
    let year = number(text, 0, 4)? - i64::from(month <= 2);
    let in_year = (153 * ((month + 9) % 12) + 2) / 5 + day - 1;
    Some(365 * year + year / 4 - year / 100 + year / 400 + in_year - BEFORE_1970)
}

fn microseconds(text: &[u8]) -> Option<i64> {
    let seconds = 3600 * number(text, 11, 2)? + 60 * number(text, 14, 2)? + number(text, 17, 2)?;
    let fraction = if *text.get(19)? == b'.' { number(text, 20, 6)? } else { 0 };
    Some(days(text)? * MICROSECONDS + seconds * 1_000_000 + fraction)
}
