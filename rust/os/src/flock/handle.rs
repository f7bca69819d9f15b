//! [`Member`]: the handle of a member.

use std::mem;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError, mpsc};
use std::thread::JoinHandle;
use std::time::Duration;

use flocktime_core::{OsSource, Steering, fork};
use flocktime_flock::correction::Measured;
use flocktime_flock::keyring::Keyring;
use flocktime_flock::packet::JointStep;
use flocktime_flock::{AcceptedHeader, AnchorPolicy, Machine};

use super::config::{FlockClock, MemberConfig, MemberError};
use super::driver::{Driver, TickRequest};
use super::host::MemberHost;
use super::peer_list::PeerList;
use super::peers::Directory;
use super::publishing::PagePublisher;
use super::report::{Io, MemberReport};
use super::shared::{Core, Shared, Waker};
use super::socket::Socket;
use super::transitions::{Status, Transition, Transitions};
use crate::host_page::PublisherRole;
use crate::sys;
use crate::sys::spawn_quietly;

/// The longest name of a header's receiver, bytes.
const MAX_RECEIVER_NAME: usize = 255;

/// A running member of a flock. Dropping it stops the member.
///
/// Any thread may call any method at any time. No method waits for the network or for another process. [`Member::wait_state`]
/// waits for a change. [`Member::tick_now`] and [`Member::stop`] wait for the member's thread, which responds at once.
///
/// # Forks
///
/// A forked child has no member. There [`Member::is_detached`] returns true, other methods return [`Status::Detached`] or
/// nothing, and dropping the copy has no effect.
pub struct Member {
    shared: Arc<Shared>,
    local_address: Option<SocketAddr>,
    tick_requests: mpsc::Sender<TickRequest>,
    thread: Mutex<Option<JoinHandle<()>>>,
}

impl Member {
    /// Opens the socket and starts the thread. Until the flock has synchronised, sources that follow [`Member::steering`] show
    /// their base, or return an error if the settings say so. With a `role`, the member also publishes the flock's time on a host
    /// page, until it stops or another member replaces it.
    ///
    /// # Errors
    ///
    /// [`MemberError`]. Nothing is left running, and the role is given back.
    pub fn start(config: MemberConfig, role: Option<PublisherRole>) -> Result<Self, MemberError> {
        sys::watch_forks();
        let MemberConfig { listen, settings, base, resolve_every } = config;
        let on_os_clock = base.is_none();
        let detects_anchor = on_os_clock && settings.anchor == AnchorPolicy::Detect;
        let base = base.unwrap_or_else(|| Arc::new(OsSource));
        let unreadable = |_| MemberError::System("the source of the flock's clock cannot be read".to_owned());
        let wall_ns = base.wall_ns().map_err(unreadable)?;
        let os = |what| move |error| MemberError::System(format!("{what} failed: {error}"));
        let waker = Arc::new(Waker::new().map_err(os("opening a pair of sockets"))?);
        let refused = |address| move |error| MemberError::System(format!("cannot listen on {address}: {error}"));
        let socket = listen.map(|address| Socket::open(address).map_err(refused(address))).transpose()?;
        let local_address = socket.as_ref().map(|socket| socket.address);
        let round = Duration::from_nanos(settings.tuning.round_ns);
        let steering = Arc::new(Steering::new((settings.tuning.max_drift_ns / 1e3) as u64));
        let host = MemberHost::new(Arc::clone(&base), wall_ns);
        let mut machine = Machine::new(settings, &host);
        if let Some((limit_ns, age_ns)) = role.as_ref().and_then(PublisherRole::inherited_limit) {
            machine.inherit_limit(limit_ns, age_ns, &host);
        }
        let published = steering.publish(&machine.guidance());
        debug_assert!(published, "no other thread has it yet");
        let mut page = role.map(|role| PagePublisher::new(role, on_os_clock, round));
        if let Some(page) = &mut page {
            // Before this returns, because clocks may have to refuse from now on. If the member was replaced, its thread will
            // notice.
            let _replaced = page.publish(&machine.guidance(), machine.state(), base.as_ref());
        }
        let shared = Arc::new(Shared {
            generation: fork::generation(),
            transitions: Transitions::new(machine.state()),
            detects_anchor,
            base,
            core: Mutex::new(Core { machine, host }),
            steering,
            io: Io::default(),
            directory: Arc::new(Directory::new(Arc::clone(&waker), resolve_every)),
            waker,
            stopping: AtomicBool::new(false),
        });
        shared.io.listening.store(socket.is_some(), Ordering::Relaxed);
        let (tick_requests, received_requests) = mpsc::channel();
        let driver = Driver::new(Arc::clone(&shared), socket, round, page, received_requests);
        let member = Self { shared, local_address, tick_requests, thread: Mutex::default() };
        let thread = spawn_quietly("flocktime-flock", move || driver.run()).map_err(os("starting a thread"))?;
        *member.thread.lock().unwrap_or_else(PoisonError::into_inner) = Some(thread);
        Ok(member)
    }

