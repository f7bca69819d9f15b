//! Runs of small flocks: the simulated world does what the scenario says, and the results show it.

use flocktime_simulator::outcome::{Condition, MemberOutcome, Sample};
use flocktime_simulator::{Outcome, Scenario, run};

fn simulate_with_seed(json: &str, seed: u64) -> Outcome {
    let scenario = Scenario::from_json(json).expect("a scenario");
    run(&scenario, seed, &mut |_| true).expect("a complete run")
}

fn simulate(json: &str) -> Outcome {
    simulate_with_seed(json, 20_260_701)
}

/// A run in which the last member has this fault.
fn with_fault(nodes: u32, seconds: u32, from_s: u32, kind: &str) -> Outcome {
    let fault = format!(r#"{{"members": {{"last": 1}}, "from_s": {from_s}, {kind}}}"#);
    simulate(&format!(r#"{{"nodes": {nodes}, "seconds": {seconds}, "faults": [{fault}]}}"#))
}

fn last_member(outcome: &Outcome) -> &MemberOutcome {
    outcome.members.last().expect("a small flock lists its members")
}

fn last_sample(outcome: &Outcome) -> &Sample {
    outcome.series.last().expect("samples")
}

/// Churn, a partition, a faulty member, a jumping oscillator and a lossy network.
const BUSY: &str = r#"{
    "nodes": 12, "seconds": 90, "traffic": {"messages_per_s": 5},
    "network": {"asymmetry_us": 50, "faults": {"loss": 0.05, "duplication": 0.05, "damage": 0.02}},
    "churn": {"every_s": 20, "share": 0.1},
    "partitions": [{"from_s": 40, "to_s": 60, "members": {"share": 0.5}}],
    "faults": [
        {"members": {"last": 1}, "kind": {"split": {}}},
        {"members": {"list": [3]}, "from_s": 30, "kind": {"step": {"by_s": 3600, "every_s": 10}}}
    ]
}"#;

/// The same seed gives the same outcome to the bit, and another seed gives another one.
#[test]
fn a_seed_determines_the_outcome() {
    let [first, again, other] = [42, 42, 43].map(|seed| simulate_with_seed(BUSY, seed));
    assert_eq!(first, again);
    assert_ne!(first.trace, other.trace);
    assert_ne!(first.series, other.series);
}

/// The time between samples does not change the run.
#[test]
fn samples_have_no_influence() {
    let often = BUSY.replacen('{', r#"{"sample_every_s": 0.25, "#, 1);
    // Members that send wrong times use the latest sample, so this run has none.
    let without = |json: &str| json.replace(r#"{"split": {}}"#, r#"{"rate": {"ppm": 10}}"#);
    assert_eq!(simulate(&without(BUSY)).trace, simulate(&without(&often)).trace);
}

/// Two runs with the same seed differ only in the fault: a member that sends late timestamps changes no disciplined clock.
#[test]
fn runs_with_the_same_seed_are_comparable() {
    let [without, ratchet] = [r#""kind": {"constant": {"offset_ms": 0}}"#, r#""kind": {"ratchet": {}}"#]
        .map(|kind| with_fault(8, 90, 0, kind));
    let clocks = |sample: &Sample| (sample.skew_ns, sample.all_skew_ns, sample.all_sd_ns, sample.offset_ns);
    for (a, b) in without.series.iter().zip(&ratchet.series) {
        assert_eq!(clocks(a), clocks(b), "at {} s", a.t_s);
    }
    assert_ne!(without.summary.timestamps_ahead_max_us, ratchet.summary.timestamps_ahead_max_us);
}

/// A run stops when `progress` returns false.
#[test]
fn the_caller_can_stop_a_run() {
    let scenario = Scenario::from_json(BUSY).expect("a scenario");
    let mut calls = 0;
    let mut third = |share: f64| {
        calls += 1;
        assert!((share - f64::from(calls) / 90.0).abs() < 1e-9);
        calls < 3
    };
    assert_eq!(run(&scenario, 1, &mut third), Err("stopped at simulated second 3".to_owned()));
}

/// A flock without faults synchronises, and breaks no rule.
#[test]
fn a_flock_without_faults() {
    let outcome = simulate(r#"{"nodes": 8, "seconds": 90}"#);
    let last = last_sample(&outcome);
    assert_eq!((last.alive, last.synchronised), (8, 8));
    assert!(last.skew_ns.is_some_and(|skew| skew < 1_000_000));
    assert!(last.p50_ns <= last.p99_ns && last.p99_ns <= last.skew_ns && last.skew_ns <= last.all_skew_ns);
    let totals = outcome.totals;
    assert_eq!((totals.clocks_backward, totals.timestamps_backward, totals.timestamps_beyond_limit), (0, 0, 0));
    assert_eq!((totals.overflowed, totals.timestamps_failed), (0, 0));
    assert!(totals.largest <= 256 && totals.messages > 500 && totals.timestamps > totals.messages);
    assert!(outcome.accused.is_empty() && outcome.summary.never_joined == 0);
    assert_eq!((last.settled, outcome.summary.honest_accused_max, totals.refused_gossip), (8, 0, 0));
    // The short rounds at the start add 13 for each member.
    assert!(totals.rounds.abs_diff(8 * 103) <= 8 && totals.samples > totals.rounds, "{totals:?}");
    let mut joined_s: Vec<_> = outcome.members.iter().map(|member| member.joined_s).collect();
    joined_s.sort_by(|one, other| one.partial_cmp(other).expect("numbers"));
    assert_eq!([outcome.summary.join_median_s, outcome.summary.join_max_s], [joined_s[4], joined_s[7]]);
    let late = &outcome.series[outcome.series.len() * 3 / 4..];
    assert_eq!(outcome.summary.timestamp_skew_max_us, late.iter().filter_map(|sample| sample.timestamp_skew_us).max());
}

/// The two sides of a partition synchronise separately. Without a partition they are together.
#[test]
fn partitions_separate() {
    let gap_ns = |to_s: u32| {
        let outcome = simulate(&format!(
            r#"{{"nodes": 12, "seconds": 60, "clocks": {{"offset_sd_ms": 200}}, "traffic": {{"messages_per_s": 0}},
                "partitions": [{{"from_s": 0, "to_s": {to_s}, "members": {{"share": 0.5}}}}]}}"#
        ));
        last_sample(&outcome).gap_ns.expect("both sides are synchronised")
    };
    let (separate, together) = (gap_ns(60), gap_ns(0));
    assert!(separate > 5_000_000 && together < 500_000, "{separate} ns and {together} ns");
}

/// A member that sends wrong times is found by most others, does not count as honest, and moves no other clock back.
#[test]
fn wrong_times_are_found() {
    for kind in [
        r#""kind": {"constant": {"offset_ms": 20}}"#,
        r#""kind": {"two_faced": {"offset_ms": 20}}"#,
        r#""kind": {"ramp": {"ppm": 1000}}"#,
        r#""kind": {"runaway": {}}"#,
    ] {
        let outcome = with_fault(10, 90, 0, kind);
        let accused = outcome.accused.first().expect(kind);
        assert_eq!((accused.member, accused.condition), (9, Condition::Faulty), "{kind}");
        assert!(accused.max_accusers >= 5, "{kind}: {accused:?}");
        assert_eq!((last_sample(&outcome).alive, outcome.totals.clocks_backward), (9, 0), "{kind}");
        let accuses_it = outcome.members.iter().filter(|member| member.accuses == [9]).count();
        assert_eq!(accuses_it, accused.accusers as usize, "{kind}");
        let first = accused.first_sample as usize;
        assert!(outcome.series[first].accusers > 0 && outcome.series[..first].iter().all(|each| each.accusers == 0));
        if kind.contains("runaway") {
            let totals = outcome.totals;
            assert!(totals.refused_faulty > 0 && totals.refused_gossip > 0, "{totals:?}");
            assert_eq!((totals.refused_honest, totals.refused_troubled, totals.refused_joining), (0, 0, 0));
        }
    }
}

/// A wrong OS clock does not move the disciplined clock of a synchronised member. The member and all others notice it.
#[test]
fn a_wrong_os_clock_is_noticed() {
    let outcome = with_fault(8, 90, 40, r#""kind": {"os_set": {"offset_s": 788918400}}"#);
    let member = last_member(&outcome);
    assert_eq!((member.condition, member.state), (Condition::Troubled, "synchronised"));
    assert!(member.suspects_itself && member.offset_ns.is_some_and(|offset| offset.abs() < 1_000_000), "{member:?}");
    let accused: Vec<_> = outcome.accused.iter().map(|accused| (accused.member, accused.accusers)).collect();
    assert_eq!(accused, [(7, 7)]);
}

/// A member is synchronised again after a pause and after a restart.
#[test]
fn pause_and_restart() {
    for kind in ["pause", "restart"] {
        let outcome = with_fault(8, 120, 40, &format!(r#""to_s": 50, "kind": "{kind}""#));
        let member = last_member(&outcome);
        assert_eq!((member.condition, member.state), (Condition::Troubled, "synchronised"), "{kind}");
        assert_eq!((outcome.totals.clocks_backward, outcome.summary.never_joined), (0, 0), "{kind}");
        assert!(outcome.summary.join_max_s.is_some(), "{kind}");
        assert!(outcome.series.iter().all(|sample| sample.alive <= 7), "{kind}");
    }
}

/// A run of four members, in which the last member has these faults. Each fault is a kind, its start and its end.
fn with_faults(seconds: u32, faults: &[(&str, u32, u32)]) -> Outcome {
    let to_json = |(kind, from_s, to_s): &(&str, u32, u32)| {
        format!(r#"{{"members": {{"last": 1}}, "kind": {kind}, "from_s": {from_s}, "to_s": {to_s}}}"#)
    };
    let faults = faults.iter().map(to_json).collect::<Vec<_>>().join(",");
    simulate(&format!(r#"{{"nodes": 4, "seconds": {seconds}, "faults": [{faults}]}}"#))
}

/// The refused messages of a run, as `[honest, joining, troubled, faulty]`. Together, they are all that the samples have counted.
fn refusals(outcome: &Outcome) -> [u64; 4] {
    let totals = outcome.totals;
    let counts = [totals.refused_honest, totals.refused_joining, totals.refused_troubled, totals.refused_faulty];
    assert_eq!(counts.iter().sum::<u64>(), outcome.series.iter().map(|sample| sample.refused).sum::<u64>());
    counts
}

const UNREPORTED_SLEEP: (&str, u32, u32) = (r#"{"sleep": {"for_s": 10, "report_error_s": -10}}"#, 40, 50);

/// After such a sleep, a member is behind and refuses messages, although all OS clocks are right. These refusals count as honest,
/// also if the member had a fault earlier, or has one later.
#[test]
fn refusals_between_right_clocks_count_as_honest() {
    for faults in [
        vec![UNREPORTED_SLEEP],
        vec![(r#""restart""#, 10, 15), UNREPORTED_SLEEP],
        vec![(r#"{"os_shift": {"offset_s": -5}}"#, 10, 15), UNREPORTED_SLEEP],
        vec![UNREPORTED_SLEEP, (r#"{"constant": {"offset_ms": 1}}"#, 65, 70)],
    ] {
        let counts = refusals(&with_faults(70, &faults));
        assert!(matches!(counts, [(1..), 0, 0, 0]), "{faults:?}: {counts:?}");
    }
}

/// A refusal does not count as honest while a clock of the receiver is wrong, even if the fault that caused the error has ended.
#[test]
fn refusals_by_a_wrong_clock_do_not_count_as_honest() {
    for fault in [(r#"{"os_shift": {"offset_s": -5}}"#, 10, 70), (r#"{"os_slew": {"ppm": -1000}}"#, 10, 20)] {
        let counts = refusals(&with_faults(70, &[fault, UNREPORTED_SLEEP]));
        assert!(matches!(counts, [0, 0, (1..), 0]), "{fault:?}: {counts:?}");
    }
    let counts = refusals(&with_faults(70, &[(r#"{"freeze": {"for_s": 10}}"#, 40, 41)]));
    assert!(matches!(counts, [0, 0, 0, (1..)]), "{counts:?}");
}

/// A message keeps the standing that its sender had when it sent the message, however long the message waits.
#[test]
fn a_wrong_timestamp_counts_as_faulty_after_the_fault() {
    let outcome = simulate(
        r#"{"nodes": 4, "seconds": 70, "faults": [
            {"members": {"first": 1}, "kind": "pause", "from_s": 30, "to_s": 50},
            {"members": {"last": 1}, "kind": {"runaway": {}}, "from_s": 35, "to_s": 45}
        ]}"#,
    );
    let counts = refusals(&outcome);
    assert!(matches!(counts, [0, 0, 0, (1..)]), "{counts:?}");
}

/// Members that start with distant OS clocks refuse each other's messages until they are synchronised.
#[test]
fn refusals_before_the_first_synchronisation_count_as_joining() {
    let counts = refusals(&simulate(r#"{"nodes": 4, "seconds": 30, "clocks": {"offset_sd_ms": 2000}}"#));
    assert!(matches!(counts, [0, (1..), 0, 0]), "{counts:?}");
}

/// A restart keeps a member down until its end, whatever else would start the member earlier.
#[test]
fn nothing_starts_a_member_during_a_restart() {
    let restart = r#""restart""#;
    for faults in [
        vec![(restart, 0, 50)],
        vec![(restart, 10, 50), (restart, 20, 30)],
        vec![(restart, 10, 30), (restart, 20, 50)],
        vec![(restart, 30, 50), (restart, 20, 30)],
        vec![(restart, 10, 50), (r#"{"crash_loop": {"every_s": 5}}"#, 20, 30)],
    ] {
        assert_eq!(last_member(&with_faults(40, &faults)).state, "down", "{faults:?}");
        assert_eq!(last_member(&with_faults(80, &faults)).state, "synchronised", "{faults:?}");
    }
}

/// A short pause inside a long pause changes nothing.
#[test]
fn a_short_pause_does_not_end_a_long_pause() {
    let pause = r#""pause""#;
    let alone = with_faults(60, &[(pause, 10, 50)]);
    let nested = with_faults(60, &[(pause, 10, 50), (pause, 20, 30)]);
    assert_eq!(nested.totals.datagrams, alone.totals.datagrams);
    assert_eq!(nested.totals.timestamps, alone.totals.timestamps);
}

/// An oscillator that stops or jumps does not disturb the other members.
#[test]
fn a_broken_oscillator_disturbs_no_other_member() {
    for kind in [r#"{"freeze": {"for_s": 3, "every_s": 20}}"#, r#"{"step": {"by_s": 3600, "every_s": 10}}"#] {
        let outcome = with_fault(8, 120, 40, &format!(r#""kind": {kind}"#));
        let last = last_sample(&outcome);
        assert_eq!((last.alive, last.synchronised), (7, 7), "{kind}");
        assert!(last.skew_ns.is_some_and(|skew| skew < 1_000_000), "{kind}: {last:?}");
    }
}

/// If an oscillator stops for a moment, the time that timestamps follow does not go back, on a fast or a slow network. If it jumps
/// ahead, that time is corrected back once, and the result shows it.
#[test]
fn time_goes_back_only_after_a_jump_ahead() {
    for (delay, for_s) in [("lan", 0.01), ("lan", 0.1), ("wan", 0.05), ("wan", 0.12)] {
        let freeze = format!(r#"{{"freeze": {{"for_s": {for_s}, "every_s": 40}}}}"#);
        let outcome = simulate(&format!(
            r#"{{"nodes": 8, "seconds": 240, "network": {{"delay": "{delay}"}},
                "faults": [{{"members": {{"last": 1}}, "from_s": 60, "kind": {freeze}}}]}}"#
        ));
        let totals = outcome.totals;
        assert_eq!((totals.clocks_backward, totals.clocks_backward_faulty), (0, 0), "{delay} {for_s}");
    }
    let totals = with_fault(8, 120, 60, r#""kind": {"step": {"by_s": 60, "every_s": 100}}"#).totals;
    assert_eq!((totals.clocks_backward, totals.clocks_backward_faulty), (0, 1));
}

/// Churn replaces as many members as requested, and the new ones synchronise.
#[test]
fn churn_replaces_members() {
    let outcome = simulate(r#"{"nodes": 10, "seconds": 150, "churn": {"every_s": 50, "share": 0.2}}"#);
    assert_eq!(outcome.totals.replaced, 3 * 2);
    assert!(outcome.totals.unreachable > 0, "datagrams to former members");
    let before_last = &outcome.series[outcome.series.len() - 3];
    assert_eq!((before_last.alive, before_last.synchronised), (10, 10));
}

/// Datagrams are lost and duplicated as often as requested, and damaged ones are not accepted.
#[test]
fn a_lossy_network() {
    let faults = r#"{"loss": 0.1, "duplication": 0.2, "damage": 0.05}"#;
    let outcome = simulate(&format!(r#"{{"nodes": 10, "seconds": 60, "network": {{"faults": {faults}}}}}"#));
    let totals = outcome.totals;
    let arrived = totals.delivered as f64 / totals.datagrams as f64;
    assert!((arrived - 0.9 * 1.2).abs() < 0.02, "{arrived}");
    assert!(totals.rejected as f64 > 0.2 * totals.datagrams as f64, "duplicates and damage: {}", totals.rejected);
    assert_eq!(last_sample(&outcome).synchronised, 10);
}

/// Flocks with measured delays synchronise, a single member stays alone, and members that only monitor are not synchronised.
#[test]
fn special_flocks() {
    let far = r#"{"min_ms": 20, "avg_ms": 20.5, "mdev_ms": 0.5}"#;
    let near = r#"{"min_ms": 0.2, "avg_ms": 0.3, "mdev_ms": 0.1}"#;
    let matrix = format!(r#"{{"regions": ["a", "b"], "links": [[{near}, {far}], [{far}, {near}]]}}"#);
    let outcome =
        simulate(&format!(r#"{{"nodes": 8, "seconds": 90, "network": {{"delay": {{"matrix": {matrix}}}}}}}"#));
    assert_eq!(last_sample(&outcome).synchronised, 8);
    let outcome = simulate(r#"{"nodes": 1, "seconds": 10}"#);
    assert_eq!((last_member(&outcome).state, outcome.totals.datagrams), ("alone", 0));
    let outcome = simulate(r#"{"nodes": 8, "seconds": 40, "gossip": {"steer": false}}"#);
    let last = last_sample(&outcome);
    assert_eq!((last.synchronised, last.skew_ns), (0, None));
    assert!(last.all_skew_ns.is_some_and(|skew| skew > 10_000_000));
}
