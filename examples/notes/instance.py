"""One instance of a service for notes: ``python instance.py DATABASE CLOCK_ERROR_S``. It prints its address."""

import json
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.request import ProxyHandler, build_opener

from sqlalchemy import create_engine, select, update
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column

from flocktime import Clock
from flocktime.integrations.replication.sqlalchemy import Replicated, apply, changes, cursor
from flocktime.testing import SkewedSource


class Base(DeclarativeBase):
    pass


class Note(Replicated, Base):
    __tablename__ = "notes"
    sync_clock = Clock(
        source=SkewedSource(float(sys.argv[2]))
    )  # a wrong clock for the demo; omit this line in real life

    title: Mapped[str] = mapped_column(primary_key=True)
    text: Mapped[str]


engine = create_engine(f"sqlite:///{sys.argv[1]}")
Base.metadata.create_all(engine)


def pull(session: Session, name: str, url: str) -> None:
    """Fetch and apply the changes of another instance. In real life, a background job does this every second."""
    while True:
        with build_opener(ProxyHandler({})).open(f"{url}/changes/{cursor(session, Note, name)}") as response:
            batch = json.load(response)
        apply(session, Note, batch, source=name)
        session.commit()
        if not batch["more"]:
            return


def handle(session: Session, method: str, path: list[str], body: str) -> object:
    """The answer to a request."""
    match method, path:
        case "GET", ["changes", since]:
            return changes(session, Note, int(since))
        case "POST", ["pull", name]:
            pull(session, name, url=body)
        case "PUT", ["notes", title]:
            session.merge(Note(title=title, text=body, deleted=False))
        case "DELETE", ["notes", title]:
            session.execute(update(Note).where(Note.title == title).values(deleted=True, text=""))
    session.commit()
    return {note.title: note.text for note in session.scalars(select(Note).where(~Note.deleted).order_by(Note.title))}


class Handler(BaseHTTPRequestHandler):
    def answer(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        with Session(engine) as session:
            result = handle(session, self.command, self.path.split("/")[1:], body)
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps(result).encode())

    do_GET = do_POST = do_PUT = do_DELETE = answer  # noqa: N815

    def log_request(self, *_: object) -> None:
        """Keep the output short."""


server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
print(f"http://127.0.0.1:{server.server_port}", flush=True)
server.serve_forever()
