//! On macOS and Windows, only the sender and the length of a datagram are known.

use std::io::{self, ErrorKind};
use std::net::{SocketAddr, UdpSocket};

use rustix::event::PollFlags;
use rustix::io::Errno;

use super::{Arrival, canonical};

/// `poll` reports nothing but errors for a socket that was shut down. Windows refuses to wait for no event at all.
pub(super) const SHUT_DOWN: PollFlags = PollFlags::RDBAND;

/// The address at which a datagram arrived is never known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::flock) enum Local {}

/// Receives the datagrams of one socket.
#[derive(Debug)]
pub(super) struct Receiver;

impl Receiver {
    pub(super) fn new(_socket: &UdpSocket, _address: SocketAddr) -> Self {
        Self
    }

    #[allow(clippy::unused_self, reason = "it has a buffer on Linux")]
    pub(super) fn receive(&mut self, socket: &UdpSocket, buffer: &mut [u8]) -> io::Result<Option<Arrival>> {
        match socket.recv_from(buffer) {
            Ok((length, from)) => {
                Ok(Some(Arrival { from: canonical(from), local: None, length, kernel_ns: None, overflowed: None }))
            }
            // Windows reports a reset if an earlier datagram went to a peer that is down. That is no fault of this socket.
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::ConnectionReset) => Ok(None),
            // Nor is a datagram that is too long. Windows has dropped it.
            Err(error) if Errno::from_io_error(&error) == Some(Errno::MSGSIZE) => Ok(None),
            Err(error) => Err(error),
        }
    }
}

pub(super) fn send_from(_socket: &UdpSocket, from: Local, _to: SocketAddr, _bytes: &[u8]) -> io::Result<usize> {
    match from {}
}
