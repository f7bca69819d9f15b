//! [`DatagramSocket`]: a UDP socket that reports when and at which address a datagram arrived.

#[cfg_attr(any(target_os = "linux", target_os = "android"), path = "datagram_socket/linux.rs")]
#[cfg_attr(not(any(target_os = "linux", target_os = "android")), path = "datagram_socket/other_platforms.rs")]
mod platform;

use std::io::{self, ErrorKind};
use std::net::{Ipv6Addr, SocketAddr, SocketAddrV6, UdpSocket};

use rustix::event::{PollFd, Timespec, poll};
use rustix::fd::{AsFd, BorrowedFd};
use socket2::{Domain, SockRef, Socket, Type};

use crate::sys::ClosedInChildren;
pub(super) use platform::Local;
use platform::{Receiver, SHUT_DOWN, send_from};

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
    receiver: Receiver,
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
    /// Listens on `address`. `[::]` includes IPv4.
    pub(super) fn open(address: SocketAddr) -> io::Result<Self> {
        let address = canonical(address);
        let (socket, family) = match address {
            SocketAddr::V4(_) => (UdpSocket::bind(address)?, Family::V4),
            SocketAddr::V6(v6) if *v6.ip() == Ipv6Addr::UNSPECIFIED => (bind_both(address)?, Family::Both),
            SocketAddr::V6(_) => (UdpSocket::bind(address)?, Family::V6),
        };
        socket.set_nonblocking(true)?;
        let _may_be_limited = SockRef::from(&socket).set_recv_buffer_size(RECEIVE_BUFFER);
        let (address, receiver) = (canonical(socket.local_addr()?), Receiver::new(&socket, address));
        Ok(Self { _closed_in_children: ClosedInChildren::new(&socket), socket, address, family, receiver })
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
        poll(&mut [PollFd::new(&self.socket, SHUT_DOWN)], Some(&Timespec::default())).is_ok_and(|reported| reported > 0)
    }

    /// For `poll`.
    pub(super) fn as_fd(&self) -> BorrowedFd<'_> {
        self.socket.as_fd()
    }

    /// The next datagram, truncated to the buffer; `None` if there is none.
    pub(super) fn receive(&mut self, buffer: &mut [u8]) -> io::Result<Option<Arrival>> {
        self.receiver.receive(&self.socket, buffer)
    }
}

/// Whether `[::]` includes IPv4 by default depends on the system and its administrator. Here it always does.
fn bind_both(address: SocketAddr) -> io::Result<UdpSocket> {
    let socket = Socket::new(Domain::IPV6, Type::DGRAM, None)?;
    socket.set_only_v6(false)?;
    socket.bind(&address.into())?;
    Ok(socket.into())
}
