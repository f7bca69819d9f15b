//! Estimates the offset and rate of one peer's oscillator from the exchanges with that peer.
//!
//! Oscillators are never corrected, so a measurement of them stays valid while disciplined clocks step and slew. An old sample
//! with a short delay, extrapolated at the measured rate, is often better than the latest sample.
//!
//! The filter divides time into equal intervals, called *stretches*, and keeps the best sample of each. When it has more than
//! sixteen samples, it doubles the length of the stretches, up to a maximum. At the maximum length, sixteen stretches cover ten
//! minutes.

/// Exchanges that take longer than this many nanoseconds are too imprecise to use.
const LONGEST_EXCHANGE_NS: u64 = 20_000_000_000;
/// The assumed bound on the rate difference between two oscillators, while that difference has not been measured.
const UNKNOWN_RATE: f64 = 250e-6;

const STRETCHES: usize = 16;
const SHORTEST_NS: u64 = 1_171_875_000;
const LONGEST_NS: u64 = SHORTEST_NS << 5;
const WINDOW_NS: u64 = STRETCHES as u64 * LONGEST_NS;
/// A measured rate is ignored if its error exceeds this limit. The limit is generous, because the member averages the rates of
/// its voters and excludes outliers. With many voters, that mean is normally more accurate than a single rate.
pub(crate) const USABLE_RATE_ERROR: f64 = 20e-6;
/// The allowance for frequency wander, which is the natural variation of an oscillator's rate: 0.15 ppm.
const WANDER: f64 = 0.15e-6;
/// A safety margin for detecting oscillator jumps, in nanoseconds. To count as a jump, the offset must change by more than the
/// sum of the measurement errors, the possible drift and this margin.
const JUMP_MARGIN_NS: f64 = 20e3;
/// The noise that interrupts and reading the clock add to a sample, in nanoseconds. This noise is not visible in the round-trip
/// delay.
const READING_NOISE_NS: f64 = 500.0;

/// The four oscillator readings of a message and its answer, in nanoseconds, as in NTP (RFC 5905, section 8). This member sends
/// the message at `t0` and receives the answer at `t3`. The peer receives the message at `t1` and answers at `t2`. Each side
/// reads its own oscillator.
///
/// The answer need not be a direct reply: a later message from the peer can serve too. The readings are untrusted input, because
/// a faulty peer may report false values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "named above")]
pub struct Exchange {
    pub t0: u64,
    pub t1: u64,
    pub t2: u64,
    pub t3: u64,
}

/// The offset between two oscillators, as measured by one exchange or extrapolated from it.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Sample {
    /// The time of the sample on this member's oscillator, in nanoseconds. For an exchange, this is the midpoint of
    /// `t0` and `t3`.
    pub at_ns: u64,
    /// How far the peer's oscillator is ahead of this member's oscillator at `at_ns`, in nanoseconds.
    pub offset_ns: i64,
    /// The error bound of `offset_ns` in nanoseconds, assuming that the peer reported true readings. For an extrapolated sample,
    /// the bound is only an estimate, because the rate may be less accurate than assumed.
    pub error_ns: f64,
}

impl Exchange {
    /// Calculates the offset between the two oscillators. `rate` is how much faster the peer's oscillator runs, and `rate_error`
    /// is the uncertainty of `rate`.
    ///
    /// The offset is `θ = ((t1 − t0) + (t2 − t3)) / 2`. Its error bound is half the round-trip delay
    /// `δ = (t3 − t0) − (t2 − t1) / (1 + rate)`, plus a margin for rate errors.
    ///
    /// Returns `None` if the exchange took too long, or if the readings are impossible: the answer precedes the message, or the
    /// peer took longer to answer than the whole exchange lasted, even allowing for `rate` and `rate_error`.
    pub fn sample(&self, rate: f64, rate_error: f64) -> Option<Sample> {
        let elapsed = self.t3.checked_sub(self.t0).filter(|&elapsed| elapsed <= LONGEST_EXCHANGE_NS)?;
        let pause = self.t2.checked_sub(self.t1).filter(|&pause| pause <= 2 * LONGEST_EXCHANGE_NS)?;
        let there = i128::from(self.t1.wrapping_sub(self.t0) as i64);
        let back = i128::from(self.t2.wrapping_sub(self.t3) as i64);
        let pause_ns = pause as f64;
        let pause_error_ns = pause_ns * rate_error;
        let delay_ns = elapsed as f64 - pause_ns / (1.0 + rate);
        if delay_ns + pause_error_ns < 0.0 {
            return None;
        }
        Some(Sample {
            at_ns: self.t0 + elapsed / 2,
            offset_ns: (there + back).div_euclid(2) as i64,
            error_ns: delay_ns.max(0.0) * (0.5 + UNKNOWN_RATE) + pause_error_ns + 1.0,
        })
    }
}

