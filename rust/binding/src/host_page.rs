//! `Clock.open`: a clock on a host page. `flocktime_os::host_page` implements the logic.

use std::cell::Cell;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use flocktime_core::{LeasedState, OsSource, SharedState, TimeSource, Timestamp, Unleased};
use flocktime_os::host_page::{
    Fault, Following, Found, HostPage, OnExpiry, PageConfig, PageState, PageStatus, PublisherRole, Verdict,
};
use pyo3::prelude::*;
use pyo3::types::PyDict;

use crate::convert::{choice, delta, seconds_us, set_fields};
use crate::errors::{build, interrupted, wrong_value};
use crate::lazy_object::imported;
use crate::source::Source;
use crate::stamp_object::stamp;

/// The allowed lease durations. A shorter lease would write to the disk too often. A longer lease could put timestamps too far
/// ahead after a crash of the host, because the clock then resumes at the end of the lease.
const LEASE_US: std::ops::RangeInclusive<i64> = 100_000..=60_000_000;

/// Wraps a `PageState`, and releases the GIL while the clock waits for a lease.
pub(crate) struct DetachedWaits(PageState);

impl DetachedWaits {
    pub(crate) fn new(page: Arc<HostPage>, on_expiry: OnExpiry) -> Self {
        Self(PageState::new(page, on_expiry, interrupted))
    }
}

impl LeasedState for DetachedWaits {
    #[inline]
    fn state(&self) -> &SharedState {
        self.0.state()
    }

    fn extend_lease(&self, ts: Timestamp, physical_us: u64) -> Result<(), Unleased> {
        if NEVER_WAIT.get() {
            return self.0.request_lease(ts, physical_us);
        }
        Python::attach(|py| py.detach(|| self.0.extend_lease(ts, physical_us)))
    }

    fn enter_child(&self) {
        self.0.enter_child();
    }
}

/// Opens the page with the GIL released. Returns the page, and the time source that its clocks must use.
///
/// If `source` is `None` (the OS clock) or a `SkewedSource`, the returned source follows the host's flock, if there is one. Any
/// other source is used unchanged.
pub(crate) fn open(
    py: Python<'_>,
    path: &Path,
    lease: Duration,
    source: Option<&Bound<'_, PyAny>>,
) -> PyResult<(Arc<HostPage>, Source)> {
    let base = if source.is_none() { Source::Os(OsSource) } else { Source::from_python(source)? };
    let follows = matches!(base, Source::Os(_) | Source::Skewed(_));
    let mut config = PageConfig { lease, is_simulated: base.is_moved_by_hand(), ..PageConfig::default() };
    if follows {
        let os_clock = base.clone();
        config.os_clock = Some(Box::new(move || os_clock.wall_us().ok().and_then(|us| u64::try_from(us).ok())));
    }
    let page = py.detach(|| HostPage::open(path, config)).map_err(|fault| refused(py, path, &fault))?;
    let source = if follows { Source::steered(base, Arc::clone(page.steering()) as Arc<_>) } else { base };
    Ok((page, source))
}

/// Logs the page's pending notice, if any.
///
/// A notice reports a change in which time the page's clocks follow, or in the reason for following it. For example, the clocks
/// now follow the flock's time instead of the OS clock. A notice can also report that the OS clock was stepped, and that the
/// page's time has stepped with it.
///
/// Use this function only while handling a call from Python. The background threads of the page and of a flock member must not
/// wait for the GIL.
#[cold]
pub(crate) fn log_notice(py: Python<'_>, page: &HostPage) -> PyResult<()> {
    let Some(notice) = page.take_notice() else { return Ok(()) };
    let name = |verdict| match verdict {
        Verdict::OsClock => "os",
        Verdict::SetBack => "set back",
        Verdict::Flock => "flock",
        Verdict::Held => "held",
        Verdict::Unconfirmed => "unconfirmed",
        Verdict::FlockKept => "flock kept",
    };
    let (path, before, verdict) = (page.path().as_os_str(), name(notice.before), name(notice.verdict));
    let log = imported!(py, "flocktime._common.page_errors", "log_notice")?;
    log.call1((path, before, verdict, notice.followed_us, notice.os_ahead_us)).map(drop)
}

