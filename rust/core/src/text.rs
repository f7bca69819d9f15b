//! The text forms of a timestamp. All have a fixed width and sort like the timestamps.

use core::fmt;
use core::ops::Range;
use core::str::FromStr;

use jiff::civil::{Date, DateTime, Time};

use crate::Timestamp;
use crate::error::InvalidTimestamp;
use crate::layout::{MAX_EPOCH, MAX_LOGICAL, MAX_PHYSICAL};

/// `d` is a decimal digit, `x` a lower-case hexadecimal digit; any other character stands for itself.
const TEMPLATE: &[u8] = b"ddddd_dddd-dd-ddTdd:dd:dd.ddddddZ_dddd_xxxxxxxxxxxx";
const WIDTH: usize = TEMPLATE.len();

impl fmt::Display for Timestamp {
    /// Writes epoch, wall time, logical counter and node as `00000_2026-11-23T01:57:54.123456Z_0000_00000000002a`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let instant = jiff::Timestamp::from_microsecond(self.physical_us() as i64).map_err(|_| fmt::Error)?;
        write!(f, "{:05}_{instant:.6}_{:04}_{:012x}", self.epoch(), self.logical(), self.node())
    }
}

impl FromStr for Timestamp {
    type Err = InvalidTimestamp;

    fn from_str(text: &str) -> Result<Self, InvalidTimestamp> {
        check_length("str", text, WIDTH)?;
        parse("str", text, 0)
    }
}

impl Timestamp {
    /// 32 lower-case hexadecimal digits.
    pub fn to_hex(self) -> String {
        format!("{:032x}", self.to_u128())
    }

    /// The inverse of [`Timestamp::to_hex`].
    ///
    /// # Errors
    ///
    /// [`InvalidTimestamp`] for another length, or for any other character, with its position.
    pub fn from_hex(text: &str) -> Result<Self, InvalidTimestamp> {
        check_length("hex", text, 32)?;
        let bits = text.chars().enumerate().try_fold(0, |value, (position, c)| match c {
            '0'..='9' | 'a'..='f' => Ok(value << 4 | u128::from(c.to_digit(16).unwrap_or(0))),
            _ => Err(InvalidTimestamp::new("hex", "expected a lower-case hexadecimal digit", Some(position))),
        });
        bits.map(Self::from_u128)
    }

    /// Reads a JSON string, quotes included, that holds the form of [`fmt::Display`].
    ///
    /// # Errors
    ///
    /// [`InvalidTimestamp`] with the position of the first wrong character.
    pub fn from_json(text: &str) -> Result<Self, InvalidTimestamp> {
        check_length("json", text, WIDTH + 2)?;
        let expected = |position| InvalidTimestamp::new("json", "expected '\"'", Some(position));
        let inner = text.strip_prefix('"').ok_or_else(|| expected(0))?;
        let inner = inner.strip_suffix('"').ok_or_else(|| expected(WIDTH + 1))?;
        parse("json", inner, 1)
    }
}

#[inline]
fn check_length(form: &'static str, text: &str, characters: usize) -> Result<(), InvalidTimestamp> {
    if text.chars().count() != characters {
        return Err(InvalidTimestamp::new(form, format!("must be {characters} characters long"), None));
    }
    Ok(())
}

/// Reads a text with as many characters as the template. `offset` is its position in a longer text, for error messages.
fn parse(form: &'static str, text: &str, offset: usize) -> Result<Timestamp, InvalidTimestamp> {
    for (i, (&expected, c)) in TEMPLATE.iter().zip(text.chars()).enumerate() {
        let reason = match expected {
            b'd' if !c.is_ascii_digit() => "expected a decimal digit".into(),
            b'x' if !matches!(c, '0'..='9' | 'a'..='f') => "expected a lower-case hexadecimal digit".into(),
            b'd' | b'x' => continue,
            literal if c != char::from(literal) => format!("expected '{}'", char::from(literal)),
            _ => continue,
        };
        return Err(InvalidTimestamp::new(form, reason, Some(offset + i)));
    }
    // All characters are ASCII now, so that byte positions are character positions.
    let digits = |at: Range<usize>| text[at].bytes().fold(0, |n, byte| n * 10 + u32::from(byte - b'0'));
    let epoch = u16::try_from(digits(0..5))
        .map_err(|_| InvalidTimestamp::range(form, "epoch", MAX_EPOCH.into(), Some(offset)))?;
    let physical =
        wall_us(digits).ok_or_else(|| InvalidTimestamp::new(form, "no such date or time", Some(offset + 6)))?;
    let physical = u64::try_from(physical)
        .ok()
        .filter(|&us| us <= MAX_PHYSICAL)
        .ok_or_else(|| InvalidTimestamp::range(form, "physical_us", MAX_PHYSICAL, Some(offset + 6)))?;
    let logical = digits(34..38) as u16;
    if logical > MAX_LOGICAL {
        return Err(InvalidTimestamp::range(form, "logical", MAX_LOGICAL.into(), Some(offset + 34)));
    }
    let node = text[39..51].chars().fold(0, |n, c| n << 4 | u64::from(c.to_digit(16).unwrap_or(0)));
    Ok(Timestamp::from_parts(physical, logical, node, epoch))
}

/// Microseconds since 1970 of the date and time in a checked text, or `None` if the calendar has no such instant.
fn wall_us(digits: impl Fn(Range<usize>) -> u32) -> Option<i64> {
    if digits(6..10) == 0 {
        return None; // Python's calendar starts with the year 1
    }
    let date = Date::new(digits(6..10) as i16, digits(11..13) as i8, digits(14..16) as i8).ok()?;
    let nanosecond = digits(26..32) as i32 * 1000;
    let time = Time::new(digits(17..19) as i8, digits(20..22) as i8, digits(23..25) as i8, nanosecond).ok()?;
    // Civil arithmetic covers all of the year 9999, in which the instants of jiff end.
    let since = DateTime::from_parts(date, time).duration_since(DateTime::constant(1970, 1, 1, 0, 0, 0, 0));
    i64::try_from(since.as_micros()).ok()
}
