"""The unit files and manifests of ``examples/deployment`` and ``docs/operations/deployment.md`` are valid and consistent."""

# pytest: slow

from __future__ import annotations

import argparse
import re
import shlex
import shutil
import subprocess
import time
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest

from flocktime import Clock, Flock
from flocktime.cli.main import _parser
from tests.backends import needs_compiled_backend
from tests.campaigns.host_page.records import memory
from tests.docs.pages import blocks
from tests.interpreters import environment
from tests.repository import ROOT

PAGE = ROOT / "docs" / "operations/deployment.md"
BLOCKS = blocks(PAGE, PAGE.read_text(encoding="utf-8"))
EXAMPLES = ROOT / "examples" / "deployment"
KUBERNETES = "1.30"


def node_options(command: str) -> argparse.Namespace:
    """The options of a command that contains ``flocktime node``. Fails if the node would refuse them."""
    words = shlex.split(command)
    return _parser().parse_args(words[words.index("node") :])


def units() -> dict[str, str]:
    """The unit files by name, each with long lines joined."""
    return {file.name: file.read_text(encoding="utf-8").replace("\\\n", " ") for file in EXAMPLES.glob("*.service")}


def test_units(tmp_path: Path) -> None:
    """systemd accepts them, apart from the programs, which are not installed here."""
    systemd = shutil.which("systemd-analyze")
    if systemd is None:
        pytest.skip("systemd-analyze is not installed")
    for name, text in units().items():
        (tmp_path / name).write_text(re.sub(r"(?m)^ExecStart=\S+", "ExecStart=/bin/true", text), encoding="utf-8")
    done = subprocess.run(
        [systemd, "verify", "--man=no", *(str(tmp_path / name) for name in units())],
        env=environment(SYSTEMD_UNIT_PATH=f"{tmp_path}:"),
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )
    assert (done.returncode, done.stdout + done.stderr) == (0, "")


def test_units_share_a_page() -> None:
    """The service opens the page that the node publishes on, which is in the directory of the node's unit."""
    page = node_options(re.findall("ExecStart=(.*)", units()["flocktime.service"])[0]).page
    assert f"FLOCKTIME_PAGE={page}\n" in units()["orders.service"]
    assert f"StateDirectory={page.parent.name}\n" in units()["flocktime.service"]


def objects() -> list[Any]:
    """The objects for Kubernetes: two for embedded members, and then those for nodes."""
    yaml = pytest.importorskip("yaml")
    texts = [block.code for block in BLOCKS if block.language == "yaml"]
    texts += [file.read_text(encoding="utf-8") for file in sorted(EXAMPLES.glob("*.yaml"))]
    return [each for text in texts for each in yaml.safe_load_all(text)]


def manifests() -> dict[str, Any]:
    """The objects for nodes by kind."""
    return {each["kind"]: each for each in objects()[2:]}


def test_embedded_members_find_each_other() -> None:
    """The pods name a service that lists them before they are ready."""
    service, deployment = objects()[:2]
    pod = deployment["spec"]["template"]
    assert service["spec"]["selector"].items() <= pod["metadata"]["labels"].items()
    assert service["spec"]["publishNotReadyAddresses"] is True
    assert {"name": "FLOCKTIME_PEERS", "value": service["metadata"]["name"]} in pod["spec"]["containers"][0]["env"]


def test_manifests() -> None:
    """They follow the schema of Kubernetes, without unknown fields."""
    kubernetes = pytest.importorskip("kubernetes_validate")
    assert list(manifests()) == ["Service", "DaemonSet", "Deployment"]
    for each in objects():
        kubernetes.validate(each, KUBERNETES, strict=True)


def test_the_readiness_probe() -> None:
    """It asks the node's status address, and members find each other before they are ready."""
    (container,) = manifests()["DaemonSet"]["spec"]["template"]["spec"]["containers"]
    node = node_options(container["args"][0])
    program, *arguments = container["readinessProbe"]["exec"]["command"]
    probe = _parser().parse_args(arguments)
    assert (program, arguments[0], probe.address) == ("flocktime", "status", node.status)
    assert probe.max_distance is None  # with a limit, all members would fail together
    assert node.until_ready == "raise"
    assert manifests()["Service"]["spec"]["publishNotReadyAddresses"] is True


def test_pods_share_a_page() -> None:
    """The service mounts what the node mounts, is in its group, and opens the page that it publishes on."""
    publisher, service = (manifests()[kind]["spec"]["template"]["spec"] for kind in ("DaemonSet", "Deployment"))
    (node_container,), (container,) = publisher["containers"], service["containers"]
    options = node_options(node_container["args"][0])
    assert container["env"] == [{"name": "FLOCKTIME_PAGE", "value": str(options.page)}]
    assert options.key_env in {each["name"] for each in node_container["env"]}
    assert container["volumeMounts"] == node_container["volumeMounts"]
    assert service["volumes"] == publisher["volumes"]
    assert service["securityContext"]["supplementalGroups"] == [publisher["securityContext"]["runAsGroup"]]


def test_members_are_spread_over_machines() -> None:
    """The constraint counts all pods of the flock, whichever service they belong to."""
    service, deployment = objects()[:2]
    (constraint,) = deployment["spec"]["template"]["spec"]["topologySpreadConstraints"]
    assert constraint["labelSelector"]["matchLabels"] == service["spec"]["selector"]


@needs_compiled_backend
def test_a_pod_waits_for_the_node(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The init container creates no host page, and is not satisfied with a page that has no member, as after a reboot."""
    pod = manifests()["Deployment"]["spec"]["template"]["spec"]
    (waiter,), (container,) = pod["initContainers"], pod["containers"]
    assert waiter["volumeMounts"] == container["volumeMounts"]
    page, existed = tmp_path / "page", []
    with ExitStack() as stack:
        steps = [lambda: Clock.open(page), lambda: stack.enter_context(Flock("127.0.0.1:0", page=page, round=60))]

        def pause(_seconds: float) -> None:
            existed.append(page.exists())
            steps.pop(0)()

        with monkeypatch.context() as patch:
            patch.setattr(time, "sleep", pause)
            exec(waiter["args"][0].replace(container["env"][0]["value"], str(page)), {})
    memory(page).unlink()
    assert existed == [False, True]
