//! The parameters, the steps of each thread, and the properties.

use stateright::{Model, Property};

use super::state::{Cursor, Push, Read, Slot, State, Take};

/// When a push gets its timestamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Timing {
    /// After it has loaded `back`. One compare-and-swap then changes time and ticket. If the swap fails, the push keeps its
    /// timestamp as long as it is greater than the time of `back`.
    Shipped,
    /// Before it claims the next slot.
    Early,
    /// After it has claimed a slot.
    Late,
}

/// How the watermark of an empty buffer is raised.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Raising {
    /// By a compare-and-swap of `back`, so that a concurrent claim fails. This is the shipped protocol.
    CompareAndSwap,
    /// By comparing the tickets of both ends.
    Compare,
}

#[derive(Clone, Debug)]
pub(crate) struct Machine {
    pub(crate) producers: usize,
    pub(crate) events_each: u8,
    pub(crate) consumers: usize,
    /// The maximal number of events that a consumer takes at once.
    pub(crate) batch: u8,
    pub(crate) readers: usize,
    pub(crate) readings_each: u8,
    pub(crate) capacity: u8,
    pub(crate) timing: Timing,
    pub(crate) raising: Raising,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    Producer(usize),
    Consumer(usize),
    Reader(usize),
}

pub(crate) const ORDER: &str = "events are taken in strict timestamp order";
pub(crate) const NOT_LATE: &str = "no event is taken at or below a watermark";

impl Machine {
    /// Whether a slot is free for this ticket: the event of one lap ago is moved out.
    fn has_room(&self, state: &State, back: Cursor) -> bool {
        let is_full = state.front.ticket + self.capacity <= back.ticket;
        !is_full && *state.slot(back.ticket) == Slot { ticket: back.ticket, time: 0 }
    }

    fn events(&self) -> u8 {
        self.producers as u8 * self.events_each
    }

    /// The next step of a producer. If it cannot continue, its state stays the same.
    fn push(&self, state: &mut State, at: usize) {
        let (left, push) = state.producers[at];
        let next = match (self.timing, push) {
            (Timing::Shipped, Push::Idle) if left > 0 => Push::Found(state.back),
            (Timing::Early, Push::Idle) if left > 0 => Push::Timestamped(state.back, state.tick()),
            (Timing::Late, Push::Idle) if left > 0 && self.has_room(state, state.back) => {
                state.back.ticket += 1;
                Push::HasSlot(Cursor { ticket: state.back.ticket - 1, ..state.back })
            }
            (_, Push::Found(back)) if self.has_room(state, back) => Push::HasSlot(back),
            (Timing::Late, Push::HasSlot(back)) => {
                state.back.time = state.tick();
                Push::Claimed { ticket: back.ticket, time: state.back.time }
            }
            (_, Push::HasSlot(back)) => Push::Timestamped(back, state.tick()),
            (Timing::Early, Push::Timestamped(..)) if !self.has_room(state, state.back) => push,
            (timing, Push::Timestamped(back, time)) if back == state.back || timing == Timing::Early => {
                let ticket = state.back.ticket;
                state.back = Cursor { time: time.max(state.back.time), ticket: ticket + 1 };
                Push::Claimed { ticket, time }
            }
            (_, Push::Claimed { ticket, time }) => {
                state.is_misused |= *state.slot(ticket) != Slot { ticket, time: 0 };
                state.slot_mut(ticket).time = time;
                state.producers[at].0 -= 1;
                Push::Idle
            }
            (_, Push::Lost(time)) if time > state.back.time => Push::Kept(state.back, time),
            (_, Push::Kept(back, time)) if self.has_room(state, back) => Push::Timestamped(back, time),
            (_, Push::Timestamped(_, time) | Push::Kept(_, time)) => Push::Lost(time),
            // No event is left, there is no room, or another thread has a greater time.
            (_, Push::Idle | Push::Found(_) | Push::Lost(_)) => Push::Idle,
        };
        state.producers[at].1 = next;
    }

