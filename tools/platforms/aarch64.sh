# Linux on ARM: single processes under qemu-user, and host pages on a real kernel under qemu-system. Sourced by run.sh.
# flocktime uses no CPU counter on ARM, so these steps also test clocks, flocks and host pages without it.

aarch64_root=$work/aarch64
aarch64_python=$aarch64_root/usr/bin/python

aarch64() {
  say 'aarch64: build'
  build_wheel aarch64-unknown-linux-gnu --release --zig --compatibility manylinux2014
  install_aarch64_python
  install_wheel aarch64-unknown-linux-gnu aarch64-manylinux2014 "$aarch64_root/usr/lib/python3/dist-packages"
  # qemu-user 7 crashes if a process with threads forks, and the child starts a thread. The real kernel runs these tests.
  try_python aarch64 "$aarch64_python" --deselect tests/flock/processes/test_flock_children.py::test_a_flock_in_a_forked_child \
    --deselect 'tests/flock/processes/test_flock_workers.py::test_the_log_may_use_the_same_clock[buffer]'
}

install_aarch64_python() {
  [ ! -x "$aarch64_python" ] || return 0
  private_apt arm64 trixie apt-get install --yes --download-only --no-install-recommends \
    base-files busybox-static coreutils libgcc-s1 libstdc++6 "python$python_version"
  local package
  for package in "$work"/apt/arm64-trixie/archives/*.deb; do dpkg-deb --extract "$package" "$aarch64_root"; done
  python -m compileall -q "$aarch64_root/usr/lib/python$python_version"
  # -0 makes this script sys.executable, so that child processes need no binfmt handler. The Cortex-A53 has no newer instructions.
  cat > "$aarch64_python" << SCRIPT
#!/bin/sh
exec qemu-aarch64 -cpu cortex-a53 -L '$aarch64_root' -0 '$aarch64_python' '$aarch64_python$python_version' "\$@"
SCRIPT
  chmod +x "$aarch64_python"
}

# qemu-user has no robust futexes, so host pages need a kernel. Debian 13 has one with pages of 16 KiB. Needs the step aarch64.
aarch64_kernel() {
  say 'aarch64: host pages on a kernel with pages of 16 KiB'
  local kernel=$work/kernel root=$work/kernel/root
  if [ ! -d "$kernel/boot" ]; then
    mkdir -p "$kernel"
    local package
    package=$(private_apt arm64 trixie apt-cache depends linux-image-arm64-16k | awk '/Depends/ {print $2}')
    (cd "$kernel" && private_apt arm64 trixie apt-get download "$package" && dpkg-deb --fsys-tarfile ./*.deb | tar x ./boot)
  fi
  rm -rf "$root"
  cp --archive --link "$aarch64_root" "$root"
  rm -r "$root/usr/share"
  ln --symbolic --force "python$python_version" "$root/usr/bin/python"
  mkdir -p "$root"/{dev,proc,sys,tmp,flocktime}
  cp -r docs tests tools README.md pyproject.toml "$root/flocktime"
  echo '127.0.0.1 localhost' > "$root/etc/hosts"
  echo 'root:x:0:0::/tmp:/bin/sh' > "$root/etc/passwd"
  cp tools/platforms/init "$root"
  (cd "$root" && find . | cpio --create --format newc --quiet) > "$kernel/initrd"
  timeout 30m qemu-system-aarch64 -M virt -cpu neoverse-n1 -smp 2 -m 2048 -nographic -nic none -no-reboot \
    -kernel "$kernel"/boot/vmlinuz* -initrd "$kernel/initrd" < /dev/null \
    -append 'console=ttyAMA0 quiet panic=-1 nosoftlockup rcupdate.rcu_cpu_stall_suppress=1 cryptomgr.notests' |
    tee "$work/kernel.log"
  # The exit code is that of QEMU, so the machine says its result.
  report 'aarch64 kernel' "$(grep -E '[0-9]+ passed' "$work/kernel.log")"
  report 'aarch64 kernel' "$(grep '^passed with pages of 16384 bytes' "$work/kernel.log")"
}
