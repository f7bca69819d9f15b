//! The lease of a `SharedState`.

#![cfg(not(loom))]

use flocktime_core::{SharedState, Timestamp, lowest};
use proptest::prelude::*;

proptest! {
    /// A lease allows all timestamps below its first one.
    #[test]
    fn a_lease_is_exclusive(word: u128, leased: u64) {
        let stamp = Timestamp::from_u128(word);
        let state = SharedState::default();
        state.lease(leased);
        prop_assert_eq!(state.allows(stamp), stamp < lowest(leased, 0));
    }
}

/// Memory of zeros has no state for any node but zero, and its lease allows nothing.
#[test]
fn zeros_are_not_genuine() {
    assert_eq!(SharedState::default().genuine(1), None);
    assert!(!SharedState::default().allows(Timestamp::MIN));
}
