//! The clocks of a computer: its oscillator, and the OS clock that runs on it.
//!
//! True time is nanoseconds since the start of the run. An oscillator consists of pieces of constant rate. Within a piece it is
//! integer arithmetic, so it is the same on all platforms, monotonic, and exactly invertible.

use flocktime_flock::OsTime;

use crate::random::Stream;
use crate::scenario::Clocks;

/// The start of the run, 2026-07-01T00:00:00Z, in nanoseconds since 1970.
pub(crate) const START_NS: i64 = 1_782_864_000_000_000_000;

const SECOND_NS: i64 = 1_000_000_000;
/// Rates are in units of 2^-40, about 1e-12.
const RATE_BITS: u32 = 40;
const RATE_ONE: f64 = (1_u64 << RATE_BITS) as f64;
/// The rate error of an oscillator that stands still.
const STOPPED: i64 = -(1 << RATE_BITS);

/// An oscillator, H. It has to be read in the order of true time.
#[derive(Clone, Debug)]
pub(crate) struct Oscillator {
    clocks: Clocks,
    random: Stream,
    /// The rate error that wanders, ppm.
    ppm: f64,
    /// What a fault adds to it, ppm.
    added_ppm: f64,
    piece: Piece,
    /// When the rate changes next. It does so once a second.
    changes_ns: i64,
    frozen_until_ns: i64,
}

#[derive(Clone, Copy, Debug)]
struct Piece {
    from_ns: i64,
    /// H at `from_ns`.
    h_ns: u64,
    /// The rate error, units of 2^-40.
    rate: i64,
    until_ns: i64,
}

impl Piece {
    fn at(&self, true_ns: i64) -> u64 {
        let elapsed = true_ns - self.from_ns;
        let extra = (i128::from(elapsed) * i128::from(self.rate)) >> RATE_BITS;
        self.h_ns.saturating_add_signed(elapsed + extra as i64)
    }
}

impl Oscillator {
    /// An oscillator that shows `h_ns` at the start of the run, with this rate error.
    pub(crate) fn new(h_ns: u64, ppm: f64, clocks: Clocks, random: Stream) -> Self {
        let piece = Piece { from_ns: 0, h_ns, rate: 0, until_ns: 0 };
        let mut oscillator =
            Self { clocks, random, ppm, added_ppm: 0.0, piece, changes_ns: SECOND_NS, frozen_until_ns: 0 };
        oscillator.begin_piece(0);
        oscillator
    }

    pub(crate) fn at(&mut self, true_ns: i64) -> u64 {
        self.roll(true_ns);
        self.piece.at(true_ns)
    }

    /// The first instant from `now_ns` on at which H reaches `h_ns`. If the rate changes before that, the instant of the change: then
    /// ask again.
    pub(crate) fn when(&mut self, h_ns: u64, now_ns: i64) -> i64 {
        self.roll(now_ns);
        let piece = self.piece;
        if piece.at(now_ns) >= h_ns {
            return now_ns;
        }
        if piece.rate == STOPPED || piece.at(piece.until_ns) < h_ns {
            return piece.until_ns;
        }
        // The division is exact to a few nanoseconds.
        let wanted = (h_ns - piece.h_ns) as f64 / (1.0 + piece.rate as f64 / RATE_ONE);
        let mut instant = (piece.from_ns + wanted as i64).clamp(now_ns, piece.until_ns);
        while piece.at(instant) < h_ns {
            instant += 1;
        }
        while instant > now_ns && piece.at(instant - 1) >= h_ns {
            instant -= 1;
        }
        instant
    }

    pub(crate) fn rate_ppm(&self) -> f64 {
        self.ppm + self.added_ppm
    }

    /// H jumps by so much, but not below 0.
    pub(crate) fn step(&mut self, true_ns: i64, by_ns: i64) {
        self.begin_piece(true_ns);
        self.piece.h_ns = self.piece.h_ns.saturating_add_signed(by_ns);
    }

