//! [`Setback`]: the automatic step back, which begins no epoch.
//!
//! Timestamps never go back, so after a setback of 8 s they normally stand still for 8 s, and only their counter advances.
//! Meanwhile they are ahead of every member's clock, by an amount called the *lead*. Members raise their drift limit by the lead,
//! because they could otherwise refuse each other's timestamps. A member that starts during this time learns the lead from its
//! peers, or from its host page if all peers have restarted.
//!
//! A bad time server may have caused the setback. Once that server has recovered, the OS clocks return to the flock's former
//! time, and a member that restarts issues its first timestamps with that time. These timestamps are ahead of the flock too. So
//! members normally raise their drift limit to accept them, until the flock has undone the setback. See [`Setback::update`] for
//! the conditions.

use super::Round;
use crate::control::Now;
use crate::correction::{FAR_NS, Reference};
use crate::peer::Process;

/// The largest setback, in nanoseconds. After a setback of 60 s, timestamps normally stand still for 60 s. A longer standstill
/// would do more harm than leaving the flock ahead of real time.
pub(super) const MAX_SETBACK_NS: f64 = 60e9;
/// After a setback, the raised drift limit starts to shrink only after this many rounds. The delay is needed because a paused or
/// restarting member steps back late, and its timestamps keep advancing until then.
const GRACE_ROUNDS: u64 = 20;

#[derive(Clone, Copy, Debug, Default)]
#[allow(clippy::struct_field_names, reason = "the postfix is the unit")]
pub(super) struct Setback {
    /// The lead in this round: how many nanoseconds valid timestamps may be ahead of this member's clock.
    lead_ns: u64,
    /// The oscillator reading at which the lead reaches zero.
    until_ns: u64,
    /// How far the latest setback moved the flock's time back, in nanoseconds.
    former_ns: u64,
    /// The remaining lead inherited from the host's previous member, in nanoseconds. It reaches zero when the
    /// oscillator reads `inherited_until_ns`.
    inherited_ns: u64,
    inherited_until_ns: u64,
}

impl Setback {
    /// Updates the lead for one round. `members` are the peers that steer their clocks.
    pub(super) fn update(&mut self, round: Round<'_>, members: &[&Process], reference: &Reference, now: Now) {
        if round.joined {
            self.lead_ns = self.lead_ns.min(self.until_ns.saturating_sub(now.h_ns));
        } else {
            // Estimate the size of the setback from the peers' lead. After `GRACE_ROUNDS`, that lead shrinks, so the estimate
            // may be too small.
            self.former_ns = lead_of_flock(round, members);
            self.inherited_ns = self.inherited_ns.min(self.inherited_until_ns.saturating_sub(now.h_ns));
            self.lead_ns = self.former_ns.max(self.inherited_ns);
            self.until_ns = now.h_ns.saturating_add(self.lead_ns);
        }
        if round.settings.auto_step && reference.is_far() && reference.has_majority() && reference.confirming == 0 {
            self.allow_former_time(reference.distance_ns, lead_of_flock(round, members), now);
        }
    }

    /// Raises the lead again if the reference has returned to the flock's former time.
    ///
    /// For example, suppose that the flock has stepped back by 8 s. If the reference later moves to about 8 s ahead of the flock
    /// (`distance_ns`), the lead becomes at least 8 s. A member that did not take part in the setback takes the setback's size
    /// from `claimed_ns`, the lead that the peers report.
    fn allow_former_time(&mut self, distance_ns: f64, claimed_ns: u64, now: Now) {
        let is_at_reference = |ns: &u64| (distance_ns - *ns as f64).abs() <= FAR_NS;
        if let Some(former_ns) = [self.former_ns, claimed_ns].into_iter().find(is_at_reference) {
            self.former_ns = former_ns;
            self.lead_ns = self.lead_ns.max(former_ns);
            self.until_ns = self.until_ns.max(now.h_ns.saturating_add(former_ns));
        }
    }

    /// Inherits the lead that the host's previous member had `age_ns` ago. If `lead_ns` is too large for a setback, it is
    /// ignored: that member had raised its drift limit for another kind of step.
    pub(super) fn inherit(&mut self, lead_ns: u64, age_ns: u64, now_ns: u64) {
        if lead_ns as f64 <= MAX_SETBACK_NS + FAR_NS {
            self.inherited_ns = lead_ns.saturating_sub(age_ns);
            self.inherited_until_ns = now_ns.saturating_add(self.inherited_ns);
        }
    }

    /// Records a setback of `by_ns`, which this member made when its oscillator read `now_ns`.
    pub(super) fn begin(&mut self, by_ns: i64, now_ns: u64, round_ns: u64) {
        self.former_ns = by_ns.unsigned_abs();
        self.lead_ns = self.lead_ns.saturating_add(by_ns.unsigned_abs());
        self.until_ns = now_ns.saturating_add(self.lead_ns).saturating_add(GRACE_ROUNDS * round_ns);
    }

    /// Forgets the time before the latest setback. Any joint step other than a setback makes that time irrelevant.
    pub(super) fn forget(&mut self) {
        self.former_ns = 0;
    }

    /// Returns how many nanoseconds to add to the drift limit, or `None` if the lead is zero.
    pub(super) fn lead_ns(&self) -> Option<i64> {
        (self.lead_ns > 0).then_some(self.lead_ns as i64)
    }

    /// Returns the lead for outgoing packets, in milliseconds.
    pub(super) fn lead_ms(&self) -> u16 {
        u16::try_from(self.lead_ns / 1_000_000).unwrap_or(u16::MAX)
    }
}

/// Returns the largest lead that the peers report, in nanoseconds, after discarding the `max_faulty` highest reports as possible
/// lies. Only members that have joined count, so that new members cannot keep a lead alive by copying it from each other.
fn lead_of_flock(round: Round<'_>, members: &[&Process]) -> u64 {
    let joined = members.iter().filter(|member| member.latest.synchronised_once);
    let mut leads_ms: Vec<u16> = joined.map(|member| member.latest.tether.lead_ms).collect();
    leads_ms.sort_unstable();
    leads_ms.into_iter().nth_back(round.max_faulty(members)).map_or(0, |lead_ms| u64::from(lead_ms) * 1_000_000)
}
