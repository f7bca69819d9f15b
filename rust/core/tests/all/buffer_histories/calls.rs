//! The calls of a queue and their results, as data. `buffer_parking` uses this file too.

use std::sync::atomic::{AtomicUsize, Ordering};

use flocktime_core::{Empty, Event, EventBuffer, Refused, TimeSource, Timestamp};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Op {
    Push(u64),
    /// A push with a supplied timestamp that is never late.
    #[allow(dead_code, reason = "only `buffer_parking` makes this call")]
    PushAt(u64),
    /// Pushes consecutive values.
    PushMany {
        first: u64,
        count: usize,
    },
    Pop,
    /// Up to so many.
    Drain(usize),
    Len,
    /// Reads the number of dropped events, which is exact only while no push is in progress.
    Stats,
    Watermark,
    Close,
}

/// The result of a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Answer {
    Pushed(u128),
    /// The sizes of the batches that were accepted, and the reason why the remaining events were refused.
    PushedMany {
        batches: Vec<usize>,
        refusal: Option<Box<Self>>,
    },
    Full,
    /// For a reason that does not occur in these tests.
    Refused(Refused),
    /// For a pop: closed and empty.
    Closed,
    Popped(u128, u64),
    Empty,
    Drained(Vec<(u128, u64)>),
    Len(usize),
    Dropped(u64),
    /// Zero means that there is no watermark yet.
    Watermark(u128),
    /// The watermark of a closed, empty queue.
    FinalWatermark,
    Done,
}

impl From<Refused> for Answer {
    fn from(why: Refused) -> Self {
        match why {
            Refused::Full { .. } => Self::Full,
            Refused::Closed => Self::Closed,
            why => Self::Refused(why),
        }
    }
}

/// A call. It took effect between `from` and `to`, two values of a counter that all threads share.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Call {
    pub(crate) op: Op,
    pub(crate) answer: Answer,
    pub(crate) from: usize,
    pub(crate) to: usize,
}

pub(crate) trait Queue: Sync {
    fn call(&self, op: &Op) -> Answer;

    /// Makes a call, and notes when it began and ended.
    fn record(&self, op: Op, moments: &AtomicUsize) -> Call {
        let from = moments.fetch_add(1, Ordering::SeqCst);
        let answer = self.call(&op);
        let to = moments.fetch_add(1, Ordering::SeqCst);
        Call { op, answer, from, to }
    }
}

impl<T: Event + Send + From<u64> + Into<u64>, S: TimeSource> Queue for EventBuffer<T, S> {
    fn call(&self, op: &Op) -> Answer {
        match *op {
            Op::Push(value) => match self.try_push_with(|_| value.into()) {
                Ok(timestamp) => Answer::Pushed(timestamp.to_u128()),
                Err(why) => why.into(),
            },
            Op::PushAt(value) => match self.try_push_at(Timestamp::MAX, value.into()) {
                Ok(()) => Answer::Pushed(Timestamp::MAX.to_u128()),
                Err(why) => why.into(),
            },
            Op::PushMany { first, count } => push_many(self, first, count),
            Op::Pop => match self.try_pop() {
                Ok((timestamp, value)) => Answer::Popped(timestamp.to_u128(), value.into()),
                Err(Empty::Nothing) => Answer::Empty,
                Err(Empty::Closed) => Answer::Closed,
            },
            Op::Drain(most) => Answer::Drained(
                self.drain(most).into_iter().map(|(timestamp, value)| (timestamp.to_u128(), value.into())).collect(),
            ),
            Op::Len => Answer::Len(self.len()),
            Op::Stats => Answer::Dropped(self.stats().dropped),
            Op::Watermark => match self.watermark() {
                Ok(Some(Timestamp::MAX)) => Answer::FinalWatermark,
                Ok(timestamp) => Answer::Watermark(timestamp.map_or(0, Timestamp::to_u128)),
                Err(why) => Answer::Refused(why),
            },
            Op::Close => {
                self.close();
                Answer::Done
            }
        }
    }
}

fn push_many<T: Event + From<u64>>(buffer: &EventBuffer<T, impl TimeSource>, first: u64, count: usize) -> Answer {
    // For each event, the size of the last batch that began with it. Earlier batches there were refused.
    let mut batches = vec![0; count];
    let result = buffer.try_push_many_with(count, |from, run| {
        batches[from] = run.len();
        let start = first + from as u64;
        (start..start + run.len() as u64).map(T::from).collect()
    });
    let mut refusal = None;
    if let Err((accepted, why)) = result {
        batches.truncate(accepted);
        refusal = Some(Box::new(why.into()));
    }
    batches.retain(|&size| size > 0);
    Answer::PushedMany { batches, refusal }
}
