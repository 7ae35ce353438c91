"""The processes of a pipeline, and the guide's program with its results in plain Python."""

import json
import re
import subprocess
import sys
from collections import Counter
from contextlib import ExitStack
from random import Random

from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.node.replica.node_plan import load_node_program
from tests.pages import ROOT
from tests.runtime.node.replicas import free_port

GUIDE = ROOT / "docs" / "how-to" / "pipeline.md"
NODES = ("entry-0", "counter-0", "counter-1", "ranker-0")
PATIENCE = 120


def block(page, name):
    """Return the text of a file that a page shows."""
    return re.search(rf"```\w+ {re.escape(name)}\n(.*?)```", page.read_text(), re.DOTALL)[1]


def clicks(count):
    """Return clicks as JSON.  Many are equal, and none is more than 30 behind an earlier one."""
    chance = Random(1)
    rows = ((f"page {chance.randrange(5)}", n // 2 + chance.randrange(30)) for n in range(count))
    return [json.dumps({"page": page, "time": time}) for page, time in rows]


def busiest(records):
    counts = Counter((one["time"] // 60, one["page"]) for one in map(json.loads, records))
    most = {m: max(n for (other, _), n in counts.items() if other == m) for m, _ in counts}
    return sorted((minute, page, n) for (minute, page), n in counts.items() if n == most[minute])


class Pipeline(ExitStack):
    """Runs the nodes of a program in a folder, and commands beside them."""

    def __init__(self, folder, program=None, nodes=NODES):
        super().__init__()
        folder.mkdir(exist_ok=True)
        self.folder, self.nodes, self.file = folder, nodes, folder / "cluster.toml"
        (folder / "program.py").write_text(program or block(GUIDE, "busiest.py"))
        addresses = (f'{name} = "127.0.0.1:{free_port()}"' for name in nodes)
        lines = ['program = "program.py"', "coordinate = true", "[nodes]", *addresses]
        self.file.write_text("\n".join(lines))
        self.processes, self._commands = {}, {}

    def __enter__(self):
        load_node_program(
            ClusterFile.read(self.file), self.nodes[0]
        )  # the nodes then find the plan
        for node in self.nodes:
            self.start(node, "node", node, "--data", "state")
        return self

    def _command(self, words):
        return [sys.executable, "-m", "bloomish", *map(str, words), "--cluster", str(self.file)]

    def start(self, name, *words):
        """Start a command, or the one that had this name before."""
        self._commands[name] = words = words or self._commands[name]
        with (self.folder / f"{name}.log").open("a") as log:
            process = subprocess.Popen(
                self._command(words), cwd=self.folder, stdout=log, stderr=log
            )
        self.processes[name] = self.enter_context(process)
        self.callback(process.kill)

    def kill(self, *names):
        for name in names:
            assert self.processes[name].poll() is None, self.log(name)
            self.processes[name].kill()
            self.processes[name].wait()

    def restart(self, name):
        self.kill(name)
        self.start(name)

    def log(self, name):
        return (self.folder / f"{name}.log").read_text()

    def run(self, *words, status=0):
        """Run a command to its end, and return all that it has printed."""
        done = subprocess.run(
            self._command(words), cwd=self.folder, capture_output=True, text=True, timeout=PATIENCE
        )
        assert status in (None, done.returncode), done.stdout + done.stderr
        return done.stdout + done.stderr

    def append(self, file, lines):
        with (self.folder / file).open("a") as opened:
            opened.writelines(f"{line}\n" for line in lines)

    def stored(self, file):
        """Return the results in the whole lines of a file sink."""
        path = self.folder / file
        lines = path.read_text().split("\n")[:-1] if path.exists() else []
        return sorted(tuple(json.loads(line).values())[:-3] for line in lines)
