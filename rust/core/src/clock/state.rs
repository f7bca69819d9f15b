//! [`ClockState`]: the state of a clock, in the clock itself or in memory that several processes share.

use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};

use portable_atomic::AtomicU128;

use crate::Timestamp;
use crate::epoch_gate::StepRecord;
use crate::shared_state::{LeasedState, Stopped};
use crate::sync::{AtomicWord, CachePadded, advance};

pub(super) enum ClockState {
    /// On a cache line of its own, because every call reads the fields beside it.
    Own(CachePadded<Line>, StepRecord),
    Shared(Arc<dyn LeasedState>),
}

pub(super) struct Line {
    word: AtomicU128,
    /// Never read: see [`ClockState::prefetch`].
    spare: AtomicU8,
}

impl ClockState {
    pub(super) fn own(start: Timestamp) -> Self {
        let line = Line { word: AtomicU128::new(start.to_u128()), spare: AtomicU8::new(0) };
        Self::Own(CachePadded(line), StepRecord::default())
    }

    #[inline]
    pub(super) fn load(&self) -> Timestamp {
        match self {
            Self::Own(line, _) => Timestamp::from_u128(AtomicWord::load(&line.0.word)),
            Self::Shared(place) => place.state().latest(),
        }
    }

    /// Lets the processor fetch the cache line for writing, while the caller reads the time.
    ///
    /// If another core has issued the latest timestamp, the load and the swap would each wait for that core. A store beside the
    /// state waits for nothing, and needs no `unsafe`, unlike the instruction for this purpose. Two threads on one clock are then
    /// 1.5 times as fast as one, instead of 1.2 times.
    #[inline]
    pub(super) fn prefetch(&self) {
        if let Self::Own(line, _) = self {
            line.0.spare.store(0, Ordering::Relaxed);
        }
    }

    /// Replaces the state by `next(state)`, as [`advance`] does.
    #[inline(always)]
    pub(super) fn advance<E>(
        &self,
        mut next: impl FnMut(Timestamp) -> Result<Timestamp, E>,
    ) -> Result<Timestamp, Stopped<E>> {
        match self {
            Self::Own(line, _) => advance(&line.0.word, |state| {
                next(Timestamp::from_u128(state)).map(Timestamp::to_u128).map_err(Stopped::Refused)
            })
            .map(Timestamp::from_u128),
            Self::Shared(place) => place.state().advance(next),
        }
    }

    /// The latest step to a higher epoch.
    pub(super) fn steps(&self) -> &StepRecord {
        match self {
            Self::Own(_, steps) => steps,
            Self::Shared(place) => &place.state().steps,
        }
    }

    /// The shared memory, if the state is there.
    pub(super) fn shared(&self) -> Option<&dyn LeasedState> {
        match self {
            Self::Own(..) => None,
            Self::Shared(place) => Some(place.as_ref()),
        }
    }
}
