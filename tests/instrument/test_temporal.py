"""Temporal's sandbox imports a workflow's file again for each run. The worker keeps one flocktime and one clock."""

from __future__ import annotations

from importlib.util import find_spec

import pytest

from tests.instrument.programs import run

pytestmark = pytest.mark.skipif(not find_spec("temporalio"), reason="temporalio is not installed")

WORKFLOW = """
import logging
from temporalio import workflow
{imports}

logging.warning("loaded")

@workflow.defn
class Order:
    @workflow.run
    async def run(self) -> None:
        pass
"""
IMPORTS = {
    "instrument": "import flocktime\nflocktime.instrument(prefix=True)",
    "submodule": "from flocktime.integrations.headers import inject",
    "passed through": "with workflow.unsafe.imports_passed_through():\n    import flocktime\nflocktime.instrument()",
}


@pytest.mark.parametrize("imports", IMPORTS.values(), ids=IMPORTS)
def test_sandboxes_share_the_clock_of_the_worker(imports, tmp_path):
    """Lines in and after a sandbox sort after their cause, and no copy of flocktime leaves its import hooks behind."""
    (tmp_path / "orders.py").write_text(WORKFLOW.format(imports=imports))
    program = """
        import asyncio, logging.handlers, sys
        from temporalio import workflow
        from temporalio.worker.workflow_sandbox import SandboxedWorkflowRunner
        import flocktime
        from tests.instrument.clocks import SKEW_US, standing

        clock = flocktime.instrument(standing())
        from orders import Order

        async def load():
            # A worker does this for each workflow. It needs no Temporal server.
            SandboxedWorkflowRunner().prepare_workflow(workflow._Definition.must_from_class(Order))

        finders = list(sys.meta_path)
        handler = logging.handlers.BufferingHandler(100)
        logging.root.addHandler(handler)
        sent = standing(SKEW_US).now()
        clock.update(sent)
        asyncio.run(load())
        asyncio.run(load())
        logging.warning("reserved")

        assert [record.msg for record in handler.buffer] == ["loaded", "loaded", "reserved"]
        for record in handler.buffer:
            assert record.flocktime.node == clock.node
            assert record.flocktime > sent
        assert sys.meta_path == finders
    """
    run(program, cwd=tmp_path)


def test_a_fresh_import_outside_a_sandbox():
    """A program that removes flocktime from ``sys.modules`` gets a new package, which chooses its backend again."""
    run("""
        import os, sys, temporalio.workflow
        import flocktime as first

        first.instrument()
        for name in list(sys.modules):
            if name.partition(".")[0] == "flocktime":
                del sys.modules[name]
        os.environ["FLOCKTIME_PURE"] = "1"
        import flocktime as second

        assert second is not first
        assert second.BACKEND == "pure"
        assert isinstance(second.Clock().now(), second.Timestamp)
    """)
