//! Tells the compiler which interpreter this is built for, and takes the docstrings from the pure-Python backend.

mod personality;

use std::path::Path;
use std::process::Command;
use std::{env, fs};

const PYTHON: &str = "../../python";
const DOCUMENTED: [&str; 6] = ["clock", "corrections", "event_buffer", "skewed_source", "sources", "timestamp"];

fn main() {
    pyo3_build_config::use_pyo3_cfgs();
    println!("cargo::rerun-if-changed=docstrings.py");
    for module in DOCUMENTED {
        println!("cargo::rerun-if-changed={PYTHON}/flocktime/_pure/{module}.py");
    }
    let interpreter = pyo3_build_config::get().executable().unwrap_or("python3");
    let output = Command::new(interpreter)
        .args(["-B", "docstrings.py"])
        .envs([("FLOCKTIME_PURE", "1"), ("PYTHONPATH", PYTHON), ("PYTHONIOENCODING", "utf-8")])
        .output()
        .unwrap_or_else(|error| panic!("cannot run {interpreter}: {error}"));
    assert!(output.status.success(), "docstrings.py failed:\n{}", String::from_utf8_lossy(&output.stderr));
    let out = env::var_os("OUT_DIR").expect("cargo sets it");
    fs::write(Path::new(&out).join("docstrings.rs"), output.stdout).expect("cargo's folder can be written");
    personality::configure(Path::new(&out));
}
