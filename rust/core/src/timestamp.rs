//! [`Timestamp`] is a totally ordered 128-bit integer.

use core::fmt;

use crate::error::InvalidTimestamp;
use crate::layout::{EPOCH_SHIFT, LOGICAL_SHIFT, MAX_LOGICAL, MAX_NODE, MAX_PHYSICAL, NODE_MASK, PHYSICAL_SHIFT};

/// A hybrid logical timestamp: epoch, physical microseconds, logical counter and node, as [`crate::layout`] describes.
///
/// Timestamps are compared as 128-bit integers. They are encoded in big-endian order, so `memcmp` and database indexes sort them
/// correctly. The text forms sort in the same order.
///
/// ```
/// use flocktime_core::Timestamp;
/// let earlier = Timestamp::new(1_000_000, 7, 0x2a, 0)?;
/// let later = Timestamp::new(1_000_001, 0, 0x01, 0)?;
/// assert!(earlier < later);
/// assert!(earlier.to_be_bytes() < later.to_be_bytes());
/// assert!(Timestamp::new(1 << 52, 0, 0, 0).is_err());
/// # Ok::<(), flocktime_core::InvalidTimestamp>(())
/// ```
// Align to 8 bytes instead of 16, for speed. With 16-byte alignment, the tag of a `Result` is also 16 bytes wide. The compiled
// code then writes that tag in two halves and reads it as a whole. This stalls the CPU for 8 ns, in a call that takes 50 ns.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(C, packed(8))]
pub struct Timestamp(u128);

impl Timestamp {
    /// The least timestamp.
    pub const MIN: Self = Self(0);
    /// The greatest timestamp. No clock adopts it, because it lies beyond [`crate::layout::HORIZON`].
    pub const MAX: Self = Self(u128::MAX);

    /// Checks the fields and makes a timestamp.
    ///
    /// # Errors
    ///
    /// [`InvalidTimestamp`] if a value is too large for its field. For example, `logical` must fit in 12 bits.
    pub fn new(physical_us: u64, logical: u16, node: u64, epoch: u16) -> Result<Self, InvalidTimestamp> {
        if physical_us > MAX_PHYSICAL {
            return Err(InvalidTimestamp::range("fields", "physical_us", MAX_PHYSICAL, None));
        }
        if logical > MAX_LOGICAL {
            return Err(InvalidTimestamp::range("fields", "logical", MAX_LOGICAL.into(), None));
        }
        if node > MAX_NODE {
            return Err(InvalidTimestamp::range("fields", "node", MAX_NODE, None));
        }
        Ok(Self::from_parts(physical_us, logical, node, epoch))
    }

    /// Creates a timestamp without validating the fields. Excess bits are truncated.
    #[inline]
    pub(crate) const fn from_parts(physical_us: u64, logical: u16, node: u64, epoch: u16) -> Self {
        Self(
            (epoch as u128) << EPOCH_SHIFT
                | ((physical_us & MAX_PHYSICAL) as u128) << PHYSICAL_SHIFT
                | ((logical & MAX_LOGICAL) as u128) << LOGICAL_SHIFT
                | (node & MAX_NODE) as u128,
        )
    }

    /// Microseconds since 1970-01-01 UTC, 52 bits.
    #[inline]
    pub const fn physical_us(self) -> u64 {
        (self.0 >> PHYSICAL_SHIFT) as u64 & MAX_PHYSICAL
    }

    /// The counter within a microsecond, 12 bits.
    #[inline]
    pub const fn logical(self) -> u16 {
        (self.0 >> LOGICAL_SHIFT) as u16 & MAX_LOGICAL
    }

    /// The node id of the clock that issued the timestamp, 48 bits.
    #[inline]
    pub const fn node(self) -> u64 {
        self.0 as u64 & MAX_NODE
    }

    /// The epoch, 16 bits. A timestamp is greater than all timestamps of lower epochs.
    #[inline]
    pub const fn epoch(self) -> u16 {
        (self.0 >> EPOCH_SHIFT) as u16
    }

    /// The 128 bits as an integer.
    #[inline]
    pub const fn to_u128(self) -> u128 {
        self.0
    }

    /// Converts an integer to a timestamp. Every `u128` is a valid timestamp.
    #[inline]
    pub const fn from_u128(value: u128) -> Self {
        Self(value)
    }

    /// The bytes in big-endian order, so that they sort like timestamps.
    #[inline]
    pub const fn to_be_bytes(self) -> [u8; 16] {
        self.0.to_be_bytes()
    }

    /// The inverse of [`Timestamp::to_be_bytes`].
    #[inline]
    pub const fn from_be_bytes(bytes: [u8; 16]) -> Self {
        Self(u128::from_be_bytes(bytes))
    }

    /// Returns the hash that both backends use. Two rounds of multiply and xor-shift make every input bit affect the low bits,
    /// which hash tables use as their index.
    #[inline]
    pub const fn mixed(self) -> u64 {
        let (high, low) = ((self.0 >> 64) as u64, self.0 as u64);
        let mixed = low ^ high.wrapping_mul(0x9E37_79B9_7F4A_7C15);
        let mixed = (mixed ^ (mixed >> 32)).wrapping_mul(0xD6E8_FEB8_6659_FD93);
        mixed ^ (mixed >> 32)
    }

    /// Returns the bits with the node id cleared. This leaves the fields that a clock advances: the epoch, the physical time and
    /// the counter.
    #[inline]
    pub(crate) const fn without_node(self) -> u128 {
        self.0 & !NODE_MASK
    }

    /// Returns a timestamp at `physical_us` with a logical counter of zero, and with this timestamp's epoch and node id.
    #[inline]
    pub(crate) const fn at(self, physical_us: u64) -> Self {
        const KEPT: u128 = !0 << EPOCH_SHIFT | NODE_MASK;
        Self(self.0 & KEPT | (physical_us as u128) << PHYSICAL_SHIFT)
    }

    #[inline]
    pub(crate) const fn with_node(self, node: u64) -> Self {
        Self(self.without_node() | (node & MAX_NODE) as u128)
    }
}

impl fmt::Debug for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "Timestamp(physical_us={}, logical={}, node=0x{:012x}, epoch={})",
            self.physical_us(),
            self.logical(),
            self.node(),
            self.epoch()
        )
    }
}
