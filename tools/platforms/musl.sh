# Linux with the C library of Alpine. No registry has a Python for it, so this builds one. Sourced by run.sh.

musl() {
  say 'musl: build'
  build_standard_library x86_64-unknown-linux-musl
  build_wheel x86_64-unknown-linux-musl --release --zig --compatibility musllinux_1_2
  [ -x "$work/musl/bin/python3.11" ] || (build_musl_python > "$work/musl-python.log")
  local packages=$work/musl/lib/python3.11/site-packages module
  install_wheel x86_64-unknown-linux-musl x86_64-unknown-linux-musl "$packages"
  # CPython 3.11 takes itself for a build with glibc, and so accepts only modules without the name of a platform.
  find "$packages" -name '*-musl.so' | while read -r module; do mv "$module" "${module%%.cpython*}.so"; done
  try_python musl "$work/musl/bin/python3.11"
}

build_musl_python() {
  rm -rf "$work/musl-source"
  mkdir -p "$work/musl-source/headers"
  cd "$work/musl-source"
  private_apt amd64 bookworm apt-get source --download-only python3.11
  tar --extract --strip-components 1 --file python3.11_*.orig.tar.?z
  cp /usr/include/{zlib,zconf}.h /usr/include/x86_64-linux-gnu/{ffi,ffitarget}.h headers
  ./configure --build=x86_64-linux-gnu --prefix="$work/musl" CC=musl-gcc OPT='-O1 -DNDEBUG' \
    --without-ensurepip --disable-test-modules --with-pkg-config=no
  # setup.py would take the headers of glibc, so the modules are listed.
  {
    echo '*static*'
    grep -E '^#(_asyncio|_bisect|_blake2|_contextvars|_csv|_datetime|_heapq|_json|_md5|_opcode|_pickle|_queue|_random) ' Modules/Setup
    grep -E '^#(_sha[0-9]+|_socket|_struct|_posixsubprocess|array|fcntl|math|mmap|resource|select|termios|unicodedata) ' Modules/Setup
    echo '_multiprocessing _multiprocessing/multiprocessing.c _multiprocessing/semaphore.c'
    echo _ctypes _ctypes/{_ctypes,callbacks,callproc,stgdict,cfield}.c -Iheaders /usr/lib/x86_64-linux-gnu/libffi_pic.a
    echo 'binascii binascii.c -UUSE_ZLIB_CRC32'
    echo 'zlib zlibmodule.c -Iheaders /usr/lib/x86_64-linux-gnu/libz.a'
  } | sed 's/^#//' > Modules/Setup.local
  make Makefile
  make --jobs 2 python pybuilddir.txt
  mkdir -p "$work"/musl/{bin,lib/python3.11/lib-dynload}
  rm -r Lib/test
  cp -r Lib/. "$(cat pybuilddir.txt)"/_sysconfigdata* "$work/musl/lib/python3.11"
  ./python -m compileall -q -x lib2to3 "$work/musl/lib/python3.11"
  cp python "$work/musl/bin/python3.11"
}
