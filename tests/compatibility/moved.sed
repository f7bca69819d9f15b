# Private names that have moved since the last release. "./check upgrade" renames them in that release's tests, whose fixtures
# would otherwise fail and hide everything else. Remove these rules when you record a release.
# Each database has its own module.
s/_table\.databases import FROZEN_S/_table.postgresql import FROZEN_S/
s/_table\.databases\.(READERS_S|WAIT_S)/_table.sqlite.\1/
# Pending.in_bulk has its own upsert.
s/statements import UPSERT$/statements import UPSERT_IF_CHANGED as UPSERT/
# The Kafka reader uses its consumer through Member.
s/reader\._consumer\b/reader._member/
s/store_offsets=self\.store_offsets/store=lambda _, at, text, __: self.store_offsets([SimpleNamespace(offset=at, metadata=text)])/
s/reader\._assign\(None, \[group\]\)/reader._assign([0])/
/assert reader\._failure is None/d
# The public Partition is a view of a PartitionRun, which a Plan builds from a Start.
s/kafka\._(partition|output) import Checkpoint/kafka._output import CommitPoint as Checkpoint/
s/kafka\._commits import Commit$/kafka._commits import OffsetMetadata as Commit/
s/kafka\._resuming import Resumer/kafka._group import Group as KafkaGroup\nfrom flocktime.stream.kafka._plan import Plan/
/kafka\._sessions import SessionPartition/d
s/kafka\._reader import Reader, _Work/kafka._reader import Reader\nfrom flocktime.stream.kafka._plan import Plan\nfrom flocktime.stream.kafka._work import Work/
s/"kafka\._partition", "kafka\._reader"/"kafka._run", "kafka._idle", "kafka._work"/
s/kafka\._partition\.BATCH/kafka._run.BATCH/
s/\._commit\(/._windows.metadata(/
s/\b(partition)\._(pass_to|is_progress)\(/\1._windows.\2(/
s/one\._silent\(/one._windows.early_panes(/
s/one\._early\./one._windows._idle._emitted./
s/one\._identify\(0, (.*)\)$/one._windows._limits = one._windows.feed._limits = \1/
s/^    return Resumer\(topic, consumer, .*/    plan, group = Plan(query, json.loads, lambda message: message.value(), Limits.parse(limits)), KafkaGroup("g", topic, consumer)\n    view = Partition.__new__(Partition)\n    view._take_over(plan.run(0, plan.resumer(group).starts([0], group.committed([0]))[0]))\n    return view/
s/^        resumer = Resumer\(self, self, .*/        plan = Plan(partition(self.query)._windows.feed.engine.query, lambda value: value, None, Limits.parse(limits))/
s/^        member = resumer\.partitions\(\[0\]\)\[0\]/        member, group = partition(self.query), KafkaGroup("group", self, self)\n        member._take_over(plan.run(0, plan.resumer(group).starts([0], group.committed([0]))[0]))/
s/Resumer\(topic, consumer, "g", 0, reader\._new_partition.*/reader._plan.resumer(KafkaGroup("g", topic, consumer))/
s/Reader\(query, \{\}, "topic", None, (.*), limits=Limits\(\)\)/Reader(Plan(query, dict, None, Limits()), {}, "topic", \1)/
s/_Work\(0, Partition\(query, dict\)/Work(Partition(query, dict)._windows/
s/partition = work\.partition/partition = work.run/
s/work\.outbox \+= partition\.silent\(/work.outbox += partition.early_panes(/
# The private module _core has a further name.
s/\*\("FlockMember", "FlockSource", "simulate"\),/&"IS_DEBUG_BUILD",/
