//! What host pages need that only Linux has.

use std::fs::{self, File};
use std::io;
use std::sync::atomic::AtomicU32;
use std::time::Duration;

use nix::sys::statfs::{TMPFS_MAGIC, fstatfs};
use rustix::fs::{AtFlags, StatxFlags, statx};
use rustix::thread::futex;
use rustix::time::{ClockId, clock_gettime};

pub(super) use libc::{EBADF, EIO, ENOSYS, EPERM};
pub(super) use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};

pub(super) use super::access::share_like;
pub(super) use super::robust_lock::{Locked, RobustLock};

/// What this machine lacks for host pages, if anything.
pub(super) fn missing() -> Option<&'static str> {
    let is_missing = RobustLock::default().try_lock().is_err_and(|error| error.kind() == io::ErrorKind::Unsupported);
    is_missing.then_some("robust futexes, which emulators such as QEMU do not have")
}

/// The birth time of a file in nanoseconds since 1970, with any C library. `None`: the kernel does not tell.
pub(super) fn born_ns(file: &File) -> Option<u64> {
    let found = statx(file, "", AtFlags::EMPTY_PATH, StatxFlags::BTIME).ok()?;
    let born = (found.stx_mask & StatxFlags::BTIME.bits() != 0).then_some(found.stx_btime)?;
    u64::try_from(i128::from(born.tv_sec) * 1_000_000_000 + i128::from(born.tv_nsec)).ok()
}

/// Waits on the memory, which is shared, and not on its address, which differs between processes: the futex is not private.
pub(super) fn wait(word: &AtomicU32, seen: u32, timeout: Duration) {
    let Ok(timeout) = futex::Timespec::try_from(timeout) else { return };
    // Woken, changed before, interrupted or timed out: in each case the caller reads the memory again.
    let _why = futex::wait(word, futex::Flags::empty(), seen, Some(&timeout));
}

pub(super) fn wake_all(word: &AtomicU32) {
    let _woken = futex::wake(word, futex::Flags::empty(), i32::MAX as u32);
}

/// Whether the file is never written to a disk.
pub(super) fn is_in_memory(file: &File) -> io::Result<bool> {
    Ok(fstatfs(file)?.filesystem_type() == TMPFS_MAGIC)
}

/// The kernel's monotonic clock, which also runs while the machine is suspended.
pub(super) fn monotonic_us() -> u64 {
    let now = clock_gettime(ClockId::Boottime);
    now.tv_sec.unsigned_abs() * 1_000_000 + now.tv_nsec.unsigned_abs() / 1000
}

/// By how many seconds the time namespace of this process shifts that clock; zero if `/proc` does not tell.
pub(super) fn namespace_offset_s() -> i64 {
    let offsets = fs::read_to_string("/proc/self/timens_offsets").unwrap_or_default();
    let seconds = offsets.split_whitespace().skip_while(|&word| word != "boottime").nth(1);
    seconds.and_then(|seconds| seconds.parse().ok()).unwrap_or(0)
}
