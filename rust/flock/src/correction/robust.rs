//! Averages that a minority of wrong values cannot move far.

/// The centre of some values, and how far from it a value may lie to count.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Gate {
    /// The median. For an even number of values it is one of the middle two, by default the one closer to zero.
    pub(super) centre: f64,
    pub(super) width: f64,
}

/// The limits that [`gate`] describes, in the unit of its values. The default limits nothing.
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

/// The gate reaches at least to the value at this share of all distances from the centre…
const MOST: f64 = 0.6;
/// … with this factor to spare.
const MOST_MARGIN: f64 = 1.2;

/// The median, and a gate of three standard deviations around it. The deviation is estimated as 1.4826 times the median absolute
/// deviation, which is exact for normal noise (Hampel 1974). There has to be a value.
///
/// The gate also holds three of five values if they lie within `reach`. Otherwise, where two halves of a flock meet again, each
/// would exclude the other. Fewer than two wrong values of five cannot widen it in this way, and more cannot widen it beyond
/// `reach`. If the middle two values are farther apart than `tie`, the larger one is the centre.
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

    /// The mean of the values in the gate.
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

/// For an odd number of values, both are the same one.
pub(super) fn middle_two(sorted: &[f64]) -> (f64, f64) {
    (sorted[(sorted.len() - 1) / 2], sorted[sorted.len() / 2])
}

/// There has to be a value.
pub(crate) fn median(sorted: &[f64]) -> f64 {
    let (lower, upper) = middle_two(sorted);
    f64::midpoint(lower, upper)
}
