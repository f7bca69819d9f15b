"""The seeds of the Rust targets, with a function for each target. The modules of ``rust/fuzz`` describe their inputs."""

import base64
import gzip
import json
import struct

from tests.replay.otlp import START, TRACE, otlp
from tests.repository import ROOT

PREVIOUS = ROOT / "tests" / "compatibility" / "previous"
SAMPLES = ROOT / "tests" / "compatibility" / "stored"
RELEASE = SAMPLES / "0.12.0"

# The actions of the target ``packets``.
SEND, SIGN_AND_SEND, SEND_HEADER, OVERWRITE, FLIP, SET_FAULTY, EXCHANGE_HEADERS, MOVE_OS_CLOCKS, ORDER_STEP, RUN = (
    range(10)
)


def event(action, argument, data=b""):
    return bytes([action, argument, len(data)]) + data


def packets():
    samples = [bytes.fromhex(line) for line in (PREVIOUS / "packets.txt").read_text().split()]
    wait = event(RUN, 15)
    scripts = [event(EXCHANGE_HEADERS, 1) * 4 + event(RUN, 1) + event(EXCHANGE_HEADERS, 0) * 4]
    for packet in samples[::3]:
        header = base64.urlsafe_b64encode(packet).rstrip(b"=")
        scripts.append(event(SEND, 1, packet) + event(SIGN_AND_SEND, 1, packet) + event(SEND_HEADER, 0, header))
    for seconds in 100, 256 - 100:
        scripts.append(event(MOVE_OS_CLOCKS, seconds) + wait + event(ORDER_STEP, 0) + wait * 4)
    # Each field is changed by one member, and by a majority.
    for faulty in 0b0010, 0b1110:
        for offset in range(8, 168, 8):
            change = event(OVERWRITE, offset, samples[2][offset : offset + 8])
            scripts.append(event(SET_FAULTY, faulty) + change + event(FLIP, offset + 7, b"\1") + event(RUN, 5))
    for script in scripts:
        for flock in range(4):
            yield bytes([flock]) + script


def host_page():
    for file in sorted(SAMPLES.glob("*/page.gz")):
        page = gzip.decompress(file.read_bytes())
        fields = b"".join(page[start : start + 96] for start in (0, 4096, 8192))
        yield b"\0" + fields
        yield b"\0" + fields + struct.pack("Q", 2) + bytes(544)  # with shared memory


def log_lines():
    for file in sorted(SAMPLES.glob("*/formats/log_lines/*")):
        yield file.read_bytes()
    merged = (SAMPLES / "pre-release-3" / "merged.jsonl").read_text().splitlines()
    yield "\n".join(f'{{"fields": {line}}}' for line in merged).encode()
    texts = [json.loads(line)["timestamp"] for line in reversed(merged)]
    for timestamp in [*texts, (RELEASE / "page.last").read_text().strip()]:
        lines = [f"INFO {texts[0]} paid", f"12:00:01 paid [{timestamp}]", "Traceback:", f"[{timestamp}] reserved"]
        yield "\n".join(lines).encode()


def trace_lines():
    request, answer, sent, received = (f"{number:016x}" for number in range(1, 5))
    calls = [
        ("shop", request, "", "CLIENT", "GET /stock", START, 900, None),
        ("stock", answer, request, "SERVER", "GET /stock", START + 100, 500, START + 200),
        ("stock", sent, answer, "PRODUCER", "orders publish", START + 300, 50, None),
        ("shipping", received, sent, "CONSUMER", "orders process", START + 250, 50, None),
    ]
    for count in range(1, 5):
        yield json.dumps(otlp(calls[:count])).encode()
    yield "\n".join(json.dumps(otlp([call])) for call in calls).encode()
    additions = [
        {"attributes": [{"key": "http.url", "value": {"stringValue": "http://stock/shelf?row=1"}}]},
        {"attributes": [{"key": "flocktime.moved_by_ns", "value": {"intValue": "-5000"}}]},
        {"links": [{"traceId": TRACE, "spanId": answer}], "status": {"code": 2}},
    ]
    for addition in additions:
        for chosen in calls[:2], calls[1:]:
            line = otlp(chosen)
            for group in line["resourceSpans"]:
                group["scopeSpans"][0]["spans"][0] |= addition
            yield json.dumps(line, separators=(",", ":")).encode()
