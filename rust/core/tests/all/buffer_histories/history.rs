//! Threads that make random calls, and a record of when each call began and ended.

use std::hint;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use super::calls::{Call, Op, Queue};

impl Call {
    pub(crate) const fn overlaps(&self, other: &Self) -> bool {
        self.from != other.from && self.from < other.to && other.from < self.to
    }
}

/// `SplitMix64`. The seed determines all calls, but not how the threads interleave.
pub(crate) struct Random(u64);

impl Random {
    pub(crate) const fn new(seed: u64) -> Self {
        Self(seed)
    }

    fn below(&mut self, end: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mixed = (self.0 ^ self.0 >> 30).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        let mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94D0_49BB_1331_11EB);
        (mixed ^ mixed >> 31) % end
    }

    fn op(&mut self, value: u64) -> Op {
        match self.below(38) {
            0..14 => Op::Push(value),
            14..22 => Op::Pop,
            22..27 => Op::Drain(1 + self.below(3) as usize),
            27..31 => Op::Watermark,
            31..34 => Op::PushMany { first: value, count: 2 + self.below(2) as usize },
            34..37 => Op::Len,
            _ => Op::Close,
        }
    }
}

/// Two or three threads make six calls each, and start at the same time. The number of orders to search grows fast with the
/// length of a history.
pub(crate) fn record(queue: &impl Queue, random: &mut Random) -> Vec<Call> {
    let threads = 2 + random.below(2) as usize;
    let plans =
        (0..threads).map(|thread| (0..6).map(|at| random.op(100 * thread as u64 + 10 * at)).collect::<Vec<_>>());
    let plans: Vec<_> = plans.collect();
    let (arrived, moments) = (AtomicUsize::new(0), AtomicUsize::new(0));
    let play = |plan: Vec<Op>| {
        arrived.fetch_add(1, Ordering::SeqCst);
        let mut turns = 0;
        while arrived.load(Ordering::SeqCst) < threads {
            turns += 1;
            if turns % 1000 == 0 { thread::yield_now() } else { hint::spin_loop() }
        }
        plan.into_iter().map(|op| queue.record(op, &moments)).collect::<Vec<_>>()
    };
    let mut history: Vec<_> = thread::scope(|scope| {
        let handles: Vec<_> = plans.into_iter().map(|plan| scope.spawn(|| play(plan))).collect();
        handles.into_iter().flat_map(|handle| handle.join().unwrap()).collect()
    });
    // The last calls reveal what the threads have left behind.
    history.extend([Op::Drain(usize::MAX), Op::Stats].map(|op| queue.record(op, &moments)));
    history
}
