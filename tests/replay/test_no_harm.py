"""``deskew`` corrects machines, says what it has not decided, and puts no pair of processes out of order."""

# pytest: slow

from __future__ import annotations

from collections import Counter
from random import Random
from typing import TYPE_CHECKING

import pytest

from flocktime.replay import find_correction, read_log, replay
from tests.reach import sometimes
from tests.replay.scenes import CLIENT, CONSUMER, PRODUCER, SERVER, Process, Scene

if TYPE_CHECKING:
    from pathlib import Path


def shop(scene: Scene, processes: dict[str, list[Process]], traces: int) -> Scene:
    """Each request goes to one replica of each service."""
    for number in range(traces):
        at = number * 100 + scene.random.random()
        gateway, cart, orders, pay, stock = (scene.random.choice(processes[name]) for name in SERVICES)
        request = scene.span(gateway, None, SERVER, at, at + 40)
        scene.call(gateway, cart, request, at + 1)
        ordered = scene.call(gateway, orders, request, at + 12, work_ms=20)
        scene.call(orders, pay, ordered, at + 15)
        scene.call(orders, stock, ordered, at + 22)
    return scene


SERVICES = ("gateway", "cart", "orders", "pay", "stock")


def with_offsets(**ahead_ms: float) -> dict[str, list[Process]]:
    return {name: [Process(name, ahead_ms.get(name, 0))] for name in SERVICES}


def out_of_order(scene: Scene, errors_ms: list[float]) -> Counter[tuple[str, str]]:
    """For each pair of services, the servers that are not within their client if the spans have these errors."""
    times = {}
    for (process, span), error_ms in zip(scene.rows, errors_ms, strict=True):
        by_ns = round((error_ms - process.ahead_ms) * 1000) * 1000
        times[span["spanId"]] = (
            process.service,
            int(span["startTimeUnixNano"]) + by_ns,
            int(span["endTimeUnixNano"]) + by_ns,
        )
    found = Counter[tuple[str, str]]()
    for _, span in scene.rows:
        if span["kind"] == SERVER and span["parentSpanId"]:
            (client, asked, answered), (server, start, end) = times[span["parentSpanId"]], times[span["spanId"]]
            found[client, server] += start < asked or end > answered
    return found


def test_no_pair_gets_worse(tmp_path: Path, rng: Random, campaign: bool) -> None:
    """That holds for offsets near the tolerance, with any reference. The report has the true counts, and the whole improves."""
    for _ in range(300 if campaign else 15):
        seed = rng.getrandbits(32)
        draw = Random(seed)
        ahead_ms = draw.choice([-1, 1]) * draw.choice([1, 1.4, 2, 3, 5, 40])
        offsets = dict.fromkeys(draw.sample(SERVICES, draw.choice([1, 2, 3])), ahead_ms)
        scene = shop(Scene(seed), with_offsets(**offsets), draw.choice([1, 20, 60]))
        correction, errors_ms = scene.corrected(tmp_path, draw.choice([None, *SERVICES]))
        before, after = (
            out_of_order(scene, [process.ahead_ms for process, _ in scene.rows]),
            out_of_order(scene, errors_ms),
        )
        assert after <= before, f"seed {seed}"
        assert (after.total() < before.total()) == (correction.moved > 0), f"seed {seed}"
        sometimes(correction.moved > 0, "a correction moves spans")
        has_exact_counts = not any(process.early_ns for process in correction.evidence.processes.values())
        sometimes(has_exact_counts, "the counts of the report are compared")
        if has_exact_counts:
            assert correction.out_of_order == (before.total(), after.total()), f"seed {seed}"


def test_a_harmful_correction_is_named(tmp_path: Path) -> None:
    """Moving one of two services of a node would put their calls out of order."""
    correction, _ = shop(Scene(), with_offsets(gateway=1.4, cart=1.4), 200).corrected(tmp_path)
    assert correction.moved == 0
    assert correction.report()[0].startswith("the clocks seem to differ")
    assert any(
        "more calls from" in line and line.endswith("instead of 0: its times were not changed")
        for line in correction.report()
    )


