//! The clocks of Linux and macOS.

use rustix::time::{ClockId, clock_gettime};

use super::{OsSource, SourceFailed, TimeSource};

/// See [`TimeSource::slept_ns`].
#[cfg(any(target_os = "linux", target_os = "android"))]
#[inline]
pub(super) fn slept_ns() -> u64 {
    let time = clock_gettime(ClockId::Boottime);
    (time.tv_sec as u64 * 1_000_000_000 + time.tv_nsec as u64).saturating_sub(OsSource.monotonic_ns())
}

impl TimeSource for OsSource {
    #[inline]
    fn wall_ns(&self) -> Result<i64, SourceFailed> {
        let time = clock_gettime(ClockId::Realtime);
        Ok(time.tv_sec.saturating_mul(1_000_000_000).saturating_add(time.tv_nsec))
    }

    #[inline]
    fn wall_us(&self) -> Result<i64, SourceFailed> {
        let time = clock_gettime(ClockId::Realtime);
        Ok(time.tv_sec.wrapping_mul(1_000_000).wrapping_add(time.tv_nsec / 1000))
    }

    fn monotonic_ns(&self) -> u64 {
        let time = clock_gettime(ClockId::Monotonic);
        time.tv_sec as u64 * 1_000_000_000 + time.tv_nsec as u64
    }

    #[cfg(any(target_os = "linux", target_os = "android"))]
    #[inline]
    fn raw_ns(&self) -> u64 {
        let time = clock_gettime(ClockId::MonotonicRaw);
        time.tv_sec as u64 * 1_000_000_000 + time.tv_nsec as u64
    }

    #[cfg(target_vendor = "apple")]
    fn raw_ns(&self) -> u64 {
        use nix::time::{ClockId, clock_gettime};
        // `CLOCK_MONOTONIC` is slewed on Apple systems, so use `CLOCK_MONOTONIC_RAW`. The `nix` crate has no `ClockId` constant
        // for the raw clock on these systems.
        let time = clock_gettime(ClockId::from_raw(nix::libc::CLOCK_MONOTONIC_RAW));
        time.map_or_else(|_| self.monotonic_ns(), |time| time.tv_sec() as u64 * 1_000_000_000 + time.tv_nsec() as u64)
    }
}
