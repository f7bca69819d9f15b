//! Members after a fork. The only test of this file, because it changes the fork generation of the whole process.

#[path = "all/flocks.rs"]
mod flocks;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use flocks::*;
use flocktime_core::{SteeredSource, TimeSource, Timestamp, fork};
use flocktime_flock::correction::State;
use flocktime_os::flock::{FlockClock, MemberConfig, MemberError, Status};

/// Sets the flag when it is dropped.
struct DropFlag(Arc<AtomicBool>);

impl FlockClock for DropFlag {
    fn node(&self) -> u64 {
        1
    }

    fn timestamp(&self) -> Option<Timestamp> {
        None
    }

    fn merge(&self, _: Timestamp, _: bool) {}
}

impl Drop for DropFlag {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// In a forked child the member is detached: no call waits or sends, the source shows its base, and the attached clock is not
/// dropped.
#[test]
fn a_member_is_detached_in_a_forked_child() {
    let mut members = flock(4, loopback());
    for (member, _) in &members {
        reach(member, State::Synchronised);
    }
    let (member, base) = members.remove(0);
    let dropped = Arc::new(AtomicBool::new(false));
    member.attach(Arc::new(DropFlag(Arc::clone(&dropped)))).expect("it runs");
    let source = SteeredSource::new(base.clone(), Arc::clone(member.steering()));
    let offset = || lead_ns(|| source.wall_ns().expect("a time"), || base.wall_ns().expect("a time"));
    assert!(!member.is_detached() && offset().abs() > 10_000_000, "the flock's time differs from the base");

    fork::entered_child();
    let began = Instant::now();
    assert!(member.is_detached());
    let shown = [&base as &dyn TimeSource, &source, &base].map(|each| each.wall_ns().expect("a time"));
    assert!(shown.is_sorted(), "the source shows its base: {shown:?}");
    assert_eq!(member.status(), Status::Detached);
    assert_eq!(member.wait_state(0, TIMEOUT), []);
    let report = member.report();
    assert_eq!((report.status, report.flock, report.names), (Status::Detached, None, vec![]));
    assert_eq!(member.rotate(keyring(1)), Err(MemberError::Unavailable(Status::Detached)));
    assert_eq!(member.attach(Arc::new(DropFlag(Arc::default()))), Err(MemberError::Unavailable(Status::Detached)));
    assert!(member.header("peer").is_err() && member.accept_header("").is_err());
    assert_eq!(member.set_peers(&["localhost:7".to_owned()]), Ok(()));
    member.stop();
    drop((member, members));
    assert!(began.elapsed() < TIMEOUT / 3 && !dropped.load(Ordering::Relaxed));

    // A child may start its own member.
    let own = start(MemberConfig { base: None, ..config(5, &base) });
    assert!(!own.is_detached());
    own.attach(Arc::new(DropFlag(Arc::clone(&dropped)))).expect("it runs");
    own.stop();
    assert!(!dropped.load(Ordering::Relaxed));
    drop(own);
    assert!(dropped.load(Ordering::Relaxed), "dropping the member drops its clock");
}
