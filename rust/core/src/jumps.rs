//! Counts jumps of a source against monotonic time. The clock tolerates them without this; the counters are for operators.

use std::sync::Mutex;

use crate::counters::{Counters, count};
use crate::sync::{AtomicU64, Ordering, try_lock};
use crate::time_source::TimeSource;

/// How long after a comparison the next one is due. A comparison costs two more readings.
const WINDOW_US: u64 = 100_000;
/// A jump is larger than this, after 500 ppm of the elapsed time are subtracted: NTP slews a clock at that rate.
const JUMP_US: i64 = 10_000;
/// On Windows, the source of a user may be a clock that advances in steps of 15.6 ms, such as Python's before 3.13.
const COARSE_STEP_US: i64 = if cfg!(windows) { 15_625 } else { 0 };
const SLEW_DIVISOR: i64 = 2_000;
/// If a comparison takes longer, the thread was interrupted between the two readings, and they do not belong together.
const BRACKET_NS: u64 = 1_000_000;

/// Compares wall and monotonic time when the clock is read, at most every 100 ms of wall time.
#[derive(Debug)]
pub(crate) struct JumpWatch {
    /// Wall microseconds of the last comparison. It starts at `i64::MIN`, where no reading is.
    compared_us: AtomicU64,
    seen: Mutex<Seen>,
}

#[derive(Debug, Default)]
struct Seen {
    /// The last comparison.
    last: Option<Pair>,
    /// The latest jump: its monotonic time, and by how much the source moved, in microseconds.
    jump: Option<(i64, i64)>,
}

/// Wall and monotonic time of one instant, in microseconds.
#[derive(Clone, Copy, Debug)]
struct Pair {
    wall: i64,
    monotonic: i64,
}

impl JumpWatch {
    pub(crate) fn new() -> Self {
        Self { compared_us: AtomicU64::new(i64::MIN as u64), seen: Mutex::default() }
    }

    /// Whether a comparison is due at this reading. Only this check is on the hot path.
    #[inline]
    pub(crate) fn is_due(&self, wall_us: i64) -> bool {
        (wall_us as u64).wrapping_sub(self.compared_us.load(Ordering::Relaxed)) >= WINDOW_US
    }

    /// Compares now. `wall_us` is a reading that the caller has taken already; without one, nothing happens if the source may
    /// not be read a second time. Nothing happens either while another thread compares.
    #[cold]
    pub(crate) fn compare(&self, source: &impl TimeSource, wall_us: Option<i64>, counters: &Counters) {
        let Some(pair) = measure(source, wall_us) else { return };
        let Some(mut seen) = try_lock(&self.seen) else { return };
        if let Some(before) = seen.last {
            let elapsed = pair.monotonic - before.monotonic;
            let shift = pair.wall - before.wall - elapsed;
            let step = if source.rereadable() { 0 } else { COARSE_STEP_US };
            let limit = JUMP_US + step + elapsed.div_euclid(SLEW_DIVISOR);
            if shift.abs() > limit {
                count(if shift < 0 { &counters.backward_jumps } else { &counters.forward_jumps });
                seen.jump = Some((pair.monotonic, shift));
            }
        }
        seen.last = Some(pair);
        self.compared_us.store(pair.wall as u64, Ordering::Relaxed);
    }

    /// How far the latest jump moved the source back, in microseconds. Zero if that was before `since_ns` of monotonic time, or
    /// if another thread compares now.
    pub(crate) fn set_back_us(&self, since_ns: u64) -> i64 {
        let jump = try_lock(&self.seen).and_then(|seen| seen.jump);
        jump.filter(|&(at_us, _)| at_us >= (since_ns / 1000) as i64).map_or(0, |(_, shift)| (-shift).max(0))
    }
}

fn measure(source: &impl TimeSource, wall_us: Option<i64>) -> Option<Pair> {
    if !source.rereadable() {
        let monotonic = (source.monotonic_ns() / 1000) as i64;
        return wall_us.map(|wall| Pair { wall, monotonic });
    }
    for _ in 0..3 {
        let before = source.monotonic_ns();
        let wall = source.wall_us().ok()?;
        if source.monotonic_ns().saturating_sub(before) <= BRACKET_NS {
            return Some(Pair { wall, monotonic: (before / 1000) as i64 });
        }
    }
    None
}
