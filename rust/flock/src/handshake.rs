//! The challenge-response handshake. An unknown sender proves its liveness by echoing a nonce that was sent to nobody else.

use std::collections::VecDeque;
use std::net::{IpAddr, SocketAddr};

use hmac::{Hmac, Mac};
use sha2::Sha256;

use crate::keyring;
use crate::packet::{Echo, Packet};

/// The maximum number of replies to unproven senders in one round.
const REPLIES: u32 = 256;
/// The length of a cookie period, in rounds. A cookie is valid in the period in which it was issued, and in the next period.
const PERIOD_ROUNDS: u64 = 16;
/// The maximum lifetime of an offer, in rounds. An *offer* is the nonce in the reply to a header from an unknown sender.
const OFFER_ROUNDS: u64 = 32;
/// The length limit of queues that unknown senders can fill.
const MAX_QUEUE: usize = 1024;

/// Appends an item. If the queue is full, the oldest item is dropped first.
pub(crate) fn push_bounded<T>(queue: &mut VecDeque<T>, item: T) {
    if queue.len() == MAX_QUEUE {
        queue.pop_front();
    }
    queue.push_back(item);
}

/// Issues nonces to unknown senders and checks their echoes. Each nonce completes at most one handshake.
///
/// A sender with an address gets a *cookie*: a MAC over its address, its node id, its incarnation and the time, as in TCP's SYN
/// cookies (RFC 4987). So a flood of requests takes no memory: only cookies that were echoed are remembered. A header has no
/// source address, so its sender gets a random nonce instead, called an *offer*. The offer is remembered with the ids that the
/// sender claims.
#[derive(Clone)]
pub(crate) struct Handshakes {
    mac: Hmac<Sha256>,
    /// The recently accepted cookies, as `(round of acceptance, cookie)`, oldest first.
    used: VecDeque<(u64, u64)>,
    offers: VecDeque<Offer>,
    replies_left: u32,
}

#[derive(Clone, Copy, Debug)]
struct Offer {
    nonce: u64,
    ids: (u64, u64, u64),
    sent_ns: u64,
    round: u64,
}

impl Handshakes {
    pub(crate) fn new(secret: [u64; 4]) -> Self {
        let mac = keyring::mac(&secret.map(u64::to_be_bytes).concat());
        Self { mac, used: VecDeque::new(), offers: VecDeque::new(), replies_left: REPLIES }
    }

    pub(crate) fn begin_round(&mut self) {
        self.replies_left = REPLIES;
    }

    /// Takes one reply from this round's budget for unknown senders. Returns false if the budget is exhausted.
    pub(crate) fn may_reply(&mut self) -> bool {
        let may = self.replies_left > 0;
        self.replies_left -= u32::from(may);
        may
    }

    /// Returns whether the packet echoes a valid, unused cookie for its sender, and marks that cookie as used.
    pub(crate) fn accept_cookie(&mut self, from: SocketAddr, packet: &Packet, verified: u64, round: u64) -> bool {
        let Some(Echo { nonce, .. }) = packet.echo else { return false };
        let is_of = |round| nonce == self.cookie(from, packet, verified, round);
        if !is_of(round) && !round.checked_sub(PERIOD_ROUNDS).is_some_and(is_of) {
            return false;
        }
        while self.used.front().is_some_and(|&(used_round, _)| used_round + 2 * PERIOD_ROUNDS <= round) {
            self.used.pop_front();
        }
        let new = self.used.iter().all(|&(_, used)| used != nonce);
        if new {
            self.used.push_back((round, nonce));
        }
        new
    }

    /// Computes the cookie for the sender of this packet.
    ///
    /// `verified` counts the processes that have proven their liveness at this address, and restarts at zero if the peer is
    /// forgotten. The count is part of the MAC, so accepting a new process invalidates the address's current cookies.
    pub(crate) fn cookie(&self, from: SocketAddr, packet: &Packet, verified: u64, round: u64) -> u64 {
        let mut mac = self.mac.clone();
        match from.ip() {
            IpAddr::V4(ip) => mac.update(&ip.octets()),
            IpAddr::V6(ip) => mac.update(&ip.octets()),
        }
        mac.update(&from.port().to_be_bytes());
        for word in [packet.node, packet.incarnation, verified, round / PERIOD_ROUNDS] {
            mac.update(&word.to_be_bytes());
        }
        let tag = mac.finalize().into_bytes();
        let nonce = tag.iter().take(8).fold(0, |nonce, &byte| nonce << 8 | u64::from(byte));
        nonce.max(1) // a nonce is never zero
    }

    /// Records that this member sends `nonce` as an offer in its reply to `packet`.
    pub(crate) fn offer(&mut self, nonce: u64, packet: &Packet, sent_ns: u64, round: u64) {
        push_bounded(&mut self.offers, Offer { nonce, ids: packet.ids(), sent_ns, round });
    }

    /// Consumes the offer of `nonce` to the packet's sender, and returns when the offer was sent. Returns `None` if the offer is
    /// unknown or has expired.
    pub(crate) fn accept_offer(&mut self, nonce: u64, packet: &Packet, round: u64) -> Option<u64> {
        let place = self.offers.iter().position(|offer| offer.nonce == nonce && offer.ids == packet.ids())?;
        let offer = self.offers.remove(place)?;
        (round - offer.round < OFFER_ROUNDS).then_some(offer.sent_ns)
    }
}
