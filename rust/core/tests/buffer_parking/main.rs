//! The buffer is lock-free: wherever a thread stops in a call, other calls finish, and all results are right.
//!
//! | File | Job |
//! |---|---|
//! | [`parking`], [`child`], [`allocator`] | Stop a call after each machine instruction |
//! | [`scenarios`] | The calls that are stopped, and the calls that are made meanwhile |
//! | [`trial`], [`payload`] | Play a scenario, and record its history |
//! | [`spec`], [`search`] | Judge the history, as in the linearizability test |
//! | [`flawed`] | Queues that must fail |
//!
//! `visit` and the allocator are not lock-free, so no thread is stopped inside them. Memory orderings are the job of `buffer_loom`.
//! `-- --nocapture` prints the number of places.
#![cfg(all(target_os = "linux", target_arch = "x86_64", not(loom)))]

mod allocator;
#[path = "../all/buffer_histories/calls.rs"]
mod calls;
mod child;
mod flawed;
mod parking;
mod payload;
mod scenarios;
#[path = "../all/buffer_histories/search.rs"]
mod search;
#[path = "../all/buffer_histories/spec.rs"]
mod spec;
mod trial;

use child::Fault;
use flawed::{Flaw, Flawed};

/// A stopped thread neither blocks nor misleads other callers, and gets a right result itself when it continues.
#[test]
fn a_stopped_thread_disturbs_no_other_call() {
    check_all_scenarios(0);
}

/// The same with every script at every place. In the test above, the scripts take turns.
#[test]
#[ignore = "the long campaign: run with --release -- --ignored"]
fn a_stopped_thread_disturbs_no_script() {
    (0..scenarios::MEANWHILE.len()).for_each(check_all_scenarios);
}

fn check_all_scenarios(first_script: usize) {
    let mut total = 0;
    for scenario in scenarios::ALL {
        let nodes_before = allocator::extra_nodes();
        let places = trial::run(scenario, trial::buffer(scenario), first_script)
            .unwrap_or_else(|failure| panic!("{}: {failure}", scenario.name));
        assert!(places > 20, "{}: the processor trapped only {places} times", scenario.name);
        assert_eq!(allocator::extra_nodes() - nodes_before, scenario.extra_nodes, "{}", scenario.name);
        println!("{places:6} places: {}", scenario.name);
        total += places;
    }
    println!("{total:6} places in total");
}

fn fault_of(flaw: Flaw) -> Fault {
    let queue = Flawed::new(trial::buffer(&scenarios::PUSH), flaw);
    trial::run(&scenarios::PUSH, queue, 0).expect_err("the flaw is found").fault
}

/// The check finds a queue whose callers wait for a stopped thread, whether they sleep or spin.
#[test]
fn a_blocking_queue_fails() {
    assert_eq!(fault_of(Flaw::Sleeps), Fault::Blocked);
    assert_eq!(fault_of(Flaw::Spins), Fault::Blocked);
}

/// The check finds a queue that avoids waiting by returning a wrong result.
#[test]
fn a_misleading_queue_fails() {
    assert_eq!(fault_of(Flaw::ReportsEmpty), Fault::Wrong);
}
