//! [`Fault`]: why a page cannot be used.

use std::io;

/// Why a page cannot be used. It was not changed.
#[derive(Debug)]
#[allow(missing_docs, reason = "each variant names its fields")]
pub enum Fault {
    /// The operating system refuses the operation `what`.
    Os { what: &'static str, error: io::Error },
    /// The file has `found` bytes, which is not the size of a page.
    Size { found: u64 },
    /// The file is not a page.
    Foreign,
    /// The page was written by a later version of flocktime. `found` is the major version of its format.
    Version { found: u16 },
    /// The checksum of the part `what` is wrong.
    Damaged { what: &'static str },
    /// The file is a copy of the page, or was restored from a backup.
    Copied,
    /// Another process kept the page locked for longer than the timeout. The process `holder` renewed the lease last.
    Busy { holder: u32 },
    /// Other processes use the page, and this one does not see the memory that they share.
    Unshared,
    /// Another flock member, in the process `holder`, publishes on the page.
    Taken { holder: u32 },
    /// This machine cannot use the page, because it lacks `what`.
    Unsupported { what: &'static str },
}

impl Fault {
    pub(super) const fn os(what: &'static str) -> impl FnOnce(io::Error) -> Self {
        move |error| Self::Os { what, error }
    }
}
