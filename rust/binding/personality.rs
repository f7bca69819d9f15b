//! The part of the build script that finds the name of Rust's personality function, for `src/thread_exit.rs`.
//! Without that module, a daemon thread can abort the process at exit, before Python 3.14.
//!
//! The name is private to the compiler, and <https://github.com/rust-lang/rust/pull/148413> makes it differ between versions. So
//! this module compiles a small function, and reads the name from the assembly.

use std::error::Error;
use std::path::Path;
use std::process::Command;
use std::{env, fs};

/// This function needs the personality function, because it must drop the string if the call panics.
const PROBE: &str = "#[inline(never)] pub fn probe(_dropped: String, call: fn()) { call() }";

/// Sets `cfg(thread_exit)` and `PERSONALITY_SYMBOL` if the target needs `thread_exit.rs` and the compiler supports it.
pub(crate) fn configure(out: &Path) {
    println!("cargo::rustc-check-cfg=cfg(thread_exit)");
    if !unwinds_daemon_threads() {
        return;
    }
    match find_symbol(out) {
        Ok(symbol) => {
            println!("cargo::rustc-cfg=thread_exit");
            println!("cargo::rustc-env=PERSONALITY_SYMBOL={symbol}");
        }
        Err(error) => println!(
            "cargo::warning=cannot find Rust's personality function: {error}. With this build, a process can abort at exit if \
             a daemon thread is calling flocktime. Use Python 3.14 or newer, or build with Rust 1.100 and without RUSTFLAGS."
        ),
    }
}

fn unwinds_daemon_threads() -> bool {
    let python = pyo3_build_config::get().version();
    (python.major, python.minor) < (3, 14)
        && env::var("CARGO_CFG_TARGET_OS").is_ok_and(|os| os == "linux")
        && env::var("CARGO_CFG_TARGET_ENV").is_ok_and(|libc| libc == "gnu")
}

/// Uses the library's compiler, target and flags. Nothing is linked or run, so this also works in a cross build.
fn find_symbol(out: &Path) -> Result<String, Box<dyn Error>> {
    let source = out.join("probe.rs");
    fs::write(&source, PROBE)?;
    let status = Command::new(env::var("RUSTC")?)
        .args(env::var("CARGO_ENCODED_RUSTFLAGS")?.split_terminator('\x1f'))
        .args(["--target", &env::var("TARGET")?])
        .args(["--crate-type=lib", "--emit=asm", "-Ccodegen-units=1", "--out-dir"])
        .args([out, &source])
        .status()?;
    if !status.success() {
        return Err(format!("rustc failed on {} ({status})", source.display()).into());
    }
    let assembly = fs::read_to_string(source.with_extension("s"))?;
    // The pointer to the function has a label such as `DW.ref.rust_eh_personality:`.
    for label in assembly.lines().filter_map(|line| line.strip_suffix(':')) {
        if let Some(symbol) = label.strip_prefix("DW.ref.") {
            return Ok(symbol.to_owned());
        }
    }
    Err("the compiler emits no `DW.ref` pointer".into())
}
