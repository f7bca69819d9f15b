//! The Python class `FlockMember`, which wraps the flock member of `flocktime_os`. Long waits release the GIL.

use std::io::ErrorKind;
use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::Arc;
use std::time::Duration;

use flocktime_core::{Clock, ClockError, OsSource, TimeSource, Timestamp};
use flocktime_flock::correction::Tuning;
use flocktime_flock::keyring::Keyring;
use flocktime_flock::{AnchorPolicy, HeaderRefusal, Settings};
use flocktime_os::flock::{FlockClock, Member, MemberConfig, MemberError, Status};
use flocktime_os::host_page::PublisherRole;
use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use pyo3::types::PyDict;

use crate::clock::PyClock;
use crate::errors::error;
use crate::flock_report::{member_report_dict, us};
use crate::fork_warning::WarnsAfterFork;
use crate::host_page::{self, never_waiting};
use crate::source::Source;
use crate::source_classes::{PyFlockSource, PySkewedSource};
use crate::stamp_object::stamp;
use crate::timestamp::PyTimestamp;

/// The clock of a flock. Its time source is never Python code, so that the member's thread does not need the interpreter.
struct AttachedClock(Arc<Clock<Source>>);

impl FlockClock for AttachedClock {
    fn node(&self) -> u64 {
        self.0.node()
    }

    fn timestamp(&self) -> Option<Timestamp> {
        never_waiting(|| self.0.now_on_the_side()).ok()
    }

    fn merge(&self, remote: Timestamp, trusted: bool) {
        let _refusals_are_counted = never_waiting(|| match self.0.update(remote, None, trusted) {
            Err(ClockError::Epoch { .. }) => self.0.catch_up(remote),
            merged => merged.map(drop),
        });
    }

    fn begin_epoch(&self, earliest: Timestamp) {
        let _the_next_round_tries_again = never_waiting(|| self.0.begin_epoch(earliest.epoch()));
    }
}

/// The member of a flock in this process, used by ``flocktime.Flock``.
#[pyclass(frozen, module = "flocktime._core", name = "FlockMember")]
pub(crate) struct PyFlockMember {
    member: Member,
    /// The id of this member on its host page, or ``None`` without a host page.
    #[pyo3(get)]
    token: Option<u64>,
    /// The time source that provides the flock's time.
    source: Source,
}