    /// H stands still for so long, and continues from there.
    pub(crate) fn freeze(&mut self, true_ns: i64, for_ns: i64) {
        self.roll(true_ns);
        self.frozen_until_ns = self.frozen_until_ns.max(true_ns + for_ns);
        self.begin_piece(true_ns);
    }

    /// Sets what is added to the rate.
    pub(crate) fn set_added_rate(&mut self, true_ns: i64, ppm: f64) {
        self.roll(true_ns);
        self.added_ppm = ppm;
        self.begin_piece(true_ns);
    }

    fn roll(&mut self, true_ns: i64) {
        while self.piece.until_ns <= true_ns {
            let end = self.piece.until_ns;
            if end >= self.changes_ns {
                let most = self.clocks.rate_max_ppm;
                self.ppm = (self.ppm + self.random.normal(self.clocks.wander_ppm)).clamp(-most, most);
                self.changes_ns += SECOND_NS;
            }
            self.begin_piece(end);
        }
    }

    /// Begins a piece that continues the present one.
    fn begin_piece(&mut self, true_ns: i64) {
        let h_ns = self.piece.at(true_ns);
        let frozen = self.frozen_until_ns > true_ns;
        let until_ns = if frozen { self.changes_ns.min(self.frozen_until_ns) } else { self.changes_ns };
        let rate = if frozen { STOPPED } else { (self.rate_ppm() * 1e-6 * RATE_ONE).round() as i64 };
        self.piece = Piece { from_ns: true_ns, h_ns, rate, until_ns };
    }
}

/// The clock of an operating system.
#[derive(Clone, Debug)]
pub(crate) enum OsClock {
    /// It runs on the oscillator since it showed `wall_ns` at this H.
    Free { wall_ns: i64, h_ns: u64 },
    /// NTP keeps it at a constant offset from true time, and states an error bound.
    Synchronised { offset_ns: i64, error_ns: u64 },
    /// A time service keeps it near a constant offset from true time, and states no error bound.
    Kept { offset_ns: i64, polls: Polls },
}

impl OsClock {
    /// A clock that is set to this offset from true time.
    pub(crate) fn set(true_ns: i64, h_ns: u64, offset_ns: i64) -> Self {
        Self::Free { wall_ns: START_NS + true_ns + offset_ns, h_ns }
    }

    /// The oscillator is going to stand still for so long, and this clock is going to count that time.
    pub(crate) fn sleep(&mut self, for_ns: i64) {
        if let Self::Free { wall_ns, .. } = self {
            *wall_ns = wall_ns.saturating_add(for_ns);
        }
    }

    pub(crate) fn read(&mut self, true_ns: i64, now_h_ns: u64) -> OsTime {
        let (wall_ns, error_ns) = match self {
            Self::Free { wall_ns, h_ns } => {
                let elapsed = now_h_ns.wrapping_sub(*h_ns) as i64; // negative if H was set back
                (wall_ns.saturating_add(elapsed), None)
            }
            Self::Synchronised { offset_ns, error_ns } => (START_NS + true_ns + *offset_ns, Some(*error_ns)),
            Self::Kept { offset_ns, polls } => (START_NS + true_ns + *offset_ns + polls.error_ns(true_ns), None),
        };
        OsTime { wall_ns, error_ns, slept_ns: 0 }
    }
}

/// The polls of a time service. Each one leaves another error.
#[derive(Clone, Debug)]
pub(crate) struct Polls {
    sd_ns: f64,
    every_ns: u64,
    random: Stream,
    error_ns: i64,
    next_ns: i64,
}

impl Polls {
    /// The first poll is at this instant.
    pub(crate) fn new(true_ns: i64, clocks: &Clocks, random: Stream) -> Self {
        Self {
            sd_ns: clocks.poll_sd_ms * 1e6,
            every_ns: (clocks.poll_s * 1e9) as u64,
            random,
            error_ns: 0,
            next_ns: true_ns,
        }
    }

    fn error_ns(&mut self, true_ns: i64) -> i64 {
        while true_ns >= self.next_ns {
            self.error_ns = self.random.normal(self.sd_ns) as i64;
            self.next_ns += (self.every_ns / 2 + self.random.below(self.every_ns)) as i64;
        }
        self.error_ns
    }
}

