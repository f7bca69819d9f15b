//! [`PublisherRole`]: the role of the one flock member that publishes the flock's time on a page.
//!
//! Only the published records show which member has the role. A lock would be kept by a process that is stopped. So a candidate
//! waits: if the publisher writes again, the candidate is refused, and if it is silent for five rounds, the candidate takes its
//! place. A publisher that was stopped for longer finds the record of its successor when it continues, and stops publishing.
//!
//! A successor starts from its OS clock and its peers, never from the previous member's time: the OS clocks may have been corrected, or
//! the machine may have slept. It inherits only a drift limit that was raised for an automatic step back.

use std::sync::Arc;
use std::time::Duration;
use std::{process, thread};

use flocktime_core::{Guidance, OsSource, TimeSource, fork};
use flocktime_flock::correction::State;

use super::HostPage;
use super::fault::Fault;
use super::opening::lock;
use super::steering_slot::SteeringRecord;
use crate::random::fresh_u64;

/// The time between two looks at a publisher that may still be active.
const PAUSE: Duration = Duration::from_millis(5);
/// How long to wait for a process that is renewing the lease.
const LOCK_TIMEOUT: Duration = Duration::from_secs(10);

/// Another member took the role while this one was stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Replaced {
    /// The process of the other member.
    pub by: u32,
}

/// The role, until this is dropped or another member has taken it over. After a drop, clocks continue with the flock's time.
///
/// It belongs to the process that took it. Dropping the copy in a forked child does nothing.
pub struct PublisherRole {
    page: Arc<HostPage>,
    generation: u32,
    /// The latest publication. Its token identifies this member.
    latest: SteeringRecord,
    /// The line of the previous publisher. Clocks follow it until this member's flock has synchronised.
    inherited: Option<SteeringRecord>,
}

impl PublisherRole {
    /// Takes the role if no other member publishes. To find that out takes up to a round of the present publisher, and five
    /// rounds if it was killed or stopped. `round_ns` is the longest time between two publications of this member. The wait ends
    /// when `interrupted` returns true.
    ///
    /// # Errors
    ///
    /// [`Fault::Taken`] with the process that publishes, or an error of the operating system.
    pub fn take(page: &Arc<HostPage>, round_ns: u64, interrupted: impl Fn() -> bool) -> Result<Self, Fault> {
        let token = fresh_u64();
        let mut seen = None;
        loop {
            match active_publisher(page) {
                Some(other) if seen.is_some_and(|seen| seen != (other.token, other.written_ns)) => {
                    return Err(Fault::Taken { holder: other.process });
                }
                Some(other) => seen = Some((other.token, other.written_ns)),
                None => {
                    let _lock = lock(&page.live, LOCK_TIMEOUT)?;
                    if active_publisher(page).is_none() {
                        return Ok(Self::begin(page, round_ns, token));
                    }
                    seen = Some((token, 0)); // another candidate was faster: its record differs from this
                }
            }
            if interrupted() {
                let error = std::io::ErrorKind::Interrupted.into();
                return Err(Fault::Os { what: "waiting for the previous flock member", error });
            }
            thread::sleep(PAUSE);
        }
    }

    /// The caller holds the page's lock.
    fn begin(page: &Arc<HostPage>, round_ns: u64, token: u64) -> Self {
        let now_ns = OsSource.raw_ns();
        let before = page.live.steering_slot.read().record;
        let latest = SteeringRecord {
            guidance: Guidance::default(),
            state: State::Alone,
            round_ns,
            steered_ns: now_ns,
            written_ns: before.map_or(0, |before| before.written_ns), // only a later record replaces this member
            process: process::id(),
            token,
            left: false,
        };
        let inherited = before.filter(|before| before.is_followed(now_ns));
        let mut role = Self { page: Arc::clone(page), generation: fork::generation(), latest, inherited };
        let _first = role.publish(&Guidance::default(), State::Alone);
        role
    }

    /// The random number that identifies this publisher.
    pub fn token(&self) -> u64 {
        self.latest.token
    }

    /// Records that the publisher with this token has left, for a caller that knows that its process has ended. Its successor then
    /// need not wait. Any other publisher keeps the role.
    pub fn note_end(page: &HostPage, token: u64) {
        if let Some(record) = active_publisher(page).filter(|record| record.token == token) {
            let _has_no_successor = page.live.steering_slot.write(SteeringRecord { left: true, ..record });
        }
    }

    /// The drift limit of the previous publisher, if it was raised for a step, and its age. Both are in nanoseconds.
    pub(crate) fn inherited_limit(&self) -> Option<(u64, u64)> {
        let record = self.inherited.filter(|record| record.guidance.raises_limit)?;
        Some((record.guidance.limit_us?.saturating_mul(1000), OsSource.raw_ns().saturating_sub(record.steered_ns)))
    }

    /// Publishes this guidance, whose line refers to the operating system's raw counter. While it is not in force, the line of
    /// the previous publisher stays valid for as long as it would have without this member.
    ///
    /// # Errors
    ///
    /// [`Replaced`]: nothing was published, and this member will not publish again.
    pub fn publish(&mut self, guidance: &Guidance, state: State) -> Result<(), Replaced> {
        let now_ns = OsSource.raw_ns();
        if guidance.in_force {
            self.inherited = None;
        }
        let own = SteeringRecord { guidance: *guidance, state, steered_ns: now_ns, written_ns: now_ns, ..self.latest };
        self.write(match self.inherited.filter(|inherited| inherited.is_followed(now_ns)) {
            Some(SteeringRecord { guidance: line, steered_ns, .. }) => {
                SteeringRecord { guidance: Guidance { refuse: guidance.refuse, ..line }, steered_ns, ..own }
            }
            None => own,
        })
    }

    fn write(&mut self, record: SteeringRecord) -> Result<(), Replaced> {
        let slot = &self.page.live.steering_slot;
        let other_since = |written_ns| {
            let found = slot.read().record;
            found.filter(|found| found.token != record.token && found.written_ns > written_ns)
        };
        if let Some(other) = other_since(self.latest.written_ns) {
            return Err(Replaced { by: other.process });
        }
        if !slot.write(record)
            && let Some(other) = other_since(0)
        {
            return Err(Replaced { by: other.process });
        }
        self.latest = record;
        self.page.steering.watch_flock(); // so that the page's time follows a step, even if no clock is read
        Ok(())
    }

    /// When this member last published, by the operating system's raw counter.
    pub fn published_ns(&self) -> u64 {
        self.latest.written_ns
    }
}

impl Drop for PublisherRole {
    fn drop(&mut self) {
        if self.generation == fork::generation() {
            let written_ns = OsSource.raw_ns();
            let _replaced = self.write(SteeringRecord { left: true, written_ns, ..self.latest });
        }
    }
}

fn active_publisher(page: &HostPage) -> Option<SteeringRecord> {
    let now_ns = OsSource.raw_ns();
    page.live.steering_slot.read().record.filter(|record| record.is_published(now_ns))
}
