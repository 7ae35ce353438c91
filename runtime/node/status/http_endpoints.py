"""Lets others watch a node over HTTP: /health, /ready, /rollout and /metrics.

The server runs in threads of its own, and asks the node's event loop for its status. So a node that
hangs does not answer, and a supervisor such as Kubernetes restarts it. Nobody can see rows here.
"""

import asyncio
import socket
from collections.abc import Callable, Iterator, Mapping, Sequence
from copy import deepcopy
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from itertools import accumulate
from threading import Event, Thread
from typing import Any, NamedTuple, cast
from urllib.parse import urlsplit

from prometheus_client import CollectorRegistry, ProcessCollector, generate_latest
from prometheus_client.core import (
    CounterMetricFamily,
    GaugeMetricFamily,
    HistogramMetricFamily,
    Metric,
)
from prometheus_client.exposition import CONTENT_TYPE_PLAIN_0_0_4

from bloomish import ir
from bloomish.runtime.evaluate.cost.rule_locations import source_location, source_rule_names
from bloomish.runtime.network.node_status import Status
from bloomish.runtime.network.tls import RENEW, expiry_warning
from bloomish.runtime.node.node import Node
from bloomish.runtime.node.status.latency_histograms import BOUNDS, Latencies
from bloomish.runtime.node.status.rolling_restart import RolloutGate

EVENT_LOOP_TIMEOUT = 5.0
"""Seconds that the event loop may take to answer."""

OF_LOGS = {
    "slot": "The slot of the log that is applied next",
    "behind": "How many slots other replicas are ahead",
    "kept_commands": "How many commands the log keeps until all members have applied them",
    "leads": "1: this replica leads the log",
    "votes": "1: this replica has a vote",
}
OF_SOURCES = {
    "lag": "What is left to read: bytes of a file, or records",
    "records": "Records that were read",
    "holds_back": "1: the watermark waits for this partition",
    "silent_seconds": "Since the source has last reported its lag",
    "late": "Records that were rejected as late",
    "implausible": "Records that were rejected, because their time jumped ahead",
    "unreadable": "Records that were rejected, because they are no rows",
}
OF_SINKS = {
    "lag": "Results that wait for the sink",
    "stored": "Results that the sink has stored",
    "silent_seconds": "Since the sink has last asked for results",
}


class _MetricsSample(NamedTuple):
    """All that the metrics say about a node, from one moment."""

    status: Status
    program: ir.Program
    visited: Mapping[str, int]
    seconds: Mapping[str, float]
    table_sizes: Mapping[str, int]
    latencies: Latencies


class HttpServer:
    """The HTTP server of one node.  It outlasts the restarts of that node within its process."""

    def __init__(self, node: Node, host: str, port: int) -> None:
        self._loop = asyncio.get_running_loop()
        self._has_node = Event()
        self.attach_node(node)
        self._registry = CollectorRegistry()
        self._registry.register(self)
        ProcessCollector(registry=self._registry)
        family = socket.AF_INET6 if ":" in host else socket.AF_INET
        server_class = type("Server", (ThreadingHTTPServer,), {"address_family": family})
        self._server = server_class((host, port), _make_request_handler(self))
        self.port = int(self._server.server_address[1])
        Thread(target=self._server.serve_forever, daemon=True).start()

    def attach_node(self, node: Node) -> None:
        """Answer HTTP requests for a newly created node from now on."""
        self._node = node
        self.rollout = RolloutGate(
            getattr(node.transport.context.directory, "path", None), node.log
        )
        self._has_node.set()

    def pause(self) -> None:
        """Let requests wait until the next `attach_node`, because the node closes."""
        self._has_node.clear()

    def close(self) -> None:
        """Stop the server."""
        self._server.shutdown()
        self._server.server_close()

    def status(self) -> Status:
        """Return the node's status.  Raise TimeoutError if its event loop does not answer."""
        return self._run_in_loop(lambda: self._node.administration.status())

    def _run_in_loop[Result](self, look: Callable[[], Result]) -> Result:
        async def looked() -> list[Result]:
            return [look()] if self._has_node.is_set() else []

        while self._has_node.wait(EVENT_LOOP_TIMEOUT):
            if found := asyncio.run_coroutine_threadsafe(looked(), self._loop).result(
                EVENT_LOOP_TIMEOUT
            ):
                return found[0]
        raise TimeoutError

    def prometheus_text(self) -> bytes:
        """Return all metrics in the text format of Prometheus."""
        return generate_latest(self._registry)

    def describe(self) -> Iterator[Metric]:
        """Yield nothing: the names of the metrics are known once there is a status."""
        return iter(())

    def collect(self) -> Iterator[Metric]:
        """Yield the metrics of the node; docs/reference/metrics.md explains them."""
        own, *hosted = self._run_in_loop(self._take_samples)
        families = {family.name: family for family in _node_metrics(own)}
        for reading in hosted:
            label = {"hosted": reading.status["address"]}
            for family in _node_metrics(reading):
                samples = [
                    sample._replace(labels=sample.labels | label) for sample in family.samples
                ]
                family.samples = []
                families.setdefault(family.name, family).samples += samples
        yield from families.values()

    def _take_samples(self) -> list[_MetricsSample]:
        """Read the node.  At the primary of a group, also read the node that it runs."""
        node = self._node
        running_node = cast("Node | None", self._node.holds.speaker())
        nodes = [node] if running_node is None or running_node is node else [node, running_node]
        return [
            _MetricsSample(
                read_node.administration.status(),
                read_node.evaluator.program,
                read_node.evaluator.visited(),
                read_node.evaluator.seconds(),
                read_node.administration.table_sizes(),
                deepcopy(read_node.latencies),
            )
            for read_node in nodes
        ]


