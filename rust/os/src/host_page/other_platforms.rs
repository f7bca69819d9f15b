//! Replaces `platform.rs` on other systems than Linux. They refuse to open a page, so these functions are never called.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::marker::PhantomData;
use std::sync::atomic::AtomicU32;
use std::thread;
use std::time::Duration;

use flocktime_core::{OsSource, TimeSource};

#[derive(Debug, Default)]
pub(super) struct RobustLock(AtomicU32);
pub(super) struct Locked<'a>(PhantomData<&'a RobustLock>);

impl RobustLock {
    pub(super) fn try_lock(&self) -> io::Result<Option<Locked<'_>>> {
        let _unused = &self.0;
        Err(ErrorKind::Unsupported.into())
    }
}

pub(super) fn wait(_word: &AtomicU32, _seen: u32, timeout: Duration) {
    thread::sleep(timeout);
}

pub(super) fn wake_all(_word: &AtomicU32) {}

pub(super) fn is_in_memory(_file: &File) -> io::Result<bool> {
    Ok(false)
}

pub(super) fn kernel_wall_us() -> Option<u64> {
    None
}

pub(super) fn monotonic_us() -> u64 {
    OsSource.monotonic_ns() / 1000
}

pub(super) fn namespace_offset_s() -> i64 {
    0
}
