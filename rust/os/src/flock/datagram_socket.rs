//! [`DatagramSocket`]: a UDP socket that reports when and at which address a datagram arrived.

use std::io::{self, ErrorKind, IoSliceMut};
use std::net::{IpAddr, SocketAddr, SocketAddrV6, UdpSocket};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd};

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::socket::{self, MsgFlags, SockaddrStorage, sockopt};
use nix::sys::time::TimeSpec;
#[cfg(any(target_os = "linux", target_os = "android"))]
use {
    nix::sys::socket::ControlMessageOwned,
    std::io::IoSlice,
    std::net::{Ipv4Addr, Ipv6Addr},
};

use crate::sys::ClosedInChildren;

/// The kinds of addresses that a socket can send to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Family {
    V4,
    V6,
    Both,
}

impl Family {
    /// `to` must be [`canonical`].
    pub(super) fn includes(self, to: &SocketAddr) -> bool {
        match self {
            Self::V4 => to.is_ipv4(),
            Self::V6 => to.is_ipv6(),
            Self::Both => true,
        }
    }
}

/// The address of this machine at which a datagram arrived, in the form that the socket uses.
///
/// A socket that listens on all addresses has to reply from this one, because the sender ignores replies from others. The
/// operating system would choose an address by the destination.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Local {
    ip: IpAddr,
    /// The interface of a link-local address; 0 for others.
    interface: u32,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Arrival {
    /// [`canonical`].
    pub(super) from: SocketAddr,
    /// `None` if the socket listens on one address, or the kernel does not tell.
    pub(super) local: Option<Local>,
    pub(super) length: usize,
    /// The OS clock when it reached this machine, if the kernel tells.
    pub(super) kernel_ns: Option<i64>,
    /// The number of datagrams that the kernel has dropped since the socket was opened, if it tells.
    pub(super) overflowed: Option<u32>,
}

/// Bytes. The usual 200 kB would be full after 28 ms of a flood, and the thread may have to wait for a processor.
const RECEIVE_BUFFER: usize = 1 << 20;

/// A UDP socket. Its calls do not block.
#[derive(Debug)]
pub(super) struct DatagramSocket {
    // The first field, because it must be dropped before the socket is closed.
    _closed_in_children: ClosedInChildren,
    socket: UdpSocket,
    /// With the real port; [`canonical`].
    pub(super) address: SocketAddr,
    pub(super) family: Family,
    /// Receives control messages. On the heap, because they need its alignment.
    control: Vec<u8>,
}

/// Gives each address one form: an IPv4 address stays one if an IPv6 socket reports it, and flow labels are removed.
pub(super) fn canonical(address: SocketAddr) -> SocketAddr {
    match address {
        SocketAddr::V4(_) => address,
        SocketAddr::V6(v6) => match v6.ip().to_ipv4_mapped() {
            Some(ip) => SocketAddr::new(ip.into(), v6.port()),
            None => SocketAddrV6::new(*v6.ip(), v6.port(), 0, v6.scope_id()).into(),
        },
    }
}

impl DatagramSocket {
    /// Listens on `address`. `[::]` includes IPv4 if the operating system permits it.
    pub(super) fn open(address: SocketAddr) -> io::Result<Self> {
        let address = canonical(address);
        let socket = bind(address)?;
        socket.set_nonblocking(true)?;
        let family = match address {
            SocketAddr::V4(_) => Family::V4,
            SocketAddr::V6(v6) if v6.ip().is_unspecified() && !socket::getsockopt(&socket, sockopt::Ipv6V6Only)? => {
                Family::Both
            }
            SocketAddr::V6(_) => Family::V6,
        };
        #[cfg(any(target_os = "linux", target_os = "android"))]
        {
            socket::setsockopt(&socket, sockopt::ReceiveTimestampns, &true)?;
            socket::setsockopt(&socket, sockopt::RxqOvfl, &1)?;
            if address.ip().is_unspecified() {
                match family {
                    Family::V4 => socket::setsockopt(&socket, sockopt::Ipv4PacketInfo, &true)?,
                    Family::V6 | Family::Both => socket::setsockopt(&socket, sockopt::Ipv6RecvPacketInfo, &true)?,
                }
            }
        }
        let _may_be_limited = socket::setsockopt(&socket, sockopt::RcvBuf, &RECEIVE_BUFFER);
        let address = canonical(socket.local_addr()?);
        let control = nix::cmsg_space!(TimeSpec, u32, libc::in6_pktinfo);
        Ok(Self { _closed_in_children: ClosedInChildren::new(&socket), socket, address, family, control })
    }

    /// `to` must be [`canonical`]. `from` is the address at which the answered datagram arrived; `None`: the system chooses.
    pub(super) fn send(&self, to: SocketAddr, from: Option<Local>, bytes: &[u8]) -> io::Result<usize> {
        if !self.family.includes(&to) {
            return Err(ErrorKind::Unsupported.into());
        }
        let to = match to {
            SocketAddr::V4(v4) if self.family == Family::Both => {
                SocketAddrV6::new(v4.ip().to_ipv6_mapped(), v4.port(), 0, 0).into()
            }
            _ => to,
        };
        match from {
            Some(from) => send_from(&self.socket, from, to, bytes),
            None => self.socket.send_to(bytes, to),
        }
    }

