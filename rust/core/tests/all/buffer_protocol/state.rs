//! A state: the shared words and the progress of each thread.

use super::machine::Machine;

/// A time and a ticket, which change together.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Cursor {
    pub(crate) time: u8,
    pub(crate) ticket: u8,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Slot {
    /// The ticket of the event that the slot waits for or holds.
    pub(crate) ticket: u8,
    /// Zero if the slot is free.
    pub(crate) time: u8,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Push {
    Idle,
    /// Has loaded `back`.
    Found(Cursor),
    /// Has found a free slot.
    HasSlot(Cursor),
    Timestamped(Cursor, u8),
    /// Has lost a claim, and still has its time.
    Lost(u8),
    /// Has loaded `back` again, and found that its time is still greater.
    Kept(Cursor, u8),
    /// Owns a slot.
    Claimed {
        ticket: u8,
        time: u8,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Take {
    Idle,
    /// Has counted the written events behind `front`.
    Counted(Cursor, u8),
    /// Owns several slots.
    Taken {
        next: u8,
        until: u8,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Read {
    Idle,
    SeenBack(Cursor),
    /// Both ends have the same ticket.
    SeenIdle(Cursor),
    Timestamped(Cursor, u8),
    /// Has raised `back`, but not `front`.
    Raised(u8),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct State {
    /// The last time that the clock issued.
    clock: u8,
    pub(crate) back: Cursor,
    pub(crate) front: Cursor,
    slots: Vec<Slot>,
    /// Each with the number of events that it still pushes, or the number of times that it still reads the watermark.
    pub(crate) producers: Vec<(u8, Push)>,
    pub(crate) consumers: Vec<Take>,
    pub(crate) readers: Vec<(u8, Read)>,
    /// The time of the last event that was taken, and the highest watermark that was read.
    pub(crate) last: u8,
    pub(crate) watermark: u8,
    /// An event was taken after a later one.
    pub(crate) is_unordered: bool,
    /// An event was taken at or below a watermark.
    pub(crate) is_late: bool,
    /// A thread changed a slot that it did not own.
    pub(crate) is_misused: bool,
}

impl State {
    pub(crate) fn new(machine: &Machine) -> Self {
        let start = Cursor { time: 0, ticket: 0 };
        Self {
            clock: 0,
            back: start,
            front: start,
            slots: (0..machine.capacity).map(|ticket| Slot { ticket, time: 0 }).collect(),
            producers: vec![(machine.events_each, Push::Idle); machine.producers],
            consumers: vec![Take::Idle; machine.consumers],
            readers: vec![(machine.readings_each, Read::Idle); machine.readers],
            last: 0,
            watermark: 0,
            is_unordered: false,
            is_late: false,
            is_misused: false,
        }
    }

    pub(crate) fn slot(&self, ticket: u8) -> &Slot {
        &self.slots[usize::from(ticket) % self.slots.len()]
    }

    pub(crate) fn slot_mut(&mut self, ticket: u8) -> &mut Slot {
        let count = self.slots.len();
        &mut self.slots[usize::from(ticket) % count]
    }

    pub(crate) fn is_written(&self, ticket: u8) -> bool {
        let slot = self.slot(ticket);
        slot.ticket == ticket && slot.time > 0
    }

    pub(crate) fn tick(&mut self) -> u8 {
        self.clock += 1;
        self.clock
    }

    pub(crate) fn note_watermark(&mut self, at: usize, time: u8) -> Read {
        self.watermark = self.watermark.max(time);
        self.readers[at].0 -= 1;
        Read::Idle
    }

    pub(crate) fn note_taken(&mut self, time: u8) {
        self.is_unordered |= time <= self.last;
        self.is_late |= time <= self.watermark;
        self.last = time;
        self.front.time = self.front.time.max(time);
    }

    /// Makes equivalent states equal: times are only compared, and threads of the same kind are interchangeable.
    pub(crate) fn normalise(&mut self) {
        // One bit for each time that occurs: a time becomes the number of those below it.
        let mut known = 1_u64;
        self.each_time(|time| known |= 1 << *time);
        self.each_time(|time| *time = (known & ((1 << *time) - 1)).count_ones() as u8);
        self.producers.sort_unstable();
        self.consumers.sort_unstable();
        self.readers.sort_unstable();
    }

    fn each_time(&mut self, mut visit: impl FnMut(&mut u8)) {
        [&mut self.clock, &mut self.back.time, &mut self.front.time, &mut self.last, &mut self.watermark]
            .into_iter()
            .for_each(&mut visit);
        self.slots.iter_mut().for_each(|slot| visit(&mut slot.time));
        for (_, push) in &mut self.producers {
            match push {
                Push::Idle => (),
                Push::Found(back) | Push::HasSlot(back) => visit(&mut back.time),
                Push::Timestamped(back, time) | Push::Kept(back, time) => {
                    [&mut back.time, time].into_iter().for_each(&mut visit);
                }
                Push::Lost(time) | Push::Claimed { time, .. } => visit(time),
            }
        }
        for take in &mut self.consumers {
            if let Take::Counted(front, _) = take {
                visit(&mut front.time);
            }
        }
        for (_, read) in &mut self.readers {
            match read {
                Read::Idle => (),
                Read::SeenBack(back) | Read::SeenIdle(back) => visit(&mut back.time),
                Read::Timestamped(back, time) => [&mut back.time, time].into_iter().for_each(&mut visit),
                Read::Raised(time) => visit(time),
            }
        }
    }
}