    fn take(&self, state: &mut State, at: usize) {
        state.consumers[at] = match state.consumers[at] {
            Take::Idle => {
                let from = state.front.ticket;
                let most = self.batch.min(self.capacity);
                let count = (from..from + most).take_while(|&ticket| state.is_written(ticket)).count() as u8;
                if count > 0 { Take::Counted(state.front, count) } else { Take::Idle }
            }
            Take::Counted(front, count) if front == state.front => {
                let until = front.ticket + count;
                for ticket in front.ticket..until {
                    state.note_taken(state.slot(ticket).time);
                }
                state.front.ticket = until;
                Take::Taken { next: front.ticket, until }
            }
            Take::Counted(..) => Take::Idle,
            Take::Taken { next, until } => {
                state.is_misused |= !state.is_written(next);
                *state.slot_mut(next) = Slot { ticket: next + self.capacity, time: 0 };
                if next + 1 < until { Take::Taken { next: next + 1, until } } else { Take::Idle }
            }
        };
    }

    fn read(&self, state: &mut State, at: usize) {
        let (left, read) = state.readers[at];
        let next = match read {
            Read::Idle if left == 0 => Read::Idle,
            Read::Idle => Read::SeenBack(state.back),
            Read::SeenBack(back) if back.ticket == state.front.ticket => Read::SeenIdle(back),
            Read::SeenBack(_) => state.note_watermark(at, state.front.time),
            Read::SeenIdle(back) => Read::Timestamped(back, state.tick()),
            Read::Timestamped(_, time) if self.raising == Raising::Compare => Read::Raised(time),
            Read::Timestamped(back, time) if back == state.back => {
                state.back.time = time;
                Read::Raised(time)
            }
            Read::Timestamped(..) => Read::Idle,
            Read::Raised(time) => {
                state.front.time = state.front.time.max(time);
                state.note_watermark(at, time)
            }
        };
        state.readers[at].1 = next;
    }
}

impl Model for Machine {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![State::new(self)]
    }

    fn actions(&self, _: &State, actions: &mut Vec<Action>) {
        actions.extend((0..self.producers).map(Action::Producer));
        actions.extend((0..self.consumers).map(Action::Consumer));
        actions.extend((0..self.readers).map(Action::Reader));
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let mut next = state.clone();
        match action {
            Action::Producer(at) => self.push(&mut next, at),
            Action::Consumer(at) => self.take(&mut next, at),
            Action::Reader(at) => self.read(&mut next, at),
        }
        next.normalise();
        (next != *state).then_some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(ORDER, |_, state: &State| !state.is_unordered),
            Property::always(NOT_LATE, |_, state: &State| !state.is_late),
            Property::always("only its owner changes a slot", |_, state: &State| !state.is_misused),
            Property::always("there is no deadlock, and all events are taken", |machine: &Self, state: &State| {
                let mut actions = Vec::new();
                machine.actions(state, &mut actions);
                state.front.ticket == machine.events()
                    || actions.into_iter().any(|action| machine.next_state(state, action).is_some())
            }),
            Property::sometimes("a claim fails because of another thread", |_, state: &State| {
                state.producers.iter().any(|push| matches!(push.1, Push::Timestamped(back, _) if back != state.back))
            }),
            Property::sometimes("a push keeps its timestamp after a failed claim", |_, state: &State| {
                state.producers.iter().any(|push| matches!(push.1, Push::Kept(..)))
            }),
            Property::sometimes("a written event waits for an unwritten one", |machine: &Self, state: &State| {
                let from = state.front.ticket;
                machine.capacity == 1 || !state.is_written(from) && state.is_written(from + 1)
            }),
            Property::sometimes("a watermark is greater than the last event", |_, state: &State| {
                state.last > 0 && state.watermark > state.last
            }),
        ]
    }
}
