//! Converts timestamps to and from version 7 UUIDs (RFC 9562, section 5.7).
//!
//! The layout below gives each field's width in bits. The constant bits `0111` and `10` are the UUID's version and variant.
//!
//! ```text
//! unix_ts_ms 48 | 0111 | microseconds 10, logical 2 (high) | 10 | logical 10 (low), node 48, epoch 4
//! ```

use crate::Timestamp;
use crate::error::InvalidTimestamp;
use crate::layout::{MAX_NODE, MAX_PHYSICAL};

/// The largest epoch that fits the four spare bits.
const MAX_EPOCH: u16 = 15;

impl Timestamp {
    /// Returns the timestamp as the bits of a `UUIDv7`. Within one epoch, the UUIDs sort in the same order as the timestamps.
    ///
    /// # Errors
    ///
    /// [`InvalidTimestamp`] for an epoch above 15, which a UUID has no room for.
    pub fn to_uuid(self) -> Result<u128, InvalidTimestamp> {
        if self.epoch() > MAX_EPOCH {
            return Err(InvalidTimestamp::new("uuid", "epochs above 15 do not fit a UUID", None));
        }
        let (milliseconds, microseconds) = (self.physical_us() / 1000, self.physical_us() % 1000);
        let logical = u64::from(self.logical());
        let high = milliseconds << 16 | 7 << 12 | microseconds << 2 | logical >> 10;
        let low = 2 << 62 | (logical & 0x3FF) << 52 | self.node() << 4 | u64::from(self.epoch());
        Ok(u128::from(high) << 64 | u128::from(low))
    }

    /// The inverse of [`Timestamp::to_uuid`].
    ///
    /// # Errors
    ///
    /// [`InvalidTimestamp`] if the UUID has the wrong version or variant, or does not encode a valid timestamp. An epoch above
    /// `max_epoch` is also rejected, because another program's `UUIDv7` has random bits in the epoch field.
    pub fn from_uuid(bits: u128, max_epoch: u16) -> Result<Self, InvalidTimestamp> {
        let (high, low) = ((bits >> 64) as u64, bits as u64);
        let refuse = |reason: &'static str| Err(InvalidTimestamp::new("uuid", reason, None));
        if high >> 12 & 0xF != 7 {
            return refuse("must be of version 7");
        }
        if low >> 62 != 2 {
            return refuse("must be of the RFC 9562 variant");
        }
        let microseconds = high >> 2 & 0x3FF;
        if microseconds > 999 {
            return refuse("microseconds must be from 0 to 999");
        }
        let physical = (high >> 16) * 1000 + microseconds;
        if physical > MAX_PHYSICAL {
            return Err(InvalidTimestamp::range("uuid", "physical_us", MAX_PHYSICAL, None));
        }
        let epoch = (low & 0xF) as u16;
        if epoch > max_epoch {
            let reason = format!("epoch {epoch} is above max_epoch={max_epoch}, so another program may have made it");
            return Err(InvalidTimestamp::new("uuid", reason, None));
        }
        let logical = ((high & 3) << 10 | low >> 52 & 0x3FF) as u16;
        Ok(Self::from_parts(physical, logical, low >> 4 & MAX_NODE, epoch))
    }
}
