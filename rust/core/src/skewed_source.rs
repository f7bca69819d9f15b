//! [`SkewedSource`]: a source with a simulated error, for demonstrations and for tests of real processes.

use std::sync::Arc;

use crate::interval::BoundedReading;
use crate::seq_latch::SeqLatch;
use crate::sync::snooze;
use crate::time_source::{SourceFailed, TimeSource};

/// A source with a simulated error. The error consists of a constant offset, a rate error that accumulates from the source's
/// creation, and any later steps or freezes. The rate error also affects the raw counter. Monotonic time comes unchanged from
/// the base source.
///
/// Clones share their state. Any thread may change it, and each change is atomic.
#[derive(Clone, Debug)]
pub struct SkewedSource<S> {
    base: S,
    offset_ns: i64,
    ppm: f64,
    start_wall_ns: i64,
    start_raw_ns: u64,
    state: Arc<SeqLatch<6>>,
}

/// Encodes an unknown error bound. As a real bound, this value would be 584 years, which is just as uninformative.
const UNKNOWN: u64 = u64::MAX;

#[derive(Clone, Copy, Default)]
#[allow(clippy::struct_field_names, reason = "the unit stands last in every name")]
struct State {
    wall_shift_ns: i64,
    raw_shift_ns: i64,
    /// Wall and raw time of a frozen source.
    held_ns: Option<(i64, u64)>,
    error_ns: Option<u64>,
}

impl State {
    fn to_words(self) -> [u64; 6] {
        let Self { wall_shift_ns, raw_shift_ns, held_ns, error_ns } = self;
        let (wall_ns, raw_ns) = held_ns.unwrap_or_default();
        let frozen = held_ns.is_some().into();
        [wall_shift_ns as u64, raw_shift_ns as u64, frozen, wall_ns as u64, raw_ns, error_ns.unwrap_or(UNKNOWN)]
    }

    fn from_words(&[wall_shift, raw_shift, frozen, wall, raw, error]: &[u64; 6]) -> Self {
        Self {
            wall_shift_ns: wall_shift as i64,
            raw_shift_ns: raw_shift as i64,
            held_ns: (frozen != 0).then_some((wall as i64, raw)),
            error_ns: Some(error).filter(|&error_ns| error_ns != UNKNOWN),
        }
    }
}

impl<S: TimeSource> SkewedSource<S> {
    /// Creates a source that starts `offset_ns` ahead of `base`, and gains `ppm` microseconds per second.
    ///
    /// # Errors
    ///
    /// [`SourceFailed`] if the base cannot be read.
    pub fn new(base: S, offset_ns: i64, ppm: f64) -> Result<Self, SourceFailed> {
        let (start_wall_ns, start_raw_ns) = (base.wall_ns()?, base.raw_ns());
        let state = Arc::new(SeqLatch::new(State::default().to_words()));
        Ok(Self { base, offset_ns, ppm, start_wall_ns, start_raw_ns, state })
    }

    /// The source without the error.
    pub fn base(&self) -> &S {
        &self.base
    }

    /// The constant offset in nanoseconds.
    pub fn offset_ns(&self) -> i64 {
        self.offset_ns
    }

    /// The rate error, parts per million.
    pub fn ppm(&self) -> f64 {
        self.ppm
    }

    /// Simulates an oscillator jump, which moves both wall time and the raw counter. A negative `by_ns` sets both back.
    pub fn step(&self, by_ns: i64) {
        self.change(|state| {
            state.wall_shift_ns = state.wall_shift_ns.saturating_add(by_ns);
            state.raw_shift_ns = state.raw_shift_ns.saturating_add(by_ns);
            let moved =
                |(wall_ns, raw_ns): (i64, u64)| (wall_ns.saturating_add(by_ns), raw_ns.saturating_add_signed(by_ns));
            state.held_ns = state.held_ns.map(moved);
        });
    }

    /// Shifts wall time by `by_ns`, as if someone had set the OS clock. The raw counter is not affected.
    pub fn set_wall(&self, by_ns: i64) {
        self.change(|state| {
            state.wall_shift_ns = state.wall_shift_ns.saturating_add(by_ns);
            state.held_ns = state.held_ns.map(|(wall_ns, raw_ns)| (wall_ns.saturating_add(by_ns), raw_ns));
        });
    }

