# The compilers and emulators, and what all platforms do with them. Sourced by run.sh.

# The latest Rust for which conda-forge has the standard libraries of all targets. It is older than the Rust that Cargo.toml
# requires, so the builds pass --ignore-rust-version, and fail if the code of the wheel uses a newer feature.
rust_version=1.94.0
# The oldest Python that flocktime supports. Debian 13 provides it for ARM, and its source for musl.
python_version=3.13
test_packages=(freezegun hypothesis pytest pytest-xdist rich time-machine)

install_tools() {
  # Without its recommended packages, qemu-user registers no binfmt handler.
  local debian=(cpio gcc-mingw-w64-x86-64-win32 libffi-dev make musl-tools qemu-system-arm qemu-user wine wine64 zlib1g-dev)
  if ! dpkg --status "${debian[@]}" > /dev/null 2>&1; then
    apt-get update --quiet=2
    DEBIAN_FRONTEND=noninteractive apt-get install --quiet=2 --yes --no-install-recommends "${debian[@]}"
  fi
  local targets=({x86_64,aarch64}-{unknown-linux-gnu,apple-darwin} x86_64-pc-windows-msvc)
  local libraries=("${targets[@]/#/rust-std-}")
  from_conda rust --no-deps "rust=$rust_version" "rust-src=$rust_version" "${libraries[@]/%/=$rust_version}"
  from_conda python "python=$python_version" python-gil
  uv venv --allow-existing --python "$work/python/bin/python" "$work/tools"
  uv pip install --python "$work/tools" 'maturin>=1.10,<2' ziglang
}

uv() { "$UV" --quiet --system-certs "$@"; }

# from_conda FOLDER ARGUMENT...
from_conda() {
  [ -d "$work/$1" ] || micromamba create --quiet --yes --prefix "$work/$1" --channel conda-forge "${@:2}"
}

# Runs apt-get or apt-cache with a state of its own, so that this machine gets no other architecture, suite or source.
# private_apt ARCHITECTURE SUITE PROGRAM ARGUMENT...
private_apt() {
  local state=$work/apt/$1-$2
  local options=(-o "APT::Architecture=$1" -o "APT::Architectures=$1" -o APT::Sandbox::User=root -o "Dir::Cache=$state"
    -o "Dir::State::lists=$state/lists" -o "Dir::State::status=$state/status" -o Dir::Etc::sourceparts=/dev/null
    -o "Dir::Etc::sourcelist=$state/debian.sources")
  if [ ! -e "$state/pkgcache.bin" ]; then
    mkdir -p "$state"/{lists,archives}/partial
    touch "$state/status"
    # The first entry is the main archive, and the second one has the security updates.
    sed -e '/^$/q' -e "s/^Suites:.*/Suites: $2/" -e 's/^Types:.*/Types: deb deb-src/' \
      /etc/apt/sources.list.d/debian.sources > "$state/debian.sources"
    apt-get "${options[@]}" --quiet=2 update
  fi
  "$3" "${options[@]}" --quiet=2 "${@:4}"
}

# Compiles the standard library of a target for which conda-forge has none.
build_standard_library() {
  local target=$1 library=$work/rust/lib/rustlib/$1/lib
  [ ! -d "$library" ] || return 0
  mkdir -p "$work/std/src"
  touch "$work/std/src/lib.rs"
  printf '[package]\nname = "empty"\nversion = "0.0.0"\nedition = "2024"\n[workspace]\n' > "$work/std/Cargo.toml"
  (cd "$work/std" && RUSTC_BOOTSTRAP=1 RUSTFLAGS=-Cembed-bitcode=yes CARGO_TARGET_DIR=target \
    cargo build --quiet --release -Zbuild-std=std,panic_unwind --target "$target")
  mkdir -p "$library"
  cp "$work/std/target/$target"/release/deps/*.{rlib,rmeta} "$library"
  rm "$library"/libempty-*
}

# Builds a wheel into $work/wheels/TARGET. A warning of the compiler is an error. build_wheel TARGET ARGUMENT...
build_wheel() {
  local wheels=$work/wheels/$1
  rm -rf "$wheels"
  CARGO_TARGET_DIR=$work/target/$1 maturin build --quiet --locked --target "$1" --interpreter "python$python_version" \
    --ignore-rust-version --out "$wheels" "${@:2}" --config "target.'cfg(all())'.rustflags=['-Dwarnings']"
}

# Installs the wheel of a target and the packages of the tests. install_wheel TARGET PLATFORM_OF_UV FOLDER PACKAGE...
install_wheel() {
  uv pip install --python "$work/tools" --python-platform "$2" --python-version "$python_version" --only-binary :all: --target "$3" \
    --reinstall-package flocktime "$work/wheels/$1"/*.whl "${test_packages[@]}" "${@:4}"
  python -m compileall -q "$3" # an emulator would be slow at it
}

# The tests of the core in one process, a flock of four, and the demo. try_python NAME PYTHON PYTEST_ARGUMENT...
try_python() {
  say "$1: the tests of the core, and a flock of four"
  "$2" -P -m pytest --color=no --numprocesses 2 --dist loadfile tests/{clock,flock,buffer,package}/test_*.py tests/cli/test_platforms.py \
    tests/flock/processes/test_flock_{cached_time,children,workers}.py \
    tests/clock/processes/test_clock_shutdown.py --deselect tests/package/test_docstrings.py "${@:3}" | tee "$work/$1.log"
  # Wine exits with 0 if a program crashes, so the summary must show the result.
  report "$1" "$(grep --text -E '^=+ [0-9]+ passed' "$work/$1.log")"
  report "$1" "$(python tools/platforms/flock.py "$2" "$2" "$2" "$2")"
  say "$1: demo"
  "$2" -P -m flocktime demo --seconds 1
  report "$1" 'the demo kept its promises'
}
