//! [`RefusedNodes`]: the nodes whose timestamps were refused for drift. A clock that refuses most peers is probably wrong itself.
//!
//! This module uses no blocking lock, because a flock's background thread could hold the lock during a fork, and the child would
//! hang. As a result, if two refusals happen at the same time, this list may miss one of them. The clock's counters still include
//! both.

use crate::seq_latch::SeqLatch;
use crate::sync::{AtomicU64, Ordering};

/// How long a clock remembers evidence that its own time is wrong.
/// Without this limit, a long-running process would suspect itself after three unrelated faults.
pub(crate) const MEMORY_NS: u64 = 600_000_000_000;
/// The maximum number of remembered nodes. Without this limit, forged node ids could exhaust the memory.
const MAX_NODES: usize = 16;
/// A clock that has recently refused at least this many nodes suspects that its own time is wrong.
pub(crate) const SUSPECTS_ITSELF: usize = 3;

/// The encoded list: the value of `RefusedNodes::era`, the number of entries, and then each entry's node id and monotonic time.
type Words = [u64; 2 + 2 * MAX_NODES];

/// The nodes that were refused for drift, each with the monotonic time of its latest refusal, oldest first.
#[derive(Debug)]
pub(crate) struct RefusedNodes {
    words: SeqLatch<{ 2 + 2 * MAX_NODES }>,
    /// The number of calls of [`RefusedNodes::clear`]. Entries are stored with this number, and are ignored once it has changed.
    era: AtomicU64,
}

impl RefusedNodes {
    pub(crate) fn new() -> Self {
        Self { words: SeqLatch::new([0; 2 + 2 * MAX_NODES]), era: AtomicU64::new(0) }
    }

    pub(crate) fn add(&self, node: u64, now_ns: u64) {
        let era = self.era.load(Ordering::Acquire);
        let _another_thread_writes = self.words.try_update(|words| {
            let mut kept: Vec<(u64, u64)> = entries(words, era).filter(|&(known, _)| known != node).collect();
            if kept.len() == MAX_NODES {
                kept.remove(0);
            }
            kept.push((node, now_ns));
            packed(era, &kept)
        });
    }

    /// Returns up to [`MAX_NODES`] nodes that were refused in the last ten minutes. Refusals before the last `clear` are omitted.
    pub(crate) fn recent(&self, now_ns: u64) -> Vec<u64> {
        let era = self.era.load(Ordering::Acquire);
        let is_recent = |&(_, at): &(u64, u64)| now_ns.saturating_sub(at) < MEMORY_NS;
        self.words.read(|words| entries(words, era).filter(is_recent).map(|(node, _)| node).collect())
    }

    pub(crate) fn clear(&self) {
        self.era.fetch_add(1, Ordering::AcqRel);
    }
}

fn entries(words: &Words, era: u64) -> impl Iterator<Item = (u64, u64)> {
    let count = if words[0] == era { words[1] as usize } else { 0 };
    words[2..].as_chunks().0.iter().take(count).map(|&[node, at_ns]| (node, at_ns))
}

fn packed(era: u64, entries: &[(u64, u64)]) -> Words {
    let mut words = [0; 2 + 2 * MAX_NODES];
    (words[0], words[1]) = (era, entries.len() as u64);
    for (slot, &(node, at_ns)) in words[2..].as_chunks_mut().0.iter_mut().zip(entries) {
        *slot = [node, at_ns];
    }
    words
}

#[cfg(all(test, not(loom)))]
mod tests {
    use super::*;

    /// An `add` during another write returns at once and records nothing. If a write begins before `clear` and finishes after it,
    /// the written entries are ignored.
    #[test]
    fn recording_never_waits() {
        let refused = RefusedNodes::new();
        refused.add(1, 0);
        assert!(refused.words.try_update(|words| {
            refused.add(2, 0);
            assert_eq!(refused.recent(0), [1]);
            *words
        }));
        assert_eq!(refused.recent(0), [1]);
        let overtaken = packed(0, &[(1, 0), (3, 0)]);
        refused.clear();
        assert!(refused.words.try_write(overtaken));
        assert_eq!(refused.recent(0), []);
    }
}
