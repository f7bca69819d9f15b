//! The resident memory of a full buffer. A new buffer only reserves its memory. Linux only.

use std::fs;
use std::hint::black_box;

use crossbeam_queue::ArrayQueue;

use crate::contenders;

const CAPACITY: usize = 65_536;
const BUFFERS: usize = 32;
const MOST_MIB: f64 = 4.0;

/// Prints the figures, and returns the number of missed limits.
pub(crate) fn report() -> usize {
    println!("\nmemory of a full buffer of {CAPACITY}, by resident pages\n");
    let Some(ours) = mib_each(full_buffer) else {
        println!("not measured: /proc/self/status has no resident memory");
        return 1;
    };
    let verdict = if ours <= MOST_MIB { "met" } else { "MISSED" };
    println!("{:38} {ours:6.2} MiB <= {MOST_MIB} {verdict}", "flocktime, events of 8 bytes");
    if let Some(theirs) = mib_each(|| ArrayQueue::<(u128, u64)>::new(CAPACITY)) {
        println!("{:38} {theirs:6.2} MiB", "ArrayQueue of (u128, u64)");
    }
    usize::from(ours > MOST_MIB)
}

fn full_buffer() -> contenders::Buffer {
    let buffer = contenders::buffer(CAPACITY);
    for event in 0..CAPACITY as u64 {
        buffer.try_push_with(|_| event).expect("there is room");
    }
    buffer
}

fn mib_each<T>(make: impl Fn() -> T) -> Option<f64> {
    let before = resident_bytes()?;
    let kept: Vec<T> = (0..BUFFERS).map(|_| make()).collect();
    let after = resident_bytes()?;
    drop(black_box(kept));
    Some(after.saturating_sub(before) as f64 / BUFFERS as f64 / f64::from(1 << 20))
}

fn resident_bytes() -> Option<u64> {
    let status = fs::read_to_string("/proc/self/status").ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
    line.trim().strip_suffix(" kB")?.parse::<u64>().ok().map(|kib| kib * 1024)
}
