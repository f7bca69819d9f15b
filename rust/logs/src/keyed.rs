//! Puts keys before lines, sorts the lines by them, and removes them again.

use flocktime_core::Timestamp;

use crate::{KEY, NO_KEY, lines};

/// Each line of a block after its key and the prefix. A line without a key gets that of the line before it, or else `first`.
pub fn keyed_lines(block: &[u8], column: &[u8], first: &[u8], prefix: &[u8]) -> Vec<u8> {
    let mut keyed = Vec::with_capacity(block.len() + 1 + column.len() / KEY * (KEY + prefix.len()));
    let mut latest = first;
    for (line, key) in lines(block).zip(column.as_chunks::<KEY>().0) {
        if *key != NO_KEY {
            latest = key;
        }
        for part in [latest, prefix, line, b"\n"] {
            keyed.extend_from_slice(part);
        }
    }
    keyed
}

/// Sorts keyed lines. Lines with equal keys keep their order.
pub fn sort_keyed(keyed: &[u8]) -> Vec<u8> {
    let key_of = |line: &[u8]| Timestamp::from_hex_digits(line.get(..KEY)?).map(Timestamp::to_u128);
    let mut order: Vec<(u128, &[u8])> = lines(keyed).filter_map(|line| Some((key_of(line)?, line))).collect();
    order.sort_by_key(|&(key, _)| key);
    let mut sorted = Vec::with_capacity(keyed.len());
    for (_, line) in order {
        sorted.extend_from_slice(line);
        sorted.push(b'\n');
    }
    sorted
}

/// Keyed lines without their keys.
pub fn without_keys(keyed: &[u8]) -> Vec<u8> {
    let mut plain = Vec::with_capacity(keyed.len());
    for line in lines(keyed).filter_map(|line| line.get(KEY..)) {
        plain.extend_from_slice(line);
        plain.push(b'\n');
    }
    plain
}