@pytest.mark.parametrize("attribute", ["k8s.node.name", "host.id"])
def test_one_wrong_machine_of_three(attribute: str, tmp_path: Path) -> None:
    """All of its pods are corrected, wherever they were placed. Reports name a node."""
    for seed in range(12):
        scene = Scene(seed)
        nodes = scene.random.sample([0, 1, 2] * 4, 10)
        pods = {
            name: [
                Process(name, 40 * (node == 0), {"host.name": f"{name}-{replica}", attribute: f"node-{node}"})
                for replica, node in enumerate(nodes[2 * number : 2 * number + 2])
            ]
            for number, name in enumerate(SERVICES)
        }
        correction, errors_ms = shop(scene, pods, 60).corrected(tmp_path)
        assert max(map(abs, errors_ms)) < 1, f"seed {seed}"
        if attribute == "k8s.node.name":
            assert correction.report()[0].startswith("node-0 (")
            assert " on node-0 is ahead of " in str(replay(read_log(tmp_path / "traces.jsonl")).diagnosis)


@pytest.mark.parametrize("reference", ["gateway", "gateway@web-1", "web-1", "node-1"])
def test_a_reference_is_a_service_process_host_or_node(reference: str, tmp_path: Path) -> None:
    """A service may have replicas."""
    processes = {name: [Process(name, 40, {"k8s.node.name": "node-9"})] for name in SERVICES}
    processes["gateway"] = [
        Process("gateway", 0, {"host.name": f"web-{n}", "k8s.node.name": f"node-{n}"}) for n in (1, 2)
    ]
    _, errors_ms = shop(Scene(), processes, 40).corrected(tmp_path, reference)
    assert max(map(abs, errors_ms)) < 1


@pytest.mark.parametrize("ahead_ms", [-3000, -40, 40, 3000])
@pytest.mark.parametrize("service", ["gateway", "orders", "stock"])
def test_a_single_trace(service: str, ahead_ms: int, tmp_path: Path) -> None:
    """It is corrected if a request arrives before it is sent. Otherwise the report advises a reference, which decides."""
    scene = shop(Scene(), with_offsets(**{service: ahead_ms}), 1)
    correction, errors_ms = scene.corrected(tmp_path)
    is_plain = service == "orders" or (service == "gateway") == (ahead_ms > 0)
    if not is_plain:
        assert correction.moved == 0
        assert "use --reference" in correction.report()[-1]
        _, errors_ms = scene.corrected(tmp_path, "cart")
    assert max(map(abs, errors_ms)) < 1


HOSTS = {
    "the same name": ({"host.name": "box"}, {"host.name": "box"}),
    "an id of one": ({"host.name": "box", "host.id": "17"}, {"host.name": "box"}),
    "a node": ({"host.name": "a", "k8s.node.name": "box"}, {"host.name": "b", "k8s.node.name": "box"}),
    "nothing": ({}, {}),
}
RECEIVE = {"messaging.operation.type": "receive"}


@pytest.mark.parametrize("hosts", HOSTS)
@pytest.mark.parametrize("habit", ["workflow", "job", "job without a hint", "receiving client", "polling consumer"])
def test_workers_that_wait_are_not_moved(habit: str, hosts: str, tmp_path: Path) -> None:
    """A job may start a second after it was sent, and a consumer may begin long before."""
    scene = Scene()
    api, worker = Process("api", 0, HOSTS[hosts][0]), Process("worker", 0, HOSTS[hosts][1])
    for number in range(60):
        at = number * 1500 + scene.random.uniform(0, 5)
        if habit == "workflow":
            scene.span(worker, scene.span(api, None, CLIENT, at, at + 10), SERVER, at + 1004.25, at + 1004.25)
        elif habit.startswith("job"):
            tags = {"messaging.system": "redis"} if habit == "job" or hosts == "nothing" else None
            scene.span(worker, scene.span(api, None, CLIENT, at, at + 10, tags), SERVER, at + 1004, at + 1006)
        elif habit == "receiving client":
            scene.span(worker, scene.span(api, None, CLIENT, at, at + 1), CLIENT, at - 1400, at + 3, RECEIVE)
        else:
            scene.span(
                worker,
                scene.span(api, None, PRODUCER, at, at + 1),
                CONSUMER,
                at - 1400,
                at + 3,
                name="SQS.ReceiveMessage",
            )
    assert scene.corrected(tmp_path)[0].moved == 0
    assert not replay(read_log(tmp_path / "traces.jsonl")).diagnosis.suspects


def test_a_link_is_a_message(tmp_path: Path) -> None:
    """A consumer in a trace of its own cannot end before the span to which it links has begun."""
    scene, api, worker = Scene(), Process("api"), Process("worker", -5000)
    for number in range(30):
        sent = scene.span(api, None, PRODUCER, number * 100, number * 100 + 1)
        scene.span(worker, None, CONSUMER, number * 100 + 2, number * 100 + 3, links=[sent])
    correction, errors_ms = scene.corrected(tmp_path, "api")
    assert correction.out_of_order == (30, 0)
    assert max(map(abs, errors_ms)) < 3