    /// Whether the socket was shut down or has failed, so that it will never receive again.
    pub(super) fn is_dead(&self) -> bool {
        // `poll` always reports errors. Besides, this asks only for the end of the connection.
        #[cfg(any(target_os = "linux", target_os = "android"))]
        let ends = PollFlags::from_bits_retain(libc::POLLRDHUP);
        #[cfg(not(any(target_os = "linux", target_os = "android")))]
        let ends = PollFlags::empty();
        poll(&mut [PollFd::new(self.as_fd(), ends)], PollTimeout::ZERO).is_ok_and(|reported| reported > 0)
    }

    /// The next datagram, truncated to the buffer; `None` if there is none. That may happen although the kernel has reported one:
    /// it checks some checksums only now, and drops the datagram if they are wrong.
    pub(super) fn receive(&mut self, buffer: &mut [u8]) -> io::Result<Option<Arrival>> {
        let mut parts = [IoSliceMut::new(buffer)];
        let (descriptor, control) = (self.socket.as_raw_fd(), Some(self.control.as_mut_slice()));
        let message = match socket::recvmsg::<SockaddrStorage>(descriptor, &mut parts, control, MsgFlags::empty()) {
            Ok(message) => message,
            Err(nix::Error::EAGAIN) => return Ok(None),
            Err(error) => return Err(error.into()),
        };
        let from = message.address.as_ref().and_then(socket_address);
        let from = canonical(from.ok_or_else(|| io::Error::from(ErrorKind::InvalidData))?);
        #[allow(unused_mut, reason = "other systems than Linux tell no more")]
        let mut arrival = Arrival { from, local: None, length: message.bytes, kernel_ns: None, overflowed: None };
        for control in message.cmsgs()? {
            match control {
                #[cfg(any(target_os = "linux", target_os = "android"))]
                ControlMessageOwned::ScmTimestampns(at) => {
                    arrival.kernel_ns =
                        at.tv_sec().checked_mul(1_000_000_000).and_then(|ns| ns.checked_add(at.tv_nsec()));
                }
                #[cfg(any(target_os = "linux", target_os = "android"))]
                ControlMessageOwned::RxqOvfl(count) => arrival.overflowed = Some(count),
                #[cfg(any(target_os = "linux", target_os = "android"))]
                ControlMessageOwned::Ipv4PacketInfo(info) => arrival.local = local_v4(info),
                #[cfg(any(target_os = "linux", target_os = "android"))]
                ControlMessageOwned::Ipv6PacketInfo(info) => arrival.local = local_v6(info),
                _ => {}
            }
        }
        Ok(Some(arrival))
    }
}

impl AsFd for DatagramSocket {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.socket.as_fd()
    }
}

/// On Linux the administrator decides whether `[::]` includes IPv4. Here it always does.
#[cfg(any(target_os = "linux", target_os = "android"))]
fn bind(address: SocketAddr) -> io::Result<UdpSocket> {
    use nix::sys::socket::{AddressFamily, SockFlag, SockType};

    if address.ip() != Ipv6Addr::UNSPECIFIED {
        return UdpSocket::bind(address);
    }
    let socket = socket::socket(AddressFamily::Inet6, SockType::Datagram, SockFlag::SOCK_CLOEXEC, None)?;
    socket::setsockopt(&socket, sockopt::Ipv6V6Only, &false)?;
    socket::bind(socket.as_raw_fd(), &SockaddrStorage::from(address))?;
    Ok(socket.into())
}

#[cfg(not(any(target_os = "linux", target_os = "android")))]
fn bind(address: SocketAddr) -> io::Result<UdpSocket> {
    UdpSocket::bind(address)
}

/// For a broadcast, this is the address of the interface that received it.
#[cfg(any(target_os = "linux", target_os = "android"))]
fn local_v4(info: libc::in_pktinfo) -> Option<Local> {
    let ip = Ipv4Addr::from(info.ipi_spec_dst.s_addr.to_ne_bytes());
    (!ip.is_unspecified()).then_some(Local { ip: ip.into(), interface: 0 })
}

/// `None` for a multicast or broadcast.
#[cfg(any(target_os = "linux", target_os = "android"))]
fn local_v6(info: libc::in6_pktinfo) -> Option<Local> {
    let ip = Ipv6Addr::from(info.ipi6_addr.s6_addr);
    let to_many = ip.is_multicast() || ip.to_ipv4_mapped().is_some_and(|v4| v4.is_multicast() || v4.is_broadcast());
    let interface = if ip.is_unicast_link_local() { info.ipi6_ifindex } else { 0 };
    (!to_many).then_some(Local { ip: ip.into(), interface })
}

#[cfg(any(target_os = "linux", target_os = "android"))]
fn send_from(socket: &UdpSocket, from: Local, to: SocketAddr, bytes: &[u8]) -> io::Result<usize> {
    use nix::sys::socket::ControlMessage;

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

/// On other systems the address of arrival is not known.
#[cfg(not(any(target_os = "linux", target_os = "android")))]
fn send_from(socket: &UdpSocket, _from: Local, to: SocketAddr, bytes: &[u8]) -> io::Result<usize> {
    socket.send_to(bytes, to)
}

fn socket_address(raw: &SockaddrStorage) -> Option<SocketAddr> {
    if let Some(&v4) = raw.as_sockaddr_in() {
        return Some(SocketAddr::V4(v4.into()));
    }
    raw.as_sockaddr_in6().map(|&v6| SocketAddr::V6(v6.into()))
}
