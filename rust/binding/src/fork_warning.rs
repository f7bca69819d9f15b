//! [`WarnsAfterFork`] logs a warning when a forked child's clock leaves the flock.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use flocktime_core::{Guidance, GuidanceSource, SourceFailed, Steering, TimeSource, fork};
use pyo3::prelude::*;

use crate::lazy_object::imported;

/// A wrapper around `Steering` that logs a warning when a forked child's clock leaves the flock. It is used for a member that
/// steers its clock and has no host page.
pub(crate) struct WarnsAfterFork {
    steering: Arc<Steering>,
    /// The fork generation in which the latest warning was logged, so that each child warns only once. The initial value is the
    /// generation that created the member.
    informed: AtomicU32,
}

impl WarnsAfterFork {
    pub(crate) fn new(steering: Arc<Steering>) -> Self {
        Self { steering, informed: AtomicU32::new(fork::generation()) }
    }
}

impl GuidanceSource for WarnsAfterFork {
    fn guidance(&self, base: &dyn TimeSource) -> Result<Option<(Guidance, u64)>, SourceFailed> {
        GuidanceSource::guidance(&*self.steering, base)
    }

    fn limit_us(&self) -> u64 {
        self.steering.limit_us()
    }

    fn entered_child(&self) {
        if self.informed.swap(fork::generation(), Ordering::Relaxed) == fork::generation() {
            return;
        }
        // `Python::attach` may wait for the GIL, which the member's thread must never do. The call is safe here, because that
        // thread does not exist in a forked child.
        Python::attach(|py| {
            let log = imported!(py, "flocktime._process.log", "log_fork");
            if let Err(failure) = log.and_then(PyAnyMethods::call0) {
                failure.write_unraisable(py, None);
            }
        });
    }
}
