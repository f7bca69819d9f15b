//! The calls, and the expected result and effect of each.

use std::sync::Arc;

use flocktime_core::{Empty, Refused, Run, Timestamp};

use super::model::Model;

pub(crate) const START_US: u64 = 1_000_000;

/// Numbers of events are in sixteenths of the capacity.
#[derive(Clone, Debug)]
pub(crate) enum Call {
    Push,
    /// With a timestamp this many microseconds after the clock's, or before it.
    PushAt(i64),
    PushMany(usize),
    Pop,
    Drain(usize),
    Watermark,
    Pass(u64),
    StepBack(u64),
    Close,
}

impl Model {
    /// Makes the call and compares the buffer with the model.
    pub(crate) fn call(&mut self, call: &Call) {
        match *call {
            Call::Push => {
                let event = self.event();
                let mut made_for = None;
                let done = self.buffer.try_push_with(|timestamp| {
                    made_for = Some(timestamp);
                    event.clone()
                });
                self.note_push(1);
                let expected = self.expect_push(Some(event.0), made_for);
                assert_eq!(done, expected.map(|()| made_for.expect("the event was created")));
            }
            Call::PushAt(offset) => self.push_at(offset),
            Call::PushMany(count) => self.push_many(self.share(count)),
            Call::Pop => {
                let expected = self.take(1);
                match self.buffer.try_pop() {
                    Ok(out) => self.expect_out(&[out], &expected),
                    Err(why) => {
                        assert_eq!(why, if self.closed { Empty::Closed } else { Empty::Nothing });
                        assert_eq!(expected, []);
                    }
                }
            }
            Call::Drain(most) => {
                let most = self.share(most);
                let mut expected = self.take(most);
                if self.issues == Some(false) {
                    expected.sort_by_key(|&(timestamp, _)| timestamp);
                }
                let out = self.buffer.drain(most);
                self.expect_out(&out, &expected);
            }
            Call::Watermark => self.check_watermark(),
            Call::Pass(us) => self.source.advance(us).expect("in range"),
            Call::StepBack(us) => self.source.step_back(us).expect("in range"),
            Call::Close => {
                self.buffer.close();
                self.closed = true;
            }
        }
        self.check();
    }

    fn push_at(&mut self, offset: i64) {
        let now = self.buffer.clock().now().expect("the source can be read").physical_us();
        let given = Timestamp::new(now.saturating_add_signed(offset), 1, 7, 0).expect("in range");
        let event = self.event();
        let number = event.0;
        let done = self.buffer.try_push_at(given, event);
        if self.issues == Some(true) {
            assert_eq!(done, Err(Refused::MixedTimestamps));
        } else if let Err(Refused::Late { timestamp, watermark }) = done {
            assert!(timestamp == given && given <= watermark);
            let delay = self.config.max_delay_us.expect("without a delay, no event is late");
            assert!(given.physical_us() + delay < now, "{given} is not late: the time is {now}, the delay {delay}");
        } else {
            self.issues = Some(false);
            assert!(done.is_err() || self.watermark.is_none_or(|watermark| given > watermark), "{given} is late");
            assert_eq!(done, self.expect_push(Some(number), Some(given)));
            return;
        }
        self.pushed += 1;
        self.rejected += 1;
    }

    fn push_many(&mut self, count: usize) {
        let mut made = Vec::new();
        let (first, token) = (self.next + 1, Arc::clone(&self.token));
        let done = self.buffer.try_push_many_with(count, |from, run: Run| {
            assert_eq!(from, made.len());
            made.extend((first + from as u64..).zip(run).map(|(number, timestamp)| (timestamp, number)));
            made[from..].iter().map(|&(_, number)| Box::new((number, Arc::clone(&token)))).collect()
        });
        drop(token);
        self.next += made.len() as u64;
        self.note_push(count);
        let mut refused = None;
        for at in 0..count {
            let one = made.get(at);
            let expected = self.expect_push(one.map(|one| one.1), one.map(|one| one.0));
            refused = refused.or(expected.err().map(|why| (at, why)));
        }
        assert_eq!(done.err(), refused);
    }
}
