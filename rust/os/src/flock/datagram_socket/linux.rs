//! Linux also tells when a datagram arrived, at which address, and how many were dropped.

use std::io::{self, ErrorKind, IoSlice, IoSliceMut};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::os::fd::AsRawFd;

use nix::sys::socket::{self, ControlMessage, ControlMessageOwned, MsgFlags, SockaddrStorage, sockopt};
use nix::sys::time::TimeSpec;
use rustix::event::PollFlags;

use super::{Arrival, canonical};

/// What `poll` reports, besides errors, for a socket that was shut down.
pub(super) const SHUT_DOWN: PollFlags = PollFlags::RDHUP;

/// The address of this machine at which a datagram arrived, in the form that the socket uses.
///
/// A socket that listens on all addresses has to reply from this one, because the sender ignores replies from others. The
/// operating system would choose an address by the destination.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::flock) struct Local {
    ip: IpAddr,
    /// The interface of a link-local address; 0 for others.
    interface: u32,
}

/// Receives the datagrams of one socket.
#[derive(Debug)]
pub(super) struct Receiver {
    /// Receives control messages. On the heap, because they need its alignment.
    control: Vec<u8>,
}

impl Receiver {
    /// Asks for the control messages. Emulators and sandboxes may lack any of them, and [`Arrival`] does without.
    pub(super) fn new(socket: &UdpSocket, address: SocketAddr) -> Self {
        let _optional = socket::setsockopt(socket, sockopt::ReceiveTimestampns, &true);
        let _optional = socket::setsockopt(socket, sockopt::RxqOvfl, &1);
        if address.ip().is_unspecified() {
            let _optional = match address {
                SocketAddr::V4(_) => socket::setsockopt(socket, sockopt::Ipv4PacketInfo, &true),
                SocketAddr::V6(_) => socket::setsockopt(socket, sockopt::Ipv6RecvPacketInfo, &true),
            };
        }
        Self { control: nix::cmsg_space!(TimeSpec, u32, libc::in6_pktinfo) }
    }

    /// There may be no datagram although the kernel has reported one: it checks some checksums only now.
    pub(super) fn receive(&mut self, socket: &UdpSocket, buffer: &mut [u8]) -> io::Result<Option<Arrival>> {
        let mut parts = [IoSliceMut::new(buffer)];
        let (descriptor, control) = (socket.as_raw_fd(), Some(self.control.as_mut_slice()));
        let message = match socket::recvmsg::<SockaddrStorage>(descriptor, &mut parts, control, MsgFlags::empty()) {
            Ok(message) => message,
            Err(nix::Error::EAGAIN) => return Ok(None),
            Err(error) => return Err(error.into()),
        };
        let from = message.address.as_ref().and_then(socket_address);
        let from = canonical(from.ok_or_else(|| io::Error::from(ErrorKind::InvalidData))?);
        let mut arrival = Arrival { from, local: None, length: message.bytes, kernel_ns: None, overflowed: None };
        for control in message.cmsgs()? {
            match control {
                ControlMessageOwned::ScmTimestampns(at) => {
                    arrival.kernel_ns =
                        at.tv_sec().checked_mul(1_000_000_000).and_then(|ns| ns.checked_add(at.tv_nsec()));
                }
                ControlMessageOwned::RxqOvfl(count) => arrival.overflowed = Some(count),
                ControlMessageOwned::Ipv4PacketInfo(info) => arrival.local = local_v4(info),
                ControlMessageOwned::Ipv6PacketInfo(info) => arrival.local = local_v6(info),
                _ => {}
            }
        }
        Ok(Some(arrival))
    }
}

/// For a broadcast, this is the address of the interface that received it.
fn local_v4(info: libc::in_pktinfo) -> Option<Local> {
    let ip = Ipv4Addr::from(info.ipi_spec_dst.s_addr.to_ne_bytes());
    (!ip.is_unspecified()).then_some(Local { ip: ip.into(), interface: 0 })
}

/// `None` for a multicast or broadcast.
fn local_v6(info: libc::in6_pktinfo) -> Option<Local> {
    let ip = Ipv6Addr::from(info.ipi6_addr.s6_addr);
    let to_many = ip.is_multicast() || ip.to_ipv4_mapped().is_some_and(|v4| v4.is_multicast() || v4.is_broadcast());
    let interface = if ip.is_unicast_link_local() { info.ipi6_ifindex } else { 0 };
    (!to_many).then_some(Local { ip: ip.into(), interface })
}

pub(super) fn send_from(socket: &UdpSocket, from: Local, to: SocketAddr, bytes: &[u8]) -> io::Result<usize> {
    let send = |control| {
        let (parts, to) = ([IoSlice::new(bytes)], SockaddrStorage::from(to));
        Ok(socket::sendmsg(socket.as_raw_fd(), &parts, &[control], MsgFlags::empty(), Some(&to))?)
    };
    match from.ip {
        IpAddr::V4(ip) => {
            let ipi_spec_dst = libc::in_addr { s_addr: u32::from_ne_bytes(ip.octets()) };
            let ipi_addr = libc::in_addr { s_addr: libc::INADDR_ANY };
            send(ControlMessage::Ipv4PacketInfo(&libc::in_pktinfo { ipi_ifindex: 0, ipi_spec_dst, ipi_addr }))
        }
        IpAddr::V6(ip) => {
            let ipi6_addr = libc::in6_addr { s6_addr: ip.octets() };
            send(ControlMessage::Ipv6PacketInfo(&libc::in6_pktinfo { ipi6_addr, ipi6_ifindex: from.interface }))
        }
    }
}

fn socket_address(raw: &SockaddrStorage) -> Option<SocketAddr> {
    if let Some(&v4) = raw.as_sockaddr_in() {
        return Some(SocketAddr::V4(v4.into()));
    }
    raw.as_sockaddr_in6().map(|&v6| SocketAddr::V6(v6.into()))
}
