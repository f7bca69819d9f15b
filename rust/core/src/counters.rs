//! A clock's counters for refused timestamps, timestamps that a policy tolerated, jumps of the source, resets and forks.
//! `ClockStats` in `python/flocktime/_common/stats.py` documents each counter.

use crate::merge::PolicyApplied;
use crate::sync::{AtomicU64, Ordering};

macro_rules! counters {
    ($($name:ident),+ $(,)?) => {
        /// A clock's live counters. They count only unusual events, so issuing or merging a timestamp normally updates none.
        #[derive(Debug, Default)]
        pub(crate) struct Counters { $(pub(crate) $name: AtomicU64),+ }

        /// A snapshot of a clock's counters. Each value is exact, but other threads may increment counters between the reads.
        #[derive(Clone, Debug, Default, PartialEq, Eq)]
        #[allow(missing_docs, reason = "see above")]
        pub struct Stats {
            $(pub $name: u64,)+
            pub last_reset: Option<String>,
            pub last_advance: Option<String>,
            pub refused_nodes: Vec<u64>,
            pub suspects_itself: bool,
        }

        impl Counters {
            pub(crate) fn snapshot(&self) -> Stats {
                Stats { $($name: self.$name.load(Ordering::Relaxed),)+ ..Stats::default() }
            }
        }

        impl Stats {
            /// Each counter with its name.
            pub fn counters(&self) -> impl Iterator<Item = (&'static str, u64)> {
                [$((stringify!($name), self.$name)),+].into_iter()
            }
        }
    };
}

counters! {
    carries,
    backward_jumps,
    forward_jumps,
    readings_out_of_range,
    refused_drift,
    refused_epoch,
    refused_collision,
    adopted_beyond_limit,
    ignored,
    clamped,
    collisions_adopted,
    epochs_adopted,
    epochs_advanced,
    resets,
    forks,
}

pub(crate) fn count(counter: &AtomicU64) {
    counter.fetch_add(1, Ordering::Relaxed);
}

impl Counters {
    /// Counts a remote timestamp that the drift or collision policy adopted, ignored or clamped instead of refusing it.
    pub(crate) fn applied(&self, policy: PolicyApplied) {
        count(match policy {
            PolicyApplied::AdoptedBeyondLimit => &self.adopted_beyond_limit,
            PolicyApplied::Ignored => &self.ignored,
            PolicyApplied::Clamped => &self.clamped,
            PolicyApplied::CollisionAdopted => &self.collisions_adopted,
        });
    }
}
