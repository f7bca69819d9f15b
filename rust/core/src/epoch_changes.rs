//! [`EpochCauses`]: what caused the latest changes of a clock's epoch.
//!
//! The thread that changes the epoch often cannot log: a flock member's thread must not wait for the interpreter, and a shared
//! state changes in other processes. The cause is therefore stored beside the state, and each clock reports it later. No lock is
//! used, because a fork could leave a lock held forever in the child.

use std::sync::atomic::Ordering;

use portable_atomic::AtomicU128;

use crate::layout::{NODE_BITS, NODE_MASK};

const SLOTS: usize = 4;
const CAUSE_SHIFT: u32 = NODE_BITS;
const FROM_SHIFT: u32 = 64;
const TO_SHIFT: u32 = 80;

/// What has changed a clock's epoch. The numbers are stored in shared memory, so they must not change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EpochCause {
    /// The record was overwritten, or the change was made by a process that keeps no records.
    Unknown = 0,
    /// A received timestamp.
    Timestamp = 1,
    /// A call of `Clock::advance_epoch`.
    Advance = 2,
    /// A flock's joint step back.
    JointStep = 3,
}

/// A change of a clock's epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EpochChange {
    /// The epoch before the change.
    pub from: u16,
    /// The epoch after the change.
    pub to: u16,
    /// What caused the change.
    pub cause: EpochCause,
    /// The sender of the received timestamp, or else the clock's own node id. It is zero if the cause is unknown.
    pub node: u64,
}

impl EpochChange {
    fn packed(self) -> u128 {
        let epochs = u128::from(self.to) << TO_SHIFT | u128::from(self.from) << FROM_SHIFT;
        epochs | (self.cause as u128) << CAUSE_SHIFT | u128::from(self.node)
    }

    fn unpacked(word: u128) -> Self {
        let cause = match (word >> CAUSE_SHIFT) as u16 {
            1 => EpochCause::Timestamp,
            2 => EpochCause::Advance,
            3 => EpochCause::JointStep,
            _ => EpochCause::Unknown,
        };
        Self {
            from: (word >> FROM_SHIFT) as u16,
            to: (word >> TO_SHIFT) as u16,
            cause,
            node: (word & NODE_MASK) as u64,
        }
    }
}

/// The latest changes of the epoch, each in the slot of the epoch that it left. All zeros mean that there are none. Only log
/// lines depend on these records, so they need no checksum in shared memory.
#[derive(Debug, Default)]
#[repr(transparent)]
pub(crate) struct EpochCauses([AtomicU128; SLOTS]);

impl EpochCauses {
    /// Records a change *before* the state changes, so that every thread that sees the new epoch also finds the cause. If two
    /// threads try to leave the same epoch at once, the record of either thread may remain.
    pub(crate) fn record(&self, change: EpochChange) {
        self.0[usize::from(change.from) % SLOTS].store(change.packed(), Ordering::Release);
    }

    pub(crate) fn clear(&self) {
        for slot in &self.0 {
            slot.store(0, Ordering::Release);
        }
    }

    /// Returns the first change on the way from epoch `from` to the later epoch `current`. Changes without a record are combined
    /// into one change with an unknown cause.
    pub(crate) fn first_between(&self, from: u16, current: u16) -> EpochChange {
        let recorded = self.0.iter().map(|slot| EpochChange::unpacked(slot.load(Ordering::Acquire)));
        let on_the_way =
            recorded.filter(|change| from <= change.from && change.from < change.to && change.to <= current);
        let unknown_until = |to| EpochChange { from, to, cause: EpochCause::Unknown, node: 0 };
        match on_the_way.min_by_key(|change| change.from) {
            Some(change) if change.from == from => change,
            Some(later) => unknown_until(later.from),
            None => unknown_until(current),
        }
    }
}
