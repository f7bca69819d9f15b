//! The guarantees of a clock over random sequences of readings, messages and new epochs.

use std::sync::atomic::{AtomicU64, Ordering};

use flocktime_core::layout::{HORIZON, MAX_EPOCH};
use flocktime_core::merge::OnDrift;
use flocktime_core::{
    Clock, ClockError, Config, EpochCause, EpochRefusal, ManualSource, SourceFailed, TimeSource, Timestamp,
};
use proptest::prelude::*;

static NODES: AtomicU64 = AtomicU64::new(1);

fn next_node() -> u64 {
    NODES.fetch_add(1, Ordering::Relaxed)
}

fn clock(start_us: i64) -> (ManualSource, Clock<ManualSource>) {
    let source = ManualSource::new(start_us).expect("in range");
    (source.clone(), Clock::new(source, Config::new(next_node)))
}

fn remote(physical: u64, epoch: u16) -> Timestamp {
    Timestamp::new(physical, 0, 0xFFFF_0000_0000, epoch).expect("in range")
}

#[derive(Clone, Debug)]
enum Act {
    Now,
    Many(usize),
    Update { ahead: i64, epoch_up: u16, on_drift: Option<OnDrift>, trusted: bool },
    Set(i64),
    Advance(u64),
    AdvanceEpoch,
}