/// How much faster the peer's oscillator runs than this member's, and the standard error of that value.
#[derive(Clone, Copy, Debug, PartialEq)]
#[allow(missing_docs, reason = "named above")]
pub struct Rate {
    pub value: f64,
    pub error: f64,
}

/// The best recent samples of one peer, from which its oscillator's offset and rate are estimated.
#[derive(Clone, Debug, Default)]
pub struct PeerFilter {
    /// The sample with the smallest error in each time interval ("stretch"), oldest first.
    best: Vec<Sample>,
    /// A stretch lasts `SHORTEST_NS << doublings`.
    doublings: u32,
    rate: Option<Rate>,
    jumps: u64,
}

impl PeerFilter {
    /// Converts an exchange with this peer into a sample. Returns `None` if the exchange took too long, or if the readings are
    /// impossible for every plausible rate.
    ///
    /// If the readings do not fit the measured rate, they are checked again as if the rate were unknown. The measured rate can be
    /// far off if it is based on only three samples. Without the second check, the filter could reject the exchanges that it
    /// needs to correct that rate.
    pub fn sample_of(&self, exchange: &Exchange) -> Option<Sample> {
        let at_measured_rate = self.rate.and_then(|rate| exchange.sample(rate.value, 1e-7 + 3.0 * rate.error));
        at_measured_rate.or_else(|| exchange.sample(0.0, UNKNOWN_RATE))
    }

    /// Adds a sample. Returns true if it contradicts the earlier samples. The filter then assumes that one of the two oscillators
    /// has jumped, and drops the earlier samples.
    pub fn insert(&mut self, sample: Sample) -> bool {
        let jumped = self.contradicts(&sample);
        if jumped {
            *self = Self { jumps: self.jumps + 1, ..Self::default() };
        }
        keep_best(&mut self.best, sample, SHORTEST_NS << self.doublings);
        if self.best.len() > STRETCHES {
            self.make_room();
        }
        let oldest_ns = sample.at_ns.saturating_sub(WINDOW_NS);
        self.best.retain(|kept| kept.at_ns >= oldest_ns);
        self.rate = self.measured_rate();
        jumped
    }

    /// Estimates the offset of the peer's oscillator when this member's oscillator reads `now_ns`. Returns `None`
    /// without samples.
    pub fn estimate(&self, now_ns: u64) -> Option<Sample> {
        self.extrapolate(now_ns, 2.0)
    }

    /// Like [`Self::estimate`], but the error also covers a rate that is far off, as one from a few samples can be.
    pub(crate) fn cautious_estimate(&self, now_ns: u64) -> Option<Sample> {
        self.extrapolate(now_ns, 10.0)
    }

    /// Extrapolates the best sample to `now_ns`. The result's error allows for this many standard errors of the rate.
    fn extrapolate(&self, now_ns: u64, standard_errors: f64) -> Option<Sample> {
        let drift = self.rate.map_or(UNKNOWN_RATE, |rate| WANDER + standard_errors * rate.error);
        let aged_error = |sample: &Sample| sample.error_ns + drift * now_ns.abs_diff(sample.at_ns) as f64;
        let chosen = self.best.iter().rev().min_by(|one, other| aged_error(one).total_cmp(&aged_error(other)))?;
        let since_ns = now_ns.wrapping_sub(chosen.at_ns) as i64 as f64;
        let moved_ns = self.rate.map_or(0.0, |rate| rate.value * since_ns) as i64;
        Some(Sample { at_ns: now_ns, offset_ns: chosen.offset_ns.wrapping_add(moved_ns), error_ns: aged_error(chosen) })
    }

    /// Returns the measured rate of the peer's oscillator, or `None` while there is no reliable measurement.
    pub fn rate(&self) -> Option<Rate> {
        self.rate
    }

