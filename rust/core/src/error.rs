//! The error types of timestamps and clocks.
#![allow(missing_docs, reason = "fields have a description where their name does not say enough")]

use std::borrow::Cow;

use crate::Timestamp;
use crate::shared_state::Unleased;
use crate::time_source::SourceFailed;

/// A value is not a timestamp.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InvalidTimestamp {
    /// The format that was being decoded or encoded: `fields`, `hex`, `str`, `json` or `uuid`.
    pub form: &'static str,
    pub reason: Cow<'static, str>,
    /// The index of the first wrong character, if there is one.
    pub position: Option<usize>,
}

impl InvalidTimestamp {
    pub(crate) fn new(form: &'static str, reason: impl Into<Cow<'static, str>>, position: Option<usize>) -> Self {
        Self { form, reason: reason.into(), position }
    }

    pub(crate) fn range(form: &'static str, field: &str, largest: u64, position: Option<usize>) -> Self {
        Self::new(form, format!("{field} must be from 0 to {largest}"), position)
    }
}

/// Why an epoch was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EpochRefusal {
    /// The epoch is more than one step ahead, and the timestamp is not trusted.
    Jump,
    /// The rate limit of one untrusted epoch step per minute does not allow the step yet.
    TooSoon {
        /// Microseconds until the next step is allowed.
        wait_us: u64,
    },
    /// `Clock::advance_epoch` was called without `force`.
    NeedsForce,
    /// There is no higher epoch.
    Top,
}

/// Why a clock refused a call. The clock is as it was before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClockError {
    /// A remote timestamp is further ahead than the drift limit allows.
    Drift {
        remote: Timestamp,
        /// How far `remote` is ahead of this clock's time, in microseconds.
        offset_us: i64,
        /// The drift limit, inclusive, in microseconds.
        limit_us: i64,
    },
    /// An epoch was refused.
    Epoch {
        /// The remote timestamp that contained the refused epoch, or `None` if an operator requested the epoch.
        remote: Option<Timestamp>,
        epoch: u16,
        /// The refused epoch. For [`EpochRefusal::Top`], it is `MAX_EPOCH + 1`.
        proposed: u32,
        why: EpochRefusal,
    },
    /// A remote timestamp carries this clock's node id, but is greater than this clock's latest timestamp. Another clock may be
    /// using the same node id.
    Collision { remote: Timestamp, last: Timestamp },
    /// A clock with a fixed node id was used in a forked child process.
    Forked {
        /// The fixed node id, which belongs to the parent process.
        node: u64,
    },
    /// `Clock::now_many` was asked for more timestamps than remain in this epoch. For that to happen, the clock must use up the
    /// last representable day, which holds about 3.5e14 timestamps.
    Exhausted { epoch: u16 },
    /// The source could not be read.
    Source(SourceFailed),
    /// A clock that is shared between processes could not issue `stamp`, because its lease could not be extended that far.
    Unleased {
        stamp: Timestamp,
        /// The end of the lease (exclusive), in the format of a timestamp's upper 64 bits.
        leased: u64,
        why: Unleased,
    },
    /// The node id cannot be changed, because the clocks of other processes use the same id.
    Shared { node: u64 },
}

impl From<SourceFailed> for ClockError {
    #[cold]
    fn from(failed: SourceFailed) -> Self {
        Self::Source(failed)
    }
}
