//! What a member is started with, and why a call of it may fail.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use flocktime_core::{TimeSource, Timestamp};
use flocktime_flock::{HeaderRefusal, OrderRefusal, Settings};

use super::transitions::Status;

/// The clock of this process, for the packets of a member.
///
/// The member's thread and threads that handle headers call it, one at a time, while the member is locked. So it must be quick
/// and must not call the member.
pub trait FlockClock: Send + Sync {
    /// The node id of its timestamps. It may change, for example after a reset.
    fn node(&self) -> u64;
    /// Issues a timestamp for a packet that is sent; `None` while the clock cannot.
    fn timestamp(&self) -> Option<Timestamp>;
    /// Merges the timestamp of a received packet. `trusted`: the packet was signed, so its epoch is valid. The clock counts
    /// refusals.
    fn merge(&self, remote: Timestamp, trusted: bool);
    /// Begins the epoch of `earliest` after a joint step back, unless the clock is already in that epoch.
    fn begin_epoch(&self, earliest: Timestamp) {
        self.merge(earliest, true);
    }
}

/// What a [`Member`](super::Member) is started with. `flocktime.Flock` checks all values.
#[derive(Clone)]
pub struct MemberConfig {
    /// The address of the socket. Port 0: the operating system chooses one. `[::]` includes IPv4. `None`: no socket, headers
    /// only.
    pub listen: Option<SocketAddr>,
    /// The settings of its state machine.
    pub settings: Settings,
    /// The source under the flock's time. `None`: the OS clock. Only then the member may be an anchor because the operating
    /// system reports its clock as synchronised.
    pub base: Option<Arc<dyn TimeSource>>,
    /// How often the names of peers are resolved.
    pub resolve_every: Duration,
}

/// Why a member did not start, or a call of it did nothing. Messages are for users.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MemberError {
    /// A setting or a peer is wrong.
    Setting(String),
    /// The operating system or the base refuses an operation.
    System(String),
    /// The member does not run.
    Unavailable(Status),
    /// The name of a header's receiver has this length, which is not from 1 to 255 bytes.
    ReceiverName(usize),
    /// A header was refused.
    Header(HeaderRefusal),
    /// The flock cannot be moved to its reference.
    Order(OrderRefusal),
}
