//! [`SteeredSource`]: a source that follows the time of a flock.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use crate::before_sleep::BeforeSleep;
use crate::discipline::Discipline;
use crate::fork;
use crate::interval::{BoundSource, BoundedReading, DRIFT_PPB, ErrorBound, grown};
use crate::seq_latch::SeqLatch;
use crate::sync::{AtomicU64, Ordering};
use crate::time_source::{Reading, SourceFailed, TimeSource};

/// The time and limits that a flock member publishes to its clocks, normally once per round. With the default value, clocks
/// do not follow the flock.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
#[allow(clippy::struct_excessive_bools, reason = "independent bits of the shared record")]
pub struct Guidance {
    /// The flock's time, as this member knows it.
    pub discipline: Discipline,
    /// Whether clocks follow the discipline. [`SteeredSource`] describes what they do otherwise.
    pub in_force: bool,
    /// The flock's inclusive drift limit for received timestamps, in microseconds. It can only lower a clock's own limit, unless
    /// `raises_limit` is set. A clock without a drift limit ignores this value.
    pub limit_us: Option<u64>,
    /// If true, `limit_us` can only raise a clock's own limit. The flock needs this shortly before a joint step, and while
    /// timestamps may still be ahead after a step back.
    pub raises_limit: bool,
    /// Whether the source fails with [`SourceFailed::NotReady`] while the discipline is not in force.
    pub refuse: bool,
    /// The error bound against UTC in nanoseconds, or `None` if it is unknown. The bound applies at the moment when the
    /// oscillator reads `discipline.h0_ns`.
    pub error_ns: Option<u64>,
    /// Whether the error bound was extrapolated from an earlier round.
    pub holdover: bool,
    /// What [`Guidance::after_sleep`] needs. `None` if the discipline does not depend on the oscillator, or if the publisher is
    /// older than 0.16.0.
    pub before_sleep: Option<BeforeSleep>,
}

const IN_FORCE: u64 = 1;
const REFUSE: u64 = 2;
const HOLDOVER: u64 = 8;
/// The word that represents `None`. As a drift limit, this value would be half a million years, so it restricts nothing.
const NONE: u64 = u64::MAX;
/// The bit of [`Guidance::limit_word`] that stores `raises_limit`.
const RAISES_LIMIT: u64 = 1 << 63;
/// The assumed error of a rate that the flock has corrected, in parts per billion. NTP assumes the same for its own clocks.
const CORRECTED_DRIFT_PPB: u64 = 15_000;

impl Guidance {
    /// The length of [`Guidance::to_words`].
    pub const WORDS: usize = Discipline::WORDS + 3;

    /// Encodes the guidance for sharing with clocks. `docs/development/host-page-format.md` specifies the layout in host pages.
    pub fn to_words(&self) -> [u64; Self::WORDS] {
        let [h0, l0, y, s, u, slew] = self.discipline.to_words();
        let named = [(self.in_force, IN_FORCE), (self.refuse, REFUSE), (self.holdover, HOLDOVER)];
        let flags: u64 = named.iter().map(|&(set, flag)| u64::from(set) * flag).sum();
        let flags = flags | self.before_sleep.map_or(0, BeforeSleep::to_flags);
        [h0, l0, y, s, u, slew, flags, self.limit_word(), self.error_ns.unwrap_or(NONE)]
    }

    /// Encodes `limit_us` and `raises_limit` in one word, so that both can be replaced atomically.
    pub fn limit_word(&self) -> u64 {
        match self.limit_us {
            Some(limit_us) if self.raises_limit => limit_us | RAISES_LIMIT,
            Some(limit_us) => limit_us,
            None => NONE,
        }
    }

