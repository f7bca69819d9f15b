//! The correction step alone, in synchronous rounds. For this case there are formulas of how fast clocks converge.
//!
//! All members correct their clocks at the same instant, and know the exact offsets of their peers. There are no packets and no
//! rates.

use flocktime_flock::correction::{OwnClock, Tuning, Vote, step};
use serde::Deserialize;
use twox_hash::XxHash3_64;

use crate::outcome::{Outcome, Sample, Totals};
use crate::random::{Purpose, Seeds, Stream};
use crate::scenario::Scenario;
use crate::statistics::Spread;

/// The peers of a member in a round.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Synchronous {
    /// So many random members, new ones in each round.
    RandomPeers(u32),
    /// On a ring, the members at these distances, ahead and behind.
    Strides(Vec<u32>),
}

/// Simulates `scenario.seconds` rounds and takes a sample after each. The trace is a hash of all clocks.
pub(crate) fn run(
    scenario: &Scenario,
    overlay: &Synchronous,
    seed: u64,
    progress: &mut dyn FnMut(f64) -> bool,
) -> Result<Outcome, String> {
    let (seeds, tuning) = (Seeds(seed), scenario.gossip.settings().tuning);
    let offset =
        |place: u32| seeds.stream(Purpose::OsClock, [place.into(), 0, 0]).normal(scenario.clocks.offset_sd_ms * 1e6);
    let mut clocks: Vec<f64> = (0..scenario.nodes).map(offset).collect();
    let (mut trace, mut series) = (0, Vec::new());
    let rounds = scenario.seconds as u64;
    for round in 1..=rounds {
        clocks = after_a_round(&clocks, overlay, round, seeds, &tuning);
        trace = clocks.iter().fold(trace, |trace, clock| XxHash3_64::oneshot_with_seed(trace, &clock.to_le_bytes()));
        series.push(sample(&clocks, round as f64));
        if !progress(round as f64 / rounds as f64) {
            return Err(format!("stopped at simulated second {round}"));
        }
    }
    let steps = rounds * u64::from(scenario.nodes);
    Ok(Outcome {
        name: scenario.name.clone(),
        nodes: scenario.nodes,
        seconds: scenario.seconds,
        seed,
        trace: format!("{trace:016x}"),
        totals: Totals { rounds: steps, events: steps, ..Totals::default() },
        series,
        ..Outcome::default()
    })
}

/// The offsets of all clocks from true time after one more round, nanoseconds.
fn after_a_round(clocks: &[f64], overlay: &Synchronous, round: u64, seeds: Seeds, tuning: &Tuning) -> Vec<f64> {
    let own = OwnClock { joined: true, rate_settled: true, ..OwnClock::default() };
    let count = clocks.len();
    let next = |(place, &clock): (usize, &f64)| {
        let peers = match overlay {
            Synchronous::RandomPeers(peers) => {
                let mut random = seeds.stream(Purpose::Machine, [place as u64, round, 0]);
                distinct_others(&mut random, count, place, *peers as usize)
            }
            Synchronous::Strides(strides) => {
                let both = |&stride: &u32| [place + stride as usize, place + count - stride as usize];
                strides.iter().flat_map(both).map(|peer| peer % count).collect()
            }
        };
        let vote = |peer: usize| Vote { offset_ns: clocks[peer] - clock, error_ns: 0.0, rate: None };
        let votes: Vec<Vote> = peers.into_iter().map(vote).collect();
        let outcome = step(&votes, &own, tuning);
        clock + outcome.jump_ns + outcome.slew * tuning.round_ns as f64
    };
    clocks.iter().enumerate().map(next).collect()
}

fn distinct_others(random: &mut Stream, members: usize, own: usize, count: usize) -> Vec<usize> {
    let mut peers = Vec::with_capacity(count);
    while peers.len() < count {
        let peer = random.below(members as u64) as usize;
        if peer != own && !peers.contains(&peer) {
            peers.push(peer);
        }
    }
    peers
}

fn sample(clocks: &[f64], t_s: f64) -> Sample {
    let count = clocks.len();
    let mean = clocks.iter().sum::<f64>() / count as f64;
    let variance = clocks.iter().map(|clock| (clock - mean).powi(2)).sum::<f64>() / count as f64;
    Sample {
        t_s,
        alive: count as u32,
        synchronised: count as u32,
        all_skew_ns: Spread::of(clocks.iter().map(|clock| clock.round() as i64).collect()).skew(),
        all_sd_ns: Some(variance.sqrt()),
        ..Sample::default()
    }
}
