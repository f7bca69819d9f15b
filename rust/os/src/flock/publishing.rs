//! [`PagePublisher`]: publishes the guidance of this member on a host page.

use std::time::Duration;

use flocktime_core::{Discipline, Guidance, OsSource, TimeSource};
use flocktime_flock::correction::State;

use super::host::read_with;
use crate::host_page::{PublisherRole, Replaced};

/// If the member's oscillator seems to run faster or slower than the operating system's by more than this, it has jumped.
const MAX_RATE: f64 = 0.02;

pub(super) struct PagePublisher {
    role: PublisherRole,
    /// `None` if H is the operating system's raw counter.
    converter: Option<Converter>,
    /// How often to publish without news, which shows that the member is alive.
    every: Duration,
    is_in_virtual_time: bool,
}

impl PagePublisher {
    pub(super) fn new(role: PublisherRole, on_os_clock: bool, round: Duration) -> Self {
        Self { role, converter: (!on_os_clock).then(Converter::default), every: round / 2, is_in_virtual_time: false }
    }

    /// From now on a test moves H, so the published time must stand still between two publications.
    pub(super) fn enter_virtual_time(&mut self) {
        self.is_in_virtual_time = true;
    }

    /// Whether to publish again without news.
    pub(super) fn is_due(&self) -> bool {
        self.is_in_virtual_time
            || u128::from(OsSource.raw_ns().saturating_sub(self.role.published_ns())) >= self.every.as_nanos()
    }

    /// Publishes the guidance for the operating system's raw counter, the only one that all processes share.
    pub(super) fn publish(&mut self, guidance: &Guidance, state: State, base: &dyn TimeSource) -> Result<(), Replaced> {
        let mut guidance = *guidance;
        if let Some(converter) = &mut self.converter {
            let (h_ns, raw_ns) = read_with(base, || OsSource.raw_ns());
            guidance.error_ns = guidance.bound_at(h_ns).map(|bound| bound.error_ns); // the converted line begins now
            guidance.discipline = converter.convert(&guidance.discipline, h_ns, raw_ns);
        }
        if self.is_in_virtual_time {
            guidance.discipline.y = -1.0;
        }
        self.role.publish(&guidance, state)
    }
}

/// Converts a line over another oscillator into one over the operating system's raw counter. The difference of their rates
/// follows from the readings at two publications.
#[derive(Clone, Copy, Debug, Default)]
struct Converter {
    /// H and the raw counter at the previous publication.
    before: Option<(u64, u64)>,
    /// How much faster H runs.
    rate: f64,
}

impl Converter {
    /// The same line, beginning at the instant when H was `h_ns` and the raw counter was `raw_ns`.
    fn convert(&mut self, line: &Discipline, h_ns: u64, raw_ns: u64) -> Discipline {
        if let Some((h0_ns, raw0_ns)) = self.before.replace((h_ns, raw_ns)) {
            let rate = h_ns.saturating_sub(h0_ns) as f64 / raw_ns.saturating_sub(raw0_ns) as f64 - 1.0;
            if rate.abs() <= MAX_RATE {
                self.rate = rate;
            }
        }
        let slew_ns = line.slew_ns.saturating_sub(h_ns.saturating_sub(line.h0_ns));
        Discipline { h0_ns: raw_ns, l0_ns: line.at(h_ns), y: line.y + self.rate + line.y * self.rate, slew_ns, ..*line }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A converted line shows the same time as the original, to a nanosecond now and to microseconds after the slews have ended.
    #[test]
    fn a_converted_line_shows_the_same_time() {
        const START_NS: u64 = 5_000_000_000;
        for faster in [0.0, 150e-6, -80e-6] {
            let h_of = |raw_ns: u64| 77_000_000_000 + ((raw_ns as f64) * (1.0 + faster)) as u64;
            let (h0_ns, l0_ns, slew_ns) = (h_of(START_NS), 1 << 60, 2_000_000_000);
            let line = Discipline { h0_ns, l0_ns, y: 30e-6, s: 0.01, u: 5e-6, slew_ns };
            let mut converter = Converter::default();
            converter.convert(&line, h_of(START_NS - 1_000_000_000), START_NS - 1_000_000_000);
            let raw_ns = START_NS + 100_000_000;
            let shown = converter.convert(&line, h_of(raw_ns), raw_ns);
            for later_ns in [0, 1_000_000, 1_000_000_000, 4_000_000_000] {
                let error_ns = line.at(h_of(raw_ns + later_ns)) - shown.at(raw_ns + later_ns);
                // The slews last as long by the other counter, which differs by a millionth of that.
                let max_ns = if later_ns > 1_000_000 { 5_000 } else { 2 };
                assert!(error_ns.abs() <= max_ns, "{faster} {later_ns}: {error_ns}");
            }
        }
    }

    /// A jump of the oscillator does not count as a rate.
    #[test]
    fn a_jump_does_not_change_the_rate() {
        let mut converter = Converter::default();
        let line = Discipline::default();
        converter.convert(&line, 1_000_000_000, 1_000_000_000);
        converter.convert(&line, 2_000_100_000, 2_000_000_000);
        let forward = converter.convert(&line, 9_000_000_000, 3_000_000_000);
        assert!((forward.y - 1e-4).abs() < 1e-9 && forward.h0_ns == 3_000_000_000, "{forward:?}");
        let backward = converter.convert(&line, 1, 4_000_000_000);
        assert!((backward.y - 1e-4).abs() < 1e-9, "{backward:?}");
    }
}