fn act() -> impl Strategy<Value = Act> {
    let policy =
        prop_oneof![Just(None), Just(Some(OnDrift::Adopt)), Just(Some(OnDrift::Ignore)), Just(Some(OnDrift::Clamp))];
    let update = (-2_000_000..2_000_000_i64, 0..3_u16, policy, any::<bool>())
        .prop_map(|(ahead, epoch_up, on_drift, trusted)| Act::Update { ahead, epoch_up, on_drift, trusted });
    prop_oneof![
        4 => Just(Act::Now),
        1 => (0..9_000_usize).prop_map(Act::Many),
        4 => update,
        1 => (0..4_000_000_i64).prop_map(Act::Set),
        2 => (0..90_000_000_u64).prop_map(Act::Advance),
        1 => Just(Act::AdvanceEpoch),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    /// Issued timestamps strictly increase, refusals change nothing, and the result of a merge exceeds the merged timestamp.
    #[test]
    fn issued_timestamps_strictly_increase(acts in prop::collection::vec(act(), 1..60)) {
        let (source, clock) = clock(2_000_000);
        let mut last = Timestamp::MIN;
        for act in acts {
            let before = clock.last();
            let issued = match act {
                Act::Now => vec![clock.now().unwrap()],
                Act::Many(n) => clock.now_many(n).unwrap().collect(),
                Act::Set(us) => { source.set(us).unwrap(); vec![] }
                Act::Advance(us) => { source.advance(us).unwrap(); vec![] }
                Act::AdvanceEpoch => clock.advance_epoch("test", true).into_iter().collect(),
                Act::Update { ahead, epoch_up, on_drift, trusted } => {
                    let reading = 2_000_000_i64.max(ahead + 2_000_000) as u64;
                    let sent = remote(reading, clock.epoch().saturating_add(epoch_up));
                    let merged = clock.update(sent, on_drift, trusted);
                    if merged.is_err() {
                        prop_assert_eq!(clock.last(), before);
                    }
                    let whole = on_drift.is_none() || on_drift == Some(OnDrift::Adopt);
                    for issued in merged.iter().filter(|_| whole) {
                        prop_assert!(*issued > sent || sent.epoch() < issued.epoch());
                    }
                    merged.into_iter().collect()
                }
            };
            for ts in issued {
                prop_assert!(ts > last, "{:?} after {:?}", ts, last);
                last = ts;
            }
        }
    }
}

/// `now_many(n)` returns what n calls of `now` would return, and counts carries alike.
#[test]
fn a_batch_equals_single_calls() {
    let source = ManualSource::new(5).expect("in range");
    let fixed = || Clock::new(source.clone(), Config { node: Some(7), ..Config::new(next_node) });
    let (one, many) = (fixed(), fixed());
    let singles: Vec<_> = (0..10_000).map(|_| one.now().unwrap()).collect();
    assert_eq!(many.now_many(10_000).unwrap().collect::<Vec<_>>(), singles);
    assert_eq!(many.stats(), one.stats());
    assert_eq!(one.stats().carries, 2);
    assert_eq!(many.now_many(0).unwrap().len(), 0);
}

/// Only an untrusted step that was taken starts the minute, not a refused one.
#[test]
fn only_a_step_starts_the_minute() {
    let (source, clock) = clock(1_000_000);
    clock.now().unwrap();
    let why = |result: Result<Timestamp, ClockError>| match result {
        Err(ClockError::Epoch { why, .. }) => why,
        other => panic!("{other:?}"),
    };
    assert_eq!(why(clock.update(remote(1_000_000, 2), None, false)), EpochRefusal::Jump);
    assert!(clock.update(remote(9_000_000, 1), None, false).is_err(), "too far ahead: no adoption, nothing spent");
    clock.update(remote(1_000_000, 1), None, false).unwrap();
    source.advance(59_999_999).unwrap();
    assert_eq!(why(clock.update(remote(1, 2), None, false)), EpochRefusal::TooSoon { wait_us: 1 });
    source.advance(1).unwrap();
    clock.update(remote(1, 2), None, false).unwrap();
    clock.update(remote(1, 900), None, true).unwrap();
    assert_eq!((clock.epoch(), clock.stats().epochs_adopted, clock.stats().refused_epoch), (900, 3, 2));
}

/// Each change of the epoch is reported once and in order. Changes whose records were overwritten are combined.
#[test]
fn changes_of_the_epoch_are_reported_once() {
    let (_, clock) = clock(1_000);
    let taken = || -> Vec<_> {
        let changes = std::iter::from_fn(|| clock.take_epoch_change());
        changes.map(|change| (change.from, change.to, change.cause, change.node)).collect()
    };
    let (own, sender) = (clock.node(), remote(0, 0).node());
    clock.update(remote(1_000, 2), None, false).unwrap();
    clock.advance_epoch("drill", true).unwrap();
    clock.begin_epoch(4).unwrap();
    clock.begin_epoch(4).unwrap();
    assert!(clock.has_epoch_change(4));
    let expected =
        [(0, 2, EpochCause::Timestamp, sender), (2, 3, EpochCause::Advance, own), (3, 4, EpochCause::JointStep, own)];
    assert_eq!(taken(), expected);
    assert!(!clock.has_epoch_change(4) && taken().is_empty());
    for _ in 0..6 {
        clock.advance_epoch("drill", true).unwrap();
    }
    assert_eq!(taken()[..2], [(4, 6, EpochCause::Unknown, 0), (6, 7, EpochCause::Advance, own)]);
}

/// A new clock joins an epoch up to 1,440; a clock that loaded a timestamp does not.
#[test]
fn a_new_clock_joins_a_later_epoch() {
    let (source, newcomer) = clock(1_000);
    assert!(matches!(newcomer.update(remote(1_000, 1_441), None, false), Err(ClockError::Epoch { .. })));
    assert_eq!(newcomer.update(remote(1_000, 1_440), None, false).unwrap().epoch(), 1_440);
    let loaded = Clock::new(source, Config { last: Some(remote(0, 0)), ..Config::new(next_node) });
    assert!(matches!(loaded.update(remote(1_000, 77), None, false), Err(ClockError::Epoch { .. })));
}

/// A refused batch changes nothing, and a batch may raise the epoch by one.
#[test]
fn a_refused_batch_changes_nothing() {
    let (_, clock) = clock(1_000_000);
    let before = clock.now().unwrap();
    let batch = [remote(1_000_100, 0), remote(1_000_050, 1), remote(9_000_000, 0)];
    // The last timestamp has the lower epoch after the second one is merged, so it is not refused.
    assert_eq!(clock.update_many(&batch, None, false).unwrap().epoch(), 1);
    let refused = [remote(1_000_100, 1), remote(9_000_000, 1)];
    let last = clock.last();
    assert!(matches!(clock.update_many(&refused, None, false), Err(ClockError::Drift { .. })));
    assert_eq!(clock.last(), last);
    assert!(last > Some(before));
}

/// A clock that has refused three nodes within ten minutes suspects itself. After ten minutes it has forgotten them.
#[test]
fn a_clock_that_refuses_three_nodes_suspects_itself() {
    let (source, clock) = clock(1_000_000);
    for node in [1, 2, 2, 3] {
        assert!(!clock.stats().suspects_itself);
        let ahead = Timestamp::new(9_000_000, 0, node, 0).unwrap();
        assert!(clock.update(ahead, None, false).is_err());
    }
    assert_eq!((clock.stats().refused_nodes, clock.stats().suspects_itself), (vec![1, 2, 3], true));
    source.advance(600_000_000).unwrap();
    assert!(!clock.stats().suspects_itself);
    for node in 10..40 {
        let _ = clock.update(Timestamp::new(HORIZON, 0, node, 0).unwrap(), None, false).unwrap_err();
    }
    assert_eq!(clock.stats().refused_nodes, (24..40).collect::<Vec<_>>());
}

/// Jumps of the source are counted in both directions; the passing of time and slewing are not.
#[test]
fn jumps_are_counted() {
    let (source, clock) = clock(1_000_000_000);
    clock.now().unwrap();
    source.advance(3_600_000_000).unwrap();
    clock.now().unwrap();
    assert_eq!((clock.stats().backward_jumps, clock.stats().forward_jumps), (0, 0));
    source.step_back(20_000).unwrap();
    assert_eq!((clock.stats().backward_jumps, clock.stats().forward_jumps), (1, 0));
    source.set(8_000_000_000).unwrap();
    clock.now().unwrap();
    assert_eq!((clock.stats().backward_jumps, clock.stats().forward_jumps), (1, 1));
}

/// A jump is more than 10 ms and 500 ppm of the time since the last comparison, to the microsecond.
#[test]
fn the_threshold_of_a_jump() {
    for (elapsed, moved, counted) in
        [(0, 10_000, 0), (0, 10_001, 1), (20_000_000, 20_000, 0), (20_000_000, 20_001, 1), (2_000_000, 11_001, 1)]
    {
        let (source, clock) = clock(1_000_000_000);
        clock.now().unwrap();
        source.advance(elapsed).unwrap();
        source.step_back(moved).unwrap();
        assert_eq!(clock.stats().backward_jumps, counted, "{moved} us back after {elapsed}");
        source.advance(elapsed).unwrap();
        let now = 1_000_000_000 + 2 * elapsed - moved;
        source.set((now + moved) as i64).unwrap();
        assert_eq!(clock.stats().forward_jumps, counted, "{moved} us ahead after {elapsed}");
    }
}

/// A jump and its reversal are both counted if the clock is used in between, also without a call of `stats`.
#[test]
fn a_jump_is_seen_when_the_clock_is_used() {
    let (source, clock) = clock(1_000_000_000);
    clock.now().unwrap();
    source.set(5_000_000_000).unwrap();
    clock.now().unwrap();
    source.set(1_000_000_000).unwrap();
    clock.now().unwrap();
    assert_eq!((clock.stats().forward_jumps, clock.stats().backward_jumps), (1, 1));
}

/// A source that counts its readings.
#[derive(Default)]
struct Scripted {
    us: AtomicU64,
    calls: AtomicU64,
    monotonic_ns: AtomicU64,
}

impl TimeSource for &Scripted {
    fn wall_ns(&self) -> Result<i64, SourceFailed> {
        self.calls.fetch_add(1, Ordering::Relaxed);
        Ok(self.us.load(Ordering::Relaxed) as i64 * 1000)
    }

    fn monotonic_ns(&self) -> u64 {
        self.monotonic_ns.load(Ordering::Relaxed)
    }

    fn rereadable(&self) -> bool {
        false
    }
}

/// A scripted source is read once for each timestamp, and never for the counters. Its jumps are still counted.
#[test]
fn a_scripted_source_is_read_once_a_timestamp() {
    let script = Scripted::default();
    script.us.store(1_000_000_000, Ordering::Relaxed);
    let clock = Clock::new(&script, Config::new(next_node));
    for round in 1..=5 {
        clock.now().unwrap();
        assert_eq!((clock.stats().backward_jumps, script.calls.load(Ordering::Relaxed)), (0, round));
        script.us.fetch_add(2_000_000, Ordering::Relaxed);
        script.monotonic_ns.fetch_add(2_000_000_000, Ordering::Relaxed);
    }
    script.us.fetch_sub(2_000_000 + 15_000, Ordering::Relaxed);
    clock.now().unwrap();
    assert_eq!((clock.stats().backward_jumps, clock.stats().forward_jumps), (1, 0));
}

/// Readings before 1970 and beyond the horizon are clamped and counted.
#[test]
fn unusable_readings_are_clamped() {
    let (source, clock) = clock(-5);
    assert_eq!(clock.now().unwrap().physical_us(), 0);
    source.set(i64::try_from(HORIZON).unwrap()).unwrap();
    assert_eq!(clock.now().unwrap().physical_us(), HORIZON);
    assert_eq!(clock.stats().readings_out_of_range, 1, "the horizon itself is usable");
    source.set(i64::try_from(HORIZON).unwrap() + 1).unwrap();
    clock.now().unwrap();
    assert_eq!(clock.stats().readings_out_of_range, 2);
}

/// There is no step above the last epoch, and without `force` none at all.
#[test]
fn advancing_the_epoch_is_limited() {
    let (_, clock) = clock(1_000);
    let why = |result: Result<Timestamp, ClockError>| match result {
        Err(ClockError::Epoch { why, .. }) => why,
        other => panic!("{other:?}"),
    };
    assert_eq!(why(clock.advance_epoch("test", false)), EpochRefusal::NeedsForce);
    assert_eq!(clock.advance_epoch("drill", true).unwrap().epoch(), 1);
    clock.update(remote(1_000, MAX_EPOCH), None, true).unwrap();
    assert_eq!(why(clock.advance_epoch("test", true)), EpochRefusal::Top);
    assert_eq!(clock.stats().last_advance.as_deref(), Some("drill"));
}

/// Measuring offsets does not change the clock.
#[test]
fn measuring_changes_nothing() {
    let (source, clock) = clock(5_000_000);
    assert_eq!((clock.last(), clock.ahead_by_us()), (None, Ok(0)));
    clock.update(remote(5_300_000, 0), None, false).unwrap();
    let last = clock.last();
    assert_eq!((clock.offset_of(remote(5_250_000, 0)), clock.offset_of(remote(1, 9))), (Ok(250_000), Ok(-4_999_999)));
    assert_eq!(clock.ahead_by_us(), Ok(300_000));
    source.advance(100_000).unwrap();
    assert_eq!((clock.ahead_by_us(), clock.last()), (Ok(200_000), last));
}

/// `last` returns the loaded timestamp only until the clock issues a new timestamp.
#[test]
fn last_moves_on_from_the_loaded_timestamp() {
    let source = ManualSource::new(2_000).expect("in range");
    let loaded = remote(1_000, 0);
    let clock = Clock::new(source, Config { last: Some(loaded), ..Config::new(next_node) });
    assert_eq!(clock.last(), Some(loaded));
    let issued = clock.now().unwrap();
    assert_eq!(clock.last(), Some(issued));
}

/// A new clock that has issued only automatic timestamps may still skip to epoch 5. After one call of `now`, it may not.
#[test]
fn automatic_timestamps_keep_the_joining_window_open() {
    let (_, joining) = clock(1_000);
    joining.now_on_the_side().unwrap();
    assert_eq!(joining.update(remote(1_000, 5), None, false).unwrap().epoch(), 5);
    let (_, used) = clock(1_000);
    used.now().unwrap();
    assert!(matches!(used.update(remote(1_000, 5), None, false), Err(ClockError::Epoch { .. })));
}
