//! [`RobustLock`]: a lock in shared memory that the kernel releases if its holder ends.
//!
//! It needs no file descriptor and no path, so it works at the limit of open files, in a chroot, and after a program has closed all
//! of its descriptors. The kernel's documentation calls such locks [robust futexes]. A mutex of the C library is not used: it keeps
//! pointers in the shared memory, with which one process could make another one write to any address.
//!
//! File locks do not work here either. Forked children share a `flock(2)` lock, so each renewal would have to reopen the file. An
//! `fcntl` lock is released as soon as any library in the process closes any descriptor of the file.
//!
//! [robust futexes]: https://docs.kernel.org/locking/robust-futex-ABI.html

use std::io;
use std::ptr;
use std::sync::atomic::{AtomicU32, Ordering, compiler_fence};

/// The bits of the word that hold the thread id of the holder.
const HOLDER: u32 = 0x3fff_ffff;

/// The word has the thread id of the holder, or zero. If the holder ends, the kernel replaces its id by a flag.
#[derive(Debug, Default)]
#[repr(transparent)]
pub(super) struct RobustLock(AtomicU32);

/// The list of locks that the kernel releases at the end of a thread. This one has no entry but the pending one.
#[repr(C)]
struct RobustList {
    /// The end of the list points to its beginning.
    next: *const RobustList,
    /// From an entry to its word.
    offset: libc::c_long,
    /// A word that this thread may hold.
    pending: *const AtomicU32,
}

/// Tells the kernel that this thread may hold the lock, until it is dropped.
struct Registration {
    /// The list that the C library has registered for this thread.
    previous: *const RobustList,
    /// The kernel has its address.
    _list: Box<RobustList>,
}

/// Holds the lock until it is dropped. A thread may hold only one at a time.
pub(super) struct Locked<'a> {
    word: &'a AtomicU32,
    _registration: Registration,
}

impl RobustLock {
    /// `None`: another thread of any process holds the lock.
    pub(super) fn try_lock(&self) -> io::Result<Option<Locked<'_>>> {
        let found = self.0.load(Ordering::Relaxed);
        if found & HOLDER == 0 { self.replace(found) } else { Ok(None) }
    }

    /// Takes the lock if the word is still `free`.
    fn replace(&self, free: u32) -> io::Result<Option<Locked<'_>>> {
        let registration = Registration::new(&self.0)?;
        let holder = rustix::thread::gettid().as_raw_nonzero().get().unsigned_abs();
        // A thread that was faster may have the same id, if it is in another container. So only a `Locked` releases the lock.
        let taken = self.0.compare_exchange(free, holder, Ordering::Acquire, Ordering::Relaxed);
        Ok(taken.is_ok().then(|| Locked { word: &self.0, _registration: registration }))
    }
}

impl Drop for Locked<'_> {
    fn drop(&mut self) {
        self.word.store(0, Ordering::Release);
    }
}

impl Registration {
    fn new(word: &AtomicU32) -> io::Result<Self> {
        let previous = registered_list()?;
        let mut list = Box::new(RobustList { next: ptr::null(), offset: 0, pending: word });
        list.next = &raw const *list;
        register(&raw const *list)?;
        compiler_fence(Ordering::SeqCst);
        Ok(Self { previous, _list: list })
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        compiler_fence(Ordering::SeqCst);
        let restored = register(self.previous);
        debug_assert!(restored.is_ok(), "the same call has succeeded before: {restored:?}");
    }
}

#[allow(unsafe_code, reason = "no safe crate wraps it")]
fn registered_list() -> io::Result<*const RobustList> {
    let (mut list, mut size) = (ptr::null::<RobustList>(), 0_usize);
    // SAFETY: zero is the calling thread, and both results outlive the call.
    let failed = unsafe { libc::syscall(libc::SYS_get_robust_list, 0, &raw mut list, &raw mut size) };
    if failed == 0 { Ok(list) } else { Err(io::Error::last_os_error()) }
}

#[allow(unsafe_code, reason = "no safe crate wraps it")]
fn register(list: *const RobustList) -> io::Result<()> {
    // SAFETY: the list is that of the C library, or that of a `Registration`, which registers another one before it frees it. The
    // kernel reads it at the end of this thread only, and checks all addresses.
    let failed = unsafe { libc::syscall(libc::SYS_set_robust_list, list, size_of::<RobustList>()) };
    if failed == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

#[cfg(test)]
mod tests {
    use std::{mem, thread};

    use super::*;

    /// One thread at a time holds the lock, and it is free again after a drop.
    #[test]
    fn it_excludes() {
        let (lock, sum) = (RobustLock::default(), AtomicU32::new(0));
        thread::scope(|scope| {
            for _ in 0..4 {
                scope.spawn(|| {
                    for _ in 0..10_000 {
                        let held = loop {
                            if let Some(held) = lock.try_lock().expect("the kernel allows it") {
                                break held;
                            }
                            thread::yield_now();
                        };
                        let before = sum.load(Ordering::Relaxed);
                        sum.store(before + 1, Ordering::Relaxed); // loses additions if another thread holds the lock as well
                        drop(held);
                    }
                });
            }
        });
        assert_eq!(sum.into_inner(), 40_000);
    }

    /// An attempt that comes too late does not release the lock, even if its thread has the same id as the holder. Threads in different
    /// containers may have the same id.
    #[test]
    fn only_its_holder_releases_it() {
        let lock = RobustLock::default();
        let held = lock.try_lock().expect("the kernel allows it").expect("it is free");
        assert!(lock.replace(0).expect("the kernel allows it").is_none());
        assert!(lock.try_lock().expect("the kernel allows it").is_none());
        drop(held);
        assert!(lock.try_lock().expect("the kernel allows it").is_some());
    }

    /// If a thread ends without releasing the lock, the kernel does it.
    #[test]
    fn the_end_of_the_holder_releases_it() {
        let lock = RobustLock::default();
        for _ in 0..100 {
            thread::scope(|scope| {
                scope.spawn(|| mem::forget(lock.try_lock().expect("the kernel allows it").expect("it is free")));
            });
            while lock.0.load(Ordering::Relaxed) & HOLDER != 0 {
                thread::yield_now(); // `scope` returns before the thread has ended completely
            }
        }
    }
}
