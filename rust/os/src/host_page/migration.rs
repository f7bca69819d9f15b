//! Migrates a page of 16,384 bytes, whose fourth block was the memory that its processes shared.
//!
//! The other three blocks have today's format, and their lease records are above all timestamps. So the migration only removes the
//! fourth block, in a single system call. If the process then dies before it has written a lease record, the next process takes the
//! modified file for a restored backup, and does not resume below the bound either.

use std::fs::{self, File};
use std::io::ErrorKind;

use super::block::SIZE;
use super::disk::taken;
use super::fault::Fault;
use super::platform::FileExt;

/// Bytes of a page with a fourth block.
pub(super) const UNMIGRATED_SIZE: u64 = 16384;

/// Removes the fourth block, if the file has one. Returns false if another process has locked the file.
///
/// The exclusive lock stays on `file`, so that the caller also creates the shared memory. Only the caller knows the file's previous
/// modification time, which reveals a restored backup.
pub(super) fn try_migrate(file: &File) -> Result<bool, Fault> {
    if !has_unused_block(file)? {
        return Ok(true);
    }
    if !taken(file.try_lock()).map_err(Fault::os("locking"))? {
        return Ok(false);
    }
    // Check again, because a process of 0.14.0 may have begun to use the block. It writes the boot id under the same lock.
    if has_unused_block(file)? {
        file.set_len(SIZE).and_then(|()| file.sync_all()).map_err(Fault::os("removing its fourth block"))?;
    }
    Ok(true)
}

/// Whether the file has a fourth block from an earlier boot. The block begins with the boot id.
///
/// Fails if the block may be from this boot. A process of 0.14.0 holds no lock while it uses the block, so nothing shows that the block
/// is free. That process would end with SIGBUS if the block were removed.
fn has_unused_block(file: &File) -> Result<bool, Fault> {
    let mut words = [[0; 8]; 2];
    match file.read_exact_at(words.as_flattened_mut(), SIZE) {
        Err(error) if error.kind() == ErrorKind::UnexpectedEof => return Ok(false),
        read => read.map_err(Fault::os("reading"))?,
    }
    let [upper, lower] = words.map(u64::from_ne_bytes);
    let written = (u128::from(upper) << 64) | u128::from(lower);
    match boot_id() {
        Some(present) if present != written => Ok(true),
        _ => Err(Fault::Unmigrated),
    }
}

/// The id of this boot. `None` if `/proc` does not tell.
fn boot_id() -> Option<u128> {
    let text = fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?;
    u128::from_str_radix(&text.trim().replace('-', ""), 16).ok()
}
