//! `SeqLatch` in one thread. `loom.rs` has the models for several.

#![cfg(not(loom))]

use flocktime_core::SeqLatch;

/// A read is repeated if a write was completed meanwhile, and only then.
#[test]
fn an_overtaken_read_is_repeated() {
    let latest = SeqLatch::new([1]);
    let mut looks = Vec::new();
    let seen = latest.read(|&[word]| {
        looks.push(word);
        assert!(looks.len() > 2 || latest.try_write([word + 1]));
        word
    });
    assert_eq!((seen, looks), (3, vec![1, 2, 3]));
}

/// No other write happens during an update: it fails and does not wait.
#[test]
fn an_update_excludes_other_writes() {
    let latest = SeqLatch::new([1]);
    let mut within = true;
    assert!(latest.try_update(|&[word]| {
        within = latest.try_write([7]) || latest.try_update(|&words| words);
        [word + 1]
    }));
    assert_eq!((within, latest.read(|&words| words)), (false, [2]));
}
