//! The fuzz targets for the parsers in Rust. `tests/fuzz/rust.py` builds and runs this program.
//!
//! Each target's module states what must hold for every input, and its `check` panics if an input breaks that promise. Overflow
//! checks and debug assertions are on. The environment variable `FUZZ_TARGET` selects the target.
//!
//! With the feature `libfuzzer`, the program is a fuzzer. Without it, the program replays the inputs in a folder. For example:
//!
//! ```text
//! FUZZ_TARGET=packets cargo run --package flocktime-fuzz .check/fuzz/packets/findings
//! ```

#![cfg_attr(feature = "libfuzzer", no_main)]

#[cfg(target_os = "linux")]
mod host_page;
mod log_lines;
mod packets;
mod trace_lines;

use std::sync::LazyLock;

static CHECK: LazyLock<fn(&[u8])> = LazyLock::new(|| match std::env::var("FUZZ_TARGET").unwrap_or_default().as_str() {
    #[cfg(target_os = "linux")]
    "host_page" => host_page::check,
    "log_lines" => log_lines::check,
    "packets" => packets::check,
    "trace_lines" => trace_lines::check,
    other => panic!("FUZZ_TARGET is {other:?}. Set it to log_lines, packets, trace_lines or, on Linux, host_page"),
});

#[cfg(feature = "libfuzzer")]
libfuzzer_sys::fuzz_target!(|input: &[u8]| CHECK(input));

#[cfg(not(feature = "libfuzzer"))]
fn main() -> std::io::Result<()> {
    let folder = std::env::args_os().nth(1).expect("the argument must be a folder of inputs");
    for file in std::fs::read_dir(folder)? {
        CHECK(&std::fs::read(file?.path())?);
    }
    Ok(())
}
