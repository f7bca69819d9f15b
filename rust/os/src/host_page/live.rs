//! [`Mapping`]: the state of a page that its processes share in memory, and where that memory is.
//!
//! The memory is a file in `/dev/shm`, which is never written to a disk. A mapping of the page itself would be: while its file system
//! is frozen for a snapshot, the next store into such a mapping waits, and with it every timestamp. The latest lease record names the
//! memory. It disappears when the machine restarts.

use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind};
use std::ops::Deref;
use std::path::PathBuf;
use std::ptr::NonNull;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU32, AtomicU64, Ordering};
use std::time::Duration;

use flocktime_core::{SharedState, lowest};
use memmap2::{MmapOptions, MmapRaw};

use super::block::MemoryId;
use super::fault::Fault;
use super::page_time::Watch;
use super::platform::{FileExt, Locked, OpenOptionsExt, RobustLock, is_in_memory, share_like, wait, wake_all};
use super::steering_slot::SteeringSlot;

const DIRECTORY: &str = "/dev/shm";
/// Bytes of the shared memory.
const SIZE: usize = 4096;
/// The version of [`Mapping`]. Processes with another one do not touch it.
const FORMAT: u64 = 2;

/// Access to the state. It consists of atomics, so that a process may be killed at any instruction. Zeros are a valid value.
#[derive(Clone, Debug)]
pub(super) struct Mapping {
    format: Part<AtomicU64>,
    /// The sequence number of the latest durable record.
    /// The file cannot show this, because a record that the disk has not yet confirmed looks valid in the page cache.
    confirmed: Part<AtomicU64>,
    /// The two parts of the [`PageTime`](super::page_time::PageTime).
    pub(super) lead_us: Part<AtomicI64>,
    pub(super) watch: Part<Watch>,
    /// Attempts to renew the lease, also failed ones. Callers wait for them.
    pub(super) renewals: Part<EventCount>,
    /// Calls for a renewal at once. The lease renewers of all processes wait for them.
    pub(super) calls: Part<EventCount>,
    /// The process that renewed the lease last, or is renewing it.
    pub(super) writer: Part<AtomicU32>,
    /// The right to write to the page's durable blocks.
    lock: Part<RobustLock>,
    pub(super) state: Part<SharedState>,
    pub(super) steering_slot: Part<SteeringSlot>,
    _memory: Arc<MmapRaw>,
}

impl Mapping {
    /// Begins the state at `start`. Every timestamp ever issued is below it, so none is repeated even if another process is still
    /// using the state.
    pub(super) fn restart(&self, start: u64, node: u64) {
        self.format.store(FORMAT, Ordering::Relaxed);
        self.state.begin(lowest(start, node));
    }

    /// `None`: another process is writing to the durable blocks.
    pub(super) fn try_lock(&self) -> io::Result<Option<Locked<'_>>> {
        self.lock.try_lock()
    }

    pub(super) fn confirmed(&self) -> u64 {
        self.confirmed.load(Ordering::Acquire)
    }

    /// Sets the lease to `bound`, which the disk has confirmed with this record, and wakes callers that wait for it.
    pub(super) fn confirm(&self, sequence: u64, bound: u64) {
        self.confirmed.store(sequence, Ordering::Release);
        self.state.lease(bound);
        self.renewals.announce();
    }
}

/// Counts events for which threads of any process wait.
#[derive(Debug)]
#[repr(transparent)]
pub(super) struct EventCount(AtomicU32);

impl EventCount {
    pub(super) fn so_far(&self) -> u32 {
        self.0.load(Ordering::Acquire)
    }

    /// Counts one more, and wakes all threads that wait.
    pub(super) fn announce(&self) {
        self.0.fetch_add(1, Ordering::AcqRel);
        wake_all(&self.0);
    }

    /// Waits for one more than `seen`, at most for `timeout`.
    pub(super) fn wait(&self, seen: u32, timeout: Duration) {
        wait(&self.0, seen, timeout);
    }
}

/// Points into the memory of the [`Mapping`] to which it belongs.
#[derive(Debug)]
pub(super) struct Part<T>(NonNull<T>);

// SAFETY: a reference to atomics. Threads may share it.
#[allow(unsafe_code, reason = "the pointer hides that")]
unsafe impl<T: Sync> Send for Part<T> {}
// SAFETY: as above.
#[allow(unsafe_code, reason = "the pointer hides that")]
unsafe impl<T: Sync> Sync for Part<T> {}

