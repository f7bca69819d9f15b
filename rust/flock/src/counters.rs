//! [`Counters`]: what a machine has received, sent and refused.

use crate::packet::Refusal;

macro_rules! counters {
    ($($(#[doc = $doc:literal])+ $name:ident,)+) => {
        /// Totals since the machine was created. Each packet in `received` is also counted either in `accepted` or under exactly
        /// one reason for not accepting it.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
        pub struct Counters {
            $($(#[doc = $doc])+ pub $name: u64,)+
        }

        impl Counters {
            /// Each count with its name.
            pub fn named(&self) -> impl Iterator<Item = (&'static str, u64)> {
                [$((stringify!($name), self.$name)),+].into_iter()
            }
        }
    };
}

counters! {
    /// Datagrams and headers received.
    received,
    /// Accepted packets. A packet is accepted only if it is not a replay, and its sender has proven its liveness by echoing a
    /// nonce. If this member has keys, the packet must also be signed.
    accepted,
    /// Refused: an invalid length or content.
    malformed,
    /// Refused: an unsupported packet version.
    version,
    /// Refused: not signed, though this member has keys.
    unauthenticated,
    /// Refused: signed with a key that this member does not have.
    unknown_key,
    /// Refused: a wrong signature.
    forged,
    /// Refused: received before, or too old to tell.
    replayed,
    /// Not used for synchronisation: the packet does not echo a valid nonce. The count also includes headers that arrived too far
    /// out of order for the replay window. The sender may still get a reply.
    unproven,
    /// Refused: this member's own packets.
    own,
    /// How often a polled address turned out to be this member's own. The same address can be counted again later.
    own_addresses,
    /// Packets sent.
    sent,
    /// Requests from unproven senders that got no reply, because the round's limit on replies was reached.
    unanswered,
    /// Completed measurements of a peer's oscillator.
    samples,
    /// Measurements whose readings contradict each other.
    impossible,
    /// Measurements that showed a jump of the peer's oscillator or of this member's oscillator.
    oscillator_jumps,
    /// How often this member's oscillator has gone back.
    backward_raw,
    /// Completed rounds.
    rounds,
    /// Rounds without a quorum.
    rounds_without_quorum,
    /// Jumps of the disciplined clock.
    jumps,
    /// Joint steps that this member has made. This includes jumps to catch up with a missed step, and jumps back that reunite a
    /// split flock (see `tether/split.rs`). All of them are also counted in `jumps`.
    joint_steps,
    /// Peers that were forgotten to make room for others.
    evicted,
}

impl Counters {
    pub(crate) fn count_refusal(&mut self, refusal: Refusal) {
        *match refusal {
            Refusal::Length | Refusal::Magic | Refusal::Malformed { .. } => &mut self.malformed,
            Refusal::Version { .. } => &mut self.version,
            Refusal::UnknownKey { .. } => &mut self.unknown_key,
            Refusal::Unauthenticated => &mut self.unauthenticated,
            Refusal::Forged => &mut self.forged,
        } += 1;
    }
}
