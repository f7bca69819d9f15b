//! The calls that are parked, and the calls around them. All events of a history have different values.

use flocktime_core::{BufferConfig, Overflow};

use crate::calls::Op::{self, Close, Drain, Len, Pop, Push, PushAt, PushMany, Stats, Watermark};
use crate::payload::PARKED;

pub(crate) struct Scenario {
    pub(crate) name: &'static str,
    pub(crate) config: BufferConfig,
    /// The calls that prepare the buffer.
    pub(crate) before: &'static [Op],
    /// The call that is parked.
    pub(crate) call: Op,
    /// A call that overtakes the parked push. It is parked after each instruction too, so two calls are then unfinished.
    pub(crate) rival: Option<Op>,
    /// The number of nodes that these calls must allocate. It shows that the scenario reaches that code.
    pub(crate) extra_nodes: usize,
}

const REJECTING: BufferConfig = BufferConfig::new(3);
const DROPPING: BufferConfig = BufferConfig { overflow: Overflow::DropOldest, ..REJECTING };
const DELAYED: BufferConfig = BufferConfig { max_delay_us: Some(10), ..REJECTING };

const EMPTY: &[Op] = &[Push(1), Pop];
const ONE: &[Op] = &[Push(1)];
const TWO: &[Op] = &[PushMany { first: 1, count: 2 }];
const FULL: &[Op] = &[PushMany { first: 1, count: 3 }];

const DRAIN_ALL: Op = Drain(usize::MAX);

const fn scenario(name: &'static str, config: BufferConfig, before: &'static [Op], call: Op) -> Scenario {
    Scenario { name, config, before, call, rival: None, extra_nodes: 0 }
}

pub(crate) const PUSH: Scenario = scenario("push", REJECTING, ONE, Push(PARKED));

pub(crate) const ALL: &[Scenario] = &[
    PUSH,
    scenario("the first push, which puts reserved nodes to use", REJECTING, &[], Push(PARKED)),
    scenario("a push that is refused", REJECTING, FULL, Push(PARKED)),
    scenario("a push that evicts", DROPPING, FULL, Push(PARKED)),
    scenario("a push with a supplied timestamp", DELAYED, ONE, PushAt(PARKED)),
    scenario("push_many", REJECTING, ONE, PushMany { first: PARKED, count: 2 }),
    Scenario {
        rival: Some(Watermark),
        ..scenario("a push that loses a race and tries again", REJECTING, EMPTY, Push(PARKED))
    },
    // The parked push holds the last node, so the rival allocates a node. The rival then fills the buffer.
    Scenario {
        rival: Some(Push(200)),
        extra_nodes: 1,
        ..scenario("an extra node and a dropped chain", REJECTING, TWO, Push(PARKED))
    },
    scenario("pop", REJECTING, TWO, Pop),
    scenario("a pop from an empty buffer", REJECTING, EMPTY, Pop),
    scenario("drain", DROPPING, TWO, DRAIN_ALL),
    scenario("the watermark of an empty buffer", REJECTING, EMPTY, Watermark),
    scenario("the watermark of a buffer with events", REJECTING, TWO, Watermark),
    scenario("a delayed watermark", DELAYED, EMPTY, Watermark),
    scenario("len", REJECTING, TWO, Len),
    scenario("stats", DROPPING, TWO, Stats),
    scenario("close", REJECTING, ONE, Close),
];

/// What other threads do while the call is parked.
pub(crate) const MEANWHILE: &[&[Op]] = &[
    // Both ends move by one event, so a part of what the parked call has read stays valid.
    &[Pop, Push(10)],
    // The buffer overflows and becomes empty several times, so the nodes that the parked call knows are reused.
    &[
        Push(10),
        Watermark,
        Len,
        DRAIN_ALL,
        PushMany { first: 20, count: 3 },
        Push(30),
        Pop,
        Watermark,
        PushMany { first: 40, count: 2 },
        DRAIN_ALL,
        Watermark,
        PushMany { first: 50, count: 2 },
        Pop,
        Push(60),
    ],
    // No event may appear after the last drain of a closed buffer.
    &[Close, DRAIN_ALL, Watermark],
];

/// These calls show that the buffer still works, with its exact capacity. They leave it empty.
pub(crate) const AFTERWARDS: &[Op] =
    &[Len, Watermark, DRAIN_ALL, PushMany { first: 300, count: 4 }, DRAIN_ALL, Pop, Stats];
