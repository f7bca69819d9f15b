//! [`Supply`]: the owner of a list's nodes.
//!
//! A producer gets nodes from the first of these sources that has any:
//!
//! 1. **Spare nodes.** The nodes that `front` has passed are still linked, so a consumer recycles them without any work.
//! 2. **Reserved memory,** which has room for a full list. It is first touched when it is needed, so a list with few events stays
//!    small and in the cache.
//! 3. **The allocator,** if unfinished pushes hold all other nodes. Waiting for those pushes would not be lock-free.
#![allow(unsafe_code, reason = "nodes are initialised and freed by hand")]

use std::ptr;

use super::node::{Cursor, Node, Position};
use crate::Event;
use crate::sync::AtomicU64;
use crate::sync::Ordering::{Acquire, Relaxed, Release};

/// The most spare nodes that a producer takes in one swap. With longer steps, it could lose every race.
const STEP: u64 = if cfg!(loom) { 2 } else { 32 };
/// The number of reserved nodes that are put to use at a time.
const BLOCK: u64 = if cfg!(loom) { 2 } else { 256 };

pub(super) struct Supply<T: Event> {
    /// The first spare node, from which the links lead to `front`. Its ticket grows by one for each node that is handed out.
    spare: Cursor<T>,
    /// The number of nodes that `add` has made spare. Each taken event makes another node spare, so the number of spare nodes is
    /// `added + front.ticket - spare.ticket`.
    added: AtomicU64,
    /// The first node, and room for the other reserved nodes. The vector never grows, so the nodes never move.
    reserved: Vec<Node<T>>,
    /// The number of reserved nodes that have been put to use. A number above the capacity of `reserved` means all of them.
    used: AtomicU64,
}

/// Linked nodes that belong to one producer. Stale readers may read them, but no other thread writes to them.
pub(super) struct Nodes<'a, T> {
    pub(super) first: &'a Node<T>,
    pub(super) last: &'a Node<T>,
    /// At least 1.
    pub(super) count: u64,
}

impl<'a, T: Event> Nodes<'a, T> {
    const fn single(node: &'a Node<T>) -> Self {
        Self { first: node, last: node, count: 1 }
    }

    #[inline(always)]
    pub(super) fn extend(&mut self, more: &Self) {
        self.last.set_next(more.first);
        self.last = more.last;
        self.count += more.count;
    }
}

impl<T: Event> Supply<T> {
    /// Reserves `size` nodes for a list whose `front` starts at `ticket`. Returns `None` if there is not enough memory.
    pub(super) fn new(size: usize, ticket: u64) -> Option<Self> {
        let mut reserved = Vec::new();
        reserved.try_reserve_exact(size).ok()?;
        reserved.push(Node::new());
        reserved.as_mut_ptr().expose_provenance(); // `use_reserved` writes to this memory by its address.
        let spare = Cursor::new(Position { node: &reserved[0], ticket });
        Some(Self { spare, added: AtomicU64::new(0), reserved, used: AtomicU64::new(1) })
    }

    /// The node at which `front` starts.
    pub(super) fn first_node(&self) -> &Node<T> {
        &self.reserved[0]
    }

    /// Takes between one and `most` nodes.
    ///
    /// `front` is any ticket that the list's `front` has reached. If it shows no spare node, `load_front` returns the current one.
    #[inline(always)]
    pub(super) fn take(&self, most: u64, mut front: u64, load_front: impl Fn() -> u64) -> Nodes<'_, T> {
        loop {
            let first = self.spare.load();
            // Outdated values of `added` and `front` only make the count too low, which upholds the reuse rule. If `added`
            // includes nodes that were put before `first`, then `spare` has moved, and the swap fails.
            let added = self.added.load(Acquire);
            if added + front <= first.ticket {
                front = load_front();
            }
            let count = (added + front).saturating_sub(first.ticket);
            if count > 0 {
                if let Some(nodes) = self.take_spare(first, count.min(most).min(STEP)) {
                    return nodes;
                }
            } else if !self.use_reserved() {
                return Nodes::single(Self::allocate());
            }
        }
    }

    /// Takes `count` spare nodes, or returns `None` if `spare` is no longer at `first`.
    #[inline(always)]
    fn take_spare<'a>(&'a self, first: Position<'a, T>, count: u64) -> Option<Nodes<'a, T>> {
        let mut last = first.node;
        for _ in 1..count {
            last = last.next()?;
        }
        let rest = Position { node: last.next()?, ticket: first.ticket + count };
        // The link of a spare node changes only after the node has been handed out, so the swap also validates the walk.
        self.spare.move_if(first, rest).then_some(Nodes { first: first.node, last, count })
    }

    /// Makes nodes spare that are not in the list.
    pub(super) fn add(&self, nodes: &Nodes<'_, T>) {
        loop {
            let spare = self.spare.load();
            nodes.last.set_next(spare.node);
            // The ticket can stay: `spare` returns to its old node only after nodes have been handed out, which raises the ticket.
            if self.spare.move_if(spare, Position { node: nodes.first, ticket: spare.ticket }) {
                break;
            }
        }
        // Count the nodes last. Otherwise a producer could take nodes that `front` has not passed.
        self.added.fetch_add(nodes.count, Release);
    }

    /// Makes a block of reserved nodes spare, or returns false if none are left.
    #[cold]
    fn use_reserved(&self) -> bool {
        let from = self.used.fetch_add(BLOCK, Relaxed);
        let until = (from + BLOCK).min(self.reserved.capacity() as u64);
        if from >= until {
            return false;
        }
        let initialise = |index: u64| {
            let place = ptr::with_exposed_provenance_mut::<Node<T>>(self.reserved_address(index as usize));
            // SAFETY: the index is within the reserved memory, and `used` gives each index to only one thread.
            unsafe {
                place.write(Node::new());
                Nodes::single(&*place)
            }
        };
        let mut block = initialise(from);
        for index in from + 1..until {
            block.extend(&initialise(index));
        }
        self.add(&block);
        true
    }

    fn reserved_address(&self, index: usize) -> usize {
        self.reserved.as_ptr().wrapping_add(index).addr()
    }

    /// Allocates a node, which then circulates like a reserved node. Only `drop` may free it (the lifetime rule).
    #[cold]
    fn allocate<'a>() -> &'a Node<T> {
        let node = Box::into_raw(Box::new(Node::new()));
        node.expose_provenance(); // `drop` frees the node by its address.
        // SAFETY: the node is initialised, and stays allocated for as long as the supply that hands it out.
        unsafe { &*node }
    }
}

impl<T: Event> Drop for Supply<T> {
    /// Frees the nodes of `allocate`. No push is in progress, so the links lead from `spare` through all nodes.
    fn drop(&mut self) {
        let reserved = self.reserved_address(0)..self.reserved_address(self.reserved.capacity());
        let mut next = Some(self.spare.load().node);
        while let Some(node) = next {
            next = node.next();
            let address = node.address() as usize;
            if !reserved.contains(&address) {
                // SAFETY: `allocate` has created this box, and the walk reaches each node once.
                drop(unsafe { Box::from_raw(ptr::with_exposed_provenance_mut::<Node<T>>(address)) });
            }
        }
    }
}
