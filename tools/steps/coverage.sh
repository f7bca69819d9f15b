# The step coverage. ./check sources this file, and provides its variables and helper functions.

# Lists the lines that no test reaches. There is no threshold. By default, it measures the sources and tables of stream windows.
# COVERED selects other files, and COVERING other tests. The sweeps are left out, so that each error branch needs a test of its own.
coverage() {
  all_installed
  install_kafka
  uv pip install --python "$home/venv" coverage
  local files=${COVERED:-'*/stream/kafka/*,*/stream/redis/*,*/stream/_table/*'} tests
  read -ra tests <<< "${COVERING:-tests/stream tests/tables tests/redis_streams tests/kafka}"
  local -x COVERAGE_FILE=$PWD/$home/coverage/data KAFKA_JARS=$PWD/$home/kafka
  rm -rf "$home/coverage"
  run_tests coverage "$bin/python" -P -m coverage run -m pytest "${tests[@]}" \
    --ignore-glob '*/sweep' --numprocesses 4 --dist loadfile
  "$bin/coverage" combine --quiet
  "$bin/coverage" report --include "$files" | tee "$home/coverage/report.txt"
  tail -n 1 "$home/coverage/report.txt" >> "$results/coverage.txt"
}
