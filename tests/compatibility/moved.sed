# Private names that have moved since the last release. "./check upgrade" renames them in that release's tests, whose fixtures
# would otherwise fail and hide everything else. Remove these rules when you record a release.
s/setattr\(headers, "_refusals"/setattr("flocktime.integrations._shared.receiving._refusals"/
s/headers\._refusals = /__import__("flocktime").integrations._shared.receiving._refusals = /
s/[a-z.]*refusals, "_reported_s"/"flocktime._common.log._reported_s"/
s/_instrument( import |\.)(own_hosts|messages)/_shared\1\2/
s/\b_now_on_the_side\b/_now_automatic/