    /// The address of the socket, with the real port; `None` without a socket.
    pub fn local_address(&self) -> Option<SocketAddr> {
        self.local_address
    }

    /// The guidance for the clocks of this process. It stays in force after [`Member::stop`], because a jump back to the OS clock
    /// would be worse than a clock that continues at its last rate.
    pub fn steering(&self) -> &Arc<Steering> {
        &self.shared.steering
    }

    /// Sets the clock that issues and merges the timestamps of packets. The previous one is dropped by the caller's thread.
    ///
    /// # Errors
    ///
    /// [`MemberError::Unavailable`].
    pub fn attach(&self, clock: Arc<dyn FlockClock>) -> Result<(), MemberError> {
        let before = self.shared.running()?.host.clock.replace(clock);
        drop(before); // after the lock was released
        Ok(())
    }

    /// Replaces all peers: at most [`MAX_PEERS`](flocktime_flock::MAX_PEERS), of which 256 may be names. Each is `host:port`, with
    /// IPv6 addresses in brackets. Host names are resolved in the background, again and again. In a detached child this does nothing.
    ///
    /// # Errors
    ///
    /// [`MemberError`]. The peers are unchanged then.
    pub fn set_peers(&self, peers: &[String]) -> Result<(), MemberError> {
        let peers = PeerList::parse(peers)?;
        if self.is_detached() { Ok(()) } else { self.shared.directory.set(peers) }
    }

    /// See [`Machine::misses_peers`]. False unless the member runs.
    pub fn misses_peers(&self) -> bool {
        self.shared.running().is_ok_and(|core| core.machine.misses_peers())
    }

    /// Replaces the keys. The next packet is signed with the new key, and packets that are signed with any of them are accepted.
    ///
    /// # Errors
    ///
    /// [`MemberError::Unavailable`].
    pub fn rotate(&self, keyring: Keyring) -> Result<(), MemberError> {
        self.shared.running()?.machine.set_keyring(keyring);
        Ok(())
    }

    /// Creates a header for a message to the receiver that this process calls `receiver`. The header of the reply completes a
    /// measurement. Call it right before the message is sent, because the time in between counts as delay.
    ///
    /// # Errors
    ///
    /// [`MemberError::ReceiverName`] or [`MemberError::Unavailable`].
    pub fn header(&self, receiver: &str) -> Result<String, MemberError> {
        if receiver.is_empty() || receiver.len() > MAX_RECEIVER_NAME {
            return Err(MemberError::ReceiverName(receiver.len()));
        }
        let mut core = self.shared.running()?;
        let Core { machine, host } = &mut *core;
        Ok(machine.header(receiver, host))
    }

    /// Uses a header that has just been received. The caller has to merge its timestamp.
    ///
    /// # Errors
    ///
    /// [`MemberError::Header`] or [`MemberError::Unavailable`].
    pub fn accept_header(&self, text: &str) -> Result<AcceptedHeader, MemberError> {
        let received_ns = self.shared.base.raw_ns();
        self.shared.running()?.machine.accept_header(text, received_ns).map_err(MemberError::Header)
    }