    /// Stops wall time and the raw counter until [`SkewedSource::thaw`], as in a paused virtual machine.
    ///
    /// # Errors
    ///
    /// [`SourceFailed`] if the base cannot be read. The source is then as it was before.
    pub fn freeze(&self) -> Result<(), SourceFailed> {
        let (wall_ns, raw_ns) = (self.base.wall_ns()?, self.base.raw_ns());
        self.change(|state| {
            let now_ns = (self.running_wall_ns(*state, wall_ns), self.running_raw_ns(*state, raw_ns));
            state.held_ns.get_or_insert(now_ns);
        });
        Ok(())
    }

    /// Continues from where the source stopped. It stays behind by the time that has passed meanwhile.
    ///
    /// # Errors
    ///
    /// [`SourceFailed`] if the base cannot be read. The source is then as it was before.
    pub fn thaw(&self) -> Result<(), SourceFailed> {
        let (wall_ns, raw_ns) = (self.base.wall_ns()?, self.base.raw_ns());
        self.change(|state| {
            if let Some((held_wall_ns, held_raw_ns)) = state.held_ns.take() {
                let lost_wall = self.running_wall_ns(*state, wall_ns).saturating_sub(held_wall_ns);
                let lost_raw = self.running_raw_ns(*state, raw_ns).wrapping_sub(held_raw_ns) as i64;
                state.wall_shift_ns = state.wall_shift_ns.saturating_sub(lost_wall);
                state.raw_shift_ns = state.raw_shift_ns.saturating_sub(lost_raw);
            }
        });
        Ok(())
    }

    /// Sets the error bound of all later readings. `None`, the initial value, means unknown. The base's bound is not used,
    /// because it does not include the simulated error.
    pub fn set_error_bound(&self, error_ns: Option<u64>) {
        self.change(|state| state.error_ns = error_ns);
    }

    /// Returns the simulated wall time, with the error bound from [`SkewedSource::set_error_bound`].
    ///
    /// # Errors
    ///
    /// [`SourceFailed`] if the base cannot be read.
    pub fn bounded_reading(&self) -> Result<BoundedReading, SourceFailed> {
        self.state.read(|words| {
            let state = State::from_words(words);
            Ok(BoundedReading::of_source(self.shown_wall_ns(state)?, state.error_ns))
        })
    }

    /// Whether the source stands still.
    pub fn is_frozen(&self) -> bool {
        self.state.read(State::from_words).held_ns.is_some()
    }

    fn change(&self, change: impl Fn(&mut State)) {
        let mut turns = 0;
        let next = |words: &[u64; 6]| {
            let mut state = State::from_words(words);
            change(&mut state);
            state.to_words()
        };
        while !self.state.try_update(next) {
            snooze(&mut turns); // Wait, because another thread is changing the state.
        }
    }

    fn shown_wall_ns(&self, state: State) -> Result<i64, SourceFailed> {
        state.held_ns.map_or_else(|| Ok(self.running_wall_ns(state, self.base.wall_ns()?)), |(wall_ns, _)| Ok(wall_ns))
    }

    fn running_wall_ns(&self, state: State, base_ns: i64) -> i64 {
        let drift = (base_ns.saturating_sub(self.start_wall_ns) as f64 * self.ppm * 1e-6) as i64;
        base_ns.saturating_add(self.offset_ns).saturating_add(drift).saturating_add(state.wall_shift_ns)
    }

    fn running_raw_ns(&self, state: State, base_ns: u64) -> u64 {
        let drift = (base_ns.wrapping_sub(self.start_raw_ns) as i64 as f64 * self.ppm * 1e-6) as i64;
        base_ns.saturating_add_signed(drift).saturating_add_signed(state.raw_shift_ns)
    }
}

impl<S: TimeSource> TimeSource for SkewedSource<S> {
    #[inline]
    fn wall_ns(&self) -> Result<i64, SourceFailed> {
        self.state.read(|words| self.shown_wall_ns(State::from_words(words)))
    }

    fn monotonic_ns(&self) -> u64 {
        self.base.monotonic_ns()
    }

    fn raw_ns(&self) -> u64 {
        self.state.read(|words| {
            let state = State::from_words(words);
            state.held_ns.map_or_else(|| self.running_raw_ns(state, self.base.raw_ns()), |(_, raw_ns)| raw_ns)
        })
    }

    fn max_drift_us(&self, configured: Option<u64>) -> Option<u64> {
        self.base.max_drift_us(configured)
    }

    fn rereadable(&self) -> bool {
        self.base.rereadable()
    }
}
