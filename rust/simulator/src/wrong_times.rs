//! What faulty members send instead of their time.
//!
//! A sealed packet is decoded, changed and sealed again. These members know more than a real one can, so a flock that withstands them
//! withstands others too.

use flocktime_core::Timestamp;
use flocktime_core::layout::HORIZON;
use flocktime_flock::keyring::Keyring;
use flocktime_flock::packet::{self, Announcement, JointStep, MAX_Y, Packet, State, TetherFields};

use crate::scenario::{Kind, ns};

/// The time between the steps that a faulty member proposes.
const PROPOSAL_EVERY_NS: i64 = 50_000_000_000;

/// What a faulty member knows when it sends. Clocks are disciplined clocks, nanoseconds since 1970.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Knowledge {
    /// The time since the fault began, seconds.
    pub(crate) since_s: f64,
    pub(crate) own_ns: i64,
    /// The median of the honest members.
    pub(crate) flock_ns: i64,
    pub(crate) gate_ns: f64,
    pub(crate) receiver: u32,
    pub(crate) receiver_ns: i64,
    /// The receiver's drift limit for timestamps, microseconds.
    pub(crate) receiver_limit_us: u64,
}

/// How a packet differs from the correct one.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Change {
    /// Added to the time, nanoseconds.
    offset_ns: i64,
    /// Added to the rate.
    rate: f64,
    /// Replaces the physical time of the timestamp, microseconds.
    physical_us: Option<u64>,
    /// Claims to be synchronised.
    synchronised: bool,
    /// Added to the OS clock, nanoseconds.
    os_ns: i64,
    /// Replaces the step that the member announces.
    step: Option<JointStep>,
}

impl Change {
    /// How a member with this fault changes a packet.
    pub(crate) fn of(kind: &Kind, known: &Knowledge) -> Self {
        let to_flock = known.flock_ns.saturating_sub(known.own_ns);
        let offset = |offset_ns: f64| Self { offset_ns: offset_ns as i64, ..Self::default() };
        let from_flock = |offset_ns: f64| Self { offset_ns: to_flock + offset_ns as i64, ..Self::default() };
        match kind {
            Kind::Constant { offset_ms } => offset(offset_ms * 1e6),
            Kind::Ramp { ppm } => offset(known.since_s * ppm * 1e3),
            Kind::TwoFaced { offset_ms } => {
                offset(if known.receiver.is_multiple_of(2) { *offset_ms } else { -offset_ms } * 1e6)
            }
            Kind::Flapping { offset_ms, period_s } => {
                offset(if known.since_s.rem_euclid(*period_s) < period_s / 2.0 { offset_ms * 1e6 } else { 0.0 })
            }
            Kind::Drag { of_gate } => from_flock(of_gate * known.gate_ns),
            Kind::Split { of_gate } => {
                from_flock(if known.receiver_ns >= known.flock_ns { *of_gate } else { -of_gate } * known.gate_ns)
            }
            Kind::Creep { ppm } => {
                let most = 0.95 * known.gate_ns;
                Self { rate: ppm * 1e-6, ..from_flock((known.since_s * ppm * 1e3).clamp(-most, most)) }
            }
            Kind::Runaway { offset_s } | Kind::CrashLoop { offset_s, .. } => {
                let offset_ns = to_flock.saturating_add((offset_s * 1e9) as i64);
                let physical_us = u64::try_from(known.own_ns.saturating_add(offset_ns) / 1000).unwrap_or(0);
                Self { offset_ns, physical_us: Some(physical_us), synchronised: true, ..Self::default() }
            }
            Kind::Ratchet { of_limit } => {
                let ahead_us = (of_limit * known.receiver_limit_us as f64) as u64;
                let receiver_us = u64::try_from(known.receiver_ns / 1000).unwrap_or(0);
                Self { physical_us: Some(receiver_us.saturating_add(ahead_us)), ..Self::default() }
            }
            Kind::Propose { offset_s } => {
                // All faulty members name the same instant.
                let at_ns = (known.flock_ns / PROPOSAL_EVERY_NS + 1) * PROPOSAL_EVERY_NS;
                Self { step: Some(JointStep { at_ns, by_ns: ns(*offset_s), is_ordered: true }), ..Self::default() }
            }
            Kind::OsLie { offset_s } => {
                let os_ns = if known.receiver.is_multiple_of(2) { ns(*offset_s) } else { -ns(*offset_s) };
                Self { os_ns, ..Self::default() }
            }
            _ => Self::default(),
        }
    }

    pub(crate) fn timestamp(&self, correct: Timestamp) -> Timestamp {
        let Some(physical_us) = self.physical_us else { return correct };
        Timestamp::new(physical_us.min(HORIZON), 0, correct.node(), correct.epoch()).unwrap_or(correct)
    }

    /// Changes a sealed packet and seals it again.
    pub(crate) fn packet(&self, bytes: &[u8], keyring: &Keyring) -> Vec<u8> {
        let correct = packet::decode(bytes).expect("a machine has written it");
        let lie = self.step.map(|step| Announcement { step, is_agreed: true });
        let changed = Packet {
            os_offset_ns: correct.os_offset_ns.saturating_add(self.os_ns),
            tether: TetherFields { announcement: lie.or(correct.tether.announcement), ..correct.tether },
            tx_l_ns: correct.tx_l_ns.saturating_add(self.offset_ns),
            y: (correct.y + self.rate).clamp(-MAX_Y, MAX_Y),
            timestamp: self.timestamp(correct.timestamp),
            state: if self.synchronised { State::Synchronised } else { correct.state },
            synchronised_once: correct.synchronised_once || self.synchronised,
            ..correct
        };
        let mut bytes = packet::encode(&changed).expect("each field was limited above");
        keyring.seal(&mut bytes);
        bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Members that drag, split or creep stay just within the gate around the flock's time, and a ratchet just within the receiver's
    /// drift limit.
    #[test]
    fn changes_stay_within_their_limits() {
        let known = Knowledge {
            since_s: 100.0,
            own_ns: 1_000_000_000_000,
            flock_ns: 1_000_000_010_000,
            gate_ns: 50_000.0,
            receiver: 3,
            receiver_ns: 1_000_000_020_000,
            receiver_limit_us: 5_000,
        };
        for kind in [Kind::Drag { of_gate: 0.95 }, Kind::Split { of_gate: 0.95 }, Kind::Creep { ppm: 500.0 }] {
            let sent_ns = known.own_ns + Change::of(&kind, &known).offset_ns;
            assert_eq!(sent_ns - known.flock_ns, 47_500, "{kind:?}");
        }
        let ratchet = Change::of(&Kind::Ratchet { of_limit: 1.0 }, &known);
        assert_eq!(ratchet.physical_us, Some(1_000_000_020 + 5_000));
    }
}
