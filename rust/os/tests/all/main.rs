//! Tests that may share a process, in one program, since each further one has to be linked.

mod flock;
mod flock_faults;
mod flock_itself;
mod flocks;
mod host_page;
mod host_page_flock;
mod host_page_migration;
mod host_page_world;
