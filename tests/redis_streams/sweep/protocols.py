"""The wire formats of Redis and PostgreSQL, as far as a relay needs them. A reader returns ``b""`` at the end of a connection."""

#: The type of a simple query in PostgreSQL's protocol.
QUERY = b"Q"
_READY_FOR_QUERY = b"Z"
_TERMINATE = b"X"
#: The startup message has no type. It begins with its length, whose first byte is zero.
_STARTUP = b"\0"


def read_redis(file):
    """Read a request or a reply, in RESP2 or RESP3."""
    line = file.readline()
    kind = line[:1]
    if kind in (b"$", b"=") and int(line[1:]) >= 0:  # A string follows.
        return line + file.read(int(line[1:]) + len(b"\r\n"))
    if kind in (b"*", b"%"):
        items = int(line[1:])
        if kind == b"%":  # Each item of a map is a key and a value.
            items *= 2
        return line + b"".join(read_redis(file) for _ in range(items))
    return line


def read_postgres(file):
    """Read a request, or all messages of a reply."""
    messages = b""
    while (kind := file.read(1)) not in (b"", _TERMINATE):
        length = file.read(3 if kind == _STARTUP else 4)
        messages += kind + length + file.read(int.from_bytes(length) - 4)
        if kind in (_STARTUP, QUERY, _READY_FOR_QUERY):
            break
    return messages


def is_handshake(request):
    """Whether a request only sets up a connection. The number of such requests depends on the driver's version."""
    return not request.startswith(QUERY) and b"\r\nEVAL\r\n" not in request


def redis_error(code):
    if code == "READONLY":  # The word "replica" makes flocktime close the connection.
        return b"-READONLY this server is a replica\r\n"
    return f"-{code} a temporary error\r\n".encode()


def fatal_postgres_error(sqlstate):
    return _postgres_message(b"E", f"SFATAL\0VFATAL\0C{sqlstate}\0Ma temporary error\0")


def failing_query(sqlstate):
    """A query for which the server itself raises an error, and so aborts the transaction."""
    return _postgres_message(QUERY, f"DO $$ BEGIN RAISE SQLSTATE '{sqlstate}'; END $$")


def _postgres_message(kind, text):
    body = text.encode() + b"\0"
    return kind + (4 + len(body)).to_bytes(4) + body
