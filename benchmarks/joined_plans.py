"""`coordinate --plan` of 19 features, beside release 0.10.0 (`make build/released-0.10.0`).

The features are those of `features.py`.  Each figure is of the whole command with an empty cache:
its processor time, and its greatest resident memory.  Release 0.10.0 plans only the features in
roles of their own, because it finds no plan for shared roles in five minutes.
"""

import json
import logging
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator, Sequence
from itertools import takewhile
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

from benchmarks.features import PEER, RELEASED, feature_names
from benchmarks.row import Row, at_most, beside
from benchmarks.whole_checks import ROOT

log = logging.getLogger(__name__)
PLAN = """
import json, resource, subprocess, sys
command = [sys.executable, "-P", "-m", "bloomish", "coordinate", "--plan", sys.argv[1]]
done = subprocess.run(command, capture_output=True, text=True)
assert done.returncode in (0, 1), done.stderr
used = resource.getrusage(resource.RUSAGE_CHILDREN)
print(json.dumps([used.ru_utime + used.ru_stime, used.ru_maxrss / 1024, done.returncode]))
"""
"""A small process starts the command, because a child's peak of memory begins at its parent's."""
SHARING = 5
"""How many features write the shared table."""


class Planned(NamedTuple):
    seconds: float
    mebibytes: float
    status: int


def run(quick: bool) -> Iterator[Row]:
    """Yield the time and memory in roles of their own, and the times in shared roles."""
    from tests.ordinary.composition import source

    names = feature_names(quick)
    title = f"plan, {len(names)} features"
    with TemporaryDirectory() as temporary:
        folder = Path(temporary)
        shutil.copytree(ROOT / "tests" / "ordinary", folder / "features")

        def planned(text: str, checkout: Path = ROOT) -> Planned:
            (app := folder / "app.py").write_text(text)
            return _planned(checkout, app)

        own = planned(text := source(names, False, "features"))
        if RELEASED.exists():
            theirs = planned(text, RELEASED)
            limit = None if quick else 0.4
            yield beside(title, "s", own.seconds, PEER, theirs.seconds, at_most=limit)
            note = f"{PEER}: {theirs.mebibytes:.0f}"
        else:
            log.warning("skipped: run `make build/released-0.10.0`")
            note = ""
        yield at_most(f"{title}, memory", "MiB", own.mebibytes, 300, note=note)
        text = source(names, True, "features")
        for name, variant in (
            ("in shared roles", text),
            ("with a shared table", _with_shared_table(text, names)),
        ):
            seconds, mebibytes, status = planned(variant)
            note = f"status {status}, {mebibytes:.0f} MiB"
            yield beside(
                f"{title} {name}", "s", seconds, "own roles", own.seconds, at_most=2, note=note
            )


def _planned(checkout: Path, app: Path) -> Planned:
    with TemporaryDirectory() as cache:
        env = os.environ | {"PYTHONPATH": str(checkout), "XDG_CACHE_HOME": cache}
        command = [sys.executable, "-P", "-c", PLAN, str(app)]
        return Planned(*json.loads(subprocess.check_output(command, env=env)))


def _with_shared_table(text: str, names: Sequence[str]) -> str:
    """Let the features at one role note in one table that they have had a message."""
    from tests.ordinary.composition import feature, path_of, roles_of

    rules = []
    for name in names:
        for role in (own for own, shared in roles_of(name, True).items() if shared == "three_a"):
            program = feature(name).cluster.roles[role].program.ir
            read = {getattr(part, "collection", "") for rule in program.rules for part in rule.body}
            channels = (one for one in program.collections if one.kind == "channel")
            if channel := next((one for one in channels if one.name in read), None):
                atom = f"{path_of(name)}.{channel.name}({'_, ' * len(channel.columns)})"
                rules.append(f"    active({path_of(name)!r}) <= {atom}\n")
    table = "    active = table(feature=str, durable=True)\n" + "".join(rules[:SHARING])
    before, header, rest = text.partition("class THREE_A(Program):\n")
    body = "".join(takewhile(lambda line: line.startswith(" "), rest.splitlines(keepends=True)))
    return f"from bloomish import _, table\n{before}{header}{body}{table}{rest.removeprefix(body)}"
