//! The model: a `VecDeque`, counters and the last watermark.

use std::collections::VecDeque;
use std::sync::Arc;

use flocktime_core::{BufferConfig, Clock, Config, EventBuffer, ManualSource, Overflow, Refused, Timestamp};

use super::calls::START_US;

/// The number of an event, and a clone of a token that shows whether the event was dropped.
pub(crate) type Event = Box<(u64, Arc<()>)>;

pub(crate) struct Model {
    pub(crate) buffer: EventBuffer<Event, ManualSource>,
    pub(crate) config: BufferConfig,
    pub(crate) source: ManualSource,
    pub(crate) token: Arc<()>,
    pub(crate) first_ticket: u64,
    pub(crate) next: u64,
    /// Oldest first. The timestamp is set after the first visit.
    pub(crate) inside: VecDeque<(Option<Timestamp>, u64)>,
    /// Whether the buffer issues the timestamps, or `None` before that is decided.
    pub(crate) issues: Option<bool>,
    pub(crate) pushed: u64,
    pub(crate) drained: u64,
    pub(crate) dropped: u64,
    pub(crate) rejected: u64,
    pub(crate) high_water: usize,
    pub(crate) closed: bool,
    pub(crate) last_out: Option<Timestamp>,
    pub(crate) watermark: Option<Timestamp>,
}

impl Model {
    pub(crate) fn new(config: BufferConfig, first_ticket: u64) -> Self {
        let source = ManualSource::new(START_US as i64).expect("in range");
        let clock = Arc::new(Clock::new(source.clone(), Config::new(|| 7)));
        Self {
            buffer: EventBuffer::starting_at(clock, config, first_ticket).expect("a valid capacity"),
            config,
            source,
            token: Arc::new(()),
            first_ticket,
            next: 0,
            inside: VecDeque::new(),
            issues: config.max_delay_us.map(|_| false),
            pushed: 0,
            drained: 0,
            dropped: 0,
            rejected: 0,
            high_water: 0,
            closed: false,
            last_out: None,
            watermark: None,
        }
    }

    #[allow(clippy::unnecessary_box_returns, reason = "an event must fit into one word")]
    pub(crate) fn event(&mut self) -> Event {
        self.next += 1;
        Box::new((self.next, Arc::clone(&self.token)))
    }

    pub(crate) fn share(&self, sixteenths: usize) -> usize {
        (self.config.capacity * sixteenths).div_ceil(16)
    }

    pub(crate) fn room(&self) -> usize {
        self.config.capacity - self.inside.len()
    }

    /// The expected result of a push, after its effect on the model.
    pub(crate) fn expect_push(&mut self, number: Option<u64>, timestamp: Option<Timestamp>) -> Result<(), Refused> {
        let full = Refused::Full { capacity: self.config.capacity };
        let refused = match (self.closed, self.room(), self.config.overflow) {
            (true, ..) => Some(Refused::Closed),
            (false, 0, Overflow::Reject | Overflow::Block) => Some(full),
            (false, 0, Overflow::DropOldest) => {
                self.drop_oldest();
                None
            }
            (false, ..) => None,
        };
        if let Some(why) = refused {
            let is_counted = self.config.overflow != Overflow::Block || why == Refused::Closed;
            self.rejected += u64::from(is_counted);
            self.pushed += u64::from(is_counted);
            return Err(why);
        }
        self.pushed += 1;
        self.inside.push_back((timestamp, number.expect("an accepted event was created")));
        self.high_water = self.high_water.max(self.inside.len());
        Ok(())
    }

    pub(crate) fn drop_oldest(&mut self) {
        self.dropped += 1;
        if let Some((timestamp, _)) = self.inside.pop_front() {
            self.last_out = timestamp.or(self.last_out);
        }
    }

    /// Checks that exactly the expected events were taken out, that they are greater than the watermark, and their order.
    pub(crate) fn expect_out(&mut self, out: &[(Timestamp, Event)], expected: &[(Option<Timestamp>, u64)]) {
        assert_eq!(out.iter().map(|(_, event)| event.0).collect::<Vec<_>>(), numbers(expected));
        for (timestamp, event) in out {
            let number = event.0;
            assert!(
                self.watermark.is_none_or(|watermark| *timestamp > watermark),
                "{number} at {timestamp} is not greater"
            );
            assert!(
                self.issues == Some(false) || self.last_out.is_none_or(|last| *timestamp > last),
                "{number} at {timestamp}"
            );
            self.last_out = Some(*timestamp);
        }
        assert!(out.is_sorted_by_key(|&(timestamp, _)| timestamp));
        self.drained += out.len() as u64;
    }

    /// Takes up to `most` of the oldest events.
    pub(crate) fn take(&mut self, most: usize) -> Vec<(Option<Timestamp>, u64)> {
        let count = most.min(self.inside.len());
        self.inside.drain(..count).collect()
    }

    pub(crate) fn note_push(&mut self, pushed: usize) {
        if pushed > 0 {
            self.issues.get_or_insert(true);
        }
    }

    pub(crate) fn check_watermark(&mut self) {
        let shown = self.buffer.watermark().expect("the clock works");
        assert!(shown >= self.watermark, "the watermark went back from {:?} to {shown:?}", self.watermark);
        let now = self.buffer.clock().now().expect("the source can be read").physical_us();
        if self.closed && self.inside.is_empty() {
            assert_eq!(shown, Some(Timestamp::MAX));
        } else if *self.issues.get_or_insert(true) {
            assert!(
                shown.is_some() && shown >= self.last_out,
                "the watermark {shown:?} is less than {:?}",
                self.last_out
            );
        } else if let Some(delay) = self.config.max_delay_us {
            let behind = now.saturating_sub(delay).saturating_sub(1);
            let shown = shown.map_or(0, Timestamp::physical_us);
            // The clock may have reached the next microsecond since.
            assert!(shown <= behind && (shown + 1 >= behind || !self.inside.is_empty()), "{shown} of {behind}");
        } else {
            assert_eq!(shown, None);
        }
        self.watermark = shown;
    }

    /// Checks that the buffer and the model have the same events and counters, and that no event was leaked or dropped twice.
    pub(crate) fn check(&mut self) {
        let mut seen = Vec::new();
        self.buffer.visit(|timestamp, event| seen.push((Some(timestamp), event.0)));
        let known: Vec<_> = self.inside.iter().copied().collect();
        assert_eq!(numbers(&seen), numbers(&known));
        assert!(
            known.iter().zip(&seen).all(|(known, seen)| known.0.is_none_or(|_| known == seen)),
            "{known:?} {seen:?}"
        );
        let mut timestamps = seen.iter();
        self.inside.iter_mut().for_each(|one| one.0 = timestamps.next().and_then(|seen| seen.0));

        let stats = self.buffer.stats();
        let counted =
            (stats.pushed - self.first_ticket, stats.drained - self.first_ticket, stats.dropped, stats.rejected);
        assert_eq!(counted, (self.pushed, self.drained, self.dropped, self.rejected));
        assert_eq!(stats.pushed, stats.drained + stats.dropped + stats.rejected + stats.inside);
        assert_eq!((stats.inside, self.buffer.len()), (self.inside.len() as u64, self.inside.len()));
        assert_eq!((stats.high_water, stats.capacity), (self.high_water as u64, self.config.capacity as u64));
        assert_eq!(stats.closed, self.closed);
        assert_eq!(Arc::strong_count(&self.token), 1 + seen.len(), "one token for each event");
    }
}

fn numbers(events: &[(Option<Timestamp>, u64)]) -> Vec<u64> {
    events.iter().map(|&(_, number)| number).collect()
}
