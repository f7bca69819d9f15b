//! A rate limit that lets untrusted timestamps raise the epoch by one step per minute. It uses no lock, because a fork could
//! leave a lock held forever in the child.
//!
//! A clock that has just started may take several steps at once, to join services that are in a higher epoch. It then waits one
//! minute for each step taken: after joining epoch 5, it cannot step to epoch 6 for five minutes. Joining is therefore not a
//! faster way to reach an epoch beyond [`MAX_JOINED_EPOCH`].
//!
//! A clock that is still unused may join any epoch up to [`MAX_CATCH_UP`], and need not wait afterwards.

use crate::sync::{AtomicU64, Ordering, advance};

const PAUSE_US: u64 = 60_000_000;
/// The maximum length of the joining window, in which a newly started clock may skip several epochs. The window stays open only
/// while the clock issues nothing but automatic timestamps, for example for log lines. See `clock/joining.rs`.
pub(crate) const JOINING_NS: u64 = 60_000_000_000;
/// The highest epoch that the joining window (see [`JOINING_NS`]) lets a clock skip to.
///
/// This is also the highest epoch that a UUID can hold. If the limit were a number of steps instead of a fixed epoch, repeated
/// restarts could keep raising the epoch through this window.
pub(crate) const MAX_JOINED_EPOCH: u16 = 15;
/// The largest gap, in epochs, that `Clock::catch_up` tries to close. At one epoch per minute, closing this gap takes a day.
///
/// This is also the highest epoch that an unused clock accepts from an untrusted timestamp. Without this limit, a single
/// timestamp could use up the epochs of that clock, and of all services that follow it.
pub(crate) const MAX_CATCH_UP: u16 = 1_440;
/// The maximum age of a timestamp that can trigger `Clock::catch_up`.
///
/// The limit filters out headers of random digits, whose time is nearly always far in the past or far in the future. The default
/// drift settings already refuse a time in the far future.
pub(crate) const CATCH_UP_AGE_US: u64 = 86_400_000_000;
/// An upper bound for the wait until the next epoch step. If [`wait_us`] computes a longer wait, its subtraction has wrapped
/// around, and the wait is over. The `+ 1` allows for a thread that read the time before the latest step was recorded.
const MAX_WAIT_US: u64 = (MAX_JOINED_EPOCH as u64 + 1) * PAUSE_US;
const TIME_BITS: u32 = 48; // 48 bits of monotonic microseconds wrap after 8.9 years, so comparisons are modular
const TIME_MASK: u64 = (1 << TIME_BITS) - 1;

/// The latest rate-limited epoch step: the new epoch (16 bits), and the monotonic time in microseconds (48 bits). Zero means that
/// no step is recorded, which is unambiguous because no step leads to epoch 0. If several steps are taken at once, one minute is
/// added to the recorded time for each extra step.
///
/// A thread first records the step, and then raises the clock's epoch. Once the step is recorded, any thread may complete it
/// without recording it again.
///
/// A trusted timestamp may raise the epoch before the recorded step is completed. That step is then never taken, but it still
/// delays the next untrusted step. This rare race is the cost of using no lock.
#[derive(Debug, Default)]
#[repr(transparent)]
pub(crate) struct StepRecord(AtomicU64);

impl StepRecord {
    /// Returns how many microseconds remain until the rate limit allows a step to epoch `to`, or zero if there is no wait.
    /// `now_ns` is the current monotonic time.
    pub(crate) fn wait_us(&self, to: u16, now_ns: u64) -> u64 {
        wait_us(self.0.load(Ordering::Acquire), to, now_ns)
    }

    pub(crate) fn clear(&self) {
        self.0.store(0, Ordering::Release);
    }

