# Private names that have moved since the last release. "./check upgrade" renames them in that release's tests, whose fixtures
# would otherwise fail and hide everything else. Remove these rules when you record a release.
# The Kafka reader uses its consumer through Member.
s/reader\._consumer\b/reader._member/
s/store_offsets=self\.store_offsets/store=lambda _, at, text, __: self.store_offsets([SimpleNamespace(offset=at, metadata=text)])/
s/reader\._assign\(None, \[group\]\)/reader._assign([0])/
/assert reader\._failure is None/d