def test_a_consumer_is_no_witness(tmp_path: Path) -> None:
    """Messages arrive in order from a clock that is behind, so a right consumer does not make their sender right."""
    processes = with_offsets(stock=-300)
    scene = shop(Scene(), processes, 40)
    for number in range(40):
        sent = scene.span(processes["stock"][0], None, PRODUCER, number * 100, number * 100 + 1)
        scene.span(Process("mailer"), sent, CONSUMER, number * 100 + 2, number * 100 + 3)
    correction, errors_ms = scene.corrected(tmp_path, "mailer")
    assert max(map(abs, errors_ms)) < 1
    assert correction.report()[-1].endswith("so it decides nothing")


def test_requests_at_whole_milliseconds_bias_nothing(tmp_path: Path) -> None:
    """They look like a coarse clock, which widens the range of the offset on one side."""
    scene, web = Scene(), Process("web")
    for number in range(40):
        request = scene.span(web, None, SERVER, number * 500 - 0.137, number * 500 + 20)
        scene.call(web, Process("cart"), request, number * 500 + 1)
        scene.call(web, Process("stock", 40), request, number * 500 + 8)
    correction, errors_ms = scene.corrected(tmp_path)
    assert correction.evidence.processes["web"].resolution_ns == 1_000_000
    assert max(map(abs, errors_ms)) < 0.3


def test_a_far_host_moves_to_the_middle(tmp_path: Path) -> None:
    """With 30 ms each way, that is its true time."""
    scene, web, far = Scene(), Process("web"), Process("far", 500)
    for number in range(30):
        scene.call(web, far, None, number * 200, way_ms=30)
    assert max(map(abs, scene.corrected(tmp_path)[1])) < 1


def test_three_reasons_to_change_nothing(tmp_path: Path) -> None:
    """Each has its own words. If it is not evident who is wrong, each advised reference decides."""
    alone = Scene()
    alone.span(Process("web"), None, SERVER, 0, 5)
    assert alone.corrected(tmp_path)[0].report()[0].startswith("nothing was compared")
    assert shop(Scene(), with_offsets(), 20).corrected(tmp_path)[0].report()[0].startswith("all clocks agree")
    report = shop(Scene(), with_offsets(gateway=5000, cart=5000), 20).corrected(tmp_path)[0].report()
    assert report[0].startswith("the clocks seem to differ")
    references = [advice.split()[-1] for advice in report[-1].split(";")]
    assert len(references) == 2
    assert all(
        find_correction([tmp_path / "traces.jsonl"], reference=name).out_of_order == (20, 0) for name in references
    )


@pytest.mark.parametrize("reference", [None, "api", "worker"])
@pytest.mark.parametrize("delay_ms", [50, 5000])
def test_delayed_jobs_move_nothing_without_host_names(tmp_path: Path, delay_ms: int, reference: str | None) -> None:
    """The client does not wait for a job, so it takes no longer if the job starts later."""
    scene, api, worker = Scene(), Process("api"), Process("worker")
    for number in range(40):
        at = number * 7000 + scene.random.random()
        client = scene.span(api, None, CLIENT, at, at + scene.random.uniform(8, 10))
        starts = at + delay_ms + scene.random.uniform(0, 3)
        scene.span(worker, client, SERVER, starts, starts + 2)
    correction, errors_ms = scene.corrected(tmp_path, reference)
    assert not any(errors_ms)
    assert any("worker seems to run delayed jobs" in line for line in correction.report())


def test_jobs_that_are_longer_than_their_clients_move_nothing(tmp_path: Path) -> None:
    """A few of them are short enough to look like answers, even if the delay is constant."""
    scene = Scene()
    for number in range(100):
        at = number * 700 + scene.random.random()
        client = scene.span(Process("api"), None, CLIENT, at, at + 1)
        scene.span(Process("worker"), client, SERVER, at + 40, at + 40 + (5 if number % 10 else 0.5))
    assert not any(scene.corrected(tmp_path)[1])


def test_calls_to_a_server_that_is_ahead_are_rarely_taken_for_jobs(tmp_path: Path) -> None:
    """Independent latencies are correlated only by chance."""
    missed = 0
    for seed in range(100):
        scene = Scene(seed)
        for number in range(20):
            scene.call(Process("api"), Process("stock", 5000), None, number * 700 + scene.random.random())
        missed += not find_correction([scene.written(tmp_path)]).moved
    assert missed <= 1