    /// Records the steps from `from` up to `to`, if they are still allowed. If another thread recorded a different step meanwhile,
    /// the error contains the number of microseconds until the next step is allowed.
    pub(crate) fn take(&self, from: u16, to: u16, now_ns: u64) -> Result<(), u64> {
        let in_advance_us = u64::from(to - from - 1) * PAUSE_US;
        let taken = u64::from(to) << TIME_BITS | (now_ns / 1000 + in_advance_us) & TIME_MASK;
        let recorded = advance(&self.0, |record| match wait_us(record, to, now_ns) {
            0 if epoch_of(record) == to => Ok(record),
            0 => Ok(taken),
            wait_us => Err(wait_us),
        });
        recorded.map(drop)
    }
}

const fn epoch_of(record: u64) -> u16 {
    (record >> TIME_BITS) as u16
}

const fn wait_us(record: u64, to: u16, now_ns: u64) -> u64 {
    let left_us = ((record & TIME_MASK) + PAUSE_US).wrapping_sub(now_ns / 1000) & TIME_MASK;
    if record == 0 || epoch_of(record) == to || left_us > MAX_WAIT_US { 0 } else { left_us }
}

#[cfg(all(test, not(loom)))]
mod tests {
    use super::*;

    const START: u64 = 7_000_000_123;
    const SECOND: u64 = 1_000_000_000;

    fn taken(to: u16, at_ns: u64) -> StepRecord {
        let record = StepRecord::default();
        assert_eq!(record.wait_us(to, at_ns), 0);
        assert_eq!(record.take(to - 1, to, at_ns), Ok(()));
        record
    }

    /// A second step to the recorded epoch is allowed at once, and does not restart the one-minute wait for the next epoch.
    #[test]
    fn the_recorded_step_may_be_repeated() {
        let record = taken(5, START);
        assert_eq!(record.wait_us(5, START + 30 * SECOND), 0);
        assert_eq!(record.take(4, 5, START + 30 * SECOND), Ok(()));
        assert_eq!(record.wait_us(6, START + 60 * SECOND), 0);
    }

    /// After 15 epoch steps are taken at once, the next step must wait 15 minutes: one minute for each step.
    #[test]
    fn steps_in_advance_delay_the_next_one() {
        let record = StepRecord::default();
        assert_eq!(record.take(0, MAX_JOINED_EPOCH, START), Ok(()));
        assert_eq!(record.wait_us(16, START), 15 * PAUSE_US);
        assert_eq!(record.wait_us(16, START + 899 * SECOND), 1_000_000);
        assert_eq!(record.wait_us(16, START + 901 * SECOND), 0);
    }

    /// The wait after 15 steps also applies to a thread that read the time a second before the steps were recorded.
    #[test]
    fn an_earlier_reading_does_not_end_the_longest_wait() {
        let record = StepRecord::default();
        assert_eq!(record.take(0, MAX_JOINED_EPOCH, START), Ok(()));
        assert_eq!(record.wait_us(16, START - SECOND), 15 * PAUSE_US + 1_000_000);
    }

    /// Times are compared modulo 48 bits.
    #[test]
    fn the_time_may_wrap() {
        let last_us = TIME_MASK;
        let record = taken(1, last_us * 1000);
        assert_eq!(record.wait_us(2, (last_us + 1) * 1000), PAUSE_US - 1);
        assert_eq!(record.wait_us(2, (last_us + PAUSE_US) * 1000), 0);
    }
}

#[cfg(all(test, loom))]
mod models {
    use loom::sync::Arc;
    use loom::thread;

    use super::*;

    /// If two threads race to record a step to the same epoch, both succeed. If their epochs differ, only one thread succeeds.
    #[test]
    fn loom_one_step_a_minute() {
        for (first, second, passing) in [(1, 1, 2), (1, 2, 1)] {
            loom::model(move || {
                let record = Arc::new(StepRecord::default());
                let other = Arc::clone(&record);
                let thread = thread::spawn(move || other.take(second - 1, second, 1_000).is_ok());
                let passed = [record.take(first - 1, first, 1_000).is_ok(), thread.join().unwrap()];
                assert_eq!(passed.iter().filter(|&&passed| passed).count(), passing);
                assert_eq!(record.take(8, 9, 1_000), Err(PAUSE_US), "the next step has to wait");
            });
        }
    }
}
