//! [`Discipline`]: a disciplined clock as a line over the raw counter. Pure arithmetic, defined for all numbers.

/// Binary places of a rate error in fixed point. The resolution is 1e-18, a ten-thousandth of a nanosecond a day; errors up to 8 fit.
const POINT: u32 = 60;
/// How many times longer `u` lasts than `s`.
const SHARED_SLEW_FACTOR: u64 = 32;

/// `L(H) = L0 + (1 + y)(1 + s + u)(H − H0)`, where `s` is zero after `slew_ns`, and `u` after 32 times that.
///
/// `H` is the raw counter in nanoseconds, and `L` is the time in nanoseconds since 1970. Rates are dimensionless. Slews end by
/// themselves, so that the clock of a stopped process or a forked child does not run away: 5 % for a minute would be 3 s. But the
/// whole flock shares `u` and changes it slowly, so a member that is stopped for a minute stays with the others only if it goes on.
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
    /// Where the line begins, nanoseconds of H. Before that the clock stands still.
    pub h0_ns: u64,
    /// L at that point, nanoseconds since 1970.
    pub l0_ns: i64,
    /// The rate correction.
    pub y: f64,
    /// The phase slew.
    pub s: f64,
    /// The slew towards the reference, which is UTC or the OS clocks.
    pub u: f64,
    /// How long the phase slew lasts, nanoseconds of H.
    pub slew_ns: u64,
}

impl Discipline {
    /// The number of 64-bit words that hold a line.
    pub const WORDS: usize = 6;

    /// L at this H, rounded down to a nanosecond and limited to 64 bits.
    #[inline]
    pub fn at(&self, h_ns: u64) -> i64 {
        let elapsed = h_ns.saturating_sub(self.h0_ns);
        let (slewing, sharing) = (elapsed.min(self.slew_ns), elapsed.min(self.shared_slew_ns()));
        // The sum is exact, so L is monotonic: a nanosecond of H adds one, and the products fall by less than one. The products
        // together stay below 2^64 · 2^63.
        let mut gained = i128::from(slewing) * fixed(self.error(self.s + self.u));
        if elapsed > slewing {
            gained += i128::from(sharing - slewing) * fixed(self.error(self.u))
                + i128::from(elapsed - sharing) * fixed(self.y);
        }
        let shown = i128::from(self.l0_ns) + i128::from(elapsed) + (gained >> POINT);
        shown.clamp(i64::MIN.into(), i64::MAX.into()) as i64
    }

    /// How many nanoseconds L advances in a nanosecond of H. Before `h0_ns` this is the slope at `h0_ns`.
    pub fn slope_at(&self, h_ns: u64) -> f64 {
        let (s, u) = self.slews_at(h_ns);
        1.0 + self.error(s + u)
    }

    /// The slews `s` and `u` that are in effect at this H.
    pub fn slews_at(&self, h_ns: u64) -> (f64, f64) {
        let elapsed = h_ns.saturating_sub(self.h0_ns);
        let until = |slew: f64, lasts_ns: u64| if elapsed <= lasts_ns { slew } else { 0.0 };
        (until(self.s, self.slew_ns), until(self.u, self.shared_slew_ns()))
    }

    /// How long `u` lasts, nanoseconds of H.
    #[inline]
    pub fn shared_slew_ns(&self) -> u64 {
        self.slew_ns.saturating_mul(SHARED_SLEW_FACTOR)
    }

    /// For how many more nanoseconds of H that slope is valid: 0 before `h0_ns`, and `u64::MAX` after the slews.
    pub fn holds_ns(&self, h_ns: u64) -> u64 {
        let Some(elapsed) = h_ns.checked_sub(self.h0_ns) else { return 0 };
        let shared_left = self.shared_slew_ns().checked_sub(elapsed).filter(|_| self.u != 0.0);
        self.slew_ns.checked_sub(elapsed).or(shared_left).unwrap_or(u64::MAX)
    }

    /// A new line that continues this one at `h_ns`, also if the counter was set back to before `h0_ns`.
    #[must_use]
    pub fn rebased(&self, h_ns: u64, y: f64, s: f64, u: f64, slew_ns: u64) -> Self {
        Self { h0_ns: h_ns, l0_ns: self.at(h_ns), y, s, u, slew_ns }
    }

    /// The fields in their order; floating-point numbers as their bits.
    pub fn to_words(self) -> [u64; Self::WORDS] {
        let Self { h0_ns, l0_ns, y, s, u, slew_ns } = self;
        [h0_ns, l0_ns as u64, y.to_bits(), s.to_bits(), u.to_bits(), slew_ns]
    }

    /// The inverse of [`Discipline::to_words`].
    pub fn from_words([h0_ns, l0_ns, y, s, u, slew_ns]: [u64; Self::WORDS]) -> Self {
        let [y, s, u] = [y, s, u].map(f64::from_bits);
        Self { h0_ns, l0_ns: l0_ns as i64, y, s, u, slew_ns }
    }

    /// The slope minus one during a slew, calculated from the small numbers to keep their digits.
    fn error(&self, slew: f64) -> f64 {
        self.y + slew + self.y * slew
    }
}

/// A rate error in fixed point. The conversion saturates, and NaN becomes 0.
fn fixed(error: f64) -> i128 {
    const SCALE: f64 = (1_u64 << POINT) as f64;
    i128::from((error * SCALE) as i64)
}
