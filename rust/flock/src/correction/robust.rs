//! Calculates robust averages. Wrong values have little effect on the result, as long as fewer than two fifths of the
//! values are wrong.

/// An outlier filter, which admits the values within `width` of `centre`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Gate {
    /// Normally the median. For an even number of values, [`gate`] chooses one of the two middle values.
    pub(super) centre: f64,
    pub(super) width: f64,
}

/// The limits for [`gate`], in the same unit as the values. By default there are no limits.
#[derive(Clone, Copy)]
pub(super) struct GateLimits {
    pub(super) narrowest: f64,
    pub(super) widest: f64,
    pub(super) reach: f64,
    pub(super) tie: f64,
}

impl Default for GateLimits {
    fn default() -> Self {
        Self { narrowest: 0.0, widest: f64::INFINITY, reach: f64::INFINITY, tie: f64::INFINITY }
    }
}

/// The fraction of the values that a gate tries to admit, as far as its [`GateLimits`] allow.
const MOST: f64 = 0.6;
/// A safety factor. [`gate`] finds the smallest width that admits more than the fraction [`MOST`] of the values, and multiplies
/// that width by this factor.
const MOST_MARGIN: f64 = 1.2;

/// Returns an outlier filter around the median of `values`, which must not be empty.
///
/// For an even number of values, the centre is the middle value that is closer to zero. But if the two middle values are farther
/// apart than `limits.tie`, the centre is the larger value.
///
/// The width is calculated in three steps:
///
/// 1. Start with three standard deviations. The deviation is estimated as 1.4826 times the median absolute deviation, which
///    assumes normal noise (Hampel 1974).
/// 2. Widen the gate, up to `limits.reach`, so that it admits three fifths of the values. Otherwise the two halves of a flock
///    would exclude each other after a partition. Wrong values can exploit this step only if they make up at least two fifths of
///    all values.
/// 3. Clamp the width to `limits.narrowest..=limits.widest`.
pub(super) fn gate(values: &[f64], limits: GateLimits) -> Gate {
    let GateLimits { narrowest, widest, reach, tie } = limits;
    let (lower, upper) = middle_two(&sorted(values.to_vec()));
    let centre = if lower.abs() <= upper.abs() && upper - lower <= tie { lower } else { upper };
    let distances = sorted(values.iter().map(|value| (value - centre).abs()).collect());
    let deviation = 3.0 * 1.4826 * median(&distances);
    let most = MOST_MARGIN * distances[(distances.len() as f64 * MOST) as usize];
    Gate { centre, width: deviation.max(most.min(reach)).max(narrowest).min(widest) }
}

impl Gate {
    pub(super) fn admits(&self, value: f64) -> bool {
        (value - self.centre).abs() <= self.width
    }

    /// Returns the mean of the values that this gate admits.
    pub(super) fn mean(&self, values: &[f64]) -> f64 {
        let (mut sum, mut count) = (0.0, 0.0);
        for &value in values {
            if self.admits(value) {
                sum += value - self.centre;
                count += 1.0;
            }
        }
        if count > 0.0 { self.centre + sum / count } else { self.centre }
    }
}

pub(crate) fn sorted(mut values: Vec<f64>) -> Vec<f64> {
    values.sort_by(f64::total_cmp);
    values
}

/// Returns the two middle values. For an odd number of values, it returns the median twice.
pub(super) fn middle_two(sorted: &[f64]) -> (f64, f64) {
    (sorted[(sorted.len() - 1) / 2], sorted[sorted.len() / 2])
}

/// Returns the median of values in ascending order. `sorted` must not be empty.
pub(crate) fn median(sorted: &[f64]) -> f64 {
    let (lower, upper) = middle_two(sorted);
    f64::midpoint(lower, upper)
}
