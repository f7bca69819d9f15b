# What can be compiled here, but not run. Sourced by run.sh.

# rustc notes that it cannot find xcrun. Zig has its own stubs of the system libraries, and needs no SDK.
macos() {
  local target
  for target in {aarch64,x86_64}-apple-darwin; do
    say "$target: build"
    MACOSX_DEPLOYMENT_TARGET=11.0 build_wheel "$target" --zig
    report "$target" 'links, without a warning about the code'
  done
}

# Linking would need the libraries of Microsoft.
msvc() {
  say 'x86_64-pc-windows-msvc: clippy'
  PYO3_CROSS=1 PYO3_CROSS_PYTHON_VERSION=$python_version CARGO_TARGET_DIR=$work/target/msvc \
    cargo clippy --quiet --locked --ignore-rust-version --package flocktime-binding --target x86_64-pc-windows-msvc -- -D warnings
  report x86_64-pc-windows-msvc 'compiles without warnings'
}

# PyO3 uses no import library on Windows, so a function of CPython that only the binding declares compiles, but does not link.
windows_links() {
  local target=x86_64-pc-windows-gnu versions version
  build_standard_library "$target"
  versions=$(grep '^build = ' pyproject.toml | grep -oE 'cp3[0-9]+t?' | sed 's/cp3/3./')
  for version in $versions; do
    say "Windows, Python $version: link"
    PYO3_CROSS=1 PYO3_CROSS_PYTHON_VERSION=$version CARGO_TARGET_DIR=$work/target/windows-links \
      cargo build --quiet --locked --ignore-rust-version --package flocktime-binding --target "$target"
    report "Windows, Python $version" 'links'
  done
}
