//! The lease of a `SharedState`.

#![cfg(not(loom))]

use std::sync::{Arc, Mutex};

use flocktime_core::{
    Clock, Config, LEASE_UNIT_US, LeasedState, ManualSource, SharedState, TimeSource, Timestamp, Unleased, lowest,
    upper_half,
};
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

const START_US: u64 = 1_000_000_000;
const LEASE_US: u64 = 500_000;

/// A shared state whose renewals take the given times. Any further renewal fails.
struct SlowDisk {
    state: SharedState,
    source: ManualSource,
    writes_us: Mutex<std::vec::IntoIter<u64>>,
}

impl LeasedState for SlowDisk {
    fn state(&self) -> &SharedState {
        &self.state
    }

    fn extend_lease(&self, ts: Timestamp, _physical_us: u64) -> Result<(), Unleased> {
        let write_us = self.writes_us.lock().expect("no panic").next().ok_or(Unleased::Late)?;
        self.source.advance(write_us).expect("a time in range");
        self.state.lease(upper_half(ts) + LEASE_US / LEASE_UNIT_US);
        Ok(())
    }

    fn enter_child(&self) {}
}

fn clock_on_a_slow_disk(writes_us: Vec<u64>) -> (Clock<ManualSource>, Arc<SlowDisk>) {
    let source = ManualSource::new(START_US.cast_signed()).expect("a time in range");
    let writes_us = Mutex::new(writes_us.into_iter());
    let disk = Arc::new(SlowDisk { state: SharedState::default(), source: source.clone(), writes_us });
    (Clock::sharing(disk.clone(), source, Config::new(|| 1)), disk)
}

proptest! {
    /// However slow the disk is, two writes per call suffice. Timestamps increase, are within the lease, and show a time of their call.
    #[test]
    fn calls_return_on_a_slow_disk(writes_us in prop::collection::vec(0..10 * LEASE_US, 6)) {
        let (clock, disk) = clock_on_a_slow_disk(writes_us);
        let remote = Timestamp::new(START_US - 1, 0, 7, 0).unwrap();
        let calls: [&dyn Fn() -> Timestamp; 3] = [
            &|| clock.now().unwrap(),
            &|| clock.update(remote, None, false).unwrap(),
            &|| clock.now_many(3).unwrap().last().unwrap(),
        ];
        let time_us = || disk.source.wall_us().unwrap().unsigned_abs();
        let mut last = Timestamp::MIN;
        for call in calls {
            let begun_us = time_us();
            let issued = call();
            prop_assert!(issued > last && disk.state.allows(issued));
            prop_assert!((begun_us..=time_us()).contains(&issued.physical_us()));
            last = issued;
        }
    }
}

/// If the disk recovers after one stalled write, the timestamp shows the time after the stall.
#[test]
fn one_stalled_write_does_not_age_the_timestamp() {
    let (clock, _) = clock_on_a_slow_disk(vec![60_000_000, 1000]);
    assert_eq!(clock.now().unwrap().physical_us(), START_US + 60_001_000);
}
