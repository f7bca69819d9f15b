# Private names that have moved since the last release. "./check upgrade" renames them in that release's tests, whose fixtures
# would otherwise fail and hide everything else. Remove these rules when you record a release.

# The parity tests copy the members of EventBuffer, and the descriptor of a new private slot cannot be copied.
/vars\(EventBuffer\)/s/name != "__new__"/name not in ("__new__", *EventBuffer.__slots__)/
