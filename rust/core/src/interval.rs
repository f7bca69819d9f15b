//! Readings with their error bounds.

/// The largest assumed rate error of an oscillator, in parts per billion. It is twice the tolerance of ordinary computers, and
/// equals the default of a flock's `rate_max`. Between measurements, a flock's error bound for UTC grows at least at this rate.
pub const DRIFT_PPB: u64 = 200_000;

/// Where an error bound comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BoundSource {
    /// A flock's anchors, which are the members whose OS clocks are treated as UTC.
    Flock,
    /// A `ClockBound` daemon.
    ClockBound,
    /// The kernel, which receives the bound from the daemon that disciplines the OS clock.
    System,
    /// The time source of the clock.
    Source,
}

impl BoundSource {
    /// The name that Python uses.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Flock => "flock",
            Self::ClockBound => "clockbound",
            Self::System => "system",
            Self::Source => "source",
        }
    }
}

/// How far a reading may be from true time, in either direction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ErrorBound {
    /// The maximum error, in nanoseconds.
    pub error_ns: u64,
    /// Whether the bound's source is in holdover: it has no recent measurement, and extrapolates from an earlier bound.
    pub holdover: bool,
    /// Where the bound comes from.
    pub source: BoundSource,
}

/// A reading with its error bound.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BoundedReading {
    /// Nanoseconds since 1970-01-01 UTC.
    pub wall_ns: i64,
    /// The error bound, or `None` if it is unknown.
    pub bound: Option<ErrorBound>,
}

impl BoundedReading {
    /// Creates a reading with the error bound that its source reports. `error_ns` is `None` if the bound is unknown.
    pub fn of_source(wall_ns: i64, error_ns: Option<u64>) -> Self {
        let bound = error_ns.map(|error_ns| ErrorBound { error_ns, holdover: false, source: BoundSource::Source });
        Self { wall_ns, bound }
    }
}

/// Returns `error_ns` plus the error that accumulates in `age_ns` at a rate error of `drift_ppb` parts per billion.
pub fn grown(error_ns: u64, age_ns: u64, drift_ppb: u64) -> u64 {
    let growth = (u128::from(age_ns) * u128::from(drift_ppb)).div_ceil(1_000_000_000);
    error_ns.saturating_add(u64::try_from(growth).unwrap_or(u64::MAX))
}
