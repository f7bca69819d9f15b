//! The supply gives each node to one producer, and only after `front` has passed it. In the models, a block has two nodes.

use flocktime_core::{Refused, Timestamp};

use crate::explore::{EITHER_FIRST, Handle, Threads, explore};
use crate::fixture::{Fixture, Seen, assert_ascending, ids};

/// Two producers find no spare node in a new buffer. One gets the only reserved block, so the other may have to allocate a node.
#[test]
fn the_first_two_pushes() {
    explore("push | push, new buffer", 1, EITHER_FIRST, |order| {
        let fixture = Fixture::rejecting(2);
        let mut threads = Threads::new(&fixture);
        let producers = [0, 1].map(|id| threads.add(move |fixture| fixture.put(id)));
        threads.run(order);
        let mut pushed = producers.map(Handle::result);
        pushed.sort_unstable();
        assert_eq!(fixture.rest(), pushed);
        assert_eq!(fixture.buffer.stats().high_water, 2);
        fixture.finish();
    });
}

/// Two producers put reserved blocks to use at the same time. The batch needs nodes from several blocks.
#[test]
fn two_producers_use_reserved_nodes() {
    explore("push_many of three | push, three blocks", 1, EITHER_FIRST, |order| {
        let fixture = Fixture::rejecting(6);
        let mut threads = Threads::new(&fixture);
        let _batch = threads.add(|fixture| fixture.push_many(3));
        let _single = threads.add(|fixture| fixture.put(3));
        threads.run(order);
        let seen = fixture.rest();
        assert_ascending(&seen);
        assert_eq!(ids(&seen), [0, 1, 2, 3]);
        fixture.finish();
    });
}

/// The reuse rule: a drain is stopped at a node, the node is reused, and the list grows beyond it. Each event is still taken once.
#[test]
fn growth_beside_a_consumer() {
    explore("drain | drain and push four", 2, EITHER_FIRST, |order| {
        let fixture = Fixture::rejecting(4).holding(2);
        let mut threads = Threads::new(&fixture);
        let consumer = threads.add(|fixture| fixture.drain(3));
        let grower = threads.add(|fixture| {
            let seen = fixture.drain(2);
            for id in 2..6 {
                fixture.put(id);
            }
            seen
        });
        threads.run(order);
        let mut seen = consumer.result();
        seen.extend(fixture.rest());
        assert_ascending(&seen);
        assert_eq!(ids(seen.iter().chain(&grower.result())), [0, 1, 2, 3, 4, 5]);
        fixture.finish();
    });
}

/// A push that has filled a node loses the last room. It drops its event and returns the node, while another producer takes nodes.
#[test]
fn a_refused_push_returns_its_node() {
    explore("refused push | pop and push", 1, EITHER_FIRST, |order| {
        let fixture = Fixture::rejecting(1);
        let mut threads = Threads::new(&fixture);
        let overtaken = threads.add(|fixture| {
            let mut inner = None;
            let outer = fixture.buffer.try_push_with(|_| {
                inner = accepted(fixture.push(0), 0);
                fixture.event(1)
            });
            [inner, accepted(outer, 1)]
        });
        let other = threads.add(|fixture| (fixture.pop(), accepted(fixture.push(2), 2)));
        threads.run(order);
        let (popped, pushed) = other.result();
        let mut pushed: Vec<_> = overtaken.result().into_iter().flatten().chain(pushed).collect();
        pushed.sort_unstable();
        assert_eq!(popped.into_iter().chain(fixture.rest()).collect::<Vec<_>>(), pushed);
        fixture.finish();
    });
}

/// Two producers refresh `recent_front`, and the older ticket may replace the newer ticket. Both still find the room that they made.
#[test]
fn an_outdated_recent_front_refuses_nothing() {
    explore("pop and push | pop and push", 2, EITHER_FIRST, |order| {
        let fixture = Fixture::rejecting(2).holding(2);
        let mut threads = Threads::new(&fixture);
        let both = [2, 3].map(|id| {
            threads.add(move |fixture| {
                fixture.pop();
                fixture.put(id)
            })
        });
        threads.run(order);
        let mut pushed = both.map(Handle::result);
        pushed.sort_unstable();
        assert_eq!(fixture.rest(), pushed);
        fixture.finish();
    });
}

/// Returns the pushed event, or `None` if the buffer was full.
fn accepted(result: Result<Timestamp, Refused>, id: usize) -> Option<Seen> {
    match result {
        Ok(timestamp) => Some((timestamp, id)),
        Err(Refused::Full { .. }) => None,
        Err(why) => panic!("{why:?}"),
    }
}
