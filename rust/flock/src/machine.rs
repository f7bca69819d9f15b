//! [`Machine`]: one member of a flock.

mod headers;
mod report;

use std::net::SocketAddr;

use crate::correction::State;
use flocktime_core::layout::MAX_NODE;
use flocktime_core::{Discipline, Guidance, Timestamp};

use crate::control::{ControlLoop, Now};
use crate::counters::Counters;
use crate::handshake::Handshakes;
use crate::host::Host;
use crate::keyring::Keyring;
use crate::packet::{self, Echo, Kind, MAX_S, MAX_U, MAX_Y, Packet, SIZE};
use crate::partners::Partners;
use crate::peer::{Measurement, Process, Route};
use crate::peers::{Peers, Proof};
use crate::refused::RefusedSenders;
use crate::schedule::Schedule;
use crate::settings::Settings;
use crate::utc::{self, Utc};

pub use headers::{AcceptedHeader, HeaderRefusal};
pub use report::{PeerReport, Report, Verdict, WrongPeer};

/// A member of a flock without its socket and thread: packets and readings in, packets and a disciplined clock out.
///
/// One thread drives it. It calls [`Machine::tick`] at [`Machine::due_ns`] or later, and [`Machine::receive`] for each datagram. The
/// same calls with the same readings give the same bytes. Its memory is bounded, whatever it receives.
///
/// The machine connects its parts. Each part changes only itself.
#[derive(Clone)]
pub struct Machine {
    settings: Settings,
    schedule: Schedule,
    partners: Partners,
    peers: Peers,
    handshakes: Handshakes,
    headers: headers::LatestHeaders,
    control: ControlLoop,
    utc: Utc,
    counters: Counters,
    refused: RefusedSenders,
    /// The number of the latest packet.
    sequence: u64,
}

impl Machine {
    /// A member that has heard no peer yet. Its disciplined clock begins at the OS clock, and its first round is due at once.
    pub fn new(mut settings: Settings, host: &impl Host) -> Self {
        settings.node &= MAX_NODE;
        let now_ns = host.raw_ns();
        Self {
            control: ControlLoop::new(now_ns, host.os(), &settings),
            schedule: Schedule::new(now_ns, settings.tuning.round_ns),
            partners: Partners::new(settings.view),
            peers: Peers::default(),
            handshakes: Handshakes::new(std::array::from_fn(|_| host.random())),
            headers: headers::LatestHeaders::default(),
            utc: Utc::default(),
            counters: Counters::default(),
            refused: RefusedSenders::default(),
            sequence: 0,
            settings,
        }
    }

    /// Replaces the addresses that requests may go to. At most [`MAX_PEERS`](crate::MAX_PEERS) of them are used.
    pub fn set_peers(&mut self, addresses: &[SocketAddr]) {
        self.partners.set_candidates(addresses);
    }

    /// Replaces the keys. [`Keyring`] describes how to do that without interruption.
    pub fn set_keyring(&mut self, keyring: Keyring) {
        self.settings.keyring = keyring;
    }

    /// When [`Machine::tick`] is due next, by [`Host::raw_ns`].
    pub fn due_ns(&self) -> u64 {
        self.schedule.due_ns()
    }

    /// Does what is due: the correction of a round, and requests to peers. What was missed is not made up for.
    pub fn tick(&mut self, host: &impl Host, send: &mut impl FnMut(SocketAddr, &[u8])) {
        let now_ns = host.raw_ns();
        if let Some(before_ns) = self.schedule.note_reading(now_ns) {
            self.counters.backward_raw += 1;
            self.control.oscillator_went_back(before_ns, now_ns);
            self.utc.forget();
            self.peers.forget_samples();
        }
        if self.schedule.round_is_due(now_ns) {
            self.correct_clock(host, now_ns);
            self.schedule.begin_round(now_ns);
            self.handshakes.begin_round();
            let receivers = if self.control.asks_all() {
                self.partners.all(self.settings.origin)
            } else {
                self.partners.choose(self.schedule.round(), self.settings.fanout, &mut || host.random())
            };
            self.schedule.plan_requests(&receivers, now_ns, || host.random());
        }
        while let Some(address) = self.schedule.next_request(now_ns) {
            let route = Route::Address(address);
            self.enter(&route);
            send(address, &self.packet_for(&route, Kind::Request, host));
        }
    }

