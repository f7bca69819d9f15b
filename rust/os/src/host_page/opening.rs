//! How a process opens a page, and creates its file if there is none.

use std::fs::{self, File, OpenOptions};
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use flocktime_core::fork;
use portable_atomic::AtomicU128;

use super::block::{BLOCK, FileIdentity, HEADER_AT, Header, MemoryId, Record, SIZE};
use super::disk::{Disk, PageFile, read_ledger};
use super::fault::Fault;
use super::lease::{Renewals, units};
use super::ledger::Ledger;
use super::live::{self, Mapping};
use super::migration::{UNMIGRATED_SIZE, try_migrate};
use super::platform::{self, FileExt, Locked, OpenOptionsExt};
use super::steering_slot::PageSteering;
use super::time_keeper::TimeKeeper;
use super::{Found, HostPage, WallClock, is_time_replaced, now_us};
use crate::random::fresh_node;
use crate::{kernel_clock, sys};

/// A process that may write to a page can damage it, so only the owner and its group have access.
const MODE: u32 = 0o660;
/// How much later than the end of a lease the processes of a page may have modified its file: file systems have coarse clocks.
const SLACK_US: u64 = 2_000_000;

/// How a page is opened.
pub struct PageConfig {
    /// How far ahead of the timestamps the durable bound is.
    pub lease: Duration,
    /// The OS clock, if the clocks on the page follow it, or the host's flock. `None`: they have another source.
    pub os_clock: Option<WallClock>,
    /// Confirms an OS clock that contradicts the page's time. By default this is the kernel's clock while a time service synchronises
    /// it.
    pub witness: WallClock,
    /// Whether a test moves the OS clock by hand. Its steps of up to an hour are then followed at once.
    pub is_simulated: bool,
    /// How long to wait for another process that is writing to the page.
    pub lock_timeout: Duration,
    /// Where to write lease records instead of the file. For tests.
    pub disk: Option<Arc<dyn Disk>>,
}

impl Default for PageConfig {
    /// A lease of three seconds, for clocks that do not follow the OS clock.
    fn default() -> Self {
        let witness = || {
            let clock = kernel_clock::read().filter(|clock| clock.is_synchronised)?;
            u64::try_from(clock.reading.wall_ns / 1000).ok()
        };
        Self {
            lease: Duration::from_secs(3),
            os_clock: None,
            witness: Box::new(witness),
            is_simulated: false,
            lock_timeout: Duration::from_secs(10),
            disk: None,
        }
    }
}

impl HostPage {
    /// Opens a page, or creates it.
    ///
    /// # Errors
    ///
    /// The file is not a usable page, or the operating system refuses.
    pub fn open(path: &Path, config: PageConfig) -> Result<Arc<Self>, Fault> {
        sys::watch_forks();
        if let Some(what) = platform::missing() {
            return Err(Fault::Unsupported { what });
        }
        if !AtomicU128::is_lock_free() {
            return Err(Fault::Unsupported { what: "a lock-free compare-and-swap of 128 bits" });
        }
        let (file, is_new) = open_or_create(path)?;
        let header = read_header(&file)?;
        // Before this process modifies it. Not the time of the last status change (ctime): a service that runs `chown -R` before each
        // start changes it.
        let modified = file.metadata().and_then(|about| about.modified());
        let modified = modified.map_err(Fault::os("reading its metadata"))?;
        let migrate = || Ok(try_migrate(&file)?.then_some(()));
        wait_for(config.lock_timeout, FILE_LOCK_PAUSE, migrate)?.ok_or(Fault::Unshared)?;
        let identity = FileIdentity::of(&file).map_err(Fault::os("reading its metadata"))?;
        let file = Arc::new(PageFile::new(file, path, identity).map_err(Fault::os("mapping it into memory"))?);
        let Shared { live, memory, is_new: is_replaced } = share_memory(&file, &header, config.lock_timeout)?;
        let keeper = TimeKeeper::new(live.clone(), config.witness, config.is_simulated);
        let mut page = Self {
            header,
            disk: config.disk.unwrap_or_else(|| file.clone()),
            file,
            steering: Arc::new(PageSteering::new(live.clone(), keeper)),
            live,
            memory,
            lease: units(config.lease.as_micros() as u64),
            os_clock: config.os_clock,
            found: if is_new { Found::Created } else { Found::Attached },
            damaged_record: None,
            renewer: AtomicU32::new(fork::generation()),
            renewals: Renewals::default(),
        };
        let begun = page.begin(is_replaced, modified, config.lock_timeout);
        if is_replaced {
            begun.inspect_err(|_| live::remove(memory))?;
            // If this fails, the memory must stay, because other processes may already be using it.
            page.announce_memory(config.lock_timeout)?;
        } else {
            begun?;
        }
        let page = Arc::new(page);
        page.start_renewer().map_err(Fault::os("starting a thread"))?;
        page.file.note_opened();
        Ok(page)
    }

