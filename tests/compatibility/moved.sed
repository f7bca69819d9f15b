# Private names that have moved since the last release. "./check upgrade" renames them in that release's tests, whose fixtures
# would otherwise fail and hide everything else. Remove these rules when you record a release.

# The timing loops of "flocktime bench" are now statements. A helper imports the former loops, but no quick test calls them.
/^from flocktime.cli.bench.timer import \($/,/^\)$/s/^    (call|call_with|equal|less|nothing|push_and_pop),$/    loop_of as \1,/
