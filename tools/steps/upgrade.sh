# The step upgrade. ./check sources this file, and provides its variables and helper functions.

# The quick tests of the last release, taken from git, against the current wheel. CONTRIBUTING.md says how to read the failures.
upgrade() {
  installed
  local release tree=$home/upgrade
  release=$(printf '%s\n' tests/compatibility/[0-9]*/commit.txt | sort --version-sort | tail -n 1 | xargs cat)
  git cat-file -e "$release" 2> /dev/null || fail "this copy lacks the commit $release. Use a git clone with the whole history."
  rm -rf "$tree"
  mkdir "$tree"
  git archive "$release" | tar -x -C "$tree"
  find "$tree/tests" -name '*.py' -exec sed -E -i -f tests/compatibility/moved.sed {} +
  # These tests check the release's own repository, or repeat the current tests/compatibility.
  local ignored=(--ignore=tests/{compatibility,docs,test_architecture.py,test_checks.py}) accepted failed=0
  local file
  for file in $(unchanged_core_tests "$release"); do ignored+=("--ignore=$file"); done
  mapfile -t accepted < <(sed -n 's/^tests/--deselect=&/p' tests/compatibility/accepted_tests.txt)
  local pytest=(env -C "$tree" "$bin/python" -P -m pytest "${accepted[@]}")
  run_tests "upgrade-$release" "${pytest[@]}" tests --only quick "${ignored[@]}" --numprocesses 2 --dist loadfile || failed=$?
  run_tests "upgrade-$release-instrument" "${pytest[@]}" tests/instrument/test_{call,http}.py -k 'not explicit' || failed=$?
  [ "$failed" = 0 ] || fail "tests of release $release fail with this wheel. See 'Check an upgrade' in CONTRIBUTING.md."
}

# The test files of the release $1 that the step quick_optimised runs too: neither they nor a helper in their folder has changed.
# A new marker for a slow test is no change, because the step slow_python runs that test.
unchanged_core_tests() {
  local folder file
  for folder in tests/{parity,property,unit}; do
    git diff --quiet "$1" -- "$folder" ":!$folder/test_*" || continue
    for file in "$folder"/test_*.py; do
      if git diff --quiet --ignore-matching-lines='^ *@pytest\.mark\.slow$' "$1" -- "$file"; then echo "$file"; fi
    done
  done
}