/// Acquires the page's publisher role. The GIL is released while this waits for the role.
pub(crate) fn publisher_role(py: Python<'_>, page: &Arc<HostPage>, round_ns: u64) -> PyResult<PublisherRole> {
    let taken = py.detach(|| PublisherRole::take(page, round_ns, interrupted));
    taken.map_err(|fault| PyErr::take(py).unwrap_or_else(|| refused(py, page.path(), &fault)))
}

thread_local! {
    static NEVER_WAIT: Cell<bool> = const { Cell::new(false) };
}

/// Runs `call` in a mode in which clocks on a host page return an error instead of waiting for the lease.
///
/// This prevents a deadlock. A flock member calls its clock while it holds the member's lock, and `DetachedWaits` acquires the
/// GIL before and after a wait. Another thread may hold the GIL while it waits for the member's lock.
pub(crate) fn never_waiting<T>(call: impl FnOnce() -> T) -> T {
    NEVER_WAIT.set(true);
    let returned = call();
    NEVER_WAIT.set(false);
    returned
}

pub(crate) fn lease(value: &Bound<'_, PyAny>) -> PyResult<Duration> {
    let us = seconds_us("lease", value, false)?;
    if !LEASE_US.contains(&us) {
        return Err(wrong_value("lease must be between 0.1 and 60 seconds", value));
    }
    Ok(Duration::from_micros(us as u64))
}

pub(crate) fn on_expiry(value: &Bound<'_, PyAny>) -> PyResult<OnExpiry> {
    use OnExpiry::{Block, Error, Extend};
    choice("on_expiry", value, &[("block", Block), ("extend", Extend), ("error", Error)])
}

/// Creates a `PageError`.
#[cold]
fn refused(py: Python<'_>, path: &Path, fault: &Fault) -> PyErr {
    let (why, what, number) = match fault {
        Fault::Os { what, error } => ("os", *what, i64::from(error.raw_os_error().unwrap_or(0))),
        Fault::Size { found } => ("size", "", i64::try_from(*found).unwrap_or(i64::MAX)),
        Fault::Foreign => ("foreign", "", 0),
        Fault::Version { found } => ("version", "", i64::from(*found)),
        Fault::Damaged { what } => ("damaged", *what, 0),
        Fault::Copied => ("copied", "", 0),
        Fault::Busy { holder } => ("busy", "", i64::from(*holder)),
        Fault::Unshared => ("unshared", "", 0),
        Fault::Taken { holder } => ("taken", "", i64::from(*holder)),
        Fault::Unsupported { what } => ("unsupported", *what, 0),
    };
    build(imported!(py, "flocktime._common.page_errors", "page_error"), (path.as_os_str(), why, what, number))
}

/// Converts a Rust `PageStatus` to an instance of the Python class `PageStatus`.
pub(crate) fn status<'py>(py: Python<'py>, status: &PageStatus) -> PyResult<Bound<'py, PyAny>> {
    let values = PyDict::new(py);
    values.set_item("path", status.path.as_os_str())?;
    values.set_item("id", format!("{:032x}", u128::from_be_bytes(status.id)))?;
    set_fields!(values, status, [node, damaged_record, sequence, writer, renewals, failures]);
    let found = match status.found {
        Found::Created => "created",
        Found::Attached => "attached",
        Found::Restarted => "restarted",
        Found::Damaged => "damaged",
        Found::Restored => "restored",
    };
    values.set_item("found", found)?;
    values.set_item("last", stamp(py, status.latest))?;
    values.set_item("leased_until", stamp(py, status.leased_until))?;
    values.set_item("lease", delta(py, status.lease_us as i64)?)?;
    values.set_item("errno", Some(status.errno).filter(|&errno| errno != 0))?;
    let discipline = match status.following {
        Following::NoMember => "none",
        Following::Waiting => "waiting",
        Following::Synchronised => "synchronised",
        Following::Stale => "stale",
        Following::Detached => "detached",
        Following::PageTime => "page",
    };
    values.set_item("discipline", discipline)?;
    let time = |ns: Option<u64>| ns.map(|ns| delta(py, (ns / 1000) as i64)).transpose();
    values.set_item("discipline_age", time(status.guidance_age_ns)?)?;
    values.set_item("discipline_writer", status.publisher)?;
    values.set_item("discipline_damaged", status.damaged_steering)?;
    values.set_item("error_bound", time(status.error_ns)?)?;
    imported!(py, "flocktime._common.stats", "PageStatus")?.call((), Some(&values))
}
