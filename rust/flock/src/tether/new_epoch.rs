//! [`NewEpoch`]: how timestamps keep ascending when an operator moves the flock back.
//!
//! The order below matters. If a clock entered the new epoch before it stepped back, it would *spoil* that epoch too, by issuing
//! timestamps with the old time in it.
//!
//! 1. All members step back. Their timestamps stand still at the old time, and only the counter advances. Each member
//!    accepts these timestamps, although they are now far ahead of its clock.
//! 2. After a pause that lets even a delayed thread make the step, all members begin the same next epoch. From then on, they
//!    accept the old timestamps because of their lower epoch, and the drift limit returns to normal.
//! 3. A member's timestamps may still be ahead, if its application received the new epoch before the member made the step. The
//!    member then begins one more epoch.

use flocktime_core::Timestamp;

use crate::host::Host;

/// The pause between a step back and the new epoch, in nanoseconds. A member tries to begin the new epoch in the first round
/// after this pause.
const PAUSE_NS: u64 = 500_000_000;
/// For this many rounds after the pause, a member checks whether it still needs to begin a new epoch. One attempt is not enough,
/// because it can fail while a host page renews its lease.
const CHECKED_ROUNDS: u32 = 60;
/// The largest number of new epochs for one step. A clock without a drift limit may keep merging timestamps that are far ahead,
/// and so spoil each new epoch. This limit keeps that clock from using up the epoch numbers.
const MAX_EPOCHS: u32 = 3;

#[derive(Clone, Copy, Debug)]
pub(crate) struct NewEpoch {
    by_ns: i64,
    /// The oscillator reading at which the pause ends.
    from_ns: u64,
    /// The epoch that contains timestamps with the time from before the step. `None` until the clock can issue a timestamp.
    spoiled: Option<u16>,
    has_begun: bool,
    rounds_left: u32,
    epochs_left: u32,
}

impl NewEpoch {
    /// Starts the epoch change right after a step of `by_ns`. Returns `None` for a step forward, which needs no new epoch.
    pub(crate) fn after_step(by_ns: i64, host: &impl Host) -> Option<Self> {
        (by_ns < 0).then(|| Self {
            by_ns,
            from_ns: host.raw_ns().saturating_add(PAUSE_NS),
            spoiled: host.timestamp().map(Timestamp::epoch),
            has_begun: false,
            rounds_left: CHECKED_ROUNDS,
            epochs_left: MAX_EPOCHS,
        })
    }

    /// Tries to begin a new epoch, if the pause has ended and a new epoch is still needed.
    ///
    /// `shown_ns` is the current time of the disciplined clock. Returns `false` once there is nothing more to do.
    pub(crate) fn advance(&mut self, host: &impl Host, shown_ns: i64, max_drift_ns: f64) -> bool {
        if host.raw_ns() < self.from_ns {
            return true;
        }
        self.rounds_left -= 1;
        if let Some(latest) = host.timestamp() {
            let mut spoiled = *self.spoiled.get_or_insert(latest.epoch());
            let ahead_ns = (latest.physical_us() as i64).saturating_mul(1000).saturating_sub(shown_ns);
            if latest.epoch() > spoiled && ahead_ns as f64 > max_drift_ns && self.epochs_left > 1 {
                self.epochs_left -= 1;
                spoiled = *self.spoiled.insert(latest.epoch());
            }
            if latest.epoch() <= spoiled {
                begin_after(spoiled, latest.node(), host);
            }
            self.has_begun |= host.timestamp().is_some_and(|timestamp| timestamp.epoch() > spoiled);
        }
        self.rounds_left > 0
    }

    /// Returns the size of the step in nanoseconds, or `None` once the new epoch has begun.
    pub(crate) fn pending_ns(&self) -> Option<i64> {
        (!self.has_begun).then_some(self.by_ns)
    }
}

/// Begins epoch `epoch + 1`. It merges the earliest timestamp of the new epoch, as if another node had sent it. Unlike
/// incrementing the epoch, the merge is idempotent: if the clock is already in the new epoch, it stays in that epoch.
fn begin_after(epoch: u16, own_node: u64, host: &impl Host) {
    if let Some(next) = epoch.checked_add(1)
        && let Ok(earliest) = Timestamp::new(0, 0, own_node ^ 1, next)
    {
        host.begin_epoch(earliest);
    }
}
