//! [`Woken`]: lets the peers correct the jump that a member has made after a suspend.
//!
//! That jump relies on the member's OS clock and on the kernel's report (see [`BeforeSleep`](flocktime_core::BeforeSleep)), and
//! both can be wrong. A joined member normally only slews, which would take an hour for an error of two seconds. So it may jump
//! once more, to any time that the sleep can explain, if most peers and their OS clocks agree on that time.

use flocktime_core::SLEEP_ERROR_NS;

use super::Round;
use super::catching_up::hears_flock;
use crate::correction::{CONFIRM_NS, Reference, Step};

/// The number of rounds in which the peers may correct the jump. Only rounds in which enough peers are heard count, because the
/// network may return long after the machine.
const ROUNDS: u8 = 10;
/// A member slews if it is at most this many nanoseconds from its peers, beyond the error of its measurements.
const SLEWED_NS: f64 = 5e6;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Woken {
    rounds_left: u8,
    /// How far the member may still jump back and forward, in nanoseconds.
    back_ns: f64,
    forward_ns: f64,
}

impl Woken {
    /// Records a jump by `jump_ns`, after the kernel has reported a sleep of `slept_ns`.
    pub(super) fn note(&mut self, slept_ns: u64, jump_ns: i64) {
        if self.rounds_left == 0 {
            *self = Self::default();
        }
        self.rounds_left = ROUNDS;
        self.back_ns += jump_ns as f64;
        self.forward_ns += slept_ns.saturating_add(SLEEP_ERROR_NS) as f64 - jump_ns as f64;
    }

    /// Returns the jump to the peers' time, if one is due in this round.
    pub(super) fn jump_ns(&mut self, round: Round<'_>, step: &Step, reference: &Reference) -> Option<f64> {
        if self.rounds_left == 0 || step.undecided {
            return None;
        }
        let hears_flock = hears_flock(round);
        self.rounds_left -= u8::from(hears_flock);
        let measurement_ns = step.error_ns - step.offset_ns.abs();
        let is_far = step.median_ns.abs() > measurement_ns + SLEWED_NS;
        // A few peers may all be wrong. They can only complete the jump, and not undo it.
        let back_ns = if hears_flock { self.back_ns + CONFIRM_NS } else { 0.0 };
        let is_explained = (-back_ns..=self.forward_ns).contains(&step.median_ns);
        let is_confirmed = reference.is_clear() && !reference.is_far();
        if !(round.joined && is_far && is_explained && is_confirmed) {
            return None;
        }
        self.rounds_left = 0;
        Some(step.median_ns)
    }
}
