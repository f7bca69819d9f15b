//! Tests that may share a process, in one program, since each further one has to be linked.

mod buffer_histories;
mod buffer_model;
mod clock;
mod counted_source;
mod discipline;
mod event_buffer;
mod interval;
mod rules;
mod seq_latch;
mod shared_state;
mod skewed_source;
mod stale_producers;
mod vectors;