    /// Begins the state of new or damaged memory, and renews the lease if it is due. Short-lived processes that open a page in use do
    /// not need to write each time.
    fn begin(&mut self, is_replaced: bool, modified: SystemTime, timeout: Duration) -> Result<(), Fault> {
        let read = || read_ledger(&*self.disk, self.header.id).map_err(Fault::os("reading"));
        let is_complete = read()?.damaged().is_none();
        if is_complete && self.live.state.genuine(self.header.node).is_some() && !self.is_due() {
            return Ok(());
        }
        let live = self.live.clone();
        let _lock = lock(&live, timeout)?;
        let ledger = read()?; // again, because another process may have been writing
        ledger.beginning().ok_or(Fault::Damaged { what: "both records of the lease" })?;
        if !ledger.can_continue() {
            return Err(Fault::Damaged { what: "sequence number of the lease" });
        }
        let restored = restored_at(modified, &ledger, self.lease);
        self.damaged_record = ledger.damaged();
        let is_lost = self.repair(&ledger, restored.unwrap_or(0));
        if is_lost && self.found == Found::Attached {
            self.found = match restored {
                Some(_) => Found::Restored,
                None if is_replaced => Found::Restarted,
                None => Found::Damaged,
            };
        }
        self.extend(0, is_replaced).map_err(Fault::os("writing the lease"))
    }

    /// Lets other processes find the new memory, which the latest lease record names by now.
    fn announce_memory(&self, timeout: Duration) -> Result<(), Fault> {
        let share = || self.file.try_share().map(|shared| shared.then_some(())).map_err(Fault::os("locking"));
        wait_for(timeout, FILE_LOCK_PAUSE, share)?.ok_or(Fault::Unshared)?;
        // The operating system first releases the claim. Before it grants the share, another process may have replaced the memory.
        let ledger = read_ledger(&*self.disk, self.header.id).map_err(Fault::os("reading"))?;
        if ledger.memory() == self.memory { Ok(()) } else { Err(Fault::Unshared) }
    }
}

/// The memory that the processes of a page share.
struct Shared {
    live: Mapping,
    memory: MemoryId,
    /// Whether this process has created it, and still has the exclusive right to do so.
    is_new: bool,
}

/// Finds the memory of the page, or creates it if no process uses the page. Two processes that issue timestamps in different memory
/// would repeat them. So a process that does not see the memory of the others, because it runs in another container, is refused.
fn share_memory(file: &PageFile, header: &Header, timeout: Duration) -> Result<Shared, Fault> {
    let find = || {
        let memory = read_ledger(file, header.id).map_err(Fault::os("reading"))?.memory();
        Ok(Mapping::open(memory)?.map(|live| Shared { live, memory, is_new: false }))
    };
    let attempt = || {
        if let Some(shared) = find()? {
            // Another process may have replaced the memory before this one had its share of the lock.
            let is_shared = file.try_share().map_err(Fault::os("locking"))?;
            return Ok(if is_shared { find()?.filter(|now| now.memory == shared.memory) } else { None });
        }
        if !file.try_claim().map_err(Fault::os("locking"))? || find()?.is_some() {
            return Ok(None);
        }
        let page = file.file().map_err(Fault::os("reading its metadata"))?;
        let (live, memory) = Mapping::create(page.ok_or(Fault::Copied)?)?;
        Ok(Some(Shared { live, memory, is_new: true }))
    };
    wait_for(timeout, FILE_LOCK_PAUSE, attempt)?.ok_or(Fault::Unshared)
}

/// Waits for the right to write to the durable blocks.
pub(super) fn lock(live: &Mapping, timeout: Duration) -> Result<Locked<'_>, Fault> {
    let attempt = || live.try_lock().map_err(Fault::os("locking"));
    wait_for(timeout, FIRST_PAUSE, attempt)?.ok_or_else(|| Fault::Busy { holder: live.writer.load(Ordering::Relaxed) })
}

const FIRST_PAUSE: Duration = Duration::from_millis(1);
/// The longest pause between attempts to lock the file. Another machine or container may hold that lock for good.
const FILE_LOCK_PAUSE: Duration = Duration::from_millis(25);