@pytest.mark.parametrize("ahead_ms", [(-40, 0), (0, 40), (0, -3000), (3000, 0)])
def test_a_consumer_decides_between_two_clocks(tmp_path: Path, ahead_ms: tuple[int, int]) -> None:
    """Its fastest messages take almost no time only if the wrong clock is corrected."""
    scene, shop, stock = Scene(), Process("shop", ahead_ms[0]), Process("stock", ahead_ms[1])
    for number in range(60):
        at = number * 500 + scene.random.random()
        request = scene.span(shop, None, SERVER, at, at + 20)
        scene.call(shop, stock, request, at + 1)
        sent = scene.span(shop, request, PRODUCER, at + 10, at + 11)
        received = at + 10.3 + scene.random.expovariate(0.2)
        scene.span(Process("mail"), sent, CONSUMER, received, received + 2)
    assert max(map(abs, scene.corrected(tmp_path)[1])) < 2


@pytest.mark.parametrize("traces", [1, 3, 30])
@pytest.mark.parametrize("has_duration", [False, True])
def test_a_query_of_an_idle_workflow_moves_nothing(tmp_path: Path, traces: int, has_duration: bool) -> None:
    """Temporal dates the handler of a query at the workflow's latest event, which may be long before the query."""
    scene = Scene()
    for number in range(traces):
        at = number * 700 + 0.25
        query = scene.span(Process("api"), None, CLIENT, at, at + 7, name="QueryWorkflow:state")
        end = at + 4 if has_duration else at - 3000
        scene.span(Process("worker"), query, SERVER, at - 3000, end, name="HandleQuery:state")
    assert not any(scene.corrected(tmp_path)[1])
    assert not replay(read_log(tmp_path / "traces.jsonl")).diagnosis.suspects


@pytest.mark.parametrize(
    "name", ["StartWorkflow:Order", "StartActivity:mail", "google.cloud.tasks.v2.CloudTasks/CreateTask"]
)
@pytest.mark.parametrize("behind_ms", [0, 60_000])
def test_a_job_for_a_known_broker_is_a_message(tmp_path: Path, name: str, behind_ms: int) -> None:
    """A constant delay moves nothing, but a job that runs before it was submitted still shows a wrong clock."""
    scene = Scene()
    for number in range(30):
        at = number * 700 + scene.random.random()
        client = scene.span(Process("api"), None, CLIENT, at, at + 8, name=name)
        scene.span(Process("worker", -behind_ms), client, SERVER, at + 2000, at + 2002)
    assert scene.corrected(tmp_path)[0].moved == (30 if behind_ms else 0)


def send(scene: Scene, producer: Process, consumer: Process, parent: object, at_ms: float) -> None:
    received = at_ms + 1 + scene.random.expovariate(0.5)
    scene.span(consumer, scene.span(producer, parent, PRODUCER, at_ms, at_ms + 0.3), CONSUMER, received, received + 2)


@pytest.mark.parametrize("step_ms", [20, 80, 700])
@pytest.mark.parametrize("after", [4, 6, 12])
def test_a_step_of_a_producer_does_not_move_its_consumer(tmp_path: Path, step_ms: int, after: int) -> None:
    """The few calls after the step may not prove it, but they discredit the producer as a witness."""
    scene, web, mail = Scene(), Process("web"), Process("mail")
    for number in range(36 + after):
        at, orders = number * 50 + scene.random.random(), Process("orders", step_ms if number >= 36 else 0)
        scene.call(web, Process("cart"), None, at)
        request = scene.call(web, orders, None, at)
        if number >= 36:
            send(scene, orders, mail, request, at + 1)
    assert scene.corrected(tmp_path)[0].offsets.moves.keys() <= {"orders"}


@pytest.mark.parametrize("later_sender", ["web", "orders"])
def test_a_step_of_a_consumer_does_not_move_its_earlier_spans(tmp_path: Path, later_sender: str) -> None:
    """A constant correction would put all messages in order too, but make the earlier ones seem to wait for 2.5 s."""
    scene = Scene()
    for number in range(50):
        sender, ahead_ms = (later_sender, -2500) if number >= 40 else ("web", 0)
        send(scene, Process(sender), Process("mail", ahead_ms), None, number * 1000.1)
    for number in range(50):
        scene.call(Process("web"), Process("orders"), None, number * 1000.1)
    correction, errors_ms = scene.corrected(tmp_path)
    assert not any(errors_ms[:80])
    assert not correction.report()[0].startswith("all clocks agree")