/// What faults add to an OS clock, whatever keeps it.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct OsError {
    since_ns: i64,
    offset_ns: i64,
    ppm: f64,
}

impl OsError {
    pub(crate) fn at(&self, true_ns: i64) -> i64 {
        self.offset_ns.saturating_add(((true_ns - self.since_ns) as f64 * self.ppm / 1e6) as i64)
    }

    /// Adds an offset and a rate from this instant on.
    pub(crate) fn add(&mut self, true_ns: i64, offset_ns: i64, ppm: f64) {
        *self = Self { since_ns: true_ns, offset_ns: self.at(true_ns).saturating_add(offset_ns), ppm: self.ppm + ppm };
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::random::{Purpose, Seeds};
    use proptest::prelude::*;

    fn oscillator(seed: u64, ppm: f64) -> Oscillator {
        let clocks = Clocks { wander_ppm: 0.05, ..Clocks::default() };
        Oscillator::new(1 << 45, ppm, clocks, Seeds(seed).stream(Purpose::Oscillator, [0; 3]))
    }

    proptest! {
        /// H never goes back, and it advances with true time to within the largest rate error.
        #[test]
        fn it_advances_with_time(seed: u64, ppm in -100.0..100.0, steps in prop::collection::vec(1_i64..3_000_000_000, 1..40)) {
            let mut oscillator = oscillator(seed, ppm);
            let (mut t, mut h) = (0, oscillator.at(0));
            for step in steps {
                let next = oscillator.at(t + step);
                let error = (next as i64 - h as i64) - step;
                prop_assert!(next >= h);
                prop_assert!(error.abs() as f64 <= step as f64 * 100e-6 + 5.0, "{error} ns in {step} ns");
                (t, h) = (t + step, next);
            }
        }

        /// After a few calls, `when` gives the first instant at which H has a value.
        #[test]
        fn when_is_the_inverse(seed: u64, ppm in -100.0..100.0, start in 0_i64..5_000_000_000, ahead in 1_u64..3_000_000_000) {
            let mut oscillator = oscillator(seed, ppm);
            let wanted = oscillator.at(start) + ahead;
            let (mut before, mut t, mut calls) = (oscillator.clone(), start, 0);
            while oscillator.at(t) < wanted {
                t = oscillator.when(wanted, t);
                calls += 1;
                prop_assert!(calls < 10);
            }
            prop_assert!(before.at(t - 1) < wanted);
        }

        /// A stopped oscillator is behind by the time for which it stood still, and one that jumps moves by exactly the jump.
        #[test]
        fn faults_have_the_stated_size(seed: u64, from in 0_i64..2_000_000_000, length in 1_i64..5_000_000_000, by in -3_600_000_000_000_i64..3_600_000_000_000) {
            let mut healthy = oscillator(seed, 30.0);
            let mut frozen = healthy.clone();
            let at = frozen.at(from);
            frozen.freeze(from, length);
            prop_assert_eq!(frozen.at(from + length / 2), at);
            prop_assert_eq!(frozen.at(from + length), at);
            let end = from + length + 1_000_000_000;
            let behind = healthy.at(end) as i64 - frozen.at(end) as i64;
            prop_assert!((behind - length).abs() as f64 <= length as f64 * 100e-6 + 20.0);
            let before = frozen.at(end);
            frozen.step(end, by);
            prop_assert_eq!(frozen.at(end) as i64 - before as i64, by);
        }
    }

    /// The rate wanders with the square root of time.
    #[test]
    fn the_rate_wanders() {
        let changes = (0..400).map(|seed| {
            let mut oscillator = oscillator(seed, 0.0);
            oscillator.at(400 * 1_000_000_000);
            oscillator.rate_ppm()
        });
        let sd = (changes.map(|change| change * change).sum::<f64>() / 400.0).sqrt();
        assert!((0.85..1.15).contains(&sd), "{sd} ppm after 400 s with 0.05 ppm in the first second");
    }
}
