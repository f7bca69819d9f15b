//! Finds the timestamp in the usual place of ordinary lines. `flocktime._logs.places` has the rules, and decides all other lines.

use flocktime_core::Timestamp;
use memchr::memchr_iter;

use crate::{KEY, NO_KEY, lines};

/// The length of a timestamp's text form.
const TEXT: usize = 51;

/// `flocktime._logs.places.Place`.
#[derive(Clone, Copy, Debug)]
pub enum Place<'a> {
    /// No line has a timestamp there.
    Unknown,
    /// At the start of the line.
    Start,
    /// In the field of this name, inside so many JSON objects.
    Json(&'a [u8], usize),
    /// In the logfmt field of this name.
    Logfmt(&'a [u8]),
    /// First in a line with this kind of beginning, after this byte.
    First(&'a str, u8),
    /// At the end of the line, after this byte.
    End(u8),
}

/// A line that has a timestamp, but not certainly in the usual place, with its index in the block.
pub type Undecided<'a> = (usize, &'a [u8]);

/// The column of a block, and the lines that it leaves undecided.
pub fn keys_in_place<'a>(block: &'a [u8], place: Place<'_>) -> (Vec<u8>, Vec<Undecided<'a>>) {
    let (mut column, mut undecided) = (Vec::new(), Vec::new());
    for (index, line) in lines(block).enumerate() {
        let found = in_place(line, place).filter(|&timestamp| timestamp != Timestamp::MIN);
        column.extend_from_slice(&found.map_or(NO_KEY, Timestamp::hex_digits));
        if found.is_none() && first_timestamp(line).is_some() {
            undecided.push((index, line));
        }
    }
    (column, undecided)
}

fn in_place(line: &[u8], place: Place<'_>) -> Option<Timestamp> {
    match place {
        Place::Unknown => None,
        Place::Start => Some(timestamp_at(line, 0)?.0),
        Place::Json(name, depth) => in_json(line, name, depth),
        _ if line.starts_with(b"{") => None,
        Place::Logfmt(name) => in_logfmt(line, name),
        Place::First(kind, before) => {
            let (start, timestamp) = first_timestamp(line)?;
            (line[..start].last() == Some(&before) && beginning(line)? == kind).then_some(timestamp)
        }
        Place::End(before) => at_end(line, before),
    }
}

fn in_json(line: &[u8], name: &[u8], depth: usize) -> Option<Timestamp> {
    let (before, after) = around_only(line, name, b'"')?;
    let before = before.strip_suffix(b"\"")?;
    let is_whole = line.starts_with(b"{") && line.trim_ascii_end().ends_with(b"}");
    let open = memchr_iter(b'{', before).count().checked_sub(memchr_iter(b'}', before).count());
    if !is_whole || open != Some(depth) || before.ends_with(b"\\") {
        return None;
    }
    let value = after.trim_ascii_start().strip_prefix(b":")?.trim_ascii_start().strip_prefix(b"\"")?;
    let (timestamp, end) = timestamp_at(value, 0)?;
    (value.get(end) == Some(&b'"')).then_some(timestamp)
}

fn in_logfmt(line: &[u8], name: &[u8]) -> Option<Timestamp> {
    let (before, after) = around_only(line, name, b'=')?;
    let is_quoted = memchr_iter(b'"', before).count() % 2 == 1 || before.contains(&b'\\');
    if is_quoted || before.last().is_some_and(|&byte| byte != b' ') {
        return None;
    }
    beginning(line)?;
    let (timestamp, end) = timestamp_at(after, 0)?;
    after.get(end).is_none_or(u8::is_ascii_whitespace).then_some(timestamp)
}

fn at_end(line: &[u8], before: u8) -> Option<Timestamp> {
    beginning(line)?;
    let end = line.iter().rposition(|byte| !b" \r])>".contains(byte))? + 1;
    [TEXT, KEY].into_iter().find_map(|length| {
        let start = end.checked_sub(length).filter(|&start| line[..start].last() == Some(&before))?;
        timestamp_at(line, start).filter(|&(_, its_end)| its_end == end).map(|(timestamp, _)| timestamp)
    })
}

/// What precedes and follows `name` and the byte `next`, if the line contains them exactly once.
fn around_only<'a>(line: &'a [u8], name: &[u8], next: u8) -> Option<(&'a [u8], &'a [u8])> {
    let mut ends =
        memchr_iter(next, line).filter(|&end| line[..end].last() == name.last() && line[..end].ends_with(name));
    let end = ends.next()?;
    ends.next().is_none().then(|| (&line[..end - name.len()], &line[end + 1..]))
}

/// How a line begins. `None` if it may be part of a traceback.
fn beginning(line: &[u8]) -> Option<&'static str> {
    let is_word = |byte: &u8| byte.is_ascii_alphanumeric() || *byte == b'_';
    let indent = line.iter().take(8).take_while(|&&byte| byte == b' ').count();
    let text = &line[indent..];
    let capitals = text.iter().take_while(|byte| byte.is_ascii_uppercase()).count();
    let name = line.iter().take_while(|byte| is_word(byte) || **byte == b'.').count();
    match text.first()? {
        first if first.is_ascii_digit() => Some("digit"),
        _ if capitals >= 3 && !text.get(capitals).is_some_and(is_word) => Some("level"),
        first if indent > 0 || *first <= b' ' || line[name..].starts_with(b": ") || line.starts_with(b"Caused by") => {
            None
        }
        first if is_word(first) => Some("word"),
        _ => Some("symbol"),
    }
}

/// Where the first timestamp of a line starts, and its value.
fn first_timestamp(line: &[u8]) -> Option<(usize, Timestamp)> {
    let mut follows_word = false;
    for (start, byte) in line[..line.len().checked_sub(KEY - 1)?].iter().enumerate() {
        if !follows_word
            && byte.is_ascii_digit()
            && let Some((timestamp, _)) = timestamp_at(line, start)
        {
            return Some((start, timestamp));
        }
        follows_word = byte.is_ascii_alphanumeric();
    }
    None
}

/// The timestamp that starts at this position, in either form, and where it ends.
fn timestamp_at(line: &[u8], start: usize) -> Option<(Timestamp, usize)> {
    let (timestamp, length) = match &line[start..] {
        text @ [_, _, _, _, _, b'_', ..] => (str::from_utf8(text.get(..TEXT)?).ok()?.parse().ok()?, TEXT),
        hex @ [b'0', b'0', b'0', _, b'3'..=b'f', ..] => (Timestamp::from_hex_digits(hex.get(..KEY)?)?, KEY),
        _ => return None,
    };
    let end = start + length;
    (!line.get(end).is_some_and(u8::is_ascii_alphanumeric)).then_some((timestamp, end))
}
