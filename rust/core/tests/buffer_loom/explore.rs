//! The threads of a model, the orders in which they start, and the exploration of their interleavings.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use loom::model::Builder;
use loom::thread;

use crate::fixture::Fixture;

/// The order in which the threads of a model start.
pub(crate) type Order = &'static [usize];

/// For three equal threads.
pub(crate) const ALIKE: &[Order] = &[&[0, 1, 2]];
pub(crate) const EITHER_FIRST: &[Order] = &[&[0, 1], &[1, 0]];
pub(crate) const EACH_FIRST: &[Order] = &[&[0, 1, 2], &[1, 2, 0], &[2, 0, 1]];
pub(crate) const ANY: &[Order] = &[&[0, 1, 2], &[0, 2, 1], &[1, 0, 2], &[1, 2, 0], &[2, 0, 1], &[2, 1, 0]];

/// Runs the model in every interleaving with up to `preemptions` preemptions, from each of these start orders. The environment
/// variable `MORE_PREEMPTIONS` adds to the limit, for longer campaigns.
///
/// The model checker varies the order of two steps if they access the same word. But it remembers only one reader of a word, so a
/// thread that loads and then swaps a word can hide an earlier load by another thread (tokio-rs/loom, issues 166 and 392). Other
/// start orders reveal many of the missing interleavings.
pub(crate) fn explore(
    name: &str,
    preemptions: usize,
    orders: &'static [Order],
    model: impl Fn(Order) + Copy + Send + Sync + 'static,
) {
    let start = Instant::now();
    let preemptions = preemptions + std::env::var("MORE_PREEMPTIONS").map_or(0, |more| more.parse().expect("a number"));
    // Atomics of `std`, which the model checker does not see.
    let executions = Arc::new(AtomicU64::new(0));
    for &order in orders {
        let counted = Arc::clone(&executions);
        let mut builder = Builder::new();
        builder.preemption_bound = Some(preemptions);
        builder.check(move || {
            counted.fetch_add(1, Ordering::Relaxed);
            model(order);
        });
    }
    let (count, seconds) = (executions.load(Ordering::Relaxed), start.elapsed().as_secs_f64());
    println!("{name}: {count} executions with up to {preemptions} preemptions, {seconds:.1} s");
}

type Body = Box<dyn FnOnce(&Fixture)>;

/// The threads of a model, before they start.
pub(crate) struct Threads<'a> {
    fixture: &'a Fixture,
    bodies: Vec<Option<Body>>,
}

/// The result of a thread, available after [`Threads::run`].
pub(crate) struct Handle<R>(Rc<Cell<Option<R>>>);

impl<'a> Threads<'a> {
    pub(crate) const fn new(fixture: &'a Fixture) -> Self {
        Self { fixture, bodies: Vec::new() }
    }

    pub(crate) fn add<R: 'static>(&mut self, body: impl FnOnce(&Fixture) -> R + 'static) -> Handle<R> {
        let result = Rc::new(Cell::new(None));
        let place = Rc::clone(&result);
        self.bodies.push(Some(Box::new(move |fixture| place.set(Some(body(fixture))))));
        Handle(result)
    }

    /// Runs the first body on this thread and each other one on a new thread. Returns when all are done.
    pub(crate) fn run(mut self, order: Order) {
        let mut bodies = order.iter().filter_map(|&at| self.bodies.get_mut(at)?.take());
        let Some(first) = bodies.next() else { return };
        let spawn = |body: Body| {
            let fixture = self.fixture.clone();
            thread::spawn(move || body(&fixture))
        };
        let threads: Vec<_> = bodies.map(spawn).collect();
        first(self.fixture);
        for thread in threads {
            thread.join().unwrap();
        }
    }
}

impl<R> Handle<R> {
    pub(crate) fn result(self) -> R {
        self.0.take().expect("the threads have run")
    }
}

/// Lets the other threads run. Threads could wait for each other without end, so after two turns the model checker stops to vary
/// the execution.
pub(crate) fn pause(turns: &mut u32) {
    *turns += 1;
    if *turns > 2 {
        loom::skip_branch();
    }
    thread::yield_now();
}
