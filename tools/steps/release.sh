# The steps that only a release needs. ./check sources this file, and provides its variables and helper functions.

figures() {
  say 'figures: the published benchmarks are of this version'
  "$PYTHON" -m tools.release.check_figures | tee "$results/figures.txt"
}

# The tests of commands and integrations on the pure-Python wheel.
pure_commands() {
  pure_installed
  run_pytest pure-commands "$home/pure/bin/python" --numprocesses 4 --dist loadfile tests/integrations tests/cli \
    --ignore tests/integrations/test_order_recipes.py
  run_pytest pure-grpc "$home/pure/bin/python" tests/integrations/test_grpc.py
}

# Pauses a thread before every line that threads share, on both backends.
all_thread_switches() {
  all_installed
  run_pytest all_thread_switches "$bin/python" tests/thread_switches --campaign --numprocesses 2
}

# Fails the requests to Redis, PostgreSQL and Kafka in turn.
all_requests() {
  all_installed
  run_pytest all_requests-redis "$bin/python" tests/redis_streams/sweep tests/tables/test_shared_transactions.py \
    --campaign --numprocesses 4
  install_kafka
  KAFKA_JARS=$PWD/$home/kafka run_pytest all_requests-kafka "$bin/python" tests/kafka/sweep --campaign
}

# Fails each system call of host pages and flocks in turn. This needs root and strace.
all_system_calls() {
  all_installed
  run_pytest all_system_calls "$bin/python" tests/system_calls --campaign --capture=no
}

# Fuzzes each parser. With the default of 90 s for each target, two cores need less than 20 minutes.
fuzz() {
  all_installed
  uv pip install --python "$home/venv" atheris coverage
  say 'fuzz: the parsers, with feedback from coverage'
  "$bin/python" -m tests.fuzz ${fuzz_arguments[@]+"${fuzz_arguments[@]}"} | tee "$results/fuzz.txt"
}
