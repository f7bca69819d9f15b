//! The calculations with which a member synchronises its clock with a few peers. They do no I/O.
//!
//! Two packets form an [`Exchange`] of oscillator readings. A [`PeerFilter`] for each peer turns exchanges into an estimate
//! of the offset and a [`Rate`]. Each peer that may vote becomes a [`Vote`]. Once a round, [`step`] calculates how this member
//! corrects its disciplined clock, and [`StateRule`] derives the member's [`State`] from all rounds so far. [`Reference`] says
//! where real time is, [`shared_slew`] moves the flock there, and [`OsClocks`] finds members whose OS clock is wrong.
//!
//! `H` is a member's free-running oscillator. Values that end in `_ns` are nanoseconds. Rates and slews are dimensionless (1 ppm
//! is `1e-6`).
//!
//! Results should be bit-identical on all platforms. The code therefore uses only operations whose rounding IEEE 754 specifies,
//! such as sums, products, quotients and square roots. It uses no fused multiply-add.

mod filter;
mod os_clocks;
mod reference;
mod robust;
mod slew;
mod state;
mod step;
mod tuning;
mod utc;

pub(crate) use filter::USABLE_RATE_ERROR;
pub use filter::{Exchange, PeerFilter, Rate, Sample};
pub use os_clocks::OsClocks;
pub use reference::{Anchors, CONFIRM_NS, Consensus, FAR_NS, HostClock, Reference};
pub(crate) use robust::{median, sorted};
pub use slew::shared_slew;
pub use state::{State, StateRule};
pub use step::{OwnClock, Step, Vote, step};
pub use tuning::Tuning;
pub use utc::{MAX_UTC_ERROR_NS, agreed_estimate, majority_span};

/// A measured difference, and its largest error.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Measured {
    /// The measured difference, in nanoseconds.
    pub ns: f64,
    /// How far `ns` may be from the true value in either direction, in nanoseconds.
    pub error_ns: f64,
}

impl Measured {
    /// Returns the lower and upper bounds of the true value, in nanoseconds.
    pub fn span_ns(&self) -> (f64, f64) {
        (self.ns - self.error_ns, self.ns + self.error_ns)
    }
}
