//! [`OsCounter`]: the OS's raw clock as a counter.

use crate::counted_source::{BRACKET_NS, Counter, TRIES};
use crate::time_source::{OsSource, TimeSource};

/// A renewal of the cached reading must fit into [`BRACKET_NS`]. It reads up to four clocks, and does other work.
const READINGS_PER_RENEWAL: usize = 6;
/// This many readings take more than a microsecond, which is the resolution of the wall clock on macOS.
const WALL_READINGS: usize = 200;

/// The OS's raw clock as a [`Counter`], for machines whose CPU counter cannot be trusted.
///
/// It takes as long to read as the wall clock, so it helps only if the base source does more than that. For example, a host page
/// reads three clocks.
#[derive(Clone, Copy, Debug)]
pub struct OsCounter(());

impl OsCounter {
    /// Returns the counter, unless the raw clock is too slow or too coarse to count with.
    ///
    /// If each reading needs a system call, no renewal would fit into its time limit. A clock that stands still during this test
    /// advances in large steps, so timestamps would lag by up to one step. If the wall clock stands still, a tool such as
    /// libfaketime has frozen it, and an extrapolation would let it run.
    pub fn if_fast() -> Option<Self> {
        let wall_ns = OsSource.wall_ns();
        let is_fast = (0..TRIES).any(|_| (1..=BRACKET_NS).contains(&duration_of_a_renewal_ns()));
        let is_running = (0..WALL_READINGS).any(|_| OsSource.wall_ns() != wall_ns);
        (is_fast && is_running).then_some(Self(()))
    }
}

fn duration_of_a_renewal_ns() -> u64 {
    let before = OsSource.raw_ns();
    let mut after = before;
    for _ in 0..READINGS_PER_RENEWAL {
        after = OsSource.raw_ns();
    }
    after.wrapping_sub(before)
}

impl Counter for OsCounter {
    #[inline]
    fn ticks(&self) -> u64 {
        OsSource.raw_ns()
    }
}
