//! Host pages of 16,384 bytes, whose fourth block was their shared memory. `tests/compatibility` opens a recorded one.

use std::fs::{self, File, OpenOptions};
use std::os::unix::fs::FileExt;
use std::thread;
use std::time::Duration;

use crate::host_page_world::Host;
use flocktime_core::Timestamp;
use flocktime_os::host_page::{Fault, Found, HostPage, PageConfig};

const HOUR_US: u64 = 3_600_000_000;
const SIZE: u64 = 12288;
const EARLIER_BOOT: u128 = 7;

/// A host whose page has a fourth block from this boot id, and the last timestamp of that page. The OS clock has been set back since.
fn host_with_block_of(boot: u128) -> (Host, Timestamp) {
    let host = Host::now();
    let last = host.open().now().expect("a timestamp");
    host.lose_memory();
    let modified_us = host.changed_us();
    let mut block = [(boot >> 64) as u64, boot as u64, 1].map(u64::to_ne_bytes).concat();
    block.resize(4096, 0);
    page(&host).write_all_at(&block, SIZE).expect("it is written");
    host.touch(modified_us);
    host.pass_back(HOUR_US);
    (host, last)
}

fn page(host: &Host) -> File {
    OpenOptions::new().read(true).write(true).open(host.path()).expect("the page")
}

fn content(host: &Host) -> Vec<u8> {
    fs::read(host.path()).expect("the page")
}

fn this_boot() -> u128 {
    let text = fs::read_to_string("/proc/sys/kernel/random/boot_id").expect("the boot id");
    u128::from_str_radix(&text.trim().replace('-', ""), 16).expect("a UUID")
}

/// After a reboot, the page loses its fourth block, and continues at its bound with the same node id.
#[test]
fn a_block_of_an_earlier_boot_is_removed() {
    let (host, last) = host_with_block_of(EARLIER_BOOT);
    let next = host.open().now().expect("a timestamp");
    assert!(next > last && next.node() == last.node(), "{next} after {last}");
    assert!(next.physical_us() - last.physical_us() <= 3_100_000, "{next} after {last}");
    assert_eq!((host.found(), content(&host).len() as u64), (Found::Restarted, SIZE));
}

/// The migration needs no reboot.
#[test]
fn a_block_of_this_boot_is_removed() {
    let (host, last) = host_with_block_of(this_boot());
    let next = host.open().now().expect("a timestamp");
    assert!(next > last && next.node() == last.node(), "{next} after {last}");
    assert_eq!(content(&host).len() as u64, SIZE);
}

/// A process may die right after it has removed the block. The page then still continues after its timestamps.
#[test]
fn an_interrupted_migration_keeps_the_order() {
    let (host, last) = host_with_block_of(EARLIER_BOOT);
    page(&host).set_len(SIZE).expect("it is shorter");
    let next = host.open().now().expect("a timestamp");
    assert!(next > last && next.node() == last.node(), "{next} after {last}");
}

/// The migration does not hide that the file was restored from a backup: timestamps continue after the time of the restoration.
#[test]
fn a_restored_page_is_still_recognised() {
    let (host, last) = host_with_block_of(EARLIER_BOOT);
    let restored_us = last.physical_us() + HOUR_US;
    host.touch(restored_us);
    let next = host.open().now().expect("a timestamp");
    assert!(next.physical_us() > restored_us, "{next}");
    assert_eq!(host.found(), Found::Restored);
}

/// While another process has locked the file, for example to migrate it, the block is not removed.
#[test]
fn a_locked_file_is_not_migrated() {
    let (host, _) = host_with_block_of(EARLIER_BOOT);
    let (before, other) = (content(&host), page(&host));
    other.lock().expect("it is locked");
    let config = PageConfig { lock_timeout: Duration::from_millis(10), ..PageConfig::default() };
    assert!(matches!(HostPage::open(&host.path(), config).err(), Some(Fault::Unshared)));
    assert_eq!(content(&host), before);
}

/// Clocks that open the page at the same time are one clock afterwards.
#[test]
fn concurrent_migrations_lead_to_one_clock() {
    let (host, last) = host_with_block_of(EARLIER_BOOT);
    let mut all: Vec<Timestamp> = thread::scope(|scope| {
        let issue = || {
            let clock = host.open();
            (0..1000).map(|_| clock.now().expect("a timestamp")).collect::<Vec<_>>()
        };
        let threads: Vec<_> = (0..4).map(|_| scope.spawn(issue)).collect();
        threads.into_iter().flat_map(|thread| thread.join().expect("it ran")).collect()
    });
    all.sort_unstable();
    assert!(all[0] > last && all.windows(2).all(|pair| pair[0] < pair[1]), "no two are equal");
}