def test_early_requests_are_never_called_agreement(tmp_path: Path) -> None:
    """An offset may be too small for a correction, and put only the fastest requests out of order."""
    correction, _ = shop(Scene(), with_offsets(stock=-0.45), 100).corrected(tmp_path)
    assert correction.moved == 0
    assert correction.report()[0].startswith("the clocks seem to differ")
    assert "from orders to stock arrive before they were sent" in correction.report()[-1]


@pytest.mark.parametrize("step_ms", [-500, 500])
@pytest.mark.parametrize("traces", [32, 120])
def test_of_two_clocks_a_stepped_server_is_corrected(tmp_path: Path, step_ms: int, traces: int) -> None:
    """The service with the root spans is trusted, as it is for a constant offset."""
    scene = Scene()
    for number in range(traces):
        stock = Process("stock", step_ms if 2 * number >= traces else 0)
        scene.call(Process("web"), stock, None, number * 500 + scene.random.uniform(0, 400))
    assert max(map(abs, scene.corrected(tmp_path)[1])) < 1


@pytest.mark.parametrize("step_ms", [-500, 500])
def test_requests_near_a_step_stay_whole(tmp_path: Path, step_ms: int) -> None:
    """Messages to a consumer with a backlog, and calls within the stepped machine, fit both sides of a step."""
    scene, web = Scene(), Process("web")
    for number in range(120):
        at = number * 200 + scene.random.uniform(0, 100)
        orders, pay = (
            Process(name, step_ms if number >= 60 else 0, {"host.name": "box"}) for name in ("orders", "pay")
        )
        scene.call(web, Process("cart"), None, at)
        request = scene.call(web, orders, None, at, work_ms=20)
        scene.call(orders, pay, request, at + 5)
        sent = scene.span(orders, request, PRODUCER, at + 15, at + 16)
        scene.span(Process("mail"), sent, CONSUMER, at + 3000, at + 3002)
    assert max(map(abs, scene.corrected(tmp_path)[1])) < 1


def beyond_a_queue(worker: Process, servers: list[Process]) -> Scene:
    """``web`` sends messages to a worker, which calls the servers."""
    scene, web = Scene(), Process("web")
    for number in range(40):
        at = number * 500 + scene.random.random()
        scene.call(web, Process("cart"), None, at)
        send(scene, web, worker, None, at)
        for server in servers:
            scene.call(worker, server, None, at + 20)
    return scene


@pytest.mark.parametrize("ahead_ms", [40, 3000, -3000])
@pytest.mark.parametrize("servers", [["stock"], ["stock", "pay", "mail"]])
def test_a_reference_does_not_vouch_for_its_consumer(tmp_path: Path, ahead_ms: int, servers: list[str]) -> None:
    """The services that the consumer calls outvote it. In a tie, the messages decide."""
    scene = beyond_a_queue(Process("worker", ahead_ms), [Process(name) for name in servers])
    assert max(map(abs, scene.corrected(tmp_path, "web")[1])) < 1


def test_a_majority_beyond_a_queue_does_not_overrule_early_messages(tmp_path: Path) -> None:
    """If all of its clocks are behind the reference, the report does not call them right."""
    scene = beyond_a_queue(Process("worker", -3000), [Process("stock", -3000), Process("pay", -3000)])
    correction, _ = scene.corrected(tmp_path, "web")
    assert correction.moved == 0
    assert correction.report()[0].startswith("the clocks seem to differ")


@pytest.mark.parametrize("step_ms", [-500, 500])
def test_local_requests_do_not_prevent_the_correction_of_a_step(tmp_path: Path, step_ms: int) -> None:
    """Nothing shows on which side of the step such a request lies, but its spans stay on the same side."""
    scene, web = Scene(), Process("web")

    def on_box(service: str, at_ms: float) -> Process:
        return Process(service, step_ms if at_ms >= 12_000 else 0, {"host.name": "box"})

    for number in range(120):
        at = number * 200 + scene.random.uniform(0, 100)
        scene.call(web, Process("cart"), None, at)
        scene.call(web, on_box("orders", at), None, at)
    for at in range(11_000, 13_000, 4):
        scene.call(on_box("cron", at), on_box("pay", at), None, at, way_ms=5)
    assert scene.corrected(tmp_path)[0].out_of_order == (60, 0)
