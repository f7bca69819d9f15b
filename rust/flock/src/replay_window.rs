//! [`ReplayWindow`]: which sequence numbers of a sender were received before.

/// The number of sequence numbers that a window covers.
pub const WIDTH: u64 = u128::BITS as u64;

/// A sliding anti-replay window for one sender, as in `IPsec` (RFC 4303, section 3.4.3). It stores the highest admitted sequence
/// number, and one bit for each of the last [`WIDTH`] numbers.
///
/// Older numbers are refused, because it is unknown whether they were received. So a packet may be overtaken by up to 127 others.
///
/// **Use it for authenticated packets only.** A forged number far ahead would exclude all later packets of the real sender.
///
/// ```
/// use flocktime_flock::replay_window::ReplayWindow;
/// let mut window = ReplayWindow::default();
/// assert!(window.admit(5));
/// assert!(window.admit(3)); // late, but new
/// assert!(!window.admit(3)); // received before
/// assert!(!window.admit(0)); // never a valid number
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReplayWindow {
    /// The largest number that counts as received; 0 if there is none.
    latest: u64,
    /// A bitmap in which bit `i` is set if the number `latest - i` counts as received.
    seen: u128,
}

impl ReplayWindow {
    /// Creates a window that refuses all numbers up to and including `sequence`, because any of them may have been received.
    pub const fn since(sequence: u64) -> Self {
        Self { latest: sequence, seen: u128::MAX }
    }

    /// Marks a sequence number as received, and returns whether it was new.
    ///
    /// Returns `false` for 0, for a number that was admitted before, and for one that is [`WIDTH`] or more behind the latest.
    pub const fn admit(&mut self, sequence: u64) -> bool {
        if sequence == 0 {
            return false;
        }
        if sequence > self.latest {
            let ahead = sequence - self.latest;
            let kept = if ahead < WIDTH { self.seen << ahead } else { 0 };
            *self = Self { latest: sequence, seen: kept | 1 };
            return true;
        }
        let behind = self.latest - sequence;
        if behind >= WIDTH || self.seen >> behind & 1 == 1 {
            return false;
        }
        self.seen |= 1 << behind;
        true
    }

    /// Whether [`ReplayWindow::admit`] would return true.
    pub const fn is_new(mut self, sequence: u64) -> bool {
        self.admit(sequence)
    }

    /// The largest number that was admitted or passed to [`ReplayWindow::since`]; 0 if there is none.
    pub const fn latest(&self) -> u64 {
        self.latest
    }
}
