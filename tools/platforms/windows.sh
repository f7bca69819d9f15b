# Windows, built with MinGW and run under Wine. Sourced by run.sh.

windows_python=$work/windows-python

windows() {
  say 'Windows: build'
  build_standard_library x86_64-pc-windows-gnu
  build_wheel x86_64-pc-windows-gnu --release
  install_windows_python
  # The tests of Table take some of their results from the module for Kafka.
  install_wheel x86_64-pc-windows-gnu x86_64-pc-windows-msvc "$work/windows/Lib/site-packages" confluent-kafka tzdata
  try_python Windows "$windows_python" tests/tables
}

install_windows_python() {
  [ ! -x "$windows_python" ] || return 0
  from_conda windows --platform win-64 "python=$python_version" python-gil
  # This module calls a function that Wine 8 lacks. Without the module, `platform` asks Windows in other ways.
  rm --force "$work/windows/DLLs/_wmi.pyd"
  local variables=("WINEPREFIX=$work/wine" WINEDEBUG=-all 'WINEDLLOVERRIDES=mscoree,mshtml=;winemenubuilder.exe=d')
  env "${variables[@]}" wineboot --init
  x86_64-w64-mingw32-gcc -shared tools/platforms/bcryptprimitives.c -ladvapi32 \
    -o "$work/wine/drive_c/windows/system32/bcryptprimitives.dll"
  # Python under Wine cannot use a file of Unix as a standard stream, so all three are pipes.
  cat > "$windows_python" << SCRIPT
#!/bin/bash
set -o pipefail
if [ ! -p /dev/stdin ]; then exec < <(true); fi
env ${variables[*]@Q} wine '$work/windows/python.exe' "\$@" 2> >(cat >&2) | cat
SCRIPT
  chmod +x "$windows_python"
}
