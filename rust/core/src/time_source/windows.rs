//! The clocks of Windows.
//!
//! For wall time, `std` calls `GetSystemTimePreciseAsFileTime`, which has a resolution of 100 ns. For monotonic time, it calls
//! `QueryPerformanceCounter`, which is never slewed.

use std::sync::LazyLock;
use std::time::{Duration, Instant, UNIX_EPOCH};

use super::{OsSource, SourceFailed, TimeSource};

/// The first reading of the monotonic clock. It is not zero, so that instants before the start can be expressed.
const START_NS: u64 = 86_400_000_000_000;

impl TimeSource for OsSource {
    #[inline]
    fn wall_ns(&self) -> Result<i64, SourceFailed> {
        let ns = |duration: Duration| i64::try_from(duration.as_nanos()).unwrap_or(i64::MAX);
        Ok(UNIX_EPOCH.elapsed().map_or_else(|before| -ns(before.duration()), ns))
    }

    fn monotonic_ns(&self) -> u64 {
        static START: LazyLock<Instant> = LazyLock::new(Instant::now);
        START_NS + START.elapsed().as_nanos() as u64
    }
}
