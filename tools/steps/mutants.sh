# The step mutants. ./check sources this file, and provides its variables and helper functions.

mutants() {
  all_installed
  say 'mutants: the event buffer, causal order and stream windows, broken in one place at a time'
  "$PYTHON" tools/mutants/mutants.py | tee "$home/log"
  echo "of the event buffer: $(tail -n 1 "$home/log")" > "$results/mutants.txt"
  "$bin/python" tools/mutants/python_mutants.py | tee "$home/log"
  echo "of causal order and stream windows: $(tail -n 1 "$home/log")" >> "$results/mutants.txt"
}
