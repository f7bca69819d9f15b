//! [`BeforeSleep`]: lets a disciplined clock catch up after its machine was suspended.
//!
//! On Linux, the oscillator stops during a suspend, so a disciplined clock wakes up behind by the whole sleep. The OS clock
//! includes the sleep, and the kernel reports its length. The disciplined clock then jumps forward by the reported length, but
//! never beyond the OS clock. An OS clock that is wrong for any other reason therefore does not move it.
//!
//! A program can read its clock after a suspend before the member's thread has run. So the member publishes a [`BeforeSleep`] with
//! its time, and each clock calculates the jump itself until the member has published again.
//!
//! HAZARD: if the kernel reports a sleep that is too long, and advances the OS clock as far, timestamps are ahead, as with a
//! plain clock. The peers outvote the member, but its timestamps cannot go back.

/// A smaller increase of the reported sleep is noise, in nanoseconds. The report is the difference of two clock readings.
const NOISE_NS: u64 = 1_000_000;
/// The tolerance of the reported sleep, in nanoseconds. The kernel may measure a sleep with the battery-backed clock, which counts
/// whole seconds.
pub const SLEEP_ERROR_NS: u64 = 2_000_000_000;
/// An OS clock counts as ahead if it leads the disciplined clock by more than this many nanoseconds.
const LEAD_NS: i64 = 10_000_000;

/// Among the flags of a [`Guidance`](crate::Guidance). The flag 16 is not free: 0.15.0 takes it for a publisher that has left.
const KNOWN: u64 = 64;
const OS_IS_AHEAD: u64 = 32;
/// The bits of the flags from here on contain the reported sleep in microseconds. They last for eight years of sleep.
const SLEPT_SHIFT: u32 = 16;

/// What a member knew about its machine in its latest round, and thus before any suspend that follows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BeforeSleep {
    /// How long the machine had been suspended since boot, in microseconds.
    slept_us: u64,
    /// Whether the OS clock was ahead of the disciplined clock.
    os_is_ahead: bool,
}

impl BeforeSleep {
    /// Records the machine's total sleep, and how far the OS clock is ahead of the disciplined clock. Both are in nanoseconds.
    pub fn new(slept_ns: u64, os_ahead_ns: i64) -> Self {
        Self { slept_us: slept_ns / 1000, os_is_ahead: os_ahead_ns > LEAD_NS }
    }

    /// Returns how many nanoseconds the machine has slept since, or `None` if it has not. `slept_ns` is its total sleep now.
    #[inline]
    pub fn slept_since_ns(self, slept_ns: u64) -> Option<u64> {
        slept_ns.checked_sub(self.slept_us * 1000).filter(|&since_ns| since_ns > NOISE_NS)
    }

    /// Returns the forward jump after a sleep of `slept_ns`, if the OS clock is now `os_ahead_ns` ahead of the disciplined clock.
    ///
    /// The OS clock is the better measure if it confirms the report, because a time service may have corrected it already. That
    /// does not apply to an OS clock that was ahead before.
    pub fn jump_ns(self, slept_ns: u64, os_ahead_ns: i64) -> i64 {
        let gap_ns = u64::try_from(os_ahead_ns).unwrap_or(0);
        let is_explained = !self.os_is_ahead && gap_ns <= slept_ns.saturating_add(SLEEP_ERROR_NS);
        let jump_ns = if is_explained { gap_ns } else { gap_ns.min(slept_ns) };
        jump_ns.cast_signed()
    }

    pub(crate) fn to_flags(self) -> u64 {
        let ahead = if self.os_is_ahead { OS_IS_AHEAD } else { 0 };
        self.slept_us << SLEPT_SHIFT | ahead | KNOWN
    }

    pub(crate) fn from_flags(flags: u64) -> Option<Self> {
        (flags & KNOWN != 0).then_some(Self { slept_us: flags >> SLEPT_SHIFT, os_is_ahead: flags & OS_IS_AHEAD != 0 })
    }
}
