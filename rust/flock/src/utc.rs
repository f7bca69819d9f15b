//! [`Utc`]: what this member knows about UTC, and what it tells its peers.

use crate::correction::{MAX_UTC_ERROR_NS, Measured, agreed_estimate, majority_span};
use flocktime_core::DRIFT_PPB;

use crate::control::Now;
use crate::host::OsTime;
use crate::packet::Anchor;
use crate::peer::Process;
use crate::peers::{Peers, SUSPECT, one_of_each_origin};
use crate::settings::{AnchorPolicy, Settings};

/// An estimate that was forwarded more than this many times is ignored.
const MAX_HOPS: u8 = 8;
/// The largest assumed rate error of an oscillator, in seconds per second.
pub(crate) const DRIFT: f64 = DRIFT_PPB as f64 / 1e9;
/// The assumed maximum age of an estimate when a peer sends it, in rounds. The error bound allows for drift during that time.
const AGE_ROUNDS: f64 = 2.0;
/// The safety factor applied to the uncertainty of a peer's oscillator offset.
///
/// The filter's own uncertainty is too optimistic for a bound on UTC. When the filter extrapolates the offset, it assumes that
/// the peer's measured rate is wrong by at most two standard errors, plus a small margin for changes of the rate.
const CAUTION: f64 = 2.0;

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Utc {
    /// Whether this member is an anchor, or has a usable claim from an anchor, directly or through other members.
    pub(crate) hears_anchors: bool,
    /// UTC minus this member's disciplined clock.
    pub(crate) estimate: Option<Measured>,
    /// The lower and upper bounds of UTC's offset from the disciplined clock, in nanoseconds. They hold if most of the claims
    /// that [`Utc::update`] uses are correct.
    pub(crate) span_ns: Option<(f64, f64)>,
    told: Option<Told>,
}

/// The estimate of UTC that this member sends to its peers. It is tied to an oscillator reading, because the disciplined clock
/// may be corrected before a packet is sent.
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
    /// The best estimate of UTC's offset from this member's disciplined clock. It is used for the slew.
    estimate: Measured,
    /// The range that contains UTC if the claim is correct. It is used for the error bound.
    span_ns: (f64, f64),
}

impl Utc {
    /// Stops sending an estimate of UTC until the next round.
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

    /// Calculates this round's estimate. `own` is this member's OS clock if the member is an anchor. An anchor sends `own` to its
    /// peers, and any other member forwards the estimate that it has calculated from its peers.
    pub(crate) fn update(&mut self, own: Option<Measured>, peers: &Peers, now: Now, settings: &Settings) {
        let mut claims = claims(peers, own.map(|_| settings.origin), now, settings.tuning.round_ns as f64);
        // An anchor's own estimate has the same weight as any other anchor's, so a wrong anchor can be outvoted even in its own
        // process.
        claims.extend(own.map(|estimate| Claim { hops: 0, estimate, span_ns: estimate.span_ns() }));
        // Keep only the claims with the fewest hops, because a forwarded estimate that comes back is not independent evidence.
        let fewest = claims.iter().map(|claim| claim.hops).min().unwrap_or(MAX_HOPS);
        claims.retain(|claim| claim.hops == fewest);
        let estimates: Vec<Measured> = claims.iter().map(|claim| claim.estimate).collect();
        self.hears_anchors = !claims.is_empty();
        self.estimate = agreed_estimate(&estimates);
        self.span_ns = majority_span(&claims.iter().map(|claim| claim.span_ns).collect::<Vec<_>>());
        let passed_on = self.estimate.zip(self.span_ns).map(|(Measured { ns, error_ns }, (low, high))| {
            // Widen the forwarded error to cover the whole range, because other members derive their error bounds from it.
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

/// Returns the OS clock as an estimate of UTC, if this member is an anchor and the error is at most [`MAX_UTC_ERROR_NS`].
/// `os` was read at most `late_ns` after `now`.
pub(crate) fn own_estimate(policy: AnchorPolicy, os: &OsTime, late_ns: u64, now: Now) -> Option<Measured> {
    let error_ns = match policy {
        AnchorPolicy::Detect => os.error_ns,
        AnchorPolicy::Never => None,
        AnchorPolicy::Always { error_ns } => Some(error_ns),
    };
    let estimate = Measured { ns: os.offset_ns(now.l_ns), error_ns: error_ns?.saturating_add(late_ns) as f64 };
    (estimate.error_ns <= MAX_UTC_ERROR_NS).then_some(estimate)
}

/// Collects the peers' claims about UTC, one per origin, skipping the origin `except`. Unusable claims are dropped before hop
/// counts are compared, so that they cannot displace usable claims.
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

/// Returns the lower and upper bounds of UTC's offset from this member's disciplined clock.
///
/// The bounds assume that the peer's latest packet was correct. The packet's age is measured on the peer's oscillator, because
/// the peer's disciplined clock may have been corrected in the meantime.
fn heard_span_ns(process: &Process, now: Now, round_ns: f64) -> Option<(f64, f64)> {
    let (anchor, oscillator) = (process.latest.anchor?, process.filter.estimate(now.h_ns)?);
    let age_ns = now.h_ns.wrapping_add_signed(oscillator.offset_ns).saturating_sub(process.latest.tx_h_ns);
    let utc_ns = i128::from(process.latest.tx_l_ns) + i128::from(anchor.offset_ns) + i128::from(age_ns);
    let drifted_ns = DRIFT * (age_ns as f64 + AGE_ROUNDS * round_ns);
    let error_ns = anchor.error_ns as f64 + CAUTION * oscillator.error_ns + drifted_ns;
    Some(Measured { ns: (utc_ns - i128::from(now.l_ns)) as f64, error_ns }.span_ns())
}
