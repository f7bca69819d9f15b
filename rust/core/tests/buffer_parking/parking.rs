//! Parks a call after each of its machine instructions. This file knows nothing about queues.
//!
//! The processor's trap flag raises `SIGTRAP` after every instruction, and the handler forks. In the child, the call stays parked
//! while the handler does the work of the other threads. The call then continues at full speed, and the child judges the results.
//! The parent advances by one instruction. Starting again for each place would take quadratic time.
//!
//! Code without thread-local state, such as the buffer, cannot distinguish the handler from another thread.
#![allow(unsafe_code, reason = "the trap flag and its signal")]

use std::arch::asm;
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::ptr;

use crate::allocator;
use crate::child::{Child, Failure, Forked, Reporter, fork, install};

const TRAP_FLAG: i64 = 0x100;

/// The number of children that may run at once. On a busy machine, waiting for each child would cost a time slice per place.
const MOST_CHILDREN: usize = 32;

pub(crate) trait Experiment {
    /// The number of alternatives for `meanwhile`.
    const SCRIPTS: usize;

    /// The work that is parked.
    fn call(&self);

    /// The work of other threads. It must share only atomic state with `call`.
    fn meanwhile(&self, script: usize);

    /// Checks the results after `call` has returned.
    fn judge(&self) -> Result<(), String>;
}

/// Why the rest of the call runs without traps.
enum Stop {
    InChild(Reporter),
    Failed(Failure),
}

/// What the signal handler shares with the thread that it interrupts.
struct Sweep<'a> {
    scripts: usize,
    first_script: usize,
    meanwhile: &'a dyn Fn(usize),
    places: Cell<usize>,
    children: RefCell<VecDeque<Child>>,
    stop: Cell<Option<Stop>>,
}

thread_local! {
    static SWEEP: Cell<*const Sweep<'static>> = const { Cell::new(ptr::null()) };
}

/// Returns the number of places at which the call was parked, or the first failure.
///
/// The scripts take turns from place to place, starting with `first_script`.
pub(crate) fn park_everywhere<E: Experiment>(experiment: &E, first_script: usize) -> Result<usize, Failure> {
    install(libc::SIGTRAP, on_step);
    let sweep = Sweep {
        scripts: E::SCRIPTS,
        first_script,
        meanwhile: &|script| experiment.meanwhile(script),
        places: Cell::new(0),
        children: RefCell::default(),
        stop: Cell::new(None),
    };
    let result = sweep.step_through(|| experiment.call());
    match sweep.stop.take() {
        Some(Stop::InChild(reporter)) => reporter.report(result.and_then(|()| catch_panic(|| experiment.judge())?)),
        Some(Stop::Failed(failure)) => Err(failure),
        None => {
            sweep.collect_verdicts(0)?;
            result.expect("the undisturbed call works");
            Ok(sweep.places.get())
        }
    }
}

impl Sweep<'_> {
    /// Makes the call with the trap flag set. This function returns in the parent and in each child.
    fn step_through(&self, call: impl FnOnce()) -> Result<(), String> {
        SWEEP.set(ptr::from_ref(self).cast());
        // SAFETY: the stack is restored, and `on_step` handles the traps.
        unsafe { asm!("pushfq", "or qword ptr [rsp], {}", "popfq", const TRAP_FLAG) };
        let result = catch_panic(call);
        // SAFETY: the stack is restored.
        unsafe { asm!("pushfq", "and qword ptr [rsp], {}", "popfq", const !TRAP_FLAG) };
        result
    }

    /// Lets a child try the next script at the current place.
    fn park(&self) -> Option<Stop> {
        let place = self.places.get();
        self.places.set(place + 1);
        let script = (self.first_script + place) % self.scripts;
        match fork(place, script) {
            Forked::InParent(child) => self.children.borrow_mut().push_back(child),
            Forked::InChild(reporter) => match catch_panic(|| (self.meanwhile)(script)) {
                Ok(()) => return Some(Stop::InChild(reporter)),
                panicked => reporter.report(panicked),
            },
        }
        self.collect_verdicts(MOST_CHILDREN).err().map(Stop::Failed)
    }

    /// Waits until at most `most` children are left. The first failure ends all children.
    fn collect_verdicts(&self, most: usize) -> Result<(), Failure> {
        let mut children = self.children.borrow_mut();
        while children.len() > most
            && let Some(oldest) = children.pop_front()
        {
            if let Err(failure) = oldest.verdict() {
                children.drain(..).for_each(Child::kill);
                return Err(failure);
            }
        }
        Ok(())
    }
}

/// The kernel clears the trap flag for the handler, and afterwards restores the flags from `context`.
extern "C" fn on_step(_: i32, _: &libc::siginfo_t, context: *mut libc::ucontext_t) {
    if allocator::is_inside() {
        return;
    }
    // SAFETY: the trap flag is set only within `step_through`, which borrows this sweep.
    let sweep = unsafe { &*SWEEP.get() };
    if let Some(stop) = sweep.park() {
        sweep.stop.set(Some(stop));
        // SAFETY: the kernel passes the saved registers of this thread.
        unsafe { (*context).uc_mcontext.gregs[libc::REG_EFL as usize] &= !TRAP_FLAG };
    }
}

/// A child must not unwind into its copy of the test harness.
fn catch_panic<R>(work: impl FnOnce() -> R) -> Result<R, String> {
    catch_unwind(AssertUnwindSafe(work)).map_err(|_| "a call panicked; `-- --nocapture` shows the message".to_owned())
}
