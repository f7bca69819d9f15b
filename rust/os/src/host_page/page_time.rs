//! [`PageTime`]: what the processes of a page know about the time without asking the OS clock, and when they believe the OS clock.
//!
//! A timestamp is never taken back. So a timestamp of the future binds the host until then, although the OS clock may have been wrong
//! for a moment only. The page therefore remembers by how much its time leads the kernel's monotonic clock, which cannot be set. The
//! lead of the OS clock changes only when that clock is set, so a difference between both leads is a step.
//!
//! | the OS clock is | clocks follow it |
//! |---|---|
//! | within [`SMALL_STEP_US`] of the page's time | at once |
//! | behind | at once: that binds nobody. The page's time waits for [`HOLD_US`], so that the way back is no step |
//! | ahead by up to [`LARGE_STEP_US`] | after [`HOLD_US`], or when a time service confirms it |
//! | ahead by more | when a time service confirms it |
//! | ahead of or behind a time that came from the flock | when a time service confirms it, after [`MEMBER_GONE_US`] |
//!
//! A suspend is no step, because the monotonic clock includes the time spent suspended. A paused virtual machine may look like a step.
//!
//! The functions here read no clock. All processes call them at once and without a lock: a lost update is repeated by the next
//! comparison, and at worst begins a wait again.

use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};

/// Smaller differences come from the time between two readings.
pub(super) const TOLERANCE_US: u64 = 10_000;
/// Half of the default drift limit: other hosts still accept timestamps that are so far ahead.
/// The lease is no substitute for this check: an error of 2 s is within the lease, but other hosts would reject the timestamps.
pub(super) const SMALL_STEP_US: u64 = 250_000;
/// Waiting confirms no larger step. A clock that was set wrong by hand may stay wrong for long, and would bind the host for years.
pub(super) const LARGE_STEP_US: u64 = 3_600_000_000;
/// How long a step must last. A person or a time service corrects a slip within this time. After a right step, the host is behind
/// for as long.
pub(super) const HOLD_US: u64 = 60_000_000;
/// If no process had the page open for so long, a step is far more likely to be old than to be a mistake of the last minute. A job
/// that runs once a night must not get a late timestamp each time.
const UNWATCHED_US: u64 = 10 * HOLD_US;
/// The flock has overruled the OS clock together with its time service. That holds for longer than a restart or an upgrade takes.
const MEMBER_GONE_US: u64 = 3_600_000_000;

/// A reading of some clock, together with one of the monotonic clock.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sample {
    /// The monotonic clock.
    pub(super) at_us: u64,
    /// By how much the other clock leads it.
    pub(super) lead_us: i64,
}

impl Sample {
    /// The reading of the other clock, microseconds since 1970.
    pub(super) fn wall_us(self) -> i64 {
        self.lead_us.saturating_add_unsigned(self.at_us)
    }
}

/// Which time clocks show, and why.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The OS clock, which agrees with the page's time or is believed.
    OsClock,
    /// The OS clock, which was set back.
    SetBack,
    /// The line of the flock.
    Flock,
    /// The page's time, until a step of the OS clock has lasted for a minute.
    Held,
    /// The page's time, because nothing confirms a step of more than an hour.
    Unconfirmed,
    /// The page's time, which came from the flock and contradicts the OS clock.
    FlockKept,
}

impl Verdict {
    pub(super) const ALL: [Self; 6] =
        [Self::OsClock, Self::SetBack, Self::Flock, Self::Held, Self::Unconfirmed, Self::FlockKept];

    /// Whether clocks show the page's time.
    pub fn is_page_time(self) -> bool {
        matches!(self, Self::Held | Self::Unconfirmed | Self::FlockKept)
    }
}

/// What speaks for an OS clock that contradicts the page's time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Support {
    None,
    /// A test moves this clock, so its steps are intended.
    Simulated,
    /// A time service has synchronised it.
    TimeService,
}

/// Why the OS clock is compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    /// A clock needs the time.
    Reading,
    /// Only to notice steps. The lease follows the page's time, so a process that reads no time must not move that forward.
    Watching,
}

/// What processes have seen of the OS clock and the flock. Moments are those of the monotonic clock, and zero means none.
#[derive(Debug, Default)]
#[repr(C)]
#[allow(clippy::struct_field_names, reason = "the unit")]
pub(super) struct Watch {
    /// When a process last compared the page's time with a clock.
    watched_us: AtomicU64,
    /// The lead of an OS clock that contradicts the page's time.
    step_lead_us: AtomicI64,
    /// Since when it has that lead.
    step_since_us: AtomicU64,
    /// When the page's time last came from the flock.
    flock_us: AtomicU64,
    /// A copy of the lead of that time, over the monotonic clock outside of time namespaces.
    flock_lead_us: AtomicI64,
}

