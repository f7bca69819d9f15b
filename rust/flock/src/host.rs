//! [`Host`]: the interface through which the state machine gets time and randomness.

use flocktime_core::Timestamp;

use crate::control::Now;
use crate::correction::HostClock;

/// The OS clock at one instant.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OsTime {
    /// Nanoseconds since 1970.
    pub wall_ns: i64,
    /// The error bound, in nanoseconds. It is `None` unless the operating system reports that its clock is synchronised to UTC.
    pub error_ns: Option<u64>,
    /// How long the computer has been suspended since boot, in nanoseconds, or zero if that is unknown. The OS clock includes
    /// that time. On Linux, the oscillator does not.
    pub slept_ns: u64,
}

impl OsTime {
    /// The OS clock minus a disciplined clock at the same instant, nanoseconds.
    pub(crate) fn offset_ns(&self, disciplined_ns: i64) -> f64 {
        (i128::from(self.wall_ns) - i128::from(disciplined_ns)) as f64
    }

    /// Returns this member's OS clock relative to the flock's time. `flock_ns` is the flock's time minus the disciplined clock.
    pub(crate) fn host_clock(&self, now: Now, flock_ns: f64) -> HostClock {
        HostClock { offset_ns: self.offset_ns(now.l_ns) - flock_ns, oscillator_ns: 0, error_ns: 0.0 }
    }
}

/// The environment of a [`Machine`](crate::Machine): the operating system and a hybrid logical clock, or a simulation of both.
pub trait Host {
    /// Reads the oscillator (the raw monotonic clock), in nanoseconds. If the reading goes back, the machine discards its
    /// measurements.
    fn raw_ns(&self) -> u64;
    /// The OS clock.
    fn os(&self) -> OsTime;
    /// 64 unpredictable bits.
    fn random(&self) -> u64;
    /// Issues a timestamp for an outgoing packet. Returns `None` while the clock cannot issue timestamps.
    fn timestamp(&self) -> Option<Timestamp>;
    /// Returns the clock's current node id, which can change, for example when the clock is reset. With `None`, the node id in
    /// the settings applies.
    fn node(&self) -> Option<u64> {
        None
    }
    /// Merges the timestamp of an accepted packet into the clock. `trusted` is true if the packet was signed.
    fn merge(&self, remote: Timestamp, trusted: bool);
    /// Begins a new epoch after a joint step back, unless the clock is already in that epoch. `earliest` is the first timestamp of
    /// the epoch. A host overrides this method to tell the step apart from a received timestamp.
    fn begin_epoch(&self, earliest: Timestamp) {
        self.merge(earliest, true);
    }
}
