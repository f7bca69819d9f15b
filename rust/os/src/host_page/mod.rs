//! The host page: one clock for all processes of a host, in a file that they share.
//!
//! Processes advance one 128-bit word in shared memory by compare-and-swap. A bound above all timestamps, the *lease*, is made
//! durable ahead of them, so that a start after a crash of the machine can begin there. As long as the machine runs, a start
//! continues from the word in memory, however the earlier processes ended. `docs/development/host-page-format.md` specifies the durable blocks in the
//! file (`block`, `ledger`, `disk`) and the live state in memory (`live`, `steering_slot`).

#[cfg(any(target_os = "linux", target_os = "android"))]
mod access;
mod block;
mod disk;
mod fault;
mod judgement;
mod lease;
mod ledger;
mod live;
mod migration;
mod opening;
mod page_state;
mod page_time;
#[cfg_attr(not(any(target_os = "linux", target_os = "android")), path = "other_platforms.rs")]
mod platform;
mod publisher_role;
#[cfg(any(target_os = "linux", target_os = "android"))]
mod robust_lock;
mod steering_slot;
mod time_keeper;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::SystemTime;

use flocktime_core::{LEASE_UNIT_US, OsSource, TimeSource, Timestamp, lowest};

pub use disk::Disk;
pub use fault::Fault;
pub use opening::PageConfig;
pub use page_state::{OnExpiry, PageState};
pub use page_time::Verdict;
pub use publisher_role::{PublisherRole, Replaced};
pub use steering_slot::{Following, PageSteering};
pub use time_keeper::Notice;

use block::{Header, MemoryId};
use disk::PageFile;
use lease::Renewals;
use live::Mapping;
use platform::MetadataExt;

/// A page that this process has open.
///
/// Any thread may call any method at any time. Other processes may use the page before, after and at the same time.
///
/// # Forks
///
/// A forked child shares the page: its clocks advance the same word. Its lease renewer starts with its first timestamp.
pub struct HostPage {
    header: Header,
    file: Arc<PageFile>,
    /// Stores the lease records. It is `file`, except in tests.
    disk: Arc<dyn Disk>,
    live: Mapping,
    memory: MemoryId,
    /// The length of the lease, in the unit of upper halves.
    lease: u64,
    os_clock: Option<WallClock>,
    steering: Arc<PageSteering>,
    found: Found,
    damaged_record: Option<usize>,
    /// The fork generation whose lease renewer was started.
    renewer: AtomicU32,
    renewals: Renewals,
}

/// A wall clock, microseconds since 1970; `None` if it shows no time.
pub type WallClock = Box<dyn Fn() -> Option<u64> + Send + Sync>;

/// How a process found the page when it opened it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Found {
    /// There was none, and it was created.
    Created,
    /// The live state is valid: timestamps continue from the latest one.
    Attached,
    /// Its shared memory is gone, because the machine has restarted: timestamps continue from the bound.
    Restarted,
    /// The live state is damaged: timestamps continue from the bound.
    Damaged,
    /// Another program has modified the file, for example by restoring a backup: timestamps continue from the time of that
    /// change, or from the bound if that is later.
    Restored,
}

/// A snapshot of a page. Other processes may change the page at the same time. `python/flocktime/_common/stats.py` says what the
/// fields without a description here mean.
#[derive(Clone, Debug)]
#[allow(missing_docs, reason = "see above")]
pub struct PageStatus {
    pub path: PathBuf,
    pub id: [u8; 16],
    pub node: u64,
    pub found: Found,
    pub damaged_record: Option<usize>,
    /// The latest timestamp of all processes.
    pub latest: Timestamp,
    pub leased_until: Timestamp,
    pub lease_us: u64,
    pub sequence: u64,
    pub writer: u32,
    pub renewals: u64,
    pub failures: u64,
    /// The error number of this process's latest attempt; zero if it succeeded.
    pub errno: i32,
    pub following: Following,
    /// The age of the flock's line, nanoseconds, if clocks follow one.
    pub guidance_age_ns: Option<u64>,
    /// The present error bound of the flock's time against UTC, if one is known.
    pub error_ns: Option<u64>,
    /// The process of the flock member that published last.
    pub publisher: Option<u32>,
    /// How often this process has found a damaged steering record.
    pub damaged_steering: u64,
}

impl HostPage {
    /// The file that it was opened by.
    pub fn path(&self) -> &Path {
        &self.file.path
    }

    /// The time of the host's flock, for a [`SteeredSource`](flocktime_core::SteeredSource).
    pub fn steering(&self) -> &Arc<PageSteering> {
        &self.steering
    }

    /// A snapshot.
    pub fn status(&self) -> PageStatus {
        let live = &self.live;
        let is_page_time = self.watch().is_some_and(|(verdict, _)| verdict.is_page_time());
        let slot = live.steering_slot.read();
        let raw_ns = OsSource.raw_ns();
        let followed = slot.record.filter(|record| record.is_followed(raw_ns) && !record.left);
        let refuses = slot.record.is_some_and(|record| record.guidance.refuse);
        PageStatus {
            path: self.path().to_owned(),
            id: self.header.id,
            node: self.header.node,
            found: self.found,
            damaged_record: self.damaged_record,
            latest: live.state.latest(),
            leased_until: lowest(live.state.leased(), self.header.node),
            lease_us: self.lease * LEASE_UNIT_US,
            sequence: live.confirmed(),
            writer: live.writer.load(Ordering::Relaxed),
            renewals: self.renewals.done.load(Ordering::Relaxed),
            failures: self.renewals.failed.load(Ordering::Acquire),
            errno: self.renewals.errno.load(Ordering::Relaxed),
            following: match slot.record.map(|record| record.following(raw_ns)) {
                None | Some(Following::Detached) if is_page_time => Following::PageTime,
                Some(Following::Waiting) if is_page_time && !refuses => Following::PageTime,
                None if slot.damaged => Following::Detached,
                None => Following::NoMember,
                Some(following) => following,
            },
            guidance_age_ns: followed.map(|record| raw_ns.saturating_sub(record.steered_ns)),
            error_ns: followed.and_then(|record| record.guidance.bound_at(raw_ns)).map(|bound| bound.error_ns),
            publisher: slot.record.map(|record| record.process),
            damaged_steering: self.steering.damaged.load(Ordering::Relaxed),
        }
    }
}

impl Drop for HostPage {
    /// Wakes the lease renewer, which then ends. If the page was removed, no process will open its memory again.
    fn drop(&mut self) {
        self.live.calls.announce();
        if let Ok(Some(file)) = self.file.file()
            && file.metadata().is_ok_and(|file| file.nlink() == 0)
        {
            live::remove(self.memory);
        }
    }
}

/// The OS clock, microseconds since 1970. File systems date files by it as well, unless a tool replaces it in this process.
fn now_us() -> u64 {
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    since.map_or(0, |since| u64::try_from(since.as_micros()).unwrap_or(u64::MAX))
}

/// Whether a tool such as libfaketime shows this process a time that differs from the kernel's by more than this.
fn is_time_replaced(by_us: u64) -> bool {
    // Not if the clock is set between two of these readings.
    let (before, shown_us, after) = (crate::sys::kernel_wall_us(), now_us(), crate::sys::kernel_wall_us());
    before.zip(after).is_some_and(|(before_us, after_us)| {
        let (first_us, last_us) = (before_us.min(after_us), before_us.max(after_us));
        shown_us + by_us < first_us || shown_us > last_us + by_us
    })
}
