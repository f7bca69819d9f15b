//! [`Settings`]: the configuration of a flock member.

use crate::correction::Tuning;

use crate::keyring::Keyring;

/// The largest number of peers that a member remembers.
pub const MAX_PEERS: usize = 4096;

/// Whether this member is an anchor: its OS clock counts as UTC.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum AnchorPolicy {
    /// The member is an anchor while the operating system reports an error bound for its clock, unless that bound
    /// exceeds about a second.
    #[default]
    Detect,
    /// The member is never an anchor.
    Never,
    /// The member is an anchor with an error bound that the operator guarantees, unless that bound exceeds about a second.
    Always {
        /// The error bound of the OS clock, nanoseconds.
        error_ns: u64,
    },
}

/// The configuration of a member's protocol state machine. [`Settings::new`] returns the defaults.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The node id of the clock, 48 bits.
    pub node: u64,
    /// A new value for each start. It distinguishes a restarted member from its former process.
    pub incarnation: u64,
    /// The member's identity in votes. Peers with the same origin share a vote, whatever their node ids. To keep its identity
    /// across restarts, a member must use the same origin again.
    pub origin: u64,
    /// The keys that sign and verify packets.
    pub keyring: Keyring,
    /// The largest number of requests per round. A member that suspects its own clock may exceed this limit, normally for only a
    /// few rounds.
    pub fanout: usize,
    /// The number of *partners*, which are the peers that the member polls in turn.
    pub view: usize,
    /// Whether the member corrects its clock. Otherwise it only measures and reports.
    pub steer: bool,
    /// If true, the clock refuses to issue timestamps until the first synchronisation. If false, the clock follows the OS clock
    /// until then. When `steer` is off, the refusal lasts only until the end of the first round.
    pub refuse_until_ready: bool,
    /// Whether the member's OS clock counts as UTC.
    pub anchor: AnchorPolicy,
    /// Whether the member may propose or support an automatic step to the reference, based on its own evidence. Even if this is
    /// false, the member follows the flock's steps and an operator's orders.
    pub auto_step: bool,
    /// A member that stays synchronised normally tightens its drift limit, but not below this many nanoseconds. This setting is
    /// capped at `tuning.max_drift_ns`.
    pub min_drift_ns: f64,
    /// The parameters of the control loop.
    pub tuning: Tuning,
}

impl Settings {
    /// Returns the defaults: sixteen partners, four requests per round, and no keys.
    pub fn new(node: u64, incarnation: u64, origin: u64) -> Self {
        Self {
            node,
            incarnation,
            origin,
            keyring: Keyring::default(),
            fanout: 4,
            view: 16,
            steer: true,
            refuse_until_ready: false,
            anchor: AnchorPolicy::Detect,
            auto_step: true,
            // Allow 100 ms, because hosts outside the flock can be tens of milliseconds ahead if they use public time servers.
            min_drift_ns: 100e6,
            tuning: Tuning::default(),
        }
    }
}
