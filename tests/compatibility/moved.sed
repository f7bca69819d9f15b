# Private names that have moved since the last release. "./check upgrade" renames them in that release's tests, whose fixtures
# would otherwise fail and hide everything else. Remove these rules when you record a release.
# A rule may only replace one dotted name with another. A test that needs more belongs in accepted_tests.txt.
s/cli\.merge\.time_range/cli._shared.time_range/
