//! The keys that sign packets.
//!
//! A packet ends with its signature, called the *tag*. The tag is the HMAC-SHA-256 (RFC 2104, FIPS 198-1) of all preceding bytes,
//! truncated to the first 128 bits (NIST SP 800-107). It proves that a holder of the key wrote these bytes, but not when or for
//! which receiver. Replays are detected separately, by the [`ReplayWindow`](crate::replay_window::ReplayWindow) and by the echoed
//! nonces.

use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;

use crate::packet::{Frame, KEY_ID_AT, MAX_SIZE, Packet, Refusal, SIZE, TAG_SIZE};

/// The largest number of keys in a keyring.
pub const MAX_KEYS: usize = 16;
/// The shortest secret, bytes.
pub const MIN_SECRET: usize = 16;
/// The maximum length of a secret, in bytes. This is one block of SHA-256, because HMAC would reduce a longer secret to its hash.
pub const MAX_SECRET: usize = 64;

/// The keys of a member. The member signs with the first key, and accepts packets that are signed with any of the keys. The
/// default keyring is empty, so it signs nothing and accepts only unsigned packets. `Debug` hides the secrets. The secrets are
/// not wiped from memory on drop.
///
/// To rotate a key without interruption, first add the new key on every member. Then make every member sign with the new key.
/// Finally, remove the old key.
#[derive(Clone, Debug, Default)]
pub struct Keyring {
    /// Each key id, with a MAC that is already initialised with the secret. The MAC is cloned for each packet.
    keys: Vec<(u16, Hmac<Sha256>)>,
}

impl Keyring {
    /// Creates a keyring from pairs of id and secret. The secrets should be random. Returns `None` for more than [`MAX_KEYS`]
    /// keys, a duplicate id, id 0, or a secret shorter than [`MIN_SECRET`] or longer than [`MAX_SECRET`].
    pub fn new(keys: &[(u16, impl AsRef<[u8]>)]) -> Option<Self> {
        let mut ring = Self::default();
        for (id, secret) in keys {
            let is_valid = *id != 0 && (MIN_SECRET..=MAX_SECRET).contains(&secret.as_ref().len());
            if !is_valid || ring.keys.len() == MAX_KEYS || ring.keys.iter().any(|(other, _)| other == id) {
                return None;
            }
            ring.keys.push((*id, mac(secret.as_ref())));
        }
        Some(ring)
    }

    /// Signs an encoded packet in place by writing the key id and the tag. An empty keyring sets both fields to zero.
    ///
    /// # Panics
    ///
    /// If `packet` is shorter than [`SIZE`] or longer than [`MAX_SIZE`].
    pub fn seal(&self, packet: &mut [u8]) {
        assert!((SIZE..=MAX_SIZE).contains(&packet.len()), "no packet has this length");
        let signing = self.keys.first();
        packet[KEY_ID_AT..KEY_ID_AT + 2].copy_from_slice(&signing.map_or(0, |&(id, _)| id).to_be_bytes());
        let (body, tag) = packet.split_at_mut(packet.len() - TAG_SIZE);
        match signing {
            Some((_, mac)) => tag.copy_from_slice(&mac.clone().chain_update(body).finalize().into_bytes()[..TAG_SIZE]),
            None => tag.fill(0),
        }
    }

    /// Verifies a packet's signature in constant time, and decodes the packet. Returns the packet and the id of the signing key.
    /// The id is 0 for an unsigned packet.
    ///
    /// # Errors
    ///
    /// The checks run in this order:
    ///
    /// 1. The frame: [`Refusal::Length`], [`Refusal::Magic`] or [`Refusal::Version`].
    /// 2. The tag. A keyring with keys returns [`Refusal::Unauthenticated`] for key id 0, [`Refusal::UnknownKey`] for an unknown
    ///    id, and [`Refusal::Forged`] for a wrong tag. An empty keyring returns [`Refusal::UnknownKey`] for a signed packet, and
    ///    [`Refusal::Malformed`] for a tag without a key id.
    /// 3. The fields: [`Refusal::Malformed`] with the name of the first invalid field.
    pub fn open(&self, bytes: &[u8]) -> Result<(Packet, u16), Refusal> {
        let frame = Frame::of(bytes)?;
        let id = frame.key_id();
        if id != 0 {
            let (_, mac) = self.keys.iter().find(|key| key.0 == id).ok_or(Refusal::UnknownKey { id })?;
            let verified = mac.clone().chain_update(frame.body).verify_truncated_left(frame.tag);
            verified.map_err(|_| Refusal::Forged)?;
        } else if !self.keys.is_empty() {
            return Err(Refusal::Unauthenticated);
        } else if *frame.tag != [0; TAG_SIZE] {
            return Err(Refusal::Malformed { field: "tag" });
        }
        Ok((frame.decode()?, id))
    }
}

pub(crate) fn mac(secret: &[u8]) -> Hmac<Sha256> {
    #[allow(clippy::expect_used, reason = "the crate's error type is that of MACs with a fixed length")]
    Hmac::new_from_slice(secret).expect("HMAC accepts a key of any length")
}
