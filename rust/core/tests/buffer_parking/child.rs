//! A forked copy of the test, which tries one script at one place and reports its verdict.
#![allow(unsafe_code, reason = "signals and forks")]

use std::io::{self, PipeReader, PipeWriter, Write};
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::sync::atomic::{AtomicU32, Ordering};
use std::{fmt, mem, ptr};

/// A child is blocked once it has handled this many ticks of a timer. Its work takes less than one tick.
///
/// A child that spins or sleeps handles every tick. While a child waits for a processor, all ticks merge into one pending signal.
/// A busy machine therefore does not use up the limit.
const MOST_TICKS: u32 = 100;
const TICK: libc::timeval = libc::timeval { tv_sec: 0, tv_usec: 5000 };

// The exit codes of a child. None is zero, so a child cannot pass by ending early.
const RIGHT: i32 = 10;
const WRONG: i32 = 11;
const BLOCKED: i32 = 12;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    Blocked,
    /// The judge objected, or a call panicked.
    Wrong,
    Crashed(ExitStatus),
}

pub(crate) struct Failure {
    pub(crate) fault: Fault,
    place: usize,
    script: usize,
    details: String,
}

impl fmt::Display for Failure {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{:?} at place {} with script {}\n{}", self.fault, self.place, self.script, self.details)
    }
}

pub(crate) enum Forked {
    InParent(Child),
    InChild(Reporter),
}

/// Forks the calling thread, which must be outside the allocator.
pub(crate) fn fork(place: usize, script: usize) -> Forked {
    let (details, writer) = io::pipe().expect("a pipe");
    // SAFETY: the child shares only the allocator with the threads that it loses, and the C library keeps the allocator usable.
    let id = checked(unsafe { libc::fork() });
    if id == 0 {
        start_ticks();
        return Forked::InChild(Reporter(writer));
    }
    Forked::InParent(Child { id, place, script, details })
}

pub(crate) struct Reporter(PipeWriter);

impl Reporter {
    /// Ends the child with this verdict.
    pub(crate) fn report(mut self, verdict: Result<(), String>) -> ! {
        let Err(details) = verdict else { exit(RIGHT) };
        self.0.write_all(details.as_bytes()).expect("the pipe is open");
        exit(WRONG)
    }
}

pub(crate) struct Child {
    id: libc::pid_t,
    place: usize,
    script: usize,
    details: PipeReader,
}

impl Child {
    pub(crate) fn verdict(self) -> Result<(), Failure> {
        let status = self.wait();
        let fault = match status.code() {
            Some(RIGHT) => return Ok(()),
            Some(WRONG) => Fault::Wrong,
            Some(BLOCKED) => Fault::Blocked,
            _ => Fault::Crashed(status),
        };
        let details = io::read_to_string(self.details).expect("the child wrote text");
        Err(Failure { fault, place: self.place, script: self.script, details })
    }

    pub(crate) fn kill(self) {
        // SAFETY: nobody has waited for this child, so the id is still its own.
        checked(unsafe { libc::kill(self.id, libc::SIGKILL) });
        self.wait();
    }

    fn wait(&self) -> ExitStatus {
        let mut status = 0;
        // SAFETY: the pointer is valid.
        checked(unsafe { libc::waitpid(self.id, &raw mut status, 0) });
        ExitStatus::from_raw(status)
    }
}

extern "C" fn on_tick(_: i32, _: &libc::siginfo_t, _: *mut libc::ucontext_t) {
    static TICKS: AtomicU32 = AtomicU32::new(0);
    if TICKS.fetch_add(1, Ordering::Relaxed) == MOST_TICKS {
        exit(BLOCKED);
    }
}

pub(crate) fn install(signal: i32, handler: extern "C" fn(i32, &libc::siginfo_t, *mut libc::ucontext_t)) {
    // SAFETY: zero is valid for each field.
    let mut action: libc::sigaction = unsafe { mem::zeroed() };
    action.sa_sigaction = handler as usize;
    action.sa_flags = libc::SA_SIGINFO;
    // SAFETY: the handler has the signature that `SA_SIGINFO` requires.
    checked(unsafe { libc::sigaction(signal, &raw const action, ptr::null_mut()) });
}

fn start_ticks() {
    install(libc::SIGALRM, on_tick);
    let timer = libc::itimerval { it_interval: TICK, it_value: TICK };
    // SAFETY: the first pointer is valid, and the second may be null.
    checked(unsafe { libc::setitimer(libc::ITIMER_REAL, &raw const timer, ptr::null_mut()) });
}

fn exit(code: i32) -> ! {
    // SAFETY: `_exit` runs no cleanup, so it is safe in a signal handler and after a fork.
    unsafe { libc::_exit(code) }
}

#[track_caller]
fn checked(result: i32) -> i32 {
    assert!(result >= 0, "{}", io::Error::last_os_error());
    result
}
