//! The parts of flocktime that use the operating system. The rules are in `flocktime-core`, which does no I/O.

pub mod flock;
pub mod host_page;
pub mod kernel_clock;
pub mod random;
pub mod sys;
