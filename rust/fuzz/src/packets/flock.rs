//! A small flock of real state machines. The packets of its faulty members are edited, and then signed again.

use std::cell::Cell;
use std::net::SocketAddr;

use flocktime_core::Timestamp;
use flocktime_flock::correction::State;
use flocktime_flock::keyring::Keyring;
use flocktime_flock::packet::{self, MAX_SIZE, TAG_SIZE};
use flocktime_flock::{Host, Machine, OsTime, Settings};

pub(super) const MEMBERS: usize = 4;
const SECOND_NS: u64 = 1_000_000_000;
const LATENCY_NS: u64 = 50_000;
/// The OS clock when the oscillator shows zero.
const BOOT_NS: i64 = 1_790_000_000_000_000_000;

/// A change to each packet of the faulty members, at a byte offset.
#[derive(Clone)]
pub(super) enum Edit {
    /// Sets a field to a constant. The packet grows if necessary.
    Overwrite { at: usize, bytes: Vec<u8> },
    /// Inverts bits, so that a clock is wrong but keeps running.
    Flip { at: usize, bits: Vec<u8> },
}

impl Edit {
    fn apply(&self, body: &mut Vec<u8>) {
        match self {
            Self::Overwrite { at, bytes } => {
                body.resize(body.len().max(at + bytes.len()), 0);
                body[*at..at + bytes.len()].copy_from_slice(bytes);
            }
            Self::Flip { at, bits } => {
                for (byte, bits) in body.iter_mut().skip(*at).zip(bits) {
                    *byte ^= bits;
                }
            }
        }
    }
}

/// The clocks and the random numbers that all members share.
#[derive(Clone)]
struct Computer {
    raw_ns: u64,
    os_offset_ns: i64,
    random: Cell<u64>,
}

impl Host for Computer {
    fn raw_ns(&self) -> u64 {
        self.raw_ns
    }

    fn os(&self) -> OsTime {
        OsTime { wall_ns: BOOT_NS + self.raw_ns as i64 + self.os_offset_ns, error_ns: None, slept_ns: 0 }
    }

    fn random(&self) -> u64 {
        self.random.set(self.random.get().wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1));
        self.random.get().rotate_left(32)
    }

    fn timestamp(&self) -> Option<Timestamp> {
        Timestamp::new(self.os().wall_ns as u64 / 1000, 0, 1, 0).ok()
    }

    fn merge(&self, _: Timestamp, _: bool) {}
}

#[derive(Clone)]
pub(super) struct Flock {
    pub(super) keyring: Keyring,
    /// A bit for each member whose packets are edited.
    pub(super) faulty: u8,
    pub(super) edits: Vec<Edit>,
    machines: Vec<Machine>,
    host: Computer,
}

/// No socket has this address. It only identifies the member.
fn address(member: usize) -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], member as u16))
}

impl Flock {
    pub(super) fn new(has_key: bool) -> Self {
        let keyring = if has_key { Keyring::new(&[(1, [7; 32])]).expect("a valid key") } else { Keyring::default() };
        let host = Computer { raw_ns: 1000 * SECOND_NS, os_offset_ns: 0, random: Cell::new(1) };
        let addresses: Vec<_> = (0..MEMBERS).map(address).collect();
        let start = |id| {
            let settings = Settings { keyring: keyring.clone(), ..Settings::new(id, id, id) };
            let mut machine = Machine::new(settings, &host);
            machine.set_peers(&addresses);
            machine
        };
        let machines = (1..=MEMBERS as u64).map(start).collect();
        Self { keyring, faulty: 0b10, edits: Vec::new(), machines, host }
    }

    pub(super) fn synchronised(mut self) -> Self {
        self.run(60);
        assert!(self.machines.iter().all(|machine| machine.state() == State::Synchronised));
        self
    }

    pub(super) fn machine(&self, member: usize) -> &Machine {
        &self.machines[member]
    }

