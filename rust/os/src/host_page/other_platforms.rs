//! Replaces `platform.rs` on other systems than Linux. They refuse to open a page, so only `missing` is ever called.
#![allow(clippy::unnecessary_wraps, clippy::unused_self, reason = "the signatures are those of Linux")]

use std::fs::{File, Metadata, OpenOptions};
use std::io::{self, ErrorKind};
use std::marker::PhantomData;
use std::sync::atomic::AtomicU32;
use std::thread;
use std::time::Duration;

use flocktime_core::{OsSource, TimeSource};

pub(super) const EBADF: i32 = 9;
pub(super) const EIO: i32 = 5;
pub(super) const ENOSYS: i32 = 38;
pub(super) const EPERM: i32 = 1;

pub(super) fn missing() -> Option<&'static str> {
    Some("Linux")
}

pub(super) trait FileExt {
    fn read_exact_at(&self, _bytes: &mut [u8], _at: u64) -> io::Result<()> {
        Err(ErrorKind::Unsupported.into())
    }

    fn write_all_at(&self, _bytes: &[u8], _at: u64) -> io::Result<()> {
        Err(ErrorKind::Unsupported.into())
    }
}

impl FileExt for File {}

pub(super) trait MetadataExt {
    fn ino(&self) -> u64 {
        0
    }

    fn nlink(&self) -> u64 {
        1
    }
}

impl MetadataExt for Metadata {}

pub(super) trait OpenOptionsExt {
    fn mode(&mut self, _mode: u32) -> &mut Self {
        self
    }
}

impl OpenOptionsExt for OpenOptions {}

pub(super) fn share_like(_file: &File, _page: &Metadata) -> io::Result<()> {
    Err(ErrorKind::Unsupported.into())
}

pub(super) fn born_ns(_file: &File) -> Option<u64> {
    None
}

#[derive(Debug, Default)]
pub(super) struct RobustLock {
    _word: AtomicU32,
}
pub(super) struct Locked<'a>(PhantomData<&'a RobustLock>);

impl RobustLock {
    pub(super) fn try_lock(&self) -> io::Result<Option<Locked<'_>>> {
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

pub(super) fn monotonic_us() -> u64 {
    OsSource.monotonic_ns() / 1000
}

pub(super) fn namespace_offset_s() -> i64 {
    0
}
