//! [`StepCount`]: how a member notices that it, or a peer, has missed a joint step.

use crate::packet::{JointStep, Packet};

/// Counts the joint steps that a member has made, or has inherited from the peers that share its time.
///
/// `setbacks` counts the automatic steps back, and `steps` counts all other joint steps. Both counters wrap around.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct StepCount {
    pub(super) steps: u8,
    pub(super) setbacks: u8,
}

impl StepCount {
    pub(super) fn add(&mut self, step: JointStep) {
        let count = if step.is_setback() { &mut self.setbacks } else { &mut self.steps };
        *count = count.wrapping_add(1);
    }

    /// Sets each count to the median over this member and its peers. `packets` come from the peers that share this member's time.
    pub(super) fn adopt(&mut self, packets: &[&Packet]) {
        self.steps = middle(packets.iter().map(|packet| packet.tether.steps), self.steps);
        self.setbacks = middle(packets.iter().map(|packet| packet.tether.setbacks), self.setbacks);
    }

    /// Whether the packet's sender has counted more `steps` or more `setbacks` than this member.
    pub(super) fn is_behind(self, packet: &Packet) -> bool {
        self.more_steps(packet) > 0 || self.more_setbacks(packet) > 0
    }

    /// Whether the sender is exactly one behind this member in either count: `steps`, or `setbacks` (automatic steps back).
    pub(super) fn is_one_ahead(self, packet: &Packet) -> bool {
        self.more_steps(packet) == -1 || self.more_setbacks(packet) == -1
    }

    /// How many more steps the sender has made than this member, not counting automatic steps back.
    pub(super) fn more_steps(self, packet: &Packet) -> i8 {
        packet.tether.steps.wrapping_sub(self.steps).cast_signed()
    }

    fn more_setbacks(self, packet: &Packet) -> i8 {
        packet.tether.setbacks.wrapping_sub(self.setbacks).cast_signed()
    }
}

fn middle(others: impl Iterator<Item = u8>, own: u8) -> u8 {
    let mut counts: Vec<u8> = others.chain([own]).collect();
    counts.sort_unstable();
    counts[counts.len() / 2]
}