    pub(super) fn run(&mut self, seconds: u64) {
        let end_ns = self.host.raw_ns + seconds * SECOND_NS;
        while let Some(member) = self.next_due(end_ns) {
            self.host.raw_ns = self.machines[member].due_ns().max(self.host.raw_ns + 1);
            let mut requests = Vec::new();
            self.machines[member].tick(&self.host, &mut |to, bytes| requests.push((to, bytes.to_vec())));
            for (to, bytes) in requests {
                self.deliver(member, to.port().into(), &self.as_sent(member, &bytes));
            }
        }
        self.host.raw_ns = self.host.raw_ns.max(end_ns);
    }

    fn next_due(&self, end_ns: u64) -> Option<usize> {
        let (due_ns, member) = self.machines.iter().map(Machine::due_ns).zip(0..).min()?;
        (due_ns.max(self.host.raw_ns) < end_ns).then_some(member)
    }

    /// Delivers a datagram, and then the reply.
    pub(super) fn deliver(&mut self, sender: usize, receiver: usize, datagram: &[u8]) {
        let Some(reply) = self.receive(sender, receiver, datagram) else { return };
        // If an edit has turned the reply into a request, the next reply is lost. Otherwise, the exchange might never end.
        self.receive(receiver, sender, &reply);
    }

    fn receive(&mut self, sender: usize, receiver: usize, datagram: &[u8]) -> Option<Vec<u8>> {
        self.host.raw_ns += LATENCY_NS;
        let mut reply = None;
        let mut send = |_, bytes: &[u8]| reply = Some(bytes.to_vec());
        self.machines[receiver].receive(address(sender), datagram, self.host.raw_ns, &self.host, &mut send);
        Some(self.as_sent(receiver, &reply?))
    }

    pub(super) fn exchange_headers(&mut self, client: usize, server: usize) {
        let request = self.machines[client].header("server", &self.host);
        if let Some(response) = self.answer_header(server, &self.header_as_sent(client, &request)) {
            self.answer_header(client, &response);
        }
    }

    /// Returns the header of the response, or `None` if the member refuses with a typed error.
    pub(super) fn answer_header(&mut self, member: usize, header: &str) -> Option<String> {
        self.host.raw_ns += LATENCY_NS;
        let machine = &mut self.machines[member];
        machine.accept_header(header, self.host.raw_ns).ok()?;
        if let Some(transit) = machine.transit(header).expect("the header was accepted") {
            assert!(transit.ns.is_finite() && transit.error_ns >= 0.0, "{transit:?}");
        }
        let response = machine.reply_header(header, &self.host).ok()?;
        Some(self.header_as_sent(member, &response))
    }

    pub(super) fn move_os_clocks(&mut self, seconds: i64) {
        self.host.os_offset_ns += seconds * SECOND_NS as i64;
    }

    pub(super) fn order_step(&mut self, member: usize) {
        let _may_be_refused = self.machines[member].order_step(&self.host);
    }

    /// Computes what `status()` shows.
    pub(super) fn report(&self) {
        for machine in &self.machines {
            std::hint::black_box((machine.report(&self.host), machine.wrong_peers().count(), machine.misses_peers()));
        }
    }

    /// Checks a packet that a member has built, and applies the edits if the member is faulty.
    fn as_sent(&self, member: usize, packet: &[u8]) -> Vec<u8> {
        packet::decode(packet).expect("a member sends only valid packets");
        let mut bytes = packet.to_vec();
        if self.faulty >> member & 1 == 1 {
            bytes.truncate(packet.len() - TAG_SIZE);
            for edit in &self.edits {
                edit.apply(&mut bytes);
            }
            bytes.resize(MAX_SIZE.min(bytes.len() + TAG_SIZE), 0);
            self.keyring.seal(&mut bytes);
        }
        bytes
    }

    fn header_as_sent(&self, member: usize, header: &str) -> String {
        let mut buffer = [0; MAX_SIZE];
        let bytes = packet::from_text(header, &mut buffer).expect("a member sends only valid headers");
        packet::to_text(&self.as_sent(member, bytes))
    }
}