def _node_metrics(reading: _MetricsSample) -> Iterator[Metric]:
    """Yield the metrics of one node."""
    status = reading.status
    latencies = reading.latencies
    for name, value in status["counters"].items():
        yield CounterMetricFamily(f"bloomish_{name}", name.replace("_", " "), value)
    snapshot = status["snapshot"]
    usage = status["memory_usage"]
    group = status.get("group")
    gauges: dict[str, float | None] = {
        "taking_snapshot": snapshot is not None,
        "snapshot_progress": snapshot["done"] / max(snapshot["total"], 1) if snapshot else 0,
        "rejected_rows": status["rejected_rows"],
        "memory_share": usage["used"] / usage["limit"] if usage else None,
        "store_bytes": status["store_bytes"],
        "disk_free_bytes": status["disk_free_bytes"],
        "refusing": bool(status.get("refusals") or status.get("memory_refusal")),
        "clients": status["clients"],
        "ready": not status["why_not_ready"],
        "undecided_seconds": status["undecided_seconds"],
        "suspended_views": len(status["suspended"]),
        "differing_replicas": len(status["differences"]),
        "repair_files": len(status["repairs"]),
        "stalled_commands": sum(len(log["stalls"]) for log in status["logs"]),
        "certificate_days": status["certificate_days"],
        "backup_age_seconds": status["backup"]["age_seconds"] if status["backup"] else None,
        "primary": bool(group["hosted"]) if group else None,
    }
    for name, gauge in gauges.items():
        if gauge is not None:
            yield GaugeMetricFamily(f"bloomish_{name}", name.replace("_", " "), gauge)
    queued = GaugeMetricFamily("bloomish_queue_bytes", "Rows for a peer", labels=["peer"])
    down = GaugeMetricFamily("bloomish_unreachable", "1: no connection", labels=["peer"])
    for peer, (_, size) in status["queues"].items():
        queued.add_metric([peer], size)
        down.add_metric([peer], peer in status["unreachable"])
    messages = GaugeMetricFamily("bloomish_outbox_messages", "Not acknowledged", labels=["peer"])
    outbox = GaugeMetricFamily("bloomish_outbox_bytes", "Not acknowledged", labels=["peer"])
    backlogs = {**dict.fromkeys(status["queues"], (0, 0)), **status.get("backlogs", {})}
    for peer, (count, size) in backlogs.items():
        messages.add_metric([peer], count)
        outbox.add_metric([peer], size)
    yield from (queued, down, messages, outbox)
    yield from _rule_metrics(reading)
    yield from _make_gauges("log", "path", OF_LOGS, status["logs"])
    frontier = GaugeMetricFamily("bloomish_frontier", "Closed so far", labels=["stream"])
    held = GaugeMetricFamily("bloomish_frontier_held", "1: by", labels=["stream", "producer"])
    for frontier_status in status["frontiers"]:
        if frontier_status["number"] is not None:
            frontier.add_metric([frontier_status["stream"]], frontier_status["number"])
        for producer in frontier_status["held_by"]:
            held.add_metric([frontier_status["stream"], producer], 1)
    late = GaugeMetricFamily("bloomish_late_rows", "Behind the watermark", labels=["input"])
    for name, count in status["late_rows"].items():
        late.add_metric([name], count)
    yield from (frontier, held, late)
    dropped = GaugeMetricFamily("bloomish_dropped_rows", "Dropped", labels=["collection", "kind"])
    for drop in status.get("dropped_rows", ()):
        dropped.add_metric([drop["collection"], drop["kind"]], drop["rows"])
    yield dropped
    yield from _make_gauges("source", "name", OF_SOURCES, status.get("sources", ()))
    yield from _make_gauges("sink", "output", OF_SINKS, status.get("sinks", ()))
    sizes = GaugeMetricFamily("bloomish_table_rows", "Rows of a table", labels=["table"])
    for name, count in reading.table_sizes.items():
        sizes.add_metric([name], count)
    yield sizes
    for name, text, histogram in (
        ("tick", "Duration of a series of ticks", latencies.tick),
        ("commit", "Duration of a commit", latencies.commit),
        ("answer", "From a question to its answer", latencies.answer),
    ):
        bounds = (*map(str, BOUNDS), "+Inf")
        buckets = list(zip(bounds, accumulate(histogram.counts), strict=True))
        yield HistogramMetricFamily(f"bloomish_{name}_seconds", text, buckets, histogram.seconds)


