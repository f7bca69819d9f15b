//! A host with a page: its wall clock is set by hand, and its disk fails on request.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use flocktime_core::{Clock, Config, ManualSource};
use flocktime_os::host_page::{Disk, Fault, Found, HostPage, OnExpiry, PageConfig, PageState, PageStatus};
use flocktime_os::random::{fresh_node, fresh_u64};

pub(crate) const RECORDS_AT: [usize; 2] = [4096, 8192];
/// Where a record names the shared memory.
const MEMORY_AT: usize = 68;

/// How the disk fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Failure {
    /// No space: nothing is written.
    Full,
    /// It writes, but cannot confirm it.
    Unsynced,
    /// It writes one half.
    Torn,
}

#[derive(Default)]
struct Faults {
    failure: Option<Failure>,
    /// How many writes still succeed, and how many bytes of the one after them. All later writes fail.
    tear: Option<(usize, usize)>,
    torn: bool,
}

struct FailingDisk {
    file: File,
    faults: Arc<Mutex<Faults>>,
}

impl Disk for FailingDisk {
    fn read(&self, at: u64, bytes: &mut [u8]) -> io::Result<()> {
        self.file.read_exact_at(bytes, at)
    }

    fn write(&self, at: u64, bytes: &[u8]) -> io::Result<()> {
        let mut faults = self.faults.lock().expect("no panic");
        match faults.tear {
            Some((0, lands)) => {
                (faults.tear, faults.torn) = (None, true);
                self.file.write_all_at(&bytes[..lands], at)?;
            }
            Some((before, lands)) => faults.tear = Some((before - 1, lands)),
            None => {}
        }
        if faults.torn {
            return Err(io::Error::from_raw_os_error(libc::EIO));
        }
        match faults.failure {
            Some(Failure::Full) => Err(io::Error::from_raw_os_error(libc::ENOSPC)),
            Some(Failure::Torn) => {
                self.file.write_all_at(&bytes[..bytes.len() / 2], at)?;
                Err(io::Error::from_raw_os_error(libc::EIO))
            }
            None | Some(Failure::Unsynced) => self.file.write_all_at(bytes, at),
        }
    }

    fn sync(&self) -> io::Result<()> {
        match self.faults.lock().expect("no panic").failure {
            Some(Failure::Unsynced) => Err(io::Error::from_raw_os_error(libc::EIO)),
            _ => self.file.sync_data(),
        }
    }
}

/// A temporary directory, removed when this is dropped. It is in memory if possible: these tests sync their files thousands of
/// times, and simulate the failures of the disk themselves.
pub(crate) struct Directory(PathBuf);

impl Directory {
    pub(crate) fn new() -> Self {
        let name = format!("flocktime-page-{:016x}", fresh_u64());
        let candidates = [PathBuf::from("/dev/shm"), std::env::temp_dir()].map(|parent| parent.join(&name));
        Self(candidates.into_iter().find(|path| fs::create_dir(path).is_ok()).expect("a directory"))
    }

    pub(crate) fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        for entry in fs::read_dir(&self.0).expect("the directory").flatten() {
            for path in memories(&entry.path()) {
                fs::remove_file(path).expect("it was there");
            }
        }
        fs::remove_dir_all(&self.0).expect("it was there");
    }
}

pub(crate) struct Host {
    directory: Arc<Directory>,
    source: ManualSource,
    faults: Arc<Mutex<Faults>>,
    /// The page that was opened latest.
    latest: Mutex<Option<Arc<HostPage>>>,
}

impl Host {
    pub(crate) fn new(wall_us: u64) -> Self {
        Self::in_directory(Arc::new(Directory::new()), wall_us)
    }

    pub(crate) fn in_directory(directory: Arc<Directory>, wall_us: u64) -> Self {
        let source = ManualSource::new(wall_us as i64).expect("a time");
        Self { directory, source, faults: Arc::default(), latest: Mutex::default() }
    }

