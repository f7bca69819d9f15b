//! [`MemberHost`]: what the state machine of a real member reads and uses.

use std::cell::RefCell;
use std::sync::Arc;

use flocktime_core::{OsSource, TimeSource, Timestamp};
use flocktime_flock::{Host, OsTime};

use super::config::FlockClock;
use crate::random::RandomPool;

/// The operating system, or a source that a test provides in its place, and the clock of this process. Locked with the machine.
pub(super) struct MemberHost {
    base: Arc<dyn TimeSource>,
    /// Issues and merges the timestamps of packets.
    pub(super) clock: Option<Arc<dyn FlockClock>>,
    /// The error bound of the operating system's clock, as of the latest round. To ask for it takes a system call, so the member's
    /// thread does that before it locks the machine.
    pub(super) error_ns: Option<u64>,
    /// Raw and wall time at the start. If `base` fails, time continues from there.
    start: (u64, i64),
    /// A forked child has no member, so it never uses this.
    random: RefCell<RandomPool>,
}

impl MemberHost {
    pub(super) fn new(base: Arc<dyn TimeSource>, wall_ns: i64) -> Self {
        let start = (base.raw_ns(), wall_ns);
        Self { base, clock: None, error_ns: None, start, random: RefCell::default() }
    }
}

impl Host for MemberHost {
    fn raw_ns(&self) -> u64 {
        self.base.raw_ns()
    }

    fn os(&self) -> OsTime {
        let slept_ns = self.base.slept_ns();
        if let Ok(wall_ns) = self.base.wall_ns() {
            return OsTime { wall_ns, error_ns: self.error_ns, slept_ns };
        }
        let (start_ns, wall_ns) = self.start;
        let since_ns = self.base.raw_ns().saturating_sub(start_ns);
        OsTime { wall_ns: wall_ns.saturating_add_unsigned(since_ns), error_ns: None, slept_ns }
    }

    /// # Panics
    ///
    /// If the operating system gives no random numbers: nonces that others can guess would allow forged packets.
    fn random(&self) -> u64 {
        self.random.borrow_mut().take()
    }

    fn node(&self) -> Option<u64> {
        self.clock.as_ref().map(|clock| clock.node())
    }

    fn timestamp(&self) -> Option<Timestamp> {
        self.clock.as_ref()?.timestamp()
    }

    fn merge(&self, remote: Timestamp, trusted: bool) {
        if let Some(clock) = &self.clock {
            clock.merge(remote, trusted);
        }
    }

    fn begin_epoch(&self, earliest: Timestamp) {
        if let Some(clock) = &self.clock {
            clock.begin_epoch(earliest);
        }
    }
}

/// H at the arrival of a datagram, and whether the kernel's time of arrival was used for it.
///
/// The kernel's time is that of the OS clock. Only the age that it implies is used, because `base` may show another time. It is
/// not used if it is more than a second off: then the clock was set meanwhile, or the process was stopped before it read the
/// datagram. A time in the near future (the clock was set back a little) counts as now. An arrival that seems too late only looks
/// like a long delay; one that seems too early would make the measurement look better than it is.
pub(super) fn arrival_ns(base: &dyn TimeSource, kernel_ns: Option<i64>) -> (u64, bool) {
    const MAX_AGE_NS: i64 = 1_000_000_000;
    let age_by = |clock: fn() -> Option<i64>| {
        let (raw_ns, wall_ns) = read_with(base, clock);
        (raw_ns, kernel_ns.zip(wall_ns).map(|(kernel_ns, wall_ns)| wall_ns.saturating_sub(kernel_ns)))
    };
    // Under libfaketime these clocks differ, and only one has stamped the datagram. Take the least age that is not negative.
    let (shown, real) = (age_by(|| OsSource.wall_ns().ok()), age_by(kernel_wall_ns));
    let (raw_ns, age_ns) = std::cmp::min_by_key(shown, real, |(_, age_ns)| age_ns.map_or(u64::MAX, i64::cast_unsigned));
    match age_ns {
        Some(age_ns) if (-MAX_AGE_NS..=MAX_AGE_NS).contains(&age_ns) => {
            (raw_ns.saturating_sub(age_ns.max(0).unsigned_abs()), true)
        }
        _ => (raw_ns, false),
    }
}

/// Rounded up, so that the C library's finer reading wins where both show the same clock.
fn kernel_wall_ns() -> Option<i64> {
    i64::try_from((crate::sys::kernel_wall_us()? + 1) * 1000).ok()
}

/// Reads H and another clock at nearly the same instant. If the reading was interrupted, it is repeated, and the fastest one
/// counts.
pub(super) fn read_with<T>(base: &dyn TimeSource, other: impl Fn() -> T) -> (u64, T) {
    const FAST_NS: u64 = 500;
    let read = || {
        let before_ns = base.raw_ns();
        let other = other();
        let took_ns = base.raw_ns().saturating_sub(before_ns);
        (took_ns, before_ns + took_ns / 2, other)
    };
    let mut best = read();
    for _ in 0..2 {
        if best.0 < FAST_NS {
            break;
        }
        let next = read();
        if next.0 < best.0 {
            best = next;
        }
    }
    (best.1, best.2)
}

#[cfg(test)]
mod tests {
    use super::*;
    use flocktime_core::SkewedSource;

    /// The age of a datagram follows from the kernel's time of arrival, whatever time the base shows.
    #[test]
    fn only_the_age_of_a_datagram_matters() {
        let base = SkewedSource::new(OsSource, -3_600_000_000_000, 0.0).expect("the OS clock");
        base.step(-5_000_000_000);
        let wall_ns = OsSource.wall_ns().expect("the OS clock");
        let before = base.raw_ns();
        let (at_ns, used) = arrival_ns(&base, Some(wall_ns - 500_000));
        let after = base.raw_ns();
        // The datagram arrived 500 us before the call, or slightly earlier: the wall clock was read before the call.
        assert!(used && at_ns + 500_000 <= after && at_ns + 550_000 >= before, "{before} {at_ns} {after}");
    }

    /// An impossible time of arrival is ignored, and one in the near future counts as now: a datagram may seem late, never early.
    #[test]
    fn impossible_times_of_arrival_are_ignored() {
        let wall_ns = OsSource.wall_ns().expect("the OS clock");
        for kernel_ns in [None, Some(0), Some(i64::MIN), Some(i64::MAX), Some(wall_ns - 2_000_000_000)] {
            let before = OsSource.raw_ns();
            let (at_ns, used) = arrival_ns(&OsSource, kernel_ns);
            assert!(!used && at_ns >= before, "{kernel_ns:?}");
        }
        let before = OsSource.raw_ns();
        let (at_ns, used) = arrival_ns(&OsSource, Some(wall_ns + 500_000_000));
        assert!(used && at_ns >= before);
    }
}
