//! The search for an order of steps that agrees with the sequential queue. `buffer_parking` uses this file too.

use flocktime_core::BufferConfig;

use super::calls::{Call, Op};
use super::spec::{Spec, Step, steps};

/// A call, and the number of its steps that are already in the order.
struct Progress<'a> {
    call: &'a Call,
    steps: Vec<Step<'a>>,
    done: usize,
    /// A push that overlaps `close` can evict an event and then be refused. A later push must evict nothing.
    may_evict: bool,
}

impl Progress<'_> {
    const fn is_finished(&self) -> bool {
        self.done == self.steps.len()
    }
}

/// Whether some order of the calls' steps agrees with the sequential queue. A call that ended before another call began must come
/// first.
pub(crate) fn is_linearizable(history: &[Call], config: BufferConfig) -> bool {
    let closed_at = history.iter().filter(|call| call.op == Op::Close).map(|call| call.to).min();
    let mut calls = Vec::with_capacity(history.len());
    for call in history {
        let may_evict = closed_at.is_none_or(|closed_at| call.from < closed_at);
        calls.push(Progress { call, steps: steps(call), done: 0, may_evict });
    }
    can_finish(&Spec::new(config), &mut calls)
}

/// Tries each step that may come next, depth first.
fn can_finish(queue: &Spec, calls: &mut [Progress<'_>]) -> bool {
    let unfinished = calls.iter().filter(|progress| !progress.is_finished());
    let Some(first_end) = unfinished.map(|progress| progress.call.to).min() else { return true };
    for at in 0..calls.len() {
        let progress = &calls[at];
        if progress.is_finished() || progress.call.from > first_end {
            continue;
        }
        let step = &progress.steps[progress.done];
        let evicted = queue.after_eviction_for(step).filter(|_| progress.may_evict);
        if let Some(next) = queue.after(step) {
            calls[at].done += 1;
            if can_finish(&next, calls) {
                return true;
            }
            calls[at].done -= 1;
        }
        if evicted.is_some_and(|next| can_finish(&next, calls)) {
            return true;
        }
    }
    false
}
