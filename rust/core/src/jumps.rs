//! Counts a source's jumps relative to monotonic time. The counters only inform operators: the clock tolerates jumps anyway.

use std::sync::Mutex;

use crate::counters::{Counters, count};
use crate::sync::{AtomicU64, Ordering, try_lock};
use crate::time_source::TimeSource;

/// The interval between comparisons of wall time with monotonic time, measured in wall time. Comparisons are rare because they
/// cost extra readings. Comparing on every call would double the readings, and a periodic check finds every jump that lasts.
const WINDOW_US: u64 = 100_000;
/// The fixed part of the threshold for a jump. The threshold also includes 500 ppm of the elapsed time, because NTP can slew a
/// clock at that rate.
const JUMP_US: i64 = 10_000;
/// An addition to the jump threshold for sources that allow no extra readings, such as Python callables. On Windows, these
/// sources may advance in steps of 15.6 ms, like `time.time` before Python 3.13.
const COARSE_STEP_US: i64 = if cfg!(windows) { 15_625 } else { 0 };
const SLEW_DIVISOR: i64 = 2_000;
/// A pair of readings that takes longer than this is discarded, because the thread was probably interrupted between them.
const BRACKET_NS: u64 = 1_000_000;

/// Detects jumps by comparing wall and monotonic time. While the clock is in use, a comparison is due about every 100 ms.
#[derive(Debug)]
pub(crate) struct JumpWatch {
    /// The wall time of the last comparison, in microseconds. It starts at `i64::MIN`, so that a comparison is due at once.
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

    /// Compares the wall time and the monotonic time that have elapsed since the last comparison, and counts any jump.
    ///
    /// `wall_us` is a reading that the caller has already taken. It is used only if the source allows no extra readings. The
    /// comparison is skipped if there is no usable reading, or if another thread holds the lock.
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

    /// Returns how far the latest jump set the source back, in microseconds. Returns zero if that jump went forward, or was
    /// detected before the monotonic time `since_ns`. Also returns zero if another thread holds the lock.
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