    /// Returns the number of jumps detected so far, in either the peer's oscillator or this member's oscillator.
    pub fn jumps(&self) -> u64 {
        self.jumps
    }

    /// Returns the smallest `error_ns` of the stored samples, or `None` if there are no samples.
    pub fn least_error_ns(&self) -> Option<f64> {
        self.best.iter().map(|sample| sample.error_ns).reduce(f64::min)
    }

    fn contradicts(&self, sample: &Sample) -> bool {
        let Some(known) = self.estimate(sample.at_ns) else { return false };
        let age_ns = self.best.last().map_or(0.0, |last| sample.at_ns.abs_diff(last.at_ns) as f64);
        let drift = self.rate.map_or(UNKNOWN_RATE, |rate| 10e-6 + 4.0 * rate.error);
        let difference_ns = i128::from(sample.offset_ns) - i128::from(known.offset_ns);
        let explained_ns = sample.error_ns + known.error_ns + drift * age_ns + JUMP_MARGIN_NS;
        difference_ns.unsigned_abs() as f64 > explained_ns
    }

    /// Doubles the length of the stretches. If they already have the maximum length, drops the oldest sample instead.
    fn make_room(&mut self) {
        if SHORTEST_NS << self.doublings >= LONGEST_NS {
            self.best.remove(0);
            return;
        }
        self.doublings += 1;
        for sample in std::mem::take(&mut self.best) {
            keep_best(&mut self.best, sample, SHORTEST_NS << self.doublings);
        }
    }

    /// Estimates the rate as the slope of a weighted least-squares line through the samples. Returns `None` if that slope is
    /// unreliable.
    ///
    /// The more a sample's error exceeds the smallest error, the lower its weight. The excess normally comes from queueing, which
    /// distorts the offset if it delays one direction more than the other.
    fn measured_rate(&self) -> Option<Rate> {
        let [first, _, _, ..] = self.best[..] else { return None };
        let least_ns = self.least_error_ns()?;
        let point = |sample: &Sample| {
            let noise_ns = sample.error_ns - least_ns + 0.05 * least_ns + READING_NOISE_NS;
            let x = sample.at_ns.wrapping_sub(first.at_ns) as f64;
            let y = sample.offset_ns.wrapping_sub(first.offset_ns) as f64;
            (x, y, 1.0 / (noise_ns * noise_ns))
        };
        let (mut sum_w, mut sum_x, mut sum_y) = (0.0, 0.0, 0.0);
        for (x, y, w) in self.best.iter().map(point) {
            sum_w += w;
            sum_x += w * x;
            sum_y += w * y;
        }
        let (mean_x, mean_y) = (sum_x / sum_w, sum_y / sum_w);
        let (mut sxx, mut sxy) = (0.0, 0.0);
        for (x, y, w) in self.best.iter().map(point) {
            sxx += w * (x - mean_x) * (x - mean_x);
            sxy += w * (x - mean_x) * (y - mean_y);
        }
        let value = sxy / sxx;
        // If the residuals are larger than the assumed noise explains, the error of the rate is larger too.
        let residual =
            |(x, y, w): (f64, f64, f64)| w * (y - mean_y - value * (x - mean_x)) * (y - mean_y - value * (x - mean_x));
        let excess = self.best.iter().map(point).map(residual).sum::<f64>() / (self.best.len() - 2) as f64;
        let rate = Rate { value, error: (excess.max(1.0) / sxx).sqrt() };
        (rate.error <= USABLE_RATE_ERROR && rate.value.abs() <= 2.0 * UNKNOWN_RATE).then_some(rate)
    }
}

/// Adds `sample` to `best`, which keeps only the sample with the smallest error in each stretch of `stretch_ns`.
fn keep_best(best: &mut Vec<Sample>, sample: Sample, stretch_ns: u64) {
    match best.last_mut() {
        Some(last) if last.at_ns / stretch_ns == sample.at_ns / stretch_ns => {
            if sample.error_ns <= last.error_ns {
                *last = sample;
            }
        }
        // Answers can arrive out of order. Ignore a sample that belongs to an earlier stretch.
        Some(last) if last.at_ns > sample.at_ns => {}
        _ => best.push(sample),
    }
}
