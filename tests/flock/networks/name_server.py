"""A DNS server whose records and faults a test can change at any time."""

import socket
import struct
import threading

HEADER_SIZE = 12
AAAA = 28
RESPONSE, SERVFAIL, NXDOMAIN = 0x8180, 2, 3
NAME_OF_QUESTION, INTERNET, TTL = 0xC00C, 1, 5


class NameServer:
    """Answers queries for A and AAAA records on port 53 of the address."""

    def __init__(self, address):
        #: The IPv4 and IPv6 addresses of each name.
        self.records = {}
        #: Names that get SERVFAIL.
        self.failing = set()
        #: Names that get no response.
        self.unanswered = set()
        #: The name in each query so far.
        self.queries = []
        self._socket = socket.socket(type=socket.SOCK_DGRAM)
        self._socket.bind((address, 53))
        threading.Thread(target=self._serve, daemon=True).start()

    def _serve(self):
        while True:
            query, client = self._socket.recvfrom(512)
            name, kind, question = _read_question(query)
            self.queries.append(name)
            if name not in self.unanswered:
                code, answers = self._answers(name, kind)
                header = query[:2] + struct.pack("!5H", RESPONSE | code, 1, len(answers), 0, 0)
                self._socket.sendto(header + question + b"".join(answers), client)

    def _answers(self, name, kind):
        if name in self.failing:
            return SERVFAIL, []
        if name not in self.records:
            return NXDOMAIN, []
        family = socket.AF_INET6 if kind == AAAA else socket.AF_INET
        found = [socket.inet_pton(family, text) for text in self.records[name] if (":" in text) == (kind == AAAA)]
        return 0, [struct.pack("!HHHIH", NAME_OF_QUESTION, kind, INTERNET, TTL, len(data)) + data for data in found]


def _read_question(query):
    """The name, the record type, and the bytes of the whole question."""
    labels, end = [], HEADER_SIZE
    while size := query[end]:
        labels.append(query[end + 1 : end + 1 + size].decode())
        end += size + 1
    (kind,) = struct.unpack_from("!H", query, end + 1)
    return ".".join(labels), kind, query[HEADER_SIZE : end + 5]
