"""A process that serves requests is connected, or says that it is not."""

from __future__ import annotations

import re

import pytest

from tests.instrument.programs import run
from tests.instrument.unknown_framework import CONNECTED, SERVERS, warnings_of
from tests.interpreters import environment, run_python
from tests.repository import ROOT


@pytest.mark.parametrize("server", SERVERS)
def test_an_unknown_framework_causes_one_warning(server, tmp_path) -> None:
    """It names the line to add, also if the process happens to import a known framework."""
    (warning,) = warnings_of(server, tmp_path)
    assert "FlocktimeMiddleware(app, flocktime.instrument(), private_only=True)" in warning


@pytest.mark.parametrize("server", ["gunicorn", "gunicorn_asgi", "uvicorn"])
@pytest.mark.parametrize("addition", CONNECTED.values(), ids=CONNECTED)
def test_a_connected_process_is_silent(server, addition, tmp_path) -> None:
    """An explicit integration merges the timestamps."""
    assert warnings_of(server, tmp_path, addition) == []


@pytest.mark.parametrize("server", ["gunicorn", "gunicorn_asgi", "uvicorn", "werkzeug"])
def test_health_checks_are_silent(server, tmp_path) -> None:
    """A request without a valid timestamp loses no order."""
    assert warnings_of(server, tmp_path, headers=["Accept: */*", "Flocktime: soon", "Accept: */*"]) == []


def test_an_unused_application_hides_nothing(tmp_path) -> None:
    """A timestamp that never reaches the connected framework is lost too."""
    assert len(warnings_of("uvicorn", tmp_path, "behind = flask.Flask('shop')")) == 1


def test_a_metrics_port_is_no_service() -> None:
    """A batch job with Prometheus's exporter has nothing to connect."""
    assert not run("""
        import flocktime, prometheus_client, urllib.request
        flocktime.instrument()
        server, _ = prometheus_client.start_http_server(0, "127.0.0.1")
        for _ in range(3):
            urllib.request.urlopen(f"http://127.0.0.1:{server.server_port}").read()
    """)


@pytest.mark.parametrize(("sender", "warnings"), [("flocktime.instrument()", 0), ("flocktime.Clock(epoch=1)", 1)])
def test_a_quiet_server_of_the_standard_library(sender, warnings) -> None:
    """Without access lines, it warns as soon as it misses the timestamp of another clock."""
    log = run(f"""
        import flocktime, threading, requests, wsgiref.simple_server as simple
        flocktime.instrument()
        simple.WSGIRequestHandler.log_message = lambda *_: None
        server = simple.make_server("127.0.0.1", 0, simple.demo_app)
        threading.Thread(target=server.handle_request).start()
        requests.get("http://127.0.0.1:%d" % server.server_port, headers=dict(flocktime={sender}.now().to_hex()))
    """)
    assert log.count("does not know its framework") == warnings


def test_the_recipe_for_applications_that_cannot_be_edited(tmp_path) -> None:
    """The guide's ``sitecustomize.py`` also reaches a subprocess."""
    guide = (ROOT / "docs/guide/instrument.md").read_text()
    (tmp_path / "sitecustomize.py").write_text(re.search(r"(?s)(# \S*sitecustomize.py\n.*?)```", guide)[1])
    child = "import logging; logging.warning('low on paper')"
    command = ["-c", f"import subprocess, sys; subprocess.run([sys.executable, '-c', {child!r}])"]
    done = run_python(*command, check=False, env=environment() | {"PYTHONPATH": str(tmp_path)})
    assert re.fullmatch(r"00000_\S+ WARNING:root:low on paper\n", done.stderr)
