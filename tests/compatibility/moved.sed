# Private names that have moved since the last release. "./check upgrade" renames them in that release's tests, whose fixtures
# would otherwise fail and hide everything else. Remove these rules when you record a release.
s/(table|frozen)\._database\b/\1._store.database/g
# A thread that waits in compiled code calls _begin_wait instead of _watch.
s/^    def wait_for_waiters\(/    def _begin_wait(self):\n        self.waiting.release()\n\n&/