/// The time of a page, in the memory that its processes share.
#[derive(Clone, Copy, Debug)]
pub(super) struct PageTime<'a> {
    /// By how much the time leads the monotonic clock; zero: not known.
    pub(super) lead_us: &'a AtomicI64,
    pub(super) watch: &'a Watch,
    /// By how much a time namespace shifts the monotonic clock of this process.
    pub(super) namespace_s: i64,
}

impl PageTime<'_> {
    /// `None` until a clock has issued a timestamp, or a flock has published its time, since the memory was created.
    pub(super) fn lead_us(self) -> Option<i64> {
        Some(self.lead_us.load(Ordering::Relaxed)).filter(|&lead_us| lead_us != 0)
    }

    /// Makes this the page's time.
    pub(super) fn adopt(self, time: Sample) {
        self.watch.flock_us.store(0, Ordering::Relaxed);
        self.set(time);
    }

    /// Makes the time of the flock the page's time, whatever the difference is.
    pub(super) fn adopt_flock(self, flock: Sample) {
        self.set(flock);
        self.watch.flock_lead_us.store(self.outside_namespace(flock.lead_us), Ordering::Relaxed);
        self.watch.flock_us.store(flock.at_us, Ordering::Relaxed);
    }

    fn set(self, time: Sample) {
        self.lead_us.store(time.lead_us, Ordering::Relaxed);
        self.watch.step_lead_us.store(0, Ordering::Relaxed);
        self.watch.watched_us.store(time.at_us, Ordering::Relaxed);
    }

    fn outside_namespace(self, lead_us: i64) -> i64 {
        lead_us.saturating_add(self.namespace_s.saturating_mul(1_000_000))
    }

    /// Decides between the OS clock and the page's time, and adopts the OS clock if it is believed. `support` is called only if both
    /// differ.
    pub(super) fn compare(self, os: Sample, purpose: Purpose, support: impl FnOnce() -> Support) -> Verdict {
        let Some(lead_us) = self.lead_us() else { return Verdict::OsClock };
        let (step_us, is_ahead) = (os.lead_us.abs_diff(lead_us), os.lead_us > lead_us);
        if step_us <= SMALL_STEP_US {
            self.adopt(os);
            return Verdict::OsClock;
        }
        let (lasted_us, member_away_us) = (self.note_step(os), self.member_away_us(lead_us, os.at_us));
        if member_away_us.is_some_and(|away_us| away_us < MEMBER_GONE_US) {
            return Verdict::FlockKept;
        }
        let support = support();
        if support == Support::TimeService {
            self.adopt(os);
            return Verdict::OsClock;
        }
        if member_away_us.is_some() {
            return Verdict::FlockKept;
        }
        if step_us > LARGE_STEP_US {
            return if is_ahead { Verdict::Unconfirmed } else { Verdict::SetBack };
        }
        if lasted_us < HOLD_US && support != Support::Simulated {
            return if is_ahead { Verdict::Held } else { Verdict::SetBack };
        }
        if purpose == Purpose::Reading || !is_ahead {
            self.adopt(os);
        }
        Verdict::OsClock
    }

    /// For how long no flock has published, if this lead came from the flock.
    ///
    /// The flock's time is the only one that clocks follow although it is ahead of the OS clock. So the copy has to confirm it: the lead
    /// may be damaged, or refer to the monotonic clock of another time namespace.
    fn member_away_us(self, lead_us: i64, now_us: u64) -> Option<u64> {
        let flock_us = self.watch.flock_us.load(Ordering::Relaxed);
        let copy_us = self.watch.flock_lead_us.load(Ordering::Relaxed);
        let is_of_flock = flock_us != 0 && copy_us.abs_diff(self.outside_namespace(lead_us)) <= SMALL_STEP_US;
        is_of_flock.then(|| now_us.saturating_sub(flock_us))
    }

    /// Records that the OS clock contradicts the page's time, and returns for how long it has had this lead.
    fn note_step(self, os: Sample) -> u64 {
        let watch = self.watch;
        let watched_us = watch.watched_us.load(Ordering::Relaxed);
        if watch.step_lead_us.load(Ordering::Acquire).abs_diff(os.lead_us) > SMALL_STEP_US {
            let was_unwatched = watched_us != 0 && os.at_us.saturating_sub(watched_us) >= UNWATCHED_US;
            watch.step_since_us.store(if was_unwatched { watched_us } else { os.at_us }, Ordering::Relaxed);
        }
        watch.step_lead_us.store(os.lead_us, Ordering::Release);
        watch.watched_us.store(os.at_us, Ordering::Relaxed);
        os.at_us.saturating_sub(watch.step_since_us.load(Ordering::Relaxed))
    }
}

#[cfg(test)]
mod tests;
