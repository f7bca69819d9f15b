//! Migrates a page of 16,384 bytes, whose fourth block was the memory that its processes shared.
//!
//! The other three blocks have today's format, and their lease records are above all timestamps. So the migration only removes the
//! fourth block, in a single system call. If the process then dies before it has written a lease record, the next process takes the
//! modified file for a restored backup, and does not resume below the bound either.

use std::fs::File;

use super::block::SIZE;
use super::disk::taken;
use super::fault::Fault;

/// Bytes of a page with a fourth block.
pub(super) const UNMIGRATED_SIZE: u64 = 16384;

/// Removes the fourth block, if the file has one. Returns false if another process has locked the file.
///
/// The exclusive lock stays on `file`, so that the caller also creates the shared memory. Only the caller knows the file's previous
/// modification time, which reveals a restored backup.
pub(super) fn try_migrate(file: &File) -> Result<bool, Fault> {
    if file.metadata().map_err(Fault::os("reading its metadata"))?.len() != UNMIGRATED_SIZE {
        return Ok(true);
    }
    if !taken(file.try_lock()).map_err(Fault::os("locking"))? {
        return Ok(false);
    }
    file.set_len(SIZE).and_then(|()| file.sync_all()).map_err(Fault::os("removing its fourth block"))?;
    Ok(true)
}
