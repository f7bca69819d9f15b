//! The file of a host page.
//!
//! - Opening a file returns a page or a `Fault`. After a `Fault`, the header and the lease records are unchanged.
//! - A page that opens reports its status, and issues rising timestamps or returns a `ClockError`.
//! - If the page's shared memory is gone, no timestamp is below the bound of the latest lease record.
//!
//! An input has a byte of flags, the first [`FIELDS`] bytes of each durable block, and optionally the shared memory.
//! Unless a flag prevents it, the blocks get valid digests and the identity of their file, so that their fields are reached.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, UNIX_EPOCH};

use flocktime_core::{Clock, Config, ManualSource, SteeredSource, upper_half};
use flocktime_os::host_page::{Found, HostPage, OnExpiry, PageConfig, PageState};
use sha2::{Digest, Sha256};

// `docs/development/host-page-format.md` specifies the sizes and the offsets in this file.
const BLOCK: usize = 4096;
const DIGEST_AT: usize = BLOCK - 32;
const DURABLE: usize = 3 * BLOCK;
const FIELDS: usize = 96;

// The flags. Each of the three lowest bits leaves one block without its digest.
const IS_COPY: u8 = 1 << 3;
const IS_TRUNCATED: u8 = 1 << 4;
const HAS_FOURTH_BLOCK: u8 = 1 << 5;

const NOW_US: u64 = 1_795_399_074_000_000;

pub(crate) fn check(input: &[u8]) {
    let Some((&flags, fields)) = input.split_first() else { return };
    // A file in memory makes `fsync` fast.
    let path = PathBuf::from(format!("/dev/shm/fuzzed-page-{}", std::process::id()));
    let mut file = File::create(&path).expect("/dev/shm is writable");
    let (durable, memory) = fields.split_at(fields.len().min(3 * FIELDS));
    let memory_id = next_memory_id();
    let bytes = page_bytes(flags, durable, memory_id, &file).expect("the file has metadata");
    file.write_all(&bytes).expect("/dev/shm has space");
    let memory_path = format!("/dev/shm/flocktime-{memory_id:032x}");
    if !memory.is_empty() {
        fs::write(&memory_path, memory_bytes(memory)).expect("/dev/shm has space");
    }

    let config = PageConfig {
        // A call waits for up to half a lease if the lease cannot be extended.
        lease: Duration::from_millis(10),
        lock_timeout: Duration::from_millis(10),
        os_clock: Some(Box::new(|| Some(NOW_US))),
        witness: Box::new(|| None),
        ..PageConfig::default()
    };
    let opened = HostPage::open(&path, config);
    let after = fs::read(&path).expect("the file still exists");
    // A page whose file was removed also removes the shared memory that it has created.
    fs::remove_file(&path).expect("the file still exists");
    if !memory.is_empty() {
        fs::remove_file(&memory_path).expect("the memory still exists");
    }
    match opened {
        Ok(page) => check_timestamps(&page, latest_bound(&bytes)),
        Err(fault) => {
            let durable = ..bytes.len().min(DURABLE);
            assert!(after[durable] == bytes[durable], "the file was changed before {fault:?}");
        }
    }
}

fn check_timestamps(page: &Arc<HostPage>, bound: u64) {
    let is_memory_gone = page.status().found != Found::Attached;
    let os_clock = ManualSource::new(NOW_US as i64).expect("a valid time");
    let source = SteeredSource::new(os_clock, Arc::clone(page.steering()));
    let state = Arc::new(PageState::new(Arc::clone(page), OnExpiry::Error, || false));
    let clock = Clock::sharing(state, source, Config::new(|| 1));
    let issued: Vec<_> = (0..3).filter_map(|_| clock.now().ok()).collect();
    assert!(issued.is_sorted_by(|earlier, later| earlier < later), "{issued:?}");
    if is_memory_gone {
        assert!(issued.iter().all(|&timestamp| upper_half(timestamp) >= bound), "{issued:?} is below {bound:#x}");
    }
}

/// Returns the bound of the valid lease record with the highest sequence number.
fn latest_bound(page: &[u8]) -> u64 {
    let number = |record: &[u8], at: usize| u64::from_be_bytes(*record[at..].first_chunk().expect("eight bytes"));
    let is_valid = |record: &&[u8]| {
        let is_of_page = record.starts_with(b"flocktime lease\n") && record[16..32] == page[24..40];
        is_of_page && record[DIGEST_AT..] == Sha256::digest(&record[..DIGEST_AT])[..]
    };
    let records = page[BLOCK..DURABLE].chunks(BLOCK).filter(is_valid);
    number(records.max_by_key(|record| number(record, 32)).expect("a page needs a valid record"), 40)
}

/// Returns an id that no other input has, so that an input never opens the shared memory of another page.
fn next_memory_id() -> u128 {
    static INPUTS: AtomicU64 = AtomicU64::new(0);
    (u128::from(std::process::id()) << 64) | u128::from(INPUTS.fetch_add(1, Ordering::Relaxed))
}

fn page_bytes(flags: u8, durable: &[u8], memory_id: u128, file: &File) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; DURABLE];
    for (block, fields) in bytes.chunks_mut(BLOCK).zip(durable.chunks(FIELDS)) {
        block[..fields.len()].copy_from_slice(fields);
    }
    for record in bytes[BLOCK..].chunks_mut(BLOCK) {
        record[68..84].copy_from_slice(&memory_id.to_be_bytes());
    }
    if flags & IS_COPY == 0 {
        bytes[48..64].copy_from_slice(&identity(file)?);
    }
    for (number, block) in bytes.chunks_mut(BLOCK).enumerate() {
        if flags >> number & 1 == 0 {
            let digest = Sha256::digest(&block[..DIGEST_AT]);
            block[DIGEST_AT..].copy_from_slice(&digest);
        }
    }
    if flags & HAS_FOURTH_BLOCK != 0 {
        bytes.resize(DURABLE + BLOCK, 0);
    }
    if flags & IS_TRUNCATED != 0 {
        bytes.truncate(durable.len());
    }
    Ok(bytes)
}

fn memory_bytes(fields: &[u8]) -> Vec<u8> {
    let mut bytes = fields.to_vec();
    bytes.resize(BLOCK, 0);
    // The other steering record keeps its checksum, so it is normally damaged.
    seal_steering_record(&mut bytes[264..][..120]);
    bytes
}

fn seal_steering_record(record: &mut [u8]) {
    let (checksum, words) = record.as_chunks_mut().0.split_last_mut().expect("a record has 15 words");
    let mut sum = u64::from_be_bytes(*b"flocktim");
    for word in words {
        sum = (sum.rotate_left(5) ^ u64::from_ne_bytes(*word)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    }
    *checksum = sum.to_ne_bytes();
}

/// The inode and the time of birth, as a header contains them.
fn identity(file: &File) -> io::Result<Vec<u8>> {
    let metadata = file.metadata()?;
    let born = metadata.created().ok().and_then(|born| born.duration_since(UNIX_EPOCH).ok());
    Ok([metadata.ino(), born.unwrap_or_default().as_nanos() as u64].map(u64::to_be_bytes).concat())
}