def _rule_metrics(reading: _MetricsSample) -> Iterator[CounterMetricFamily]:
    """Yield the work of each rule.  The rules that one statement became have the same `source`."""
    spans = {rule.name: rule.span for rule in reading.program.rules}
    for name, text, values in (
        ("seconds", "Time in joins and functions", reading.seconds),
        ("rows_read", "Rows read", reading.visited),
    ):
        family = CounterMetricFamily(f"bloomish_rule_{name}", text, labels=["rule", "source"])
        for rule, value in values.items():
            span = spans.get(source_rule_names(rule)[0], ir.Span())
            family.add_metric([rule, source_location(span)], value)
        yield family


def _make_gauges(
    kind: str, label: str, texts: Mapping[str, str], parts: Sequence[Mapping[str, Any]]
) -> Iterator[GaugeMetricFamily]:
    """Yield a gauge for each key of `texts`.  Its samples are the `parts`, named by `label`."""
    for key, text in texts.items():
        family = GaugeMetricFamily(f"bloomish_{kind}_{key}", text, labels=[kind])
        for part in parts:
            if part[key] is not None:
                family.add_metric([part[label]], part[key])
        yield family


def _make_request_handler(server: HttpServer) -> type[BaseHTTPRequestHandler]:
    class Handler(BaseHTTPRequestHandler):
        """Answers one request."""

        def do_GET(self) -> None:
            """Answer with 200 if all is well, 503 if not, 404 for other paths."""
            path = urlsplit(self.path).path
            try:
                if path == "/metrics":
                    self._answer(200, server.prometheus_text(), CONTENT_TYPE_PLAIN_0_0_4)
                elif path == "/health":
                    server.status()
                    self._answer(200, b"healthy\n")
                elif path in ("/ready", "/rollout"):
                    status = server.status()
                    is_rollout = path == "/rollout"
                    why = (
                        server.rollout.reason_to_wait(status)
                        if is_rollout
                        else status["why_not_ready"]
                    )
                    text = f"{why or 'ready'}\n"
                    if warning := expiry_warning(status["certificate_days"]):
                        text += f"warning: {warning}\n  help: {RENEW}\n"
                    self._answer(503 if why else 200, text.encode())
                else:
                    self._answer(404, b"there are /health, /ready, /rollout and /metrics\n")
            except TimeoutError:
                self._answer(
                    503, f"the node has not answered for {EVENT_LOOP_TIMEOUT:g} s\n".encode()
                )

        def do_HEAD(self) -> None:
            """Answer like `do_GET`, without a body."""
            self.do_GET()

        def _answer(self, code: int, body: bytes, kind: str = "text/plain; charset=utf-8") -> None:
            self.send_response(code)
            self.send_header("Content-Type", kind)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            if self.command != "HEAD":
                self.wfile.write(body)

        def log_message(self, *arguments: object) -> None:
            """Leave requests out of the log."""

    return Handler
