//! [`Discipline`] defines a disciplined clock as a piecewise linear function (a "line") of the raw counter. The arithmetic has
//! no side effects, and is defined for all inputs.

/// The number of fractional bits in a fixed-point rate error, which is the line's slope minus 1. The resolution is about 1e-18,
/// or 0.0001 ns per day. The range is about ±8.
const POINT: u32 = 60;
/// The slew towards the reference (`u`) lasts this many times as long as the phase slew (`s`).
const SHARED_SLEW_FACTOR: u64 = 32;

/// A disciplined clock, which computes the time `L` from the raw counter `H`: `L(H) = L0 + (1 + y)(1 + s + u)(H − H0)`.
///
/// `H` is in nanoseconds, and `L` is in nanoseconds since 1970. The three rates are dimensionless:
///
/// - `y` is the rate correction, which does not expire.
/// - `s` is the phase slew, which applies for `slew_ns`.
/// - `u` is the slew towards the reference, which applies 32 times as long as `s`.
///
/// Slews expire, so that the clock does not run away if its member stops correcting it: a slew of 5 % would add 3 s per minute.
/// `u` lasts longer than `s`, because the whole flock shares `u` and changes it slowly. A member that is stopped for a minute
/// stays in step with the others only if its clock keeps applying `u`.
///
/// With `|y| ≤ 200 ppm`, `|s| ≤ 5 %` and `|u| ≤ 500 ppm` the slope stays above 0.94, and L never goes back while H advances. For
/// numbers beyond that, L saturates instead of overflowing, but it may go back.
///
/// ```
/// use flocktime_core::Discipline;
/// let fast = Discipline { h0_ns: 1_000, l0_ns: 50_000, y: 0.0, s: 0.05, u: 0.0, slew_ns: 2_000 };
/// assert_eq!(fast.at(2_000), 51_050);
/// assert_eq!(fast.at(11_000), 60_100, "it slews for 2,000 ns, not for 10,000");
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Discipline {
    /// The value of H at which the line begins, in nanoseconds. For smaller values of H, L is constant.
    pub h0_ns: u64,
    /// The clock's time `L` at `h0_ns`, in nanoseconds since 1970.
    pub l0_ns: i64,
    /// The rate correction.
    pub y: f64,
    /// The phase slew.
    pub s: f64,
    /// The slew towards the reference, which is UTC or the OS clocks.
    pub u: f64,
    /// The duration of the phase slew, in nanoseconds of the raw counter.
    pub slew_ns: u64,
}

impl Discipline {
    /// The length of the array that [`Discipline::to_words`] returns.
    pub const WORDS: usize = 6;

    /// Returns the clock's time `L` at the raw counter value `h_ns`, rounded down to a nanosecond and clamped to fit an `i64`.
    #[inline]
    pub fn at(&self, h_ns: u64) -> i64 {
        let elapsed = h_ns.saturating_sub(self.h0_ns);
        let (slewing, sharing) = (elapsed.min(self.slew_ns), elapsed.min(self.shared_slew_ns()));
        // Round only once, after summing, so that L is monotonic as long as its slope is positive. The sum of the products stays
        // below 2^64 · 2^63, so it cannot overflow.
        let mut gained = i128::from(slewing) * fixed(self.error(self.s + self.u));
        if elapsed > slewing {
            gained += i128::from(sharing - slewing) * fixed(self.error(self.u))
                + i128::from(elapsed - sharing) * fixed(self.y);
        }
        let shown = i128::from(self.l0_ns) + i128::from(elapsed) + (gained >> POINT);
        shown.clamp(i64::MIN.into(), i64::MAX.into()) as i64
    }

    /// Returns the clock's rate relative to the raw counter, at the counter value `h_ns`. For example, 1.05 means 5 % faster. If
    /// `h_ns` is before `h0_ns`, the result is the rate at `h0_ns`.
    pub fn slope_at(&self, h_ns: u64) -> f64 {
        let (s, u) = self.slews_at(h_ns);
        1.0 + self.error(s + u)
    }

    /// Returns the slews `(s, u)` at the raw counter value `h_ns`. A slew that has expired is returned as 0.
    pub fn slews_at(&self, h_ns: u64) -> (f64, f64) {
        let elapsed = h_ns.saturating_sub(self.h0_ns);
        let until = |slew: f64, lasts_ns: u64| if elapsed <= lasts_ns { slew } else { 0.0 };
        (until(self.s, self.slew_ns), until(self.u, self.shared_slew_ns()))
    }

    /// Returns the duration of the slew `u`, in nanoseconds of the raw counter.
    #[inline]
    pub fn shared_slew_ns(&self) -> u64 {
        self.slew_ns.saturating_mul(SHARED_SLEW_FACTOR)
    }

    /// Returns how long the slope at `h_ns` stays valid, in nanoseconds of H. The result is 0 before `h0_ns`, and `u64::MAX`
    /// after the slews have ended.
    pub fn holds_ns(&self, h_ns: u64) -> u64 {
        let Some(elapsed) = h_ns.checked_sub(self.h0_ns) else { return 0 };
        let shared_left = self.shared_slew_ns().checked_sub(elapsed).filter(|_| self.u != 0.0);
        self.slew_ns.checked_sub(elapsed).or(shared_left).unwrap_or(u64::MAX)
    }

    /// Returns a new line that continues this line at `h_ns` without a jump. This also works if the counter was set back to
    /// before `h0_ns`.
    #[must_use]
    pub fn rebased(&self, h_ns: u64, y: f64, s: f64, u: f64, slew_ns: u64) -> Self {
        Self { h0_ns: h_ns, l0_ns: self.at(h_ns), y, s, u, slew_ns }
    }

    /// Returns the same line, `by_ns` nanoseconds further ahead.
    #[must_use]
    pub fn moved(&self, by_ns: i64) -> Self {
        Self { l0_ns: self.l0_ns.saturating_add(by_ns), ..*self }
    }

    /// Encodes the fields in declaration order. Floating-point numbers are stored as their bit patterns.
    pub fn to_words(self) -> [u64; Self::WORDS] {
        let Self { h0_ns, l0_ns, y, s, u, slew_ns } = self;
        [h0_ns, l0_ns as u64, y.to_bits(), s.to_bits(), u.to_bits(), slew_ns]
    }

    /// The inverse of [`Discipline::to_words`].
    pub fn from_words([h0_ns, l0_ns, y, s, u, slew_ns]: [u64; Self::WORDS]) -> Self {
        let [y, s, u] = [y, s, u].map(f64::from_bits);
        Self { h0_ns, l0_ns: l0_ns as i64, y, s, u, slew_ns }
    }

    /// Returns `(1 + y)(1 + slew) − 1`. The product is expanded, because adding 1 to these small numbers would lose precision.
    fn error(&self, slew: f64) -> f64 {
        self.y + slew + self.y * slew
    }
}

/// Converts a rate error to fixed point. The conversion saturates, and NaN becomes 0.
fn fixed(error: f64) -> i128 {
    const SCALE: f64 = (1_u64 << POINT) as f64;
    i128::from((error * SCALE) as i64)
}
