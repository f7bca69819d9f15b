//! [`Ledger`]: the two lease records, and which one a renewal overwrites. Pure logic without I/O.
//!
//! # Why there are two records, each with a limit
//!
//! A power failure may tear a write. So a renewal never overwrites the current record, but the other one. If a start finds one
//! record unreadable, it may have been torn before the disk confirmed it, or damaged later, after timestamps were issued under
//! it. Therefore each record limits the bound of its successor, and a start that can read only one record begins at its limit. A
//! lease that has to exceed the limit (because the clock was set forward or the epoch advanced) first writes a record that raises
//! it.

use super::block::{MemoryId, Record};

/// The lease records; `None` for one that is unreadable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Ledger(pub(super) [Option<Record>; 2]);

impl Ledger {
    /// The record with the highest sequence number.
    pub(super) fn latest(&self) -> Option<&Record> {
        self.0.iter().flatten().max_by_key(|record| record.sequence)
    }

    /// The memory that the processes of the page share.
    pub(super) fn memory(&self) -> MemoryId {
        self.latest().map_or([0; 16], |latest| latest.memory)
    }

    /// When the processes of the page last wrote to it (microseconds since 1970), and the length of their lease.
    ///
    /// After a failed renewal the older record is written back with a new time, so the time is that of the younger write.
    pub(super) fn written(&self) -> Option<(u64, u64)> {
        let latest = self.latest()?;
        let at_us = self.0.iter().flatten().map(|record| record.written_us).max()?;
        // Each process may have chosen another length. The margin of a record is twice the length that its writer used.
        Some((at_us, latest.limit.saturating_sub(latest.bound) / 2))
    }

    /// Whether the lease in memory is that of the record it names. A renewal never overwrites that record, so only damage separates
    /// them. If a record is unreadable, it may be that one.
    pub(super) fn has_confirmed(&self, sequence: u64, leased: u64) -> bool {
        self.0.iter().any(|record| record.is_none_or(|record| (record.sequence, record.bound) == (sequence, leased)))
    }

    /// Where timestamps begin after a crash of the machine: every timestamp ever issued is below this. `None` if neither record is
    /// readable.
    pub(super) fn beginning(&self) -> Option<u64> {
        let latest = self.latest()?;
        // Only another program writes a limit that is below the bound.
        Some(if self.damaged().is_some() { latest.limit.max(latest.bound) } else { latest.bound })
    }

    /// Whether the records of another renewal can have higher sequence numbers. If the numbers wrapped around, a start would
    /// resume at an old bound. Only another program writes so high a number.
    pub(super) fn can_continue(&self) -> bool {
        self.latest().is_none_or(|latest| latest.sequence.checked_add(2).is_some())
    }

    /// The slot of an unreadable record.
    pub(super) fn damaged(&self) -> Option<usize> {
        self.0.iter().position(Option::is_none)
    }

    /// The slots and records that extend the lease to the bound of `model`: one, or two if the first has to raise the limit, or if the
    /// memory is new. Otherwise the loss of one record would lead back to the old memory. The disk has to confirm each of them before
    /// the next one is written.
    ///
    /// `leased` is the present bound, which the record with the sequence number `confirmed` made durable. `margin` is how far the
    /// next bound may exceed the new one.
    pub(super) fn entries(&self, model: Record, leased: u64, confirmed: u64, margin: u64) -> Vec<(usize, Record)> {
        let sequence = self.latest().map_or(0, |latest| latest.sequence) + 1;
        let record = Record { sequence, limit: model.bound.saturating_add(margin), ..model };
        let slot = self.free_slot(confirmed);
        if self.0[1 - slot].is_some_and(|kept| kept.limit < model.bound || kept.memory != model.memory) {
            vec![(slot, Record { bound: leased, ..record }), (1 - slot, Record { sequence: sequence + 1, ..record })]
        } else {
            vec![(slot, record)]
        }
    }

    /// The slot that may be overwritten: never that of the confirmed record. A record that was written but not confirmed looks
    /// valid here, but may never have reached the disk.
    fn free_slot(&self, confirmed: u64) -> usize {
        match self.0 {
            [None, _] => 0,
            [_, None] => 1,
            [Some(first), Some(_)] if first.sequence == confirmed => 1,
            [Some(_), Some(second)] if second.sequence == confirmed => 0,
            [Some(first), Some(second)] => usize::from(first.sequence > second.sequence),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The time of the last write is that of the younger record, which after a failed renewal is not the current one.
    #[test]
    fn the_younger_write_dates_the_page() {
        let latest =
            Record { page: [1; 16], sequence: 8, bound: 30, limit: 50, written_us: 1_000, process: 0, memory: [0; 16] };
        let kept = Record { sequence: 7, bound: 20, limit: 80, written_us: 9_000, ..latest };
        assert_eq!(Ledger([Some(latest), Some(kept)]).written(), Some((9_000, 10)));
        assert_eq!(Ledger([None, Some(latest)]).written(), Some((1_000, 10)));
        assert_eq!(Ledger([None, None]).written(), None);
    }

    /// A start never resumes below the bound of the only readable record, whatever its limit is.
    #[test]
    fn a_low_limit_does_not_lower_the_beginning() {
        let record =
            Record { page: [1; 16], sequence: 8, bound: 30, limit: 20, written_us: 0, process: 0, memory: [0; 16] };
        assert_eq!(Ledger([Some(record), None]).beginning(), Some(30));
    }
}
