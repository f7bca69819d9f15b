//! Clocks and members in forked children: nothing hangs, even if other threads of the parent held locks at the fork.
#![cfg(target_os = "linux")]

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use flocktime_core::{Clock, Config, OsSource, Timestamp};
use flocktime_flock::Settings;
use flocktime_os::flock::{Member, MemberConfig, Status};
use flocktime_os::random::fresh_node;
use flocktime_os::sys::watch_forks;
use nix::sys::socket::{SockaddrStorage, getsockname};

/// Runs `check` in a forked child and returns its result; `None` if it hung and was killed.
#[allow(unsafe_code, reason = "no safe fork")]
fn in_child(check: impl FnOnce() -> bool) -> Option<bool> {
    // SAFETY: the child must not take a lock that another thread held at the fork, which is the property under test. The C
    // library keeps its allocator usable after a fork.
    let child = unsafe { libc::fork() };
    assert!(child >= 0, "fork failed");
    if child == 0 {
        let passed = check();
        // SAFETY: ends this process without running destructors and exit handlers of the parent.
        unsafe { libc::_exit(i32::from(!passed)) }
    }
    let deadline = Instant::now() + Duration::from_secs(10);
    loop {
        let mut status = 0;
        // SAFETY: `child` is a child of this process, and `status` outlives the call.
        match unsafe { libc::waitpid(child, &raw mut status, libc::WNOHANG) } {
            0 if Instant::now() < deadline => thread::yield_now(),
            0 => {
                // SAFETY: the child has not been waited for, so the number still belongs to it.
                unsafe { libc::kill(child, libc::SIGKILL) };
                // SAFETY: as above.
                unsafe { libc::waitpid(child, &raw mut status, 0) };
                return None;
            }
            _ => return Some(libc::WIFEXITED(status) && libc::WEXITSTATUS(status) == 0),
        }
    }
}

fn member() -> Member {
    let mut settings = Settings::new(1, 2, 3);
    settings.tuning.round_ns = 1_000_000;
    let listen = Some("127.0.0.1:0".parse().expect("an address"));
    Member::start(
        MemberConfig { listen, settings, base: None, resolve_every: std::time::Duration::from_secs(30) },
        None,
    )
    .expect("it starts")
}

/// A child that was forked while other threads hold the member's locks does not hang, and dropping its copy has no effect on
/// the parent.
#[test]
fn a_child_never_waits_for_its_parents_member() {
    let member = member();
    let done = AtomicBool::new(false);
    thread::scope(|scope| {
        for _ in 0..2 {
            scope.spawn(|| {
                while !done.load(Ordering::Relaxed) {
                    member.report();
                }
            });
        }
        let mut results = (0..20).map(|_| {
            in_child(|| {
                let report = member.report();
                member.stop();
                let nothing = member.header("peer").is_err() && member.wait_state(0, Duration::from_mins(1)).is_empty();
                nothing && member.is_detached() && report.status == Status::Detached && report.flock.is_none()
            })
        });
        let failed = results.find(|result| *result != Some(true));
        done.store(true, Ordering::Relaxed);
        assert_eq!(failed, None, "one of twenty children; Some(None): it hung");
    });
    let held = Mutex::new(Some(member));
    assert_eq!(in_child(|| held.lock().is_ok_and(|mut member| member.take().is_some())), Some(true), "dropped");
    let member = held.lock().expect("no panic").take().expect("the parent still has it");
    assert_eq!(member.status(), Status::Running);
}

/// In a child that was forked while other threads use a clock, the clock works and does not hang.
#[test]
fn a_child_never_waits_for_its_parents_clock() {
    watch_forks();
    let clock = Clock::new(OsSource, Config::new(fresh_node));
    let far = |node| Timestamp::new(1 << 51, 0, node, 0).expect("a timestamp");
    let refused = |node| clock.update(far(node), None, false).is_err();
    let done = AtomicBool::new(false);
    thread::scope(|scope| {
        for node in 1..3 {
            let (done, refused, clock) = (&done, &refused, &clock);
            scope.spawn(move || {
                while !done.load(Ordering::Relaxed) {
                    assert!(refused(node) && clock.reset("drill").is_ok() && clock.stats().refused_drift > 0);
                }
            });
        }
        let mut results = (0..50).map(|_| {
            in_child(|| {
                let cleared = clock.reset("in a child").is_ok() && clock.stats().refused_nodes.is_empty();
                cleared && refused(77) && clock.stats().refused_nodes == [77]
            })
        });
        let failed = results.find(|result| *result != Some(true));
        done.store(true, Ordering::Relaxed);
        assert_eq!(failed, None, "one of fifty children; Some(None): it hung");
    });
}

/// A forked child does not keep the member's port open.
#[test]
fn a_child_closes_the_port() {
    let member = member();
    let address = SockaddrStorage::from(member.local_address().expect("it listens"));
    let closed = in_child(|| {
        !(0..1024).any(|descriptor| getsockname::<SockaddrStorage>(descriptor).is_ok_and(|at| at == address))
    });
    assert_eq!(closed, Some(true));
    assert!(member.report().io.listening);
}
