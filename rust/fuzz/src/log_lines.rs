//! The fast path of `flocktime merge`. An input is a block of log lines, which is searched at each kind of place.
//!
//! - Each line gets one key or none, whatever the other lines contain.
//! - A key is a timestamp that the line contains. So a line with a key is never one that the fast path would otherwise skip.
//! - Sorting orders the lines by their keys, keeps the order of equal keys, and neither loses nor changes a line.

use flocktime_core::Timestamp;
use flocktime_logs::{Place, keyed_lines, keys_in_place, sort_keyed, without_keys};

const KEY: usize = 32;
const NO_KEY: [u8; KEY] = [b' '; KEY];
/// The key of lines before the first timestamp.
const FIRST: [u8; KEY] = [b'0'; KEY];
const PLACES: [Place; 11] = [
    Place::Unknown,
    Place::Start,
    Place::Json(b"flocktime", 1),
    Place::Json(b"timestamp", 2),
    Place::Logfmt(b"flocktime"),
    Place::First("digit", b' '),
    Place::First("level", b' '),
    Place::First("word", b'='),
    Place::First("symbol", b'['),
    Place::End(b' '),
    Place::End(b'['),
];

pub(crate) fn check(block: &[u8]) {
    let lines: Vec<_> = block.split(|&byte| byte == b'\n').collect();
    for place in PLACES {
        let (column, undecided) = keys_in_place(block, place);
        assert_eq!(column.len(), lines.len() * KEY);
        for (line, key) in lines.iter().zip(column.chunks(KEY)).filter(|(_, key)| *key != NO_KEY) {
            assert_eq!(keys_in_place(line, place).0, key);
            check_key_is_in_line(key, line);
        }
        for (index, line) in undecided {
            assert_eq!((line, &column[index * KEY..][..KEY]), (lines[index], &NO_KEY[..]));
        }
        check_sorting(block, &lines, &column);
    }
}

fn check_key_is_in_line(key: &[u8], line: &[u8]) {
    let timestamp = Timestamp::from_hex_digits(key).expect("a key is a timestamp");
    let text = timestamp.to_string();
    let contains = |form: &[u8]| line.windows(form.len()).any(|part| part.eq_ignore_ascii_case(form));
    assert!(contains(key) || contains(text.as_bytes()), "the line does not contain {text}");
    let (_, undecided) = keys_in_place(line, Place::Unknown);
    assert_eq!(undecided, [(0, line)], "a search of the whole line misses {text}");
}

fn check_sorting(block: &[u8], lines: &[&[u8]], column: &[u8]) {
    let mut latest = &FIRST[..];
    let mut expected = Vec::new();
    for (line, key) in lines.iter().zip(column.chunks(KEY)) {
        if key != NO_KEY {
            latest = key;
        }
        expected.push((latest, line));
    }
    expected.sort_by_key(|&(key, _)| key);
    let expected: Vec<_> = expected.into_iter().flat_map(|(_, line)| [&b"shop | "[..], line, b"\n"]).collect();
    let keyed = keyed_lines(block, column, &FIRST, b"shop | ");
    assert_eq!(without_keys(&sort_keyed(&keyed)), expected.concat());
}