    /// Decodes the result of [`Guidance::to_words`]. Unknown flags are ignored.
    pub fn from_words(&[h0, l0, y, s, u, slew, flags, limit, error_ns]: &[u64; Self::WORDS]) -> Self {
        let given = |word: u64| Some(word).filter(|&word| word != NONE);
        Self {
            discipline: Discipline::from_words([h0, l0, y, s, u, slew]),
            in_force: flags & IN_FORCE != 0,
            limit_us: given(limit).map(|word| word & !RAISES_LIMIT),
            raises_limit: given(limit).is_some_and(|word| word & RAISES_LIMIT != 0),
            refuse: flags & REFUSE != 0,
            error_ns: given(error_ns),
            holdover: flags & HOLDOVER != 0,
            before_sleep: BeforeSleep::from_flags(flags),
        }
    }

    /// Returns this guidance with the time that its discipline has missed, if the machine was suspended since it was published.
    /// The error bound is then unknown. `h_ns` is the oscillator's time now, and `os` reads the OS clock.
    ///
    /// # Errors
    ///
    /// [`SourceFailed`] if the machine was suspended, and `os` fails.
    #[inline]
    pub fn after_sleep(mut self, h_ns: u64, os: &(impl TimeSource + ?Sized)) -> Result<Self, SourceFailed> {
        if let Some(before) = self.before_sleep
            && let Some(slept_ns) = before.slept_since_ns(os.slept_ns())
        {
            let os_ahead_ns = os.wall_ns()?.saturating_sub(self.discipline.at(h_ns));
            self.discipline = self.discipline.moved(before.jump_ns(slept_ns, os_ahead_ns));
            self.error_ns = None;
        }
        Ok(self)
    }

    /// Returns the error bound against UTC at the moment when the oscillator reads `h_ns`.
    ///
    /// The bound equals `error_ns` at `discipline.h0_ns`, and then grows by the applied slews and the oscillator's possible
    /// drift. Returns `None` if no bound is known, or if `h_ns` is before `discipline.h0_ns`.
    ///
    /// The bound is marked as holdover if `self.holdover` is set, or if the discipline is older than its `slew_ns`, which is
    /// normally two rounds.
    pub fn bound_at(&self, h_ns: u64) -> Option<ErrorBound> {
        let Discipline { h0_ns, s, u, slew_ns, .. } = self.discipline;
        let age_ns = h_ns.checked_sub(h0_ns)?;
        let sharing_ns = age_ns.min(self.discipline.shared_slew_ns());
        let slewed = (age_ns.min(slew_ns) as f64 * s.abs() + sharing_ns as f64 * u.abs()).ceil() as u64;
        let error_ns = grown(self.error_ns?.saturating_add(slewed), age_ns, DRIFT_PPB);
        Some(ErrorBound { error_ns, holdover: self.holdover || age_ns > slew_ns, source: BoundSource::Flock })
    }
}

/// Holds the current guidance. One flock member publishes it, and any number of [`SteeredSource`]s follow it.
///
/// The member does not run in a forked child, so the child's clocks return to the OS clock. While the OS clock is beyond the drift
/// limit, they continue the last guidance instead.
#[derive(Debug)]
pub struct Steering {
    guidance: SeqLatch<{ Guidance::WORDS }>,
    /// A copy of [`Guidance::limit_word`], so that a clock can get the drift limit without reading all of `guidance`.
    limit_us: AtomicU64,
    /// The drift limit that applies unless the guidance lowers it.
    max_drift_us: u64,
    generation: u32,
    /// Whether the clocks of this forked child have returned to the OS clock. They never leave it again.
    has_returned: AtomicBool,
}

impl Default for Steering {
    /// Creates a steering without a drift limit, for tests.
    fn default() -> Self {
        Self::new(NONE)
    }
}

impl Steering {
    /// Creates the steering of a member whose drift limit before synchronisation is `max_drift_us`.
    pub fn new(max_drift_us: u64) -> Self {
        Self {
            guidance: SeqLatch::new(Guidance::default().to_words()),
            limit_us: AtomicU64::new(NONE),
            max_drift_us,
            generation: fork::generation(),
            has_returned: AtomicBool::new(false),
        }
    }

