//! [`Split`]: reunites members that disagree and have no quorum, for example after one of three machines was paused.
//!
//! A member always jumps to a peer's time, and never directly to the OS clocks. The peer's time is already in use, so a bad time
//! server cannot introduce a new time. The OS clocks only decide which member has to move, and to which peer's time.
//!
//! In this module, `flock_ns` (the flock's time) and the returned jumps are relative to this member's disciplined clock.

use super::Round;
use super::catching_up::joined_near;
use super::setback::MAX_SETBACK_NS;
use crate::correction::{CONFIRM_NS, FAR_NS, Reference, sorted};
use crate::peer::Process;

/// The shortest wait before a jump forward, in rounds. There must be a peer to jump to in every round of the wait.
const FORWARD_ROUNDS: u16 = 10;
/// The shortest wait before a jump back, in rounds. It exceeds [`FORWARD_ROUNDS`], so that two members do not jump to each
/// other's time at once, which would only swap their times.
const BACK_ROUNDS: u16 = 60;
/// A longer wait, used if the peers at the target time are so few that they could all be lying. For a jump forward, it replaces
/// [`FORWARD_ROUNDS`]. For a jump back, it is added to [`BACK_ROUNDS`]. Wrong OS clocks could confirm a liar's time, so the wait
/// gives a time service several polls to correct them.
const DOUBTFUL_ROUNDS: u16 = 300;
/// How many rounds a member waits before it accepts a sudden drop of `Split::lead_ns`.
///
/// If this member was paused and has fallen behind, the flock can seem less far ahead of its reference. The member then needs the
/// old lead to recognise the peers that kept running. A round counts only if this member has joined and hears a non-monitoring
/// peer.
const FORGET_ROUNDS: u16 = 120;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Split {
    forward_rounds: u16,
    back_rounds: u16,
    /// How far the flock was ahead of its reference before the split, in nanoseconds. A peer that is still this far ahead has
    /// kept the flock's time, so this member may be allowed to jump to it (see [`Split::forward`]).
    lead_ns: f64,
    smaller_lead_rounds: u16,
}

impl Split {
    /// Returns a forward jump to a peer's time, if a jump is due in this round. Only a joined member without a quorum jumps.
    ///
    /// An eligible peer has joined, and is more than [`CONFIRM_NS`] ahead of this member. It must also meet one of these
    /// conditions:
    ///
    /// - It is at most [`CONFIRM_NS`] ahead of every OS clock and of the reference.
    /// - Before the split, the flock was more than [`CONFIRM_NS`] ahead of the reference. The peer has kept about the same lead,
    ///   and is more than [`FAR_NS`] ahead of this member.
    ///
    /// The target is the eligible peer that is furthest ahead, after skipping the first `max_faulty` peers as possible liars. If
    /// there are too few peers for that, none is skipped, but the jump must exceed [`FAR_NS`] and wait for [`DOUBTFUL_ROUNDS`].
    pub(super) fn forward(
        &mut self,
        round: Round<'_>,
        members: &[&Process],
        reference: &Reference,
        flock_ns: f64,
    ) -> Option<f64> {
        let joined = members.iter().filter(|member| member.latest.synchronised_once);
        let ahead_ns: Vec<f64> =
            joined.filter_map(|member| Some(member.offset?.ns)).filter(|&ns| ns > CONFIRM_NS).collect();
        let lead_ns = (-reference.distance_ns).max(0.0);
        if round.joined && !members.is_empty() {
            self.note_lead(if ahead_ns.is_empty() { lead_ns } else { lead_ns.min(self.lead_ns) });
        }
        let latest_ns = flock_ns + reference.earliest_ns.min(reference.distance_ns) + CONFIRM_NS;
        let former_ns = flock_ns + reference.distance_ns + self.lead_ns;
        // Accept a peer at the flock's former time only if the jump exceeds `FAR_NS`. Otherwise a lying peer could pull this
        // member ever further ahead with small jumps, because each jump would increase `self.lead_ns`, and so advance the former
        // time.
        let is_former = |ns: f64| self.lead_ns > CONFIRM_NS && ns > FAR_NS && (ns - former_ns).abs() <= CONFIRM_NS;
        let may_jump = round.joined && !round.has_quorum;
        let targets_ns =
            sorted(ahead_ns.into_iter().filter(|&ns| may_jump && (ns <= latest_ns || is_former(ns))).collect());
        if let Some(&vouched_ns) = targets_ns.iter().nth_back(round.max_faulty(members)) {
            return lasting(Some(vouched_ns), &mut self.forward_rounds, FORWARD_ROUNDS);
        }
        lasting(targets_ns.last().copied().filter(|&ns| ns > FAR_NS), &mut self.forward_rounds, DOUBTFUL_ROUNDS)
    }

    /// Returns a jump back to a peer's time, if a jump is due in this round. The jump is at most [`MAX_SETBACK_NS`].
    ///
    /// The peer must have joined, and its time must be within [`CONFIRM_NS`] of the reference. In addition, all OS clocks that
    /// count towards the reference must agree.
    pub(super) fn back(
        &mut self,
        round: Round<'_>,
        members: &[&Process],
        reference: &Reference,
        flock_ns: f64,
    ) -> Option<f64> {
        let may_go = round.settings.auto_step
            && !round.has_quorum
            && reference.os.agreeing == reference.os.clocks
            && reference.has_majority();
        let confirmed = || joined_near(members, flock_ns + reference.distance_ns);
        let jump_ns = confirmed()
            .find_map(|member| Some(member.offset?.ns))
            .filter(|ns| may_go && (-MAX_SETBACK_NS..-FAR_NS).contains(ns));
        let doubt = if confirmed().count() > round.max_faulty(members) { 0 } else { DOUBTFUL_ROUNDS };
        lasting(jump_ns, &mut self.back_rounds, BACK_ROUNDS + doubt)
    }

    fn note_lead(&mut self, lead_ns: f64) {
        self.smaller_lead_rounds += 1;
        if lead_ns >= self.lead_ns - CONFIRM_NS || self.smaller_lead_rounds == FORGET_ROUNDS {
            (self.lead_ns, self.smaller_lead_rounds) = (lead_ns, 0);
        }
    }
}

/// Debounces a jump: returns `jump_ns` only after it has been `Some` for `needed` rounds in a row. `rounds` is the counter.
fn lasting(jump_ns: Option<f64>, rounds: &mut u16, needed: u16) -> Option<f64> {
    *rounds = if jump_ns.is_some() { *rounds + 1 } else { 0 };
    if *rounds < needed {
        return None;
    }
    *rounds = 0;
    jump_ns
}
