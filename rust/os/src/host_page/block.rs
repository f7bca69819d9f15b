//! The durable blocks of a page: a header, and two records of the lease. `docs/development/host-page-format.md` specifies them.

use std::fs::File;
use std::io;
use std::time::UNIX_EPOCH;

use flocktime_core::layout::MAX_NODE;
use sha2::{Digest, Sha256};

use super::fault::Fault;
use super::platform::{self, MetadataExt};

/// Bytes of a block. No two blocks share a sector, so a torn write damages one of them at most.
pub(super) const BLOCK: usize = 4096;
pub(super) const HEADER_AT: u64 = 0;
pub(super) const RECORDS_AT: [u64; 2] = [4096, 8192];
/// Bytes of a page.
pub(super) const SIZE: u64 = 12288;

const DIGEST: usize = 32;
const PAGE_MAGIC: &[u8; 16] = b"flocktime page\r\n";
const RECORD_MAGIC: &[u8; 16] = b"flocktime lease\n";
const MAJOR: u16 = 1;
const MINOR: u16 = 1;
/// How far the birth time of a page may be from the time of creation in its header, microseconds.
const CREATION_US: u64 = 2_000_000;

pub(super) type Block = [u8; BLOCK];

/// Identifies a file. A copy has another identity, whatever its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FileIdentity {
    inode: u64,
    /// Time of birth, nanoseconds since 1970; zero where the file system or the C library does not report it.
    born_ns: u64,
}

impl FileIdentity {
    pub(super) fn of(file: &File) -> io::Result<Self> {
        let metadata = file.metadata()?;
        let born = metadata.created().ok().and_then(|born| born.duration_since(UNIX_EPOCH).ok());
        let born_ns = born.map_or(0, |born| u64::try_from(born.as_nanos()).unwrap_or(0));
        Ok(Self { inode: metadata.ino(), born_ns })
    }
}

/// Written once, when the page is created.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Header {
    pub(super) id: [u8; 16],
    pub(super) node: u64,
    pub(super) file: FileIdentity,
    pub(super) created_us: u64,
}

impl Header {
    /// Whether this header was written into `file`, and not copied there.
    ///
    /// With musl, [`FileIdentity`] has no birth time, so this process or the page's creator may lack it. The kernel is asked then.
    /// The inode alone proves little: a new volume gives its first file the same number, and a restored file often gets its old one.
    pub(super) fn belongs_to(&self, file: &File) -> io::Result<bool> {
        let found = FileIdentity::of(file)?;
        if found == self.file {
            return Ok(true);
        }
        let is_original = |born_ns: u64| match self.file.born_ns {
            0 => (born_ns / 1000).abs_diff(self.created_us) <= CREATION_US,
            written_ns => born_ns == written_ns,
        };
        Ok(found.inode == self.file.inode && platform::born_ns(file).is_some_and(is_original))
    }

    pub(super) fn to_block(self) -> Block {
        let version = [MAJOR, MINOR].map(u16::to_be_bytes);
        let numbers = [self.node, self.file.inode, self.file.born_ns, self.created_us].map(u64::to_be_bytes);
        sealed(&[PAGE_MAGIC, version.as_flattened(), &(BLOCK as u32).to_be_bytes(), &self.id, numbers.as_flattened()])
    }

    pub(super) fn from_block(block: &Block) -> Result<Self, Fault> {
        if !block.starts_with(PAGE_MAGIC) {
            return Err(Fault::Foreign);
        }
        if !is_genuine(block) {
            return Err(Fault::Damaged { what: "header" });
        }
        let major = u16::from_be_bytes(field(block, 16));
        if major != MAJOR {
            return Err(Fault::Version { found: major });
        }
        let (size, id) = (u32::from_be_bytes(field(block, 20)), field(block, 24));
        let [node, inode, born_ns, created_us] = [40, 48, 56, 64].map(|at| u64::from_be_bytes(field(block, at)));
        if size as usize != BLOCK || node > MAX_NODE {
            return Err(Fault::Damaged { what: "header" });
        }
        Ok(Self { id, node, file: FileIdentity { inode, born_ns }, created_us })
    }
}

/// A lease record. Bounds are upper halves: see [`flocktime_core::SharedState`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Record {
    /// The id of the page that it belongs to.
    pub(super) page: [u8; 16],
    /// One more than that of the previous record.
    pub(super) sequence: u64,
    /// Every timestamp ever issued is below this.
    pub(super) bound: u64,
    /// The bound of the next record is not above this. It matters if that record cannot be read.
    pub(super) limit: u64,
    /// When it was written, by the OS clock, microseconds since 1970. A file that was modified much later has been restored.
    pub(super) written_us: u64,
    /// The process that wrote it; informative.
    pub(super) process: u32,
    /// The memory that the processes of the page shared at that time; zeros: none.
    pub(super) memory: MemoryId,
}

/// Names the shared memory of a page.
pub(super) type MemoryId = [u8; 16];

impl Record {
    pub(super) fn to_block(self) -> Block {
        let numbers = [self.sequence, self.bound, self.limit, self.written_us].map(u64::to_be_bytes);
        sealed(&[RECORD_MAGIC, &self.page, numbers.as_flattened(), &self.process.to_be_bytes(), &self.memory])
    }

    /// `None` if the block is torn, damaged, or belongs to another page.
    pub(super) fn from_block(block: &Block, page: [u8; 16]) -> Option<Self> {
        let ours = block.starts_with(RECORD_MAGIC) && field(block, 16) == page && is_genuine(block);
        let [sequence, bound, limit, written_us] = [32, 40, 48, 56].map(|at| u64::from_be_bytes(field(block, at)));
        let (process, memory) = (u32::from_be_bytes(field(block, 64)), field(block, 68));
        ours.then_some(Self { page, sequence, bound, limit, written_us, process, memory })
    }
}

/// The last bytes of a block: the digest of all others.
fn digest(block: &Block) -> [u8; DIGEST] {
    Sha256::digest(&block[..BLOCK - DIGEST]).into()
}

fn is_genuine(block: &Block) -> bool {
    block[BLOCK - DIGEST..] == digest(block)
}

/// The field at this offset of `docs/development/host-page-format.md`.
fn field<const N: usize>(block: &Block, at: usize) -> [u8; N] {
    std::array::from_fn(|place| block[at + place])
}

/// A block with these fields, then zeros, and the digest.
fn sealed(fields: &[&[u8]]) -> Block {
    let (mut block, fields) = ([0; BLOCK], fields.concat());
    block[..fields.len()].copy_from_slice(&fields);
    let sum = digest(&block);
    block[BLOCK - DIGEST..].copy_from_slice(&sum);
    block
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use super::*;

    /// A header that was written with musl has no birth time. It belongs to a file that was born when it was created, and not to a
    /// later one with the same inode number.
    #[test]
    fn a_header_without_a_birth_time_tells_its_file_from_a_copy() {
        let file = File::open(std::env::current_exe().unwrap()).unwrap();
        let FileIdentity { inode, born_ns } = FileIdentity::of(&file).unwrap();
        let header = |created_us| Header { id: [0; 16], node: 1, file: FileIdentity { inode, born_ns: 0 }, created_us };
        assert!(header(born_ns / 1000).belongs_to(&file).unwrap());
        if born_ns != 0 {
            assert_eq!(platform::born_ns(&file), Some(born_ns));
            assert!(!header(born_ns / 1000 - 2 * CREATION_US).belongs_to(&file).unwrap());
        }
    }
}