    /// Ends a round: the peers vote, and the clock is corrected.
    fn correct_clock(&mut self, host: &impl Host, now_ns: u64) {
        let os = host.os();
        let late_ns = host.raw_ns().saturating_sub(now_ns);
        let Self { settings, peers, control, utc, counters, .. } = self;
        let (round, tuning) = (self.schedule.round(), &settings.tuning);
        let now = Now { h_ns: now_ns, l_ns: control.discipline.at(now_ns) };
        peers.measure_offsets(round, now, tuning.round_ns);
        let voters = peers.choose_voters(round, control.is_settled());
        let decision = control.decide(&voters, peers.heard(round).count(), now, &os);
        peers.own_clock_moved(decision.moved_ns);
        peers.suspect(&decision.step, round, tuning.max_drift_ns);
        let own_utc = utc::own_estimate(settings.anchor, &os, late_ns, decision.now);
        utc.update(own_utc, peers, &voters, decision.now, settings);
        peers.suspect_os_clocks(&decision.step, os.offset_ns(decision.now.l_ns), utc.estimate, tuning.max_drift_ns);
        counters.rounds += 1;
        counters.rounds_without_quorum += u64::from(!decision.step.quorum);
        counters.jumps += u64::from(settings.steer && decision.step.jump_ns != 0.0);
        control.correct(decision, &os, utc);
        peers.forget_silent(round, &self.partners);
    }

    /// Uses a datagram that arrived at `received_ns` by [`Host::raw_ns`], if possible as the kernel measured it. A request is answered
    /// at once.
    pub fn receive(
        &mut self,
        from: SocketAddr,
        datagram: &[u8],
        received_ns: u64,
        host: &impl Host,
        send: &mut impl FnMut(SocketAddr, &[u8]),
    ) {
        self.counters.received += 1;
        let (packet, key_id) = match self.settings.keyring.open(datagram) {
            Ok(opened) => opened,
            Err(refusal) => {
                self.refused.add(from, refusal, self.schedule.round(), &self.partners);
                return self.counters.count_refusal(refusal);
            }
        };
        if self.is_own(&packet) {
            self.counters.own += 1;
            return self.recognise_own_address(from, &packet);
        }
        let route = Route::Address(from);
        match self.prove(from, &packet) {
            Proof::Replayed => self.counters.replayed += 1,
            Proof::Missing => {
                self.counters.unproven += 1;
                if packet.kind == Kind::Request && self.may_reply() {
                    // The sender is not remembered: the cookie is all that it needs to prove itself.
                    let cookie = self.handshakes.cookie(from, &packet, self.verified(from), self.schedule.round());
                    let echo = Some(Echo { nonce: packet.nonce, received_ns });
                    let timestamp = self.timestamp_for(&route, host);
                    send(from, &self.write(Kind::Reply, cookie, echo, timestamp, host.raw_ns(), host));
                }
            }
            Proof::Valid => {
                self.accept(&route, &packet, received_ns);
                if packet.timestamp != Timestamp::MIN && self.control.exchanges_timestamps() {
                    host.merge(packet.timestamp, key_id != 0);
                }
                self.partners.answered(from);
                self.refused.remove(from);
                if packet.kind == Kind::Request {
                    send(from, &self.packet_for(&route, Kind::Reply, host));
                }
            }
        }
    }

    fn is_own(&self, packet: &Packet) -> bool {
        packet.incarnation == self.settings.incarnation && packet.origin == self.settings.origin
    }

    /// A request of this member has come back from the address that it was sent to. So the address is this member's own, and is not
    /// asked again. If another process was heard there lately, it may have sent the packet back, and nothing follows.
    fn recognise_own_address(&mut self, from: SocketAddr, packet: &Packet) {
        let (route, round) = (Route::Address(from), self.schedule.round());
        let Some(peer) = self.peers.get(&route) else { return };
        if !peer.nonces.is_open(packet.nonce) || peer.process.as_ref().is_some_and(|process| process.is_heard(round)) {
            return;
        }
        self.counters.own_addresses += 1;
        self.partners.avoid(from, round);
        self.schedule.cancel_requests(from);
        self.peers.remove(&route);
    }

    fn enter(&mut self, route: &Route) {
        let evicted = self.peers.enter(route, self.schedule.round(), &self.partners);
        self.counters.evicted += u64::from(evicted);
    }

    /// Whether the packet is new and its sender has proven to be there now. Nothing else changes what is known about a peer, because a
    /// recorded packet is signed too.
    fn prove(&mut self, from: SocketAddr, packet: &Packet) -> Proof {
        let route = Route::Address(from);
        let proof = self.peers.check(&route, packet);
        if proof == Proof::Missing
            && self.handshakes.accept_cookie(from, packet, self.verified(from), self.schedule.round())
        {
            self.enter(&route);
            return Proof::Valid;
        }
        proof
    }