    /// Replaces the guidance. Returns false, and publishes nothing, if another thread is publishing at the same time.
    ///
    /// Concurrent calls indicate a bug, because each flock has only one member in a process.
    #[must_use = "false: another thread was publishing, and nothing was published"]
    pub fn publish(&self, guidance: &Guidance) -> bool {
        let written = self.guidance.try_write(guidance.to_words());
        if written {
            self.limit_us.store(guidance.limit_word(), Ordering::Relaxed);
        }
        written
    }

    /// Returns the latest guidance. In a forked child, that is the guidance at the time of the fork.
    pub fn guidance(&self) -> Guidance {
        self.guidance.read(Guidance::from_words)
    }

    /// Returns whether the current process inherited this `Steering` through a fork.
    #[inline]
    pub fn is_copied(&self) -> bool {
        self.generation != fork::generation()
    }

    /// Implements [`GuidanceSource::guidance`] for a forked child.
    #[cold]
    fn inherited_guidance(&self, base: &dyn TimeSource) -> Result<Option<(Guidance, u64)>, SourceFailed> {
        if self.has_returned.load(Ordering::Relaxed) {
            return Ok(None);
        }
        let guidance = self.guidance();
        if guidance.in_force {
            let (os_ns, raw_ns) = (base.wall_ns()?, base.raw_ns());
            if os_ns.abs_diff(guidance.discipline.at(raw_ns)) > self.tolerance_ns(&guidance, raw_ns) {
                return Ok(Some((guidance, raw_ns)));
            }
        }
        self.has_returned.store(true, Ordering::Relaxed);
        Ok(None)
    }

    /// Returns how far the OS clock may be from inherited guidance, and still count as right.
    ///
    /// Nobody corrects that guidance, so the tolerance grows with its age. Otherwise guidance that has drifted for a week would
    /// keep a child from ever returning to a right OS clock.
    fn tolerance_ns(&self, guidance: &Guidance, raw_ns: u64) -> u64 {
        let limit_us = guidance.limit_us.unwrap_or(NONE).min(self.max_drift_us);
        let age_ns = raw_ns.saturating_sub(guidance.discipline.h0_ns);
        grown(limit_us.saturating_mul(1000), age_ns, CORRECTED_DRIFT_PPB)
    }
}

/// Where a [`SteeredSource`] reads the guidance that it follows.
pub trait GuidanceSource: Send + Sync {
    /// Returns the guidance to follow and the oscillator's current time. `Ok(None)` tells the caller to read `base` instead.
    ///
    /// # Errors
    ///
    /// [`SourceFailed::NotReady`] if the member has set [`Guidance::refuse`] and is still waiting to synchronise. An
    /// implementation may also return an error from `base`.
    fn guidance(&self, base: &dyn TimeSource) -> Result<Option<(Guidance, u64)>, SourceFailed>;

    /// Returns the flock's current drift limit, encoded by [`Guidance::limit_word`]. `u64::MAX` means that the flock sets no
    /// limit.
    fn limit_us(&self) -> u64;

    /// Returns the oscillator's time in nanoseconds. [`Guidance::discipline`] converts this time to the flock's time.
    fn raw_ns(&self, base: &dyn TimeSource) -> u64 {
        base.raw_ns()
    }

    /// See [`TimeSource::entered_child`].
    fn entered_child(&self) {}
}

impl GuidanceSource for Steering {
    fn guidance(&self, base: &dyn TimeSource) -> Result<Option<(Guidance, u64)>, SourceFailed> {
        if self.is_copied() {
            return self.inherited_guidance(base);
        }
        // Call `raw_ns()` inside the closure, so that the time is read again if `read` retries with newer guidance.
        self.guidance.read(|words| match Guidance::from_words(words) {
            guidance if guidance.in_force => Ok(Some((guidance, base.raw_ns()))),
            guidance if guidance.refuse => Err(SourceFailed::NotReady),
            _ => Ok(None),
        })
    }

    #[inline]
    fn limit_us(&self) -> u64 {
        if self.is_copied() { NONE } else { self.limit_us.load(Ordering::Relaxed) }
    }
}

