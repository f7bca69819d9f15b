//! [`Utc`]: what this member knows about UTC, and what it tells its peers.

use crate::correction::{MAX_UTC_ERROR_NS, Measured, agreed_estimate, majority_span};
use flocktime_core::DRIFT_PPB;

use crate::control::Now;
use crate::host::OsTime;
use crate::packet::Anchor;
use crate::peer::Process;
use crate::peers::{Peers, SUSPECT, one_of_each_origin};
use crate::settings::{AnchorPolicy, Settings};

/// An estimate that was passed on more often is not used.
const MAX_HOPS: u8 = 8;
/// The largest drift of an oscillator.
pub(crate) const DRIFT: f64 = DRIFT_PPB as f64 / 1e9;
/// An estimate is sent at most so many rounds after it was made.
const AGE_ROUNDS: f64 = 2.0;
/// The filter's error of a measured offset covers two standard errors of the rate. An error bound needs more.
const CAUTION: f64 = 2.0;

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Utc {
    /// Whether any anchor is heard, directly or through others. This member counts too.
    pub(crate) hears_anchors: bool,
    /// UTC minus this member's disciplined clock.
    pub(crate) estimate: Option<Measured>,
    /// The range of the same that contains UTC if most anchors are right, nanoseconds.
    pub(crate) span_ns: Option<(f64, f64)>,
    told: Option<Told>,
}

/// What this member tells its peers: UTC at one instant of its oscillator. Its disciplined clock may be corrected after that.
#[derive(Clone, Copy, Debug)]
struct Told {
    h_ns: u64,
    utc_ns: i64,
    error_ns: u64,
    hops: u8,
}

/// What an anchor claims about UTC, directly or through others.
struct Claim {
    hops: u8,
    /// The best estimate, for the slew.
    estimate: Measured,
    /// The range in which UTC lies for certain, for the error bound.
    span_ns: (f64, f64),
}

impl Utc {
    /// Tells the peers nothing until the next round.
    pub(crate) fn forget(&mut self) {
        self.told = None;
    }

    /// The anchor field of a packet that is sent at `now`.
    pub(crate) fn anchor(&self, now: Now) -> Option<Anchor> {
        self.told.map(|Told { h_ns, utc_ns, error_ns, hops }| {
            let since_ns = i128::from(now.h_ns) - i128::from(h_ns);
            let offset_ns = i128::from(utc_ns) + since_ns - i128::from(now.l_ns);
            Anchor { offset_ns: offset_ns.clamp(i64::MIN.into(), i64::MAX.into()) as i64, error_ns, hops }
        })
    }

    /// Calculates the estimate of a round. `own` is this member's OS clock, if it counts as UTC: then the member tells
    /// its peers that, and otherwise what it has heard.
    pub(crate) fn update(&mut self, own: Option<Measured>, peers: &Peers, now: Now, settings: &Settings) {
        let mut claims = claims(peers, own.map(|_| settings.origin), now, settings.tuning.round_ns as f64);
        // An anchor's own estimate ranks with the estimates of other anchors, so a wrong anchor is outvoted even in its own
        // process.
        claims.extend(own.map(|estimate| Claim { hops: 0, estimate, span_ns: estimate.span_ns() }));
        // Only those nearest to an anchor count: an estimate that was passed on and comes back confirms nothing.
        let fewest = claims.iter().map(|claim| claim.hops).min().unwrap_or(MAX_HOPS);
        claims.retain(|claim| claim.hops == fewest);
        let estimates: Vec<Measured> = claims.iter().map(|claim| claim.estimate).collect();
        self.hears_anchors = !claims.is_empty();
        self.estimate = agreed_estimate(&estimates);
        self.span_ns = majority_span(&claims.iter().map(|claim| claim.span_ns).collect::<Vec<_>>());
        let passed_on = self.estimate.zip(self.span_ns).map(|(Measured { ns, error_ns }, (low, high))| {
            // Error bounds of other members depend on it, so it covers the whole range.
            (fewest + 1, Measured { ns, error_ns: error_ns.max(ns - low).max(high - ns) })
        });
        self.told = own.map(|own| (0, own)).or(passed_on).map(|(hops, estimate)| Told {
            h_ns: now.h_ns,
            utc_ns: now.l_ns.saturating_add(estimate.ns as i64),
            error_ns: estimate.error_ns.ceil() as u64,
            hops,
        });
    }
}

/// This member's OS clock, if it counts as UTC. It was read at most `late_ns` after `now`.
pub(crate) fn own_estimate(policy: AnchorPolicy, os: &OsTime, late_ns: u64, now: Now) -> Option<Measured> {
    let error_ns = match policy {
        AnchorPolicy::Detect => os.error_ns,
        AnchorPolicy::Never => None,
        AnchorPolicy::Always { error_ns } => Some(error_ns),
    };
    let estimate = Measured { ns: os.offset_ns(now.l_ns), error_ns: error_ns?.saturating_add(late_ns) as f64 };
    (estimate.error_ns <= MAX_UTC_ERROR_NS).then_some(estimate)
}

/// What the peers say, one for each origin but `except`. Useless reports are dropped before hops are compared, so that they cannot
/// displace better ones.
fn claims(peers: &Peers, except: Option<u64>, now: Now, round_ns: f64) -> Vec<Claim> {
    let useful = peers.measured().filter(|(_, process)| {
        Some(process.latest.origin) != except && process.suspicion < SUSPECT && heard_estimate(process).is_some()
    });
    let claim = |(_, process)| {
        let (hops, estimate) = heard_estimate(process)?;
        Some(Claim { hops, estimate, span_ns: heard_span_ns(process, now, round_ns)? })
    };
    one_of_each_origin(useful.collect()).into_iter().filter_map(claim).collect()
}

fn heard_estimate(process: &Process) -> Option<(u8, Measured)> {
    let (anchor, Measured { ns, error_ns }) = (process.latest.anchor?, process.offset?);
    let error_ns = anchor.error_ns as f64 + error_ns;
    let estimate = Measured { ns: anchor.offset_ns as f64 + ns, error_ns };
    (anchor.hops <= MAX_HOPS && error_ns <= MAX_UTC_ERROR_NS).then_some((anchor.hops, estimate))
}

/// The range of UTC minus L, if the peer was right when it sent its latest packet. Since then, UTC is measured with the peer's
/// oscillator, because its disciplined clock may have been corrected.
fn heard_span_ns(process: &Process, now: Now, round_ns: f64) -> Option<(f64, f64)> {
    let (anchor, oscillator) = (process.latest.anchor?, process.filter.estimate(now.h_ns)?);
    let age_ns = now.h_ns.wrapping_add_signed(oscillator.offset_ns).saturating_sub(process.latest.tx_h_ns);
    let utc_ns = i128::from(process.latest.tx_l_ns) + i128::from(anchor.offset_ns) + i128::from(age_ns);
    let drifted_ns = DRIFT * (age_ns as f64 + AGE_ROUNDS * round_ns);
    let error_ns = anchor.error_ns as f64 + CAUTION * oscillator.error_ns + drifted_ns;
    Some(Measured { ns: (utc_ns - i128::from(now.l_ns)) as f64, error_ns }.span_ns())
}