/// Repeats `attempt`, with growing pauses, until it returns a value. Returns `None` after the timeout.
fn wait_for<T>(
    timeout: Duration,
    longest_pause: Duration,
    attempt: impl Fn() -> Result<Option<T>, Fault>,
) -> Result<Option<T>, Fault> {
    let begun = Instant::now();
    loop {
        match attempt()? {
            None if begun.elapsed() <= timeout => {
                thread::sleep((begun.elapsed() / 2).clamp(FIRST_PAUSE, longest_pause));
            }
            done => return Ok(done),
        }
    }
}

/// Also returns whether it was created.
fn open_or_create(path: &Path) -> Result<(File, bool), Fault> {
    loop {
        match OpenOptions::new().read(true).write(true).open(path) {
            // A link to a missing file cannot be replaced.
            Err(error) if error.kind() == ErrorKind::NotFound && !path.is_symlink() => {}
            opened => return opened.map(|file| (file, false)).map_err(Fault::os("opening")),
        }
        let mut id = [0; 16];
        getrandom::fill(&mut id).map_err(|error| Fault::Os { what: "getting random bytes", error: error.into() })?;
        let (written_us, process) = (now_us(), std::process::id());
        let first = Record { page: id, sequence: 1, bound: 0, limit: 0, written_us, process, memory: [0; 16] };
        if let Some(file) = create(path, fresh_node(), first)? {
            return Ok((file, true));
        }
    }
}

/// Creates the file under a temporary name and then links it to its own, so that no process ever opens an incomplete page. `None`
/// if another process was faster.
fn create(path: &Path, node: u64, first: Record) -> Result<Option<File>, Fault> {
    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(format!(".{:032x}.new", u128::from_be_bytes(first.page)));
    let temporary = path.with_file_name(name);
    let created = write_all(&temporary, node, first).and_then(|file| match fs::hard_link(&temporary, path) {
        Ok(()) => sync_directory(path).map(|()| Some(file)),
        Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(None),
        Err(error) => Err(Fault::Os { what: "naming it", error }),
    });
    match fs::remove_file(&temporary) {
        Err(error) if created.is_ok() => Err(Fault::Os { what: "removing its temporary name", error }),
        _ => created,
    }
}

fn write_all(path: &Path, node: u64, first: Record) -> Result<File, Fault> {
    let file = OpenOptions::new().read(true).write(true).create_new(true).mode(MODE).open(path);
    let file = file.map_err(Fault::os("creating it"))?;
    let identity = FileIdentity::of(&file).map_err(Fault::os("reading its metadata"))?;
    let header = Header { id: first.page, node, file: identity, created_us: first.written_us };
    // All blocks, so that the file system has space for them from now on.
    let blocks = [header.to_block(), Record { sequence: 0, ..first }.to_block(), first.to_block()];
    file.write_all_at(blocks.as_flattened(), HEADER_AT)
        .and_then(|()| file.sync_all())
        .map_err(Fault::os("writing it"))?;
    Ok(file)
}

fn sync_directory(path: &Path) -> Result<(), Fault> {
    let directory = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    File::open(directory).and_then(|directory| directory.sync_all()).map_err(Fault::os("syncing its directory"))
}

fn read_header(file: &File) -> Result<Header, Fault> {
    let metadata = file.metadata().map_err(Fault::os("reading its metadata"))?;
    if !metadata.is_file() {
        return Err(Fault::Foreign);
    }
    let (size, mut block) = (metadata.len(), [0; BLOCK]);
    file.read_exact_at(&mut block[..size.min(BLOCK as u64) as usize], HEADER_AT).map_err(Fault::os("reading"))?;
    let header = match Header::from_block(&block) {
        // These come before the size: only a truncated page of this version is refused for that.
        Err(fault @ (Fault::Foreign | Fault::Version { .. })) if size > 0 => return Err(fault),
        _ if size != SIZE && size != UNMIGRATED_SIZE => return Err(Fault::Size { found: size }),
        header => header?,
    };
    if header.belongs_to(file).map_err(Fault::os("reading its metadata"))? { Ok(header) } else { Err(Fault::Copied) }
}

/// One lease after the file was modified, as an upper half, if a restored backup has modified it. The processes of the page
/// cannot have modified it that late: they renew the lease before it ends, and record the time.
fn restored_at(modified: SystemTime, ledger: &Ledger, lease: u64) -> Option<u64> {
    if is_time_replaced(SLACK_US) {
        return None; // the kernel dates files
    }
    let modified = modified.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    let modified = units(u64::try_from(modified.as_micros()).unwrap_or(u64::MAX));
    let (latest, (written_us, their_lease)) = ledger.latest().zip(ledger.written())?;
    let ended = units(written_us).saturating_add(their_lease.max(lease)).saturating_add(units(SLACK_US));
    let epoch = latest.bound >> 48 << 48;
    (modified > ended).then(|| epoch.saturating_add(modified).saturating_add(lease))
}
