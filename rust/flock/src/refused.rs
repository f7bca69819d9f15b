//! [`RefusedSenders`]: the addresses whose datagrams were refused lately.

use std::net::SocketAddr;

use crate::packet::Refusal;
use crate::partners::Partners;

/// The number of senders that are remembered. It is small, because anyone can send datagrams.
const MAX_SENDERS: usize = 16;
/// A sender is no longer reported once its latest refusal is more than this many rounds old. The period is long, because a sender
/// polls its peers in turn. Many rounds can therefore pass between two datagrams from a sender with a wrong key.
const FORGET_ROUNDS: u64 = 60;

/// An address whose datagrams were refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RefusedSender {
    /// The source address of the datagrams. It may be spoofed.
    pub address: SocketAddr,
    /// Why the latest datagram was refused.
    pub refusal: Refusal,
    /// The number of refused datagrams since this entry was created.
    pub count: u64,
    /// The round in which the latest datagram was refused.
    pub round: u64,
}

/// At most [`MAX_SENDERS`] senders, in the order in which their entries were created.
#[derive(Clone, Debug, Default)]
pub(crate) struct RefusedSenders(Vec<RefusedSender>);

impl RefusedSenders {
    /// Counts a refused datagram. If a new sender does not fit, the entry with the oldest `round` is evicted. However, a current
    /// partner is evicted only if all entries are partners, so that a flood of unknown senders cannot push out all partners.
    pub(crate) fn add(&mut self, address: SocketAddr, refusal: Refusal, round: u64, partners: &Partners) {
        if let Some(known) = self.0.iter_mut().find(|sender| sender.address == address) {
            *known = RefusedSender { address, refusal, count: known.count + 1, round };
            return;
        }
        if self.0.len() == MAX_SENDERS {
            let rank = |sender: &RefusedSender| (partners.contains(sender.address), sender.round);
            let first = (0..MAX_SENDERS).min_by_key(|&place| rank(&self.0[place]));
            self.0.remove(first.unwrap_or_default());
        }
        self.0.push(RefusedSender { address, refusal, count: 1, round });
    }

    /// Forgets a sender, because one of its datagrams was accepted.
    pub(crate) fn remove(&mut self, address: SocketAddr) {
        self.0.retain(|sender| sender.address != address);
    }

    /// The senders that were refused lately.
    pub(crate) fn latest(&self, round: u64) -> impl Iterator<Item = &RefusedSender> {
        self.0.iter().filter(move |sender| sender.round + FORGET_ROUNDS >= round)
    }
}