impl<T> Clone for Part<T> {
    fn clone(&self) -> Self {
        Self(self.0)
    }
}

impl Mapping {
    /// Creates memory that the users of the page may access. Its name becomes known with the next lease record.
    pub(super) fn create(page: &File) -> Result<(Self, MemoryId), Fault> {
        let mut id = [0; 16];
        getrandom::fill(&mut id).map_err(|error| Fault::Os { what: "getting random bytes", error: error.into() })?;
        let file = OpenOptions::new().read(true).write(true).create_new(true).mode(0o600).open(path(id));
        let file = file.map_err(Fault::os("creating its shared memory in /dev/shm"))?;
        let prepare = || {
            let users = page.metadata()?;
            file.write_all_at(&[0; SIZE], 0)?; // all of it, because a store fails where there is no space
            share_like(&file, &users)?;
            Self::new(&file)
        };
        let mapping = prepare().inspect_err(|_| remove(id));
        mapping.map(|mapping| (mapping, id)).map_err(Fault::os("filling its shared memory in /dev/shm"))
    }

    /// The memory of this name. `None`: this process does not see it, has no access, or does not know its format.
    pub(super) fn open(id: MemoryId) -> Result<Option<Self>, Fault> {
        let file = match OpenOptions::new().read(true).write(true).open(path(id)) {
            Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::PermissionDenied) => return Ok(None),
            file => file.map_err(Fault::os("opening its shared memory in /dev/shm"))?,
        };
        let mapping = Self::new(&file).map_err(Fault::os("mapping its shared memory in /dev/shm"))?;
        Ok(Some(mapping).filter(|mapping| mapping.format.load(Ordering::Relaxed) == FORMAT))
    }

    fn new(file: &File) -> io::Result<Self> {
        // On a disk the memory would outlive the machine, and repeat timestamps after a restart.
        if !is_in_memory(file)? {
            return Err(io::Error::other("/dev/shm is not in memory"));
        }
        if file.metadata()?.len() < SIZE as u64 {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        Ok(Self::at(MmapOptions::new().len(SIZE).map_raw(file)?))
    }

    fn at(memory: MmapRaw) -> Self {
        Self {
            format: part(&memory, 0),
            confirmed: part(&memory, 8),
            lead_us: part(&memory, 16),
            watch: part(&memory, 512),
            renewals: part(&memory, 24),
            calls: part(&memory, 28),
            writer: part(&memory, 32),
            lock: part(&memory, 36),
            state: part(&memory, 128),
            steering_slot: part(&memory, 256),
            _memory: Arc::new(memory),
        }
    }
}

fn part<T>(memory: &MmapRaw, at: usize) -> Part<T> {
    assert!(at.is_multiple_of(align_of::<T>()) && at + size_of::<T>() <= memory.len());
    Part(NonNull::new(memory.as_mut_ptr().wrapping_add(at).cast()).expect("a mapping has an address"))
}

fn path(id: MemoryId) -> PathBuf {
    PathBuf::from(format!("{DIRECTORY}/flocktime-{:032x}", u128::from_be_bytes(id)))
}

/// Removes the name of memory that no process will open again.
pub(super) fn remove(id: MemoryId) {
    let _already_gone = fs::remove_file(path(id));
}

impl<T> Deref for Part<T> {
    type Target = T;

    #[inline]
    #[allow(unsafe_code, reason = "memory that other processes write is reached through a pointer")]
    fn deref(&self) -> &T {
        // SAFETY: `Mapping` keeps the mapping, and `part` has checked place and alignment. A part consists of atomics, for which every
        // bit pattern is valid. Other processes change them with atomic operations only. If the file is truncated, the operating
        // system ends the process (SIGBUS), which is no matter of memory safety.
        unsafe { self.0.as_ref() }
    }
}

#[cfg(test)]
mod tests {
    use std::thread;

    use super::*;

    /// A renewal wakes a thread that waits for it. A thread that comes after the renewal does not wait.
    #[test]
    fn a_renewal_wakes() {
        let live = Mapping::at(MmapOptions::new().len(SIZE).map_anon().expect("memory").into());
        let before = live.renewals.so_far();
        thread::scope(|scope| {
            let waiting = scope.spawn(|| {
                while live.renewals.so_far() == before {
                    live.renewals.wait(before, Duration::from_mins(1));
                }
            });
            live.confirm(1, 7);
            waiting.join().expect("it was woken");
        });
        live.renewals.wait(before, Duration::from_mins(1));
        assert_eq!((live.confirmed(), live.state.leased()), (1, 7));
    }
}