    /// Creates the header of the reply to a message whose header was accepted.
    ///
    /// # Errors
    ///
    /// [`MemberError::Header`] if the header was not accepted, or too long ago, or if there were too many unknown senders since;
    /// or [`MemberError::Unavailable`].
    pub fn reply_header(&self, text: &str) -> Result<String, MemberError> {
        let mut core = self.shared.running()?;
        let Core { machine, host } = &mut *core;
        machine.reply_header(text, host).map_err(MemberError::Header)
    }

    /// How long an accepted header had been on its way; `None` while the clock of its sender has not been measured.
    ///
    /// # Errors
    ///
    /// As [`Member::reply_header`].
    pub fn transit(&self, text: &str) -> Result<Option<Measured>, MemberError> {
        self.shared.running()?.machine.transit(text).map_err(MemberError::Header)
    }

    /// The joint step that moves the flock to its reference. Unless this is a `dry_run`, the member announces it as an operator's order.
    ///
    /// # Errors
    ///
    /// [`MemberError::Order`] or [`MemberError::Unavailable`].
    pub fn order_step(&self, dry_run: bool) -> Result<JointStep, MemberError> {
        let mut core = self.shared.running()?;
        let Core { machine, host } = &mut *core;
        let step = if dry_run { machine.plan_step(host) } else { machine.order_step(host) };
        step.map_err(MemberError::Order)
    }

    /// The transitions after the one with this serial number, oldest first. If there are none, this waits for one, at most for
    /// `timeout`. It does not wait if the member does not run.
    pub fn wait_state(&self, seen: u64, timeout: Duration) -> Vec<Transition> {
        if self.is_detached() { Vec::new() } else { self.shared.transitions.wait(seen, timeout) }
    }

    /// For tests that move the member's time by hand: waits until its thread has read its socket, and has done what is due. From
    /// the first call on, a datagram counts as arrived when it is read, and the time on the member's host page moves only with a tick.
    ///
    /// Returns the number of datagrams sent since the start, and the nanoseconds that are left of the round. Returns `None` if the
    /// member does not run.
    pub fn tick_now(&self) -> Option<(u64, u64)> {
        if self.is_detached() {
            return None;
        }
        let (request, result) = mpsc::channel();
        self.tick_requests.send(request).ok()?;
        self.shared.waker.wake();
        result.recv().ok() // A thread that ends drops its requests.
    }

    /// The condition of the member's thread.
    pub fn status(&self) -> Status {
        self.shared.status()
    }

    /// Whether this is a copy in a forked child.
    pub fn is_detached(&self) -> bool {
        self.shared.is_detached()
    }

    /// A snapshot. In a forked child it contains the counters of the parent at the fork.
    pub fn report(&self) -> MemberReport {
        let status = self.status();
        if self.is_detached() {
            return MemberReport { status, flock: None, io: self.shared.io.report(), names: Vec::new() };
        }
        // Both are read under the lock of the machine, so that their counts match.
        let core = self.shared.core();
        let flock = core.as_ref().ok().map(|core| core.machine.report(&core.host));
        let io = self.shared.io.report();
        drop(core);
        MemberReport { status, flock, io, names: self.shared.directory.names() }
    }

    /// Stops the member. Returns when its thread has ended and its socket is closed, which takes no longer than the calculations
    /// of a round. Does not wait for a name that is being resolved. Further calls, and calls in a detached child, do nothing.
    pub fn stop(&self) {
        if self.is_detached() {
            return;
        }
        self.shared.stopping.store(true, Ordering::Release);
        self.shared.directory.close();
        self.shared.waker.wake();
        // Locked during the wait, so that other threads that call this wait as well.
        let mut thread = self.thread.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(thread) = thread.take() {
            let _panics_were_recorded = thread.join();
        }
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        if self.is_detached() {
            // The thread does not exist here, and its id may now belong to another one, so it must not even be detached.
            mem::forget(self.thread.get_mut().unwrap_or_else(PoisonError::into_inner).take());
        } else {
            self.stop();
        }
    }
}
