//! [`Unanswered`]: tracks the requests sent to an address since the latest accepted packet from that address.

/// After more than this many rounds without a request, an address no longer counts as being polled. With the default settings,
/// partners and lost partners are normally polled at shorter intervals.
const MAX_GAP_ROUNDS: u64 = 32;

/// Tracks consecutive requests to one address that have received no accepted reply. That happens, for example, if the peer is
/// down, or if the address belongs to this member itself.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Unanswered {
    /// The rounds of the first and the latest request.
    rounds: Option<(u64, u64)>,
    /// The nonce of the latest request. `None` before the first request, or if the latest request has looped back to this member.
    awaited: Option<u64>,
    /// The number of consecutive requests that have looped back to this member.
    returned: u32,
}

impl Unanswered {
    pub(crate) fn note_request(&mut self, nonce: u64, round: u64) {
        let first = self.current(round).map_or(round, |(first, _)| first);
        self.rounds = Some((first, round));
        if self.awaited.replace(nonce).is_some() {
            self.returned = 0;
        }
    }

    /// Records that a request has looped back, and returns the number of consecutive requests that have done so. Returns `None`
    /// if `nonce` does not belong to the latest request, or was already counted.
    pub(crate) fn note_return(&mut self, nonce: u64) -> Option<u32> {
        self.awaited.take_if(|awaited| *awaited == nonce)?;
        self.returned = self.returned.saturating_add(1);
        Some(self.returned)
    }

    /// For how many rounds the address has been polled without a reply. Zero if it is no longer polled.
    pub(crate) fn rounds(&self, round: u64) -> u64 {
        self.current(round).map_or(0, |(first, latest)| latest - first)
    }

    fn current(&self, round: u64) -> Option<(u64, u64)> {
        self.rounds.filter(|(_, latest)| round - latest <= MAX_GAP_ROUNDS)
    }
}
