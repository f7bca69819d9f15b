//! Limits untrusted steps to a higher epoch to one a minute. It works without a lock, which a fork could leave locked in the
//! child.

use crate::sync::{AtomicU64, Ordering, advance};

const PAUSE_US: u64 = 60_000_000;
const TIME_BITS: u32 = 48; // of microseconds: monotonic time wraps after 8.9 years, compared modulo
const TIME_MASK: u64 = (1 << TIME_BITS) - 1;

/// The latest untrusted step: `epoch 16 | monotonic microseconds 48`. Zero means none, because no step leads to epoch 0.
///
/// The step is recorded before the clock's state is raised. Any thread may then raise the state to the recorded epoch without
/// another record.
#[derive(Debug, Default)]
#[repr(transparent)]
pub(crate) struct StepRecord(AtomicU64);

impl StepRecord {
    /// Microseconds until the step to `to` is allowed; zero if it is allowed at this monotonic time.
    pub(crate) fn wait_us(&self, to: u16, now_ns: u64) -> u64 {
        wait_us(self.0.load(Ordering::Acquire), to, now_ns)
    }

    pub(crate) fn clear(&self) {
        self.0.store(0, Ordering::Release);
    }

    /// Records the step to `to`, if it is still allowed. If another thread recorded a different step meanwhile, the error says how
    /// many microseconds are left until the next one.
    pub(crate) fn take(&self, to: u16, now_ns: u64) -> Result<(), u64> {
        let taken = u64::from(to) << TIME_BITS | (now_ns / 1000) & TIME_MASK;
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
    let elapsed_us = (now_ns / 1000).wrapping_sub(record & TIME_MASK) & TIME_MASK;
    if record == 0 || epoch_of(record) == to { 0 } else { PAUSE_US.saturating_sub(elapsed_us) }
}

#[cfg(all(test, not(loom)))]
mod tests {
    use super::*;

    const START: u64 = 7_000_000_123;
    const SECOND: u64 = 1_000_000_000;

    fn taken(to: u16, at_ns: u64) -> StepRecord {
        let record = StepRecord::default();
        assert_eq!(record.wait_us(to, at_ns), 0);
        assert_eq!(record.take(to, at_ns), Ok(()));
        record
    }

    /// Another message with the recorded epoch passes, and does not restart the minute.
    #[test]
    fn the_recorded_step_may_be_repeated() {
        let record = taken(5, START);
        assert_eq!(record.wait_us(5, START + 30 * SECOND), 0);
        assert_eq!(record.take(5, START + 30 * SECOND), Ok(()));
        assert_eq!(record.wait_us(6, START + 60 * SECOND), 0);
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

    /// Two threads with the same step both pass. With different steps only one of them passes.
    #[test]
    fn loom_one_step_a_minute() {
        for (first, second, passing) in [(1, 1, 2), (1, 2, 1)] {
            loom::model(move || {
                let record = Arc::new(StepRecord::default());
                let other = Arc::clone(&record);
                let thread = thread::spawn(move || other.take(second, 1_000).is_ok());
                let passed = [record.take(first, 1_000).is_ok(), thread.join().unwrap()];
                assert_eq!(passed.iter().filter(|&&passed| passed).count(), passing);
                assert_eq!(record.take(9, 1_000), Err(PAUSE_US), "the next step has to wait");
            });
        }
    }
}
