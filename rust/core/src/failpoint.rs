//! Points in a push at which a test can stop or unwind the producer's thread. They exist only with the feature `failpoints`,
//! which no shipped build has.

/// How far a push has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Step {
    /// The event has a timestamp, but no slot is claimed.
    Timestamped,
    /// A slot is claimed, but nothing is written.
    Claimed,
    /// The event is written, but not published to consumers.
    Written,
    /// The event is published.
    Published,
}

#[cfg(feature = "failpoints")]
type Hook = Box<dyn FnMut(Step)>;

#[cfg(feature = "failpoints")]
thread_local! {
    static HOOK: std::cell::Cell<Option<Hook>> = const { std::cell::Cell::new(None) };
}

/// Sets the function that this thread's pushes call at each step. Any earlier hook is replaced. The hook may wait or panic.
/// A hook that panics is removed.
#[cfg(feature = "failpoints")]
pub fn set(hook: impl FnMut(Step) + 'static) {
    HOOK.set(Some(Box::new(hook)));
}

#[cfg(feature = "failpoints")]
pub(crate) fn pass(step: Step) {
    if let Some(mut hook) = HOOK.take() {
        hook(step);
        HOOK.set(Some(hook));
    }
}

#[cfg(not(feature = "failpoints"))]
#[inline(always)]
pub(crate) const fn pass(_: Step) {}
