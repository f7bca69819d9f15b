# Linux with the C library of Alpine. No registry has a Python for it, so this builds one. Sourced by run.sh.

musl() {
  say 'musl: build'
  build_standard_library x86_64-unknown-linux-musl
  build_wheel x86_64-unknown-linux-musl --release --zig --compatibility musllinux_1_2
  [ -x "$work/musl/bin/python$python_version" ] || (build_musl_python > "$work/musl-python.log")
  install_wheel x86_64-unknown-linux-musl x86_64-unknown-linux-musl "$work/musl/lib/python$python_version/site-packages"
  try_python musl "$work/musl/bin/python$python_version"
}

build_musl_python() {
  rm -rf "$work/musl-source"
  mkdir -p "$work"/musl-source/{headers,libraries}
  cd "$work/musl-source"
  private_apt amd64 trixie apt-get source --download-only "python$python_version"
  tar --extract --strip-components 1 --file "python$python_version"_*.orig.tar.?z
  cp /usr/include/{zlib,zconf}.h /usr/include/x86_64-linux-gnu/{ffi,ffitarget}.h headers
  cp /usr/lib/x86_64-linux-gnu/libz.a libraries
  cp /usr/lib/x86_64-linux-gnu/libffi_pic.a libraries/libffi.a
  # musl-gcc names the platform of glibc, and configure would stop at that contradiction.
  printf '#!/bin/sh\n[ "$1" = --print-multiarch ] || exec musl-gcc "$@"\n' > cc
  chmod +x cc
  # Debian's gzread links only with glibc, but the module zlib does not use that function.
  export ac_cv_lib_z_gzread=yes
  ./configure --build=x86_64-linux-musl --prefix="$work/musl" CC="$PWD/cc" OPT='-O1 -DNDEBUG' MODULE_BUILDTYPE=static \
    CPPFLAGS="-I$PWD/headers" LDFLAGS="-L$PWD/libraries" --without-ensurepip --disable-test-modules --with-pkg-config=no
  make --jobs 2 python pybuilddir.txt
  mkdir -p "$work"/musl/{bin,"lib/python$python_version/lib-dynload"}
  rm -r Lib/test
  cp -r Lib/. "$(cat pybuilddir.txt)"/_sysconfigdata* "$work/musl/lib/python$python_version"
  ./python -m compileall -q "$work/musl/lib/python$python_version"
  cp python "$work/musl/bin/python$python_version"
}