/// A source that follows a flock's disciplined time. `G` provides the guidance, and determines what happens without a flock:
///
/// - A [`Steering`] holds the guidance of a member in this process. While that guidance is not in force, the source returns its
///   base's wall time, or fails if [`Guidance::refuse`] is set. [`Steering`] describes what happens after a fork.
/// - A host page shares guidance between processes. Without a flock, the page provides its own time or the base's wall time.
///
/// Other threads may publish at any time, but each reading uses one consistent version of the guidance.
#[derive(Debug)]
pub struct SteeredSource<S, G: ?Sized = Steering> {
    base: S,
    steering: Arc<G>,
}

impl<S: TimeSource, G: GuidanceSource + ?Sized> SteeredSource<S, G> {
    /// Creates a source that follows `steering`, and can fall back to `base` while no guidance is in force.
    pub fn new(base: S, steering: Arc<G>) -> Self {
        Self { base, steering }
    }

    /// Returns the base source, which is the usual fallback while no guidance is in force.
    pub fn base(&self) -> &S {
        &self.base
    }

    /// Returns the guidance to follow now, and the oscillator's time. See [`GuidanceSource::guidance`].
    #[inline]
    fn guidance(&self) -> Result<Option<(Guidance, u64)>, SourceFailed> {
        let Some((guidance, raw_ns)) = self.steering.guidance(&self.base)? else { return Ok(None) };
        Ok(Some((guidance.after_sleep(raw_ns, &self.base)?, raw_ns)))
    }

    /// Returns a reading with the flock's error bound. If no guidance is in force or the flock has no bound, returns the base's
    /// reading without a bound.
    ///
    /// # Errors
    ///
    /// [`SourceFailed`] if the base cannot be read. Unlike `wall_ns`, this method ignores [`Guidance::refuse`].
    pub fn bounded_reading(&self) -> Result<BoundedReading, SourceFailed> {
        if let Ok(Some((guidance, raw_ns))) = self.guidance()
            && let Some(bound) = guidance.bound_at(raw_ns)
        {
            return Ok(BoundedReading { wall_ns: guidance.discipline.at(raw_ns), bound: Some(bound) });
        }
        Ok(BoundedReading { wall_ns: self.base.wall_ns()?, bound: None })
    }
}

impl<S: TimeSource, G: GuidanceSource + ?Sized> TimeSource for SteeredSource<S, G> {
    fn wall_ns(&self) -> Result<i64, SourceFailed> {
        match self.guidance()? {
            Some((guidance, raw_ns)) => Ok(guidance.discipline.at(raw_ns)),
            None => self.base.wall_ns(),
        }
    }

    fn reading(&self) -> Result<Reading, SourceFailed> {
        match self.guidance()? {
            Some((Guidance { discipline, .. }, raw_ns)) => Ok(Reading {
                wall_ns: discipline.at(raw_ns),
                slope: discipline.slope_at(raw_ns),
                holds_ns: discipline.holds_ns(raw_ns),
            }),
            // The slope must be relative to this source's `steady_ns()`, which reads the oscillator. The base's rate relative to
            // the oscillator is unknown, so assume 1. If that is wrong by 50 ppm, extrapolating for 1 ms adds only 50 ns of
            // error.
            None => Ok(Reading { slope: 1.0, ..self.base.reading()? }),
        }
    }

    fn steady_ns(&self) -> u64 {
        self.raw_ns()
    }

    fn monotonic_ns(&self) -> u64 {
        self.base.monotonic_ns()
    }

    fn raw_ns(&self) -> u64 {
        self.steering.raw_ns(&self.base)
    }

    #[inline]
    fn max_drift_us(&self, configured: Option<u64>) -> Option<u64> {
        let (configured, word) = (self.base.max_drift_us(configured)?, self.steering.limit_us());
        let is_raised = (RAISES_LIMIT..NONE).contains(&word);
        Some(if is_raised { configured.max(word & !RAISES_LIMIT) } else { configured.min(word) })
    }

    fn rereadable(&self) -> bool {
        self.base.rereadable()
    }

    fn entered_child(&self) {
        self.steering.entered_child();
    }
}