/// A change of the member's state, or of the set of peers with wrong clocks. `wait` returns these changes.
///
/// The tuple is `(serial number, state, peers with wrong clocks)`, and each peer is `(name, node id, offset_us, os_offset_us)`.
///
/// The list is truncated to 32 peers. A change that affects only the omitted peers is not reported.
type Change = (u64, &'static str, Vec<(String, u64, Option<f64>, Option<f64>)>);

#[derive(IntoPyObject)]
enum Order {
    Step((i64, i64)),
    Refused(&'static str),
}

#[pymethods]
impl PyFlockMember {
    #[new]
    #[pyo3(signature = (*, listen, keys, origin, steer, max_drift_us, refuse, anchor, auto_step, min_drift_us, fanout, round_s, resolve_s, source, page = None))]
    #[allow(clippy::too_many_arguments, reason = "keyword arguments")]
    fn new(
        py: Python<'_>,
        listen: Option<String>,
        keys: Vec<(u16, Vec<u8>)>,
        origin: u64,
        steer: bool,
        max_drift_us: u64,
        refuse: bool,
        anchor: Option<i64>,
        auto_step: bool,
        min_drift_us: u64,
        fanout: usize,
        round_s: f64,
        resolve_s: f64,
        source: Option<&Bound<'_, PySkewedSource>>,
        page: Option<&Bound<'_, PyClock>>,
    ) -> PyResult<Self> {
        let tuning =
            Tuning { round_ns: (round_s * 1e9) as u64, max_drift_ns: max_drift_us as f64 * 1e3, ..Tuning::default() };
        let settings = Settings {
            keyring: keyring(&keys)?,
            fanout,
            steer,
            refuse_until_ready: refuse,
            anchor: anchor_policy(anchor),
            auto_step,
            min_drift_ns: min_drift_us as f64 * 1e3,
            tuning,
            ..Settings::new(0, flocktime_os::random::fresh_u64(), origin)
        };
        let base = source.map(|skewed| Arc::clone(&skewed.get().0));
        let config = MemberConfig {
            listen: listen.map(|text| listen_address(py, &text)).transpose()?,
            settings,
            base: base.clone().map(|skewed| skewed as Arc<dyn TimeSource>),
            resolve_every: Duration::from_secs_f64(resolve_s),
        };
        let (publisher_role, page_source) = match page.map(Bound::get) {
            None => (None, None),
            Some(clock) => {
                let not_on_page = || PyValueError::new_err("page must be a clock that Clock.open has returned");
                let page = clock.page.as_ref().ok_or_else(not_on_page)?;
                (Some(host_page::publisher_role(py, page, tuning.round_ns)?), Some(clock.clock.source().clone()))
            }
        };
        let token = publisher_role.as_ref().map(PublisherRole::token);
        let member = Member::start(config, publisher_role).map_err(|error| member_error(py, error))?;
        let source = page_source.unwrap_or_else(|| {
            let base = base.map_or(Source::Os(OsSource), Source::Skewed);
            let steering = Arc::clone(member.steering());
            // Warn in a forked child that its clock has left the flock. If `steer` is false, no warning is needed, because the
            // clock follows `base` (normally the OS clock) anyway.
            Source::steered(base, if steer { Arc::new(WarnsAfterFork::new(steering)) } else { steering })
        });
        Ok(Self { member, token, source })
    }

    /// Returns the IP address and port on which a member with this ``listen`` would listen. Nothing is bound.
    #[staticmethod]
    fn resolve(py: Python<'_>, listen: &str) -> PyResult<String> {
        listen_address(py, listen).map(|address| address.to_string())
    }

    /// Records on the host page of ``clock`` that the publisher with the id ``token`` has ended. The next member can then take
    /// over the publisher role without waiting.
    #[staticmethod]
    fn note_end(clock: &Bound<'_, PyClock>, token: u64) {
        if let Some(page) = &clock.get().page {
            PublisherRole::note_end(page, token);
        }
    }

    /// Whether the peer list may be out of date, because too few peers answer.
    #[getter]
    fn misses_peers(&self) -> bool {
        self.member.misses_peers()
    }

    /// The time source that provides the flock's time. Pass it to ``Clock(source=...)``.
    #[getter]
    fn source(&self) -> PyFlockSource {
        PyFlockSource(self.source.clone())
    }

    /// Sets the clock that issues and merges the timestamps of packets.
    fn attach(&self, py: Python<'_>, clock: &Bound<'_, PyClock>) -> PyResult<()> {
        let clock = Arc::new(AttachedClock(Arc::clone(&clock.get().clock)));
        self.member.attach(clock).map_err(|error| member_error(py, error))
    }

    /// The address of the member's socket, or ``None``.
    #[getter]
    fn address(&self) -> Option<String> {
        self.member.local_address().map(|address| address.to_string())
    }

    /// Replaces the peer list. Each name has the form ``host:port``.
    fn set_peers(&self, py: Python<'_>, names: Vec<String>) -> PyResult<()> {
        self.member.set_peers(&names).map_err(|error| member_error(py, error))?;
        match self.member.status() {
            Status::Running => Ok(()),
            ended => Err(member_error(py, MemberError::Unavailable(ended))),
        }
    }

    /// Replaces the keys. The first one signs packets.
    fn rotate(&self, py: Python<'_>, keys: Vec<(u16, Vec<u8>)>) -> PyResult<()> {
        self.member.rotate(keyring(&keys)?).map_err(|error| member_error(py, error))
    }

    /// Returns a snapshot of the member's state, as a nested dictionary of built-in Python types.
    fn report<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyDict>> {
        member_report_dict(py, &self.member.report())
    }

    /// Returns the header to send with a message to ``receiver``.
    fn header(&self, py: Python<'_>, receiver: &str) -> PyResult<String> {
        self.member.header(receiver).map_err(|error| member_error(py, error))
    }

    /// Processes a received header. Returns its timestamp, and whether it is trusted.
    ///
    /// A header is trusted only if it is signed with a cluster key, and its sender has proven its liveness by echoing a nonce.
    fn accept_header<'py>(&self, py: Python<'py>, header: &str) -> PyResult<(Bound<'py, PyTimestamp>, bool)> {
        let accepted = self.member.accept_header(header).map_err(|error| member_error(py, error))?;
        Ok((stamp(py, accepted.packet.timestamp), accepted.trusted))
    }

    /// Returns the header for a reply to the message that carried ``header``.
    fn reply(&self, py: Python<'_>, header: &str) -> PyResult<String> {
        self.member.reply_header(header).map_err(|error| member_error(py, error))
    }

    /// Returns ``(transit time, error bound)`` in microseconds for an accepted header, or ``None`` if the time is unknown.
    fn transit(&self, py: Python<'_>, header: &str) -> PyResult<Option<(f64, f64)>> {
        let transit = self.member.transit(header).map_err(|error| member_error(py, error))?;
        Ok(transit.map(|transit| (transit.ns / 1e3, transit.error_ns / 1e3)))
    }

    /// Proposes a joint step that sets the flock's clocks to the reference time.
    ///
    /// Nothing is proposed if this member is about to make another step. The flock makes the proposed step only if enough members
    /// agree. With ``dry_run``, the step is calculated but not proposed.
    ///
    /// Returns the time and the size of the step in nanoseconds. If the step is refused, returns the name of the reason.
    fn order_step(&self, py: Python<'_>, dry_run: bool) -> PyResult<Order> {
        match self.member.order_step(dry_run) {
            Ok(step) => Ok(Order::Step((step.at_ns, step.by_ns))),
            Err(MemberError::Order(refusal)) => Ok(Order::Refused(refusal.name())),
            Err(error) => Err(member_error(py, error)),
        }
    }

    /// Returns the changes after the serial number ``serial``, oldest first. Only recent changes are kept, so a slow caller can
    /// miss some. If there is no new change, the call may wait up to ``timeout`` seconds.
    fn wait(&self, py: Python<'_>, serial: u64, timeout: f64) -> Vec<Change> {
        let timeout = Duration::try_from_secs_f64(timeout.clamp(0.0, 86_400.0)).unwrap_or_default();
        let changes = py.detach(|| self.member.wait_state(serial, timeout));
        let plain = changes.into_iter().map(|change| {
            let wrong = change.wrong.into_iter();
            let wrong =
                wrong.map(|peer| (peer.route.to_string(), peer.node, us(peer.offset_ns), us(peer.os_offset_ns)));
            (change.serial, change.state.name(), wrong.collect())
        });
        plain.collect()
    }

    /// For tests in virtual time: waits until the member's thread has read its socket, and has done what is due.
    ///
    /// Returns ``(datagrams sent since the start, nanoseconds left of the round)``, or ``None`` if the member does not run.
    fn _tick_now(&self, py: Python<'_>) -> Option<(u64, u64)> {
        py.detach(|| self.member.tick_now())
    }

    /// Whether the member's thread is running.
    #[getter]
    fn running(&self) -> bool {
        matches!(self.member.status(), Status::Running)
    }

    /// Whether this process has inherited the member through a fork.
    #[getter]
    fn detached(&self) -> bool {
        self.member.is_detached()
    }

    /// Stops the member and waits for its thread.
    fn stop(&self, py: Python<'_>) {
        py.detach(|| self.member.stop());
    }
}

/// Builds the keyring. `flocktime.flock._keys` has already validated the keys.
fn keyring(keys: &[(u16, Vec<u8>)]) -> PyResult<Keyring> {
    Keyring::new(keys).ok_or_else(|| PyValueError::new_err("invalid keys"))
}

/// Decodes the argument `anchor`. An anchor offers its OS clock as UTC, together with an error bound.
///
/// With `None`, a member without a custom `source` uses the bound that the OS reports, if any. A value of 0 or more is the bound
/// in nanoseconds. With -1, the member is never an anchor.
fn anchor_policy(anchor: Option<i64>) -> AnchorPolicy {
    match anchor.map(u64::try_from) {
        None => AnchorPolicy::Detect,
        Some(Err(_)) => AnchorPolicy::Never,
        Some(Ok(error_ns)) => AnchorPolicy::Always { error_ns },
    }
}

/// Resolves `host:port`. If the name has several addresses, the first is used, because a socket can listen on only one address.
fn listen_address(py: Python<'_>, text: &str) -> PyResult<SocketAddr> {
    let port = text.strip_prefix(':').unwrap_or(text);
    let reason = match py.detach(|| text.to_socket_addrs().map(|mut all| all.next())) {
        Ok(Some(address)) => return Ok(address),
        Ok(None) => "the name has no address".to_owned(),
        Err(error) if port.parse::<u16>().is_ok() => format!("{error}; for all addresses of this host: 0.0.0.0:{port}"),
        Err(error) if error.kind() == ErrorKind::InvalidInput => format!("{error}; the form is HOST:PORT"),
        Err(error) => error.to_string(),
    };
    Err(error!(py, "FlockError", (format!("cannot listen on {text:?}: {reason}"),)))
}

/// Whether the message ends with the OS error code for "address already in use".
fn is_address_in_use(message: &str) -> bool {
    let code = message.rsplit_once("(os error ").and_then(|(_, code)| code.strip_suffix(')')?.parse().ok());
    code.is_some_and(|code| std::io::Error::from_raw_os_error(code).kind() == ErrorKind::AddrInUse)
}

fn member_error(py: Python<'_>, error: MemberError) -> PyErr {
    match error {
        MemberError::Setting(text) => PyValueError::new_err(text),
        MemberError::System(text) if is_address_in_use(&text) => error!(py, "address_in_use_error", (text,)),
        MemberError::System(text) => error!(py, "FlockError", (text,)),
        MemberError::Unavailable(status) => error!(py, "FlockError", (status.to_string(),)),
        MemberError::Order(refusal) => error!(py, "FlockError", (refusal.name(),)),
        MemberError::ReceiverName(length) => error!(py, "header_error", ("receiver_name", length)),
        MemberError::Header(HeaderRefusal::Refused(refusal)) => error!(py, "header_error", (refusal.counter(),)),
        MemberError::Header(HeaderRefusal::Replayed) => error!(py, "header_error", ("replayed",)),
        MemberError::Header(HeaderRefusal::Own) => error!(py, "header_error", ("own",)),
        MemberError::Header(HeaderRefusal::NotReceived) => error!(py, "header_error", ("not_received",)),
    }
}
