#!/usr/bin/env bash
# Runs the threads of the event buffer's test under ThreadSanitizer, on the stable toolchain. Requires Linux on x86-64 and
# setarch.
# Usage: tools/tsan.sh [TEST ARGUMENT ...], for example `tools/tsan.sh --ignored` for the long campaign.
#
# It reports data races in the schedules that occurred. A node's fields are atomic, so only two kinds of access can race: the use
# of an event's contents, and the initialisation of a node. The run fails if all orderings in `word.rs` and `node.rs` of
# rust/core/src/event_list are made Relaxed.
#
# It does not find stale values of atomics, or wrong watermarks. The models do (rust/core/tests/buffer_loom). The 128-bit atomics
# differ from the shipped ones: the sanitizer does not see assembler, so `portable-atomic` uses those of the compiler here.
#
# The standard library is not instrumented, so some of its correct code is reported. Two such places are suppressed: the channel
# of the test harness and standard output.
set -euo pipefail
cd "$(dirname "$0")/.."

suppressions=$(mktemp)
trap 'rm -f "$suppressions"' EXIT
cat > "$suppressions" << 'END'
race:mpmc::list::Channel<test::event::CompletedTest>
race:std::io::stdio::StdoutLock
END
export TSAN_OPTIONS="suppressions=$suppressions"
# Allows the sanitizer, an unstable option, on a stable compiler.
export RUSTC_BOOTSTRAP=1
export RUSTFLAGS='-Zsanitizer=thread -Cunsafe-allow-abi-mismatch=sanitizer -Ctarget-feature=+cmpxchg16b'
RUSTFLAGS+=' --cfg=portable_atomic_sanitize_thread'
# The sanitizer needs fixed addresses, so `setarch -R` turns off their randomisation.
setarch -R cargo test --target x86_64-unknown-linux-gnu --target-dir "${CARGO_TARGET_DIR:-target}/tsan" \
  --package flocktime-core --test buffer_threads -- --nocapture "$@"
