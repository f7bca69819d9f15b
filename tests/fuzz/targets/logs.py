"""``merge`` reads any log without a traceback, and both backends print the same.

The first byte of an input selects the options and the size of a block. The rest is the log.
"""

from flocktime import Timestamp, _core, _pure
from flocktime._logs import files, keys, sorting, stamps
from flocktime._pure import log_places  # noqa: F401  # During a run, the fuzzer's note on this import would count as output.
from flocktime.cli.merge import command
from tests.fuzz.targets import _commands
from tests.logs.samples import LAYOUTS, TRACEBACK, at_s, ordinary

PARSERS = ["_logs/*.py", "_pure/log_*.py"]
MAX_LENGTH = 3_000
IS_JSON = True

OPTIONS = [
    (),
    ("--timezone", "Europe/Berlin"),
    ("--since", "2020-01-01T00:00:00Z"),
    ("--grep", "e"),
    ("--time-format", "%Y-%m-%d %H:%M:%S%z"),
    ("--since", "14:00", "--timezone", "Asia/Tokyo"),
]
#: With this bit, a short log has several blocks, so that later blocks use what ``merge`` has learnt from the first.
SMALL_BLOCKS = 0x80
USUAL_BLOCK_BYTES = files.BLOCK_BYTES

WITH_TIMESTAMPS = [
    "{} INFO a",
    "INFO [{}] a",
    "worker done ({})",
    "level=info flocktime={} a=b",
    '{{"flocktime": "{}", "msg": "a"}}',
    '{{"log": "{} a\\n", "stream": "stderr", "time": "2026-01-01T00:00:00Z"}}',
    '{{"MESSAGE": "{} a", "__REALTIME_TIMESTAMP": "1795399074123456"}}',
    "2026-01-01T00:00:00.000000000Z stdout P {} a",
    "web-1  | {} a",
    "[pod/web-1/app] {} a",
]
OTHER_LOGS = [
    'time,message\n2026-01-01T00:00:02Z,"a\nb"\n2026-01-01T00:00:01Z,c',
    '[{"ts": 1795399074.5, "m": "a"},\n{"ts": 1795399073, "m": "b"}]',
    '{"events": [\n  {"timestamp": 1795399074123, "message": "a", "logStreamName": "web"}\n]}',
    '{"time": 1795399074123, "m": 1}\n{"time": 1795399073123}',
    "I0102 15:04:05.000000 1 a.go:1] x",
    "01/02/2026 10:00:00 a\n13/02/2026 10:00:00 b",
    "2026-01-01 00:00:00+0100 a",
]


def seeds():
    logs = [[ordinary(layout, 10), *TRACEBACK, ordinary(layout, 5)] for layout in LAYOUTS]
    for layout in WITH_TIMESTAMPS:
        for form in (str, Timestamp.to_hex):
            logs.append([layout.format(form(at_s(second))) for second in (2, 1, 3, 5, 4)])
    logs += [[text] for text in OTHER_LOGS]
    for number, lines in enumerate(logs):
        for blocks in (0, SMALL_BLOCKS):
            yield bytes([number | blocks]) + "\n".join(lines).encode() + b"\n"


def merged(backend, options):
    stamps.keys_in_place = backend.keys_in_place
    keys.keyed_lines = backend.keyed_lines
    sorting.sort_keyed = backend.sort_keyed
    command.without_keys = backend.without_keys
    return _commands.run("merge", *options)


def check(data):
    if not data:
        return
    options = OPTIONS[data[0] % len(OPTIONS)]
    files.BLOCK_BYTES = 200 if data[0] & SMALL_BLOCKS else USUAL_BLOCK_BYTES
    _commands.write(data[1:])
    compiled, pure = merged(_core, options), merged(_pure, options)
    assert compiled.code in (0, 1, 2)
    assert compiled == pure, (compiled, pure)
