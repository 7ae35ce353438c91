"""The pipelines of `benchmarks/pipelines.py` in Flink SQL, on a cluster inside one JVM.

Flink has parallelism 1, keeps its state on the heap, reuses objects, and takes a checkpoint each
second.  It prints its results.  Only the second half of a run counts, so its compiler is warm.
"""

from __future__ import annotations

import re
import subprocess
from collections import defaultdict
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import psutil

from benchmarks.nexmark import CATEGORY, DISORDER, HOP, LOCAL, WINDOW

JARS = Path(__file__).parents[2] / "build" / "flink"
DAY = 86_400_000
"""All times are moved by so many milliseconds, so that no window begins before 1970."""
SETTINGS = {
    **dict.fromkeys(("rest.address", "rest.bind-address", "jobmanager.rpc.address"), "127.0.0.1"),
    **dict.fromkeys(
        ("jobmanager.bind-host", "taskmanager.host", "taskmanager.bind-host"), "127.0.0.1"
    ),
    "rest.bind-port": "0",
    "parallelism.default": "1",
    "pipeline.object-reuse": "true",
    "execution.checkpointing.interval": "1s",
    "restart-strategy.type": "none",
    "table.local-time-zone": "UTC",
    "heartbeat.timeout": "600s",
    "pekko.ask.timeout": "600s",
}
EVENTS = f"""
CREATE TABLE events (
  nothing STRING, kind BIGINT, id BIGINT, a BIGINT, b BIGINT, c BIGINT, millis BIGINT,
  name STRING, city STRING, state STRING, ts AS TO_TIMESTAMP_LTZ(millis + {DAY}, 3),
  WATERMARK FOR ts AS ts - INTERVAL '{DISORDER / 1000}' SECOND
) WITH ('connector' = 'filesystem', 'path' = '{{}}',
  'format' = 'csv', 'csv.allow-comments' = 'true');
CREATE VIEW bids AS SELECT a AS auction, b AS bidder, c AS price, ts FROM events WHERE kind = 2;
"""


def _windows(view: str, hop: int = 0) -> str:
    sizes = ", ".join(f"INTERVAL '{size // 1000}' SECOND" for size in (hop, WINDOW) if size)
    return f"TABLE({'HOP' if hop else 'TUMBLE'}(TABLE {view}, DESCRIPTOR(ts), {sizes}))"


def _number(column: str, size: int = WINDOW) -> str:
    return (
        f"(UNIX_TIMESTAMP(CAST({column} AS STRING), 'yyyy-MM-dd HH:mm:ss') * 1000 - {DAY}) / {size}"
    )


def _printed(name: str, columns: str, query: str) -> str:
    options = f"'connector' = 'print', 'print-identifier' = '{name}'"
    return f"CREATE TABLE {name} ({columns}) WITH ({options}); INSERT INTO {name} {query};"


BOTH = "window_start, window_end"
SAME_WINDOW = "x.window_start = y.window_start AND x.window_end = y.window_end"
QUERIES = {
    "queries": f"""
CREATE VIEW persons AS SELECT id, name, city, state, ts FROM events WHERE kind = 0;
CREATE VIEW auctions AS SELECT id, a AS seller, b AS category, ts FROM events WHERE kind = 1;
CREATE VIEW counts AS
  SELECT {BOTH}, auction, COUNT(*) AS n FROM {_windows("bids", HOP)} GROUP BY {BOTH}, auction;
CREATE VIEW most AS SELECT {BOTH}, MAX(n) AS n FROM counts GROUP BY {BOTH};
CREATE VIEW joined AS SELECT {BOTH}, id, name FROM {_windows("persons")} GROUP BY {BOTH}, id, name;
CREATE VIEW sellers AS SELECT {BOTH}, seller FROM {_windows("auctions")} GROUP BY {BOTH}, seller;
"""
    + _printed(
        "q3",
        "name STRING, city STRING, state STRING, auction BIGINT",
        "SELECT name, city, state, auctions.id FROM persons JOIN auctions ON seller = persons.id "
        f"WHERE category = {CATEGORY} AND state IN {LOCAL}",
    )
    + _printed(
        "q5",
        "number BIGINT, auction BIGINT, n BIGINT",
        f"SELECT {_number('x.window_start', HOP)}, auction, x.n FROM counts x JOIN most y "
        f"ON {SAME_WINDOW} AND x.n = y.n",
    )
    + _printed(
        "q7",
        "number BIGINT, price BIGINT",
        f"SELECT {_number('window_start')}, MAX(price) FROM {_windows('bids')} GROUP BY {BOTH}",
    )
    + _printed(
        "q8",
        "id BIGINT, name STRING, number BIGINT",
        f"SELECT id, name, {_number('x.window_start')} FROM joined x JOIN sellers y "
        f"ON {SAME_WINDOW} AND id = seller",
    ),
    "totals": "CREATE VIEW so_far AS "
    "SELECT ts, SUM(price) OVER (PARTITION BY bidder ORDER BY ts) AS total FROM bids;"
    + _printed(
        "totals",
        "number BIGINT, bids BIGINT, greatest_total BIGINT",
        f"SELECT {_number('window_start')}, COUNT(*), MAX(total) FROM {_windows('so_far')} "
        f"GROUP BY {BOTH}",
    ),
}
RESULT = re.compile(r"(\w+)> \+I\[(.*)\]")


def run(form: str, events: Path) -> tuple[float, dict[str, list[tuple[Any, ...]]]]:
    """Return Flink's events per processor second after its warm-up, and its results."""
    results, seconds = defaultdict[str, list[tuple[Any, ...]]](list), []
    with TemporaryDirectory() as folder:
        (script := Path(folder, "job.sql")).write_text(EVENTS.format(events) + QUERIES[form])
        settings = SETTINGS | {"execution.checkpointing.dir": Path(folder).as_uri()}
        java = [
            "java",
            "-XX:+UseSerialGC",
            "-Xms2g",
            "-Xmx2g",
            "-Xmn1g",
            f"-Djava.io.tmpdir={folder}",
        ]
        command = [*java, "-cp", f"{JARS}:{JARS}/*", "Job", str(script)]
        command += (f"{name}={value}" for name, value in settings.items())
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as job:
            process = psutil.Process(job.pid)
            for found in filter(None, map(RESULT.match, job.stdout or ())):
                cells = (int(x) if x.lstrip("-").isdecimal() else x for x in found[2].split(", "))
                results[found[1]].append(tuple(cells))
                if found[1] in ("q7", "totals"):  # one row for each window of 10,000 events
                    seconds.append(sum(process.cpu_times()[:2]))
    assert job.returncode == 0, "Flink has failed"
    half = len(seconds) // 2
    return (len(seconds) - 1 - half) * WINDOW / (seconds[-1] - seconds[half]), results
