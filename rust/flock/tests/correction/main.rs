//! The correction of a member's clock, as pure functions.
#![allow(clippy::unwrap_used, reason = "tests")]

mod filter;
mod os_clocks;
mod reference;
mod state;
mod step;
mod step_examples;
mod utc;