    /// With the present time of the OS clock, which also dates files.
    pub(crate) fn now() -> Self {
        let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).expect("a time");
        Self::new(since.as_micros() as u64)
    }

    pub(crate) fn pass(&self, us: u64) {
        self.source.advance(us).expect("a time");
    }

    pub(crate) fn pass_back(&self, us: u64) {
        self.source.step_back(us).expect("a time");
    }

    /// Sets the file's time of modification.
    pub(crate) fn touch(&self, us: u64) {
        let file = OpenOptions::new().write(true).open(self.path()).expect("the page");
        file.set_modified(SystemTime::UNIX_EPOCH + Duration::from_micros(us)).expect("it is dated");
    }

    /// The file's time of modification.
    pub(crate) fn changed_us(&self) -> u64 {
        let modified = fs::metadata(self.path()).and_then(|file| file.modified()).expect("the page");
        modified.duration_since(SystemTime::UNIX_EPOCH).expect("a time").as_micros() as u64
    }

    pub(crate) fn directory(&self) -> &Path {
        &self.directory.0
    }

    pub(crate) fn path(&self) -> PathBuf {
        self.directory.0.join("page")
    }

    pub(crate) fn set_wall(&self, us: u64) {
        self.source.set(us as i64).expect("a time");
    }

    /// How all later writes of lease records fail; `None`: they succeed.
    pub(crate) fn fail(&self, failure: Option<Failure>) {
        self.faults.lock().expect("no panic").failure = failure;
    }

    /// The power fails after so many writes, when this part of the next one has reached the disk.
    pub(crate) fn tear_write(&self, before: usize, lands: usize) {
        self.faults.lock().expect("no panic").tear = Some((before, lands));
    }

    pub(crate) fn is_torn(&self) -> bool {
        self.faults.lock().expect("no panic").torn
    }

    fn page(&self, path: &Path) -> Result<Arc<HostPage>, Fault> {
        let mut config = PageConfig::default();
        if path.is_file() {
            let file = OpenOptions::new().read(true).write(true).open(path).expect("the file");
            config.disk = Some(Arc::new(FailingDisk { file, faults: Arc::clone(&self.faults) }));
        }
        HostPage::open(path, config)
    }

    fn clock(&self, path: &Path, policy: OnExpiry) -> Result<Clock<ManualSource>, Fault> {
        let page = self.page(path)?;
        *self.latest.lock().expect("no panic") = Some(Arc::clone(&page));
        let place = PageState::new(page, policy, || false);
        Ok(Clock::sharing(Arc::new(place), self.source.clone(), Config::new(fresh_node)))
    }

    /// A clock on the page.
    pub(crate) fn open(&self) -> Clock<ManualSource> {
        self.try_open().expect("it is opened")
    }

    pub(crate) fn try_open(&self) -> Result<Clock<ManualSource>, Fault> {
        self.clock(&self.path(), OnExpiry::Block)
    }

    /// The same with a policy, on the disk that fails on request, after a first timestamp.
    pub(crate) fn open_on(&self, policy: OnExpiry) -> Clock<ManualSource> {
        self.open().now().expect("a timestamp");
        self.close();
        self.clock(&self.path(), policy).expect("it is opened")
    }

    pub(crate) fn open_at(&self, path: &Path) -> Result<Clock<ManualSource>, Fault> {
        self.clock(path, OnExpiry::Block)
    }

    pub(crate) fn fault(&self) -> Fault {
        self.try_open().err().expect("it is refused")
    }

    /// Drops the page that was opened latest, and waits until its lease renewer has ended, which may be about to write. The clock
    /// on it must have been dropped before.
    pub(crate) fn close(&self) {
        let Some(page) = self.latest.lock().expect("no panic").take() else { return };
        let others = Arc::downgrade(&page);
        drop(page);
        let begun = Instant::now();
        while others.strong_count() > 0 {
            assert!(begun.elapsed() < Duration::from_secs(10), "the page is still in use");
            thread::yield_now();
        }
    }

    pub(crate) fn status(&self) -> PageStatus {
        self.latest.lock().expect("no panic").as_ref().expect("it is open").status()
    }

    pub(crate) fn found(&self) -> Found {
        self.status().found
    }

    /// Replaces the content of the file in place.
    pub(crate) fn overwrite(&self, bytes: &[u8]) {
        let file = OpenOptions::new().write(true).open(self.path()).expect("the page");
        file.write_all_at(bytes, 0).expect("it is written");
    }

    /// Leaves what a power failure leaves: the durable blocks.
    pub(crate) fn lose_memory(&self) {
        self.close();
        *self.faults.lock().expect("no panic") = Faults::default();
        for path in memories(&self.path()) {
            fs::remove_file(path).expect("it was there");
        }
    }

    /// Another program writes over the memory that the processes of the page share.
    pub(crate) fn overwrite_memory(&self, at: usize, bytes: &[u8]) {
        overwrite_memory(&self.path(), at, bytes);
    }
}

/// The files in memory that the lease records of a page name.
pub(crate) fn memories(page: &Path) -> Vec<PathBuf> {
    let Ok(bytes) = fs::read(page) else { return vec![] };
    let named = RECORDS_AT.iter().filter_map(|at| bytes.get(at + MEMORY_AT..)?.first_chunk());
    let mut paths: Vec<PathBuf> = named
        .map(|&id| PathBuf::from(format!("/dev/shm/flocktime-{:032x}", u128::from_be_bytes(id))))
        .filter(|path| path.is_file())
        .collect();
    paths.dedup();
    paths
}

pub(crate) fn overwrite_memory(page: &Path, at: usize, bytes: &[u8]) {
    for path in memories(page) {
        let file = OpenOptions::new().write(true).open(path).expect("the memory");
        file.write_all_at(bytes, at as u64).expect("it is written");
    }
}