    /// How many processes were verified at this address.
    fn verified(&self, address: SocketAddr) -> u64 {
        self.peers.get(&Route::Address(address)).map_or(0, |peer| peer.verified)
    }

    fn accept(&mut self, route: &Route, packet: &Packet, received_ns: u64) {
        self.counters.accepted += 1;
        let Some(peer) = self.peers.get_mut(route) else { return };
        match peer.accept(packet, received_ns, self.schedule.round()) {
            Measurement::None => {}
            Measurement::Impossible => self.counters.impossible += 1,
            Measurement::Sample => self.counters.samples += 1,
            Measurement::Jump => {
                self.counters.samples += 1;
                self.counters.oscillator_jumps += 1;
            }
        }
    }

    /// Whether one more unproven sender gets a reply in this round.
    fn may_reply(&mut self) -> bool {
        let may = self.handshakes.may_reply();
        self.counters.unanswered += u64::from(!may);
        may
    }

    /// A packet for a known peer, with a nonce that it can echo. The time of sending is read last.
    fn packet_for(&mut self, to: &Route, kind: Kind, host: &impl Host) -> [u8; SIZE] {
        let nonce = host.random().max(1);
        let timestamp = self.timestamp_for(to, host);
        let echo = self.peers.get(to).and_then(|peer| peer.process.as_ref()).map(Process::echo);
        let sent_ns = host.raw_ns();
        let nonce = self.peers.send(to, nonce, sent_ns);
        self.write(kind, nonce, echo, timestamp, sent_ns, host)
    }

    /// A header always carries a timestamp, because its message is sent in any case.
    fn timestamp_for(&self, to: &Route, host: &impl Host) -> Option<Timestamp> {
        let datagram = matches!(to, Route::Address(_));
        if datagram && !self.control.exchanges_timestamps() { None } else { host.timestamp() }
    }

    fn write(
        &mut self,
        kind: Kind,
        nonce: u64,
        echo: Option<Echo>,
        timestamp: Option<Timestamp>,
        sent_ns: u64,
        host: &impl Host,
    ) -> [u8; SIZE] {
        self.settings.node = host.node().unwrap_or(self.settings.node) & MAX_NODE;
        self.sequence += 1;
        self.counters.sent += 1;
        let line = self.control.discipline;
        let now = Now { h_ns: sent_ns, l_ns: line.at(sent_ns) };
        let (s, u) = slews_at(&line, sent_ns);
        let packet = Packet {
            kind,
            state: self.state(),
            node: self.settings.node,
            incarnation: self.settings.incarnation,
            origin: self.settings.origin,
            sequence: self.sequence,
            nonce,
            tx_h_ns: now.h_ns,
            tx_l_ns: now.l_ns,
            y: line.y.clamp(-MAX_Y, MAX_Y),
            s: s.clamp(-MAX_S, MAX_S),
            u: u.clamp(-MAX_U, MAX_U),
            os_offset_ns: host.os().wall_ns.saturating_sub(now.l_ns),
            is_os_offset: true,
            anchor: self.utc.anchor(now),
            echo,
            synchronised_once: self.control.rule.joined(),
            timestamp: timestamp.unwrap_or(Timestamp::MIN),
        };
        #[allow(clippy::expect_used, reason = "each field was limited above")]
        let mut bytes = packet::encode(&packet).expect("all fields are valid");
        self.settings.keyring.seal(&mut bytes);
        bytes
    }

    /// The disciplined clock. Its value at an instant of [`Host::raw_ns`] is what this member takes the time to be.
    pub fn discipline(&self) -> Discipline {
        self.control.discipline
    }

    /// What the clock of this process has to follow. Only [`Machine::tick`] changes it.
    pub fn guidance(&self) -> Guidance {
        self.control.guidance
    }

    /// The state after the latest round.
    pub fn state(&self) -> State {
        self.control.state()
    }

    /// The counts so far.
    pub fn counters(&self) -> Counters {
        self.counters
    }

    /// The configuration, with the present node id and keys.
    pub fn settings(&self) -> &Settings {
        &self.settings
    }
}

/// The phase slew and the slew towards UTC that are in effect at this H.
fn slews_at(line: &Discipline, h_ns: u64) -> (f64, f64) {
    if h_ns.saturating_sub(line.h0_ns) <= line.slew_ns { (line.s, line.u) } else { (0.0, 0.0) }
}
