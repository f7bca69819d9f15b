//! A member of a flock in this process: a thread that runs the flock's [`Machine`](flocktime_flock::Machine) on a UDP socket and
//! steers the clocks of the process.
//!
//! There are further threads only while the peers include host names. A stalled event loop or a held interpreter lock of the
//! application does not delay these threads.
//!
//! A forked child has neither the threads nor the socket. Its copy of a [`Member`] is detached: calls return at once and take no
//! lock. [`Steering`](flocktime_core::Steering) describes what the child's clocks follow.

mod config;
mod datagram_socket;
mod driver;
mod handle;
mod host;
mod peer_list;
mod peers;
mod publishing;
mod report;
mod shared;
mod socket;
mod transitions;

pub use config::{FlockClock, MemberConfig, MemberError};
pub use handle::Member;
pub use peer_list::NameReport;
pub use report::{IoReport, MemberReport};
pub use transitions::{Status, Transition};
