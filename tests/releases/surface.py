"""Describes what is public: `python surface.py RESULT.json [RECORD.json ...]`, run by any release.

Old spellings work but are not listed anywhere.  So the names in the records are tried, too.
"""

import asyncio
import contextlib
import importlib
import inspect
import io
import json
import os
import pkgutil
import runpy
import shutil
import sys
import tempfile
import urllib.request
import warnings
from pathlib import Path

import bloomish

# By its path, because a release that runs this file has only its own package.
PORTS = Path(__file__).resolve().parents[2] / "benchmarks/embedded/__init__.py"
free_ports = runpy.run_path(str(PORTS))["free_ports"]

PROGRAMS = Path(__file__).absolute().parent / "programs"
DOCUMENTED = {
    "bloomish.analysis": "check Mend",
    "bloomish.analysis.pytest_plugin": "assert_monotone assert_coordination_free assert_verdict",
    "bloomish.readers.sql": "read_sql",
    "bloomish.runtime.cluster": "launch StartFailed",
    "bloomish.runtime.evaluators": "make_evaluator",
    "bloomish.runtime.history": "read HistoryFile",
    "bloomish.runtime.host": "Aside Change Declared HostFault Node NodeGone RowsSetAside Watch "
    "connect",
    "bloomish.runtime.queries": "ask",
    "bloomish.runtime.sim.testing": "Run simulate",
    "bloomish.runtime.trace": "read to_line",
    "bloomish.runtime.trace.trace": "read to_line",
}  # fmt: skip
"""What the documentation of some release imports, besides `bloomish.__all__`."""
CLASSES = "Ok RemoteNode Token Watch"
"""The exported classes whose methods the API reference lists."""
COMMAND_LINES = (
    "check lock.py --format json",
    "check lock.py --format json --witness --states 300",
    "check tables.py --format json",
    "check views.sql --format json",
    "check missing.py",
    "coordinate seats.py:one_desk --plan --format json",
    "sim lock.py --seeds 60 --format json",
    "sim lock.py --seed 1 --faults none --rows 0 --trace trace.jsonl",
    "explore lock.py --duplicates 0 --format json",
    "ldfi lock.py --eot 4 --eff 2 --format json",
    "ldfi dedalus/broadcast_retry.ded --nodes a,b,c --eot 4 --eff 2 --format json",
    "ldfi dedalus/broadcast_naive.ded --nodes a,b,c --eot 4 --eff 2 --format json",
    "history history.jsonl --format json",
    "run seats.py:one_desk --feed want=buyers.csv --until-quiet --format json --data data",
    "certificates certificates --cluster cluster.toml",
    "export systemd systemd --cluster cluster.toml",
    "export kubernetes kubernetes --cluster cluster.toml",
)
FILES = {
    "buyers.csv": "1\n2\n",
    "history.jsonl": '{"process": 0, "type": "invoke", "f": "read"}\n'
    '{"process": 0, "type": "ok", "f": "read", "value": 1}\n',
    "cluster.toml": 'name = "shop"\nprogram = "seats.py:one_desk"\n[tls]\nfolder = "certificates"\n'
    '[nodes]\ndesk-0 = "127.0.0.1:7000"\nclient-0 = "127.0.0.1:7001"\n',
}
ROUTES = ("/health", "/ready", "/metrics")
MISSING = object()


def parameters(function):
    """Return how a function is called: `name` by position, `*name` by keyword, `=` if optional."""
    try:
        declared = inspect.signature(function).parameters.values()
    except TypeError, ValueError:
        return None
    marks = {"KEYWORD_ONLY": "*{}", "VAR_POSITIONAL": "...", "VAR_KEYWORD": "*..."}
    found = [
        marks.get(one.kind.name, "{}").format(one.name) + ("" if one.default is one.empty else "=")
        for one in declared
    ]
    called = function.__init__ if isinstance(function, type) else function
    return found + [f"*{name}=" for name in getattr(called, "former_keywords", ())]


class Surface:
    def __init__(self, records):
        self.records = records
        self.found = {"python": {}, "programs": {}, "commands": {}, "results": {}, "node": {}}

    def add(self, path, thing, names=None):
        """Add the attributes of a module or an object."""
        names = {n for n in dir(thing) if not n.startswith("_")} if names is None else set(names)
        recorded = (name.rpartition(".") for record in self.records for name in record["python"])
        for name in names | {name for owner, _, name in recorded if owner == path}:
            value = getattr(thing, name, MISSING)
            if value is not MISSING:
                is_called = inspect.isroutine(value) or name in ("launch", "connect", "join")
                is_called |= name in ("ProgramError", "Cluster", "Default", "Renamed", "Key")
                self.found["python"][f"{path}.{name}"] = parameters(value) if is_called else None

    def modules(self):
        self.add("bloomish", bloomish, bloomish.__all__)
        for name in CLASSES.split():
            if hasattr(bloomish, name):
                self.add(f"bloomish.{name}", getattr(bloomish, name))
        for path, names in DOCUMENTED.items():
            with contextlib.suppress(ImportError):
                self.add(path, importlib.import_module(path), names.split())

    def reports(self):
        from bloomish.analysis import check

        report = check("lock.py")
        point = report.verdict("server.holder").points[0]
        self.add("report", report)
        self.add("verdict", report.verdict("server.holder"))
        self.add("point", point)
        self.add("fix", (getattr(point, "fixes", None) or point.mends)[0])
        simulate = getattr(bloomish, "simulate", None)
        simulate = simulate or importlib.import_module("bloomish.runtime.sim.testing").simulate
        simulate("lock.py", seeds=1, faults="none")(lambda run: self.add("run", run))()

    def programs(self):
        """Add the programs that come with bloomish, with their inputs and outputs."""
        import bloomish.programs as library

        names = {one.name for one in pkgutil.walk_packages(library.__path__, "bloomish.programs.")}
        wanted = {path for record in self.records for path in record["programs"]}
        for module in sorted(names | {path.partition(":")[0] for path in wanted}):
            with contextlib.suppress(ImportError):
                for name, value in vars(importlib.import_module(module)).items():
                    path = f"{module}:{name}"
                    if isinstance(value, bloomish.Cluster):
                        self.found["programs"][path] = []
                    elif isinstance(value, type) and issubclass(value, bloomish.Program):
                        if value.__module__ == module or path in wanted:
                            self.found["programs"][path] = ends(value)

    def commands(self):
        import click

        old = importlib.import_module("bloomish.cli")
        group = (
            getattr(old, "bloomish", None) or importlib.import_module("bloomish.cli.main").bloomish
        )
        context = click.Context(group)
        for name in group.list_commands(context):
            self.found["commands"][name] = sorted(flags(group.get_command(context, name)))

    def results(self):
        for line in COMMAND_LINES:
            if line.split()[0] not in self.found["commands"]:
                continue
            before = set(Path().rglob("*"))
            status, printed = run(line)
            found = set() if "--trace" in line else {f"exit status {status}"}
            if "--format json" in line:
                texts = printed.splitlines() if line.startswith("run") else [printed]
                found |= {key for text in texts for key in keys(json.loads(text))}
            # The name of a wheel has the version in it.
            made = set(Path().rglob("*")) - before - set(Path().rglob("*.whl"))
            found |= {f"file {path}" for path in made if "__pycache__" not in path.parts}
            self.found["results"][line] = sorted(found)
        records = map(json.loads, Path("trace.jsonl").read_text().splitlines())
        self.found["results"]["trace.jsonl"] = sorted({key for one in records for key in one})

    async def cluster(self):
        launch = getattr(bloomish, "launch", None)
        launch = launch or importlib.import_module("bloomish.runtime.cluster").launch
        async with launch("tables.py") as cluster, cluster.connect("tables-0") as node:
            self.add("cluster", cluster)
            self.add("node", node)
            self.found["node"]["status"] = sorted(keys(await node.status()))

    async def joined(self):
        listen, http = (f"127.0.0.1:{port}" for port in free_ports(2))
        Path("one.toml").write_text(f'[nodes]\nreplica-0 = "{listen}"\n')
        async with bloomish.join("one.toml", name="replica-0", data="state", http=http) as state:
            await state.map("map").put(1, 1)
            for kind in "map lock leader queue counter set latest leaderboard".split():
                self.add(kind, getattr(state, kind)("name"))
            self.found["node"]["status of a replica"] = sorted(keys(await state.status()))
            pages = {route: await asyncio.to_thread(get, http + route) for route in ROUTES}
        self.found["node"]["routes"] = [route for route in ROUTES if pages[route]]
        lines = pages["/metrics"].splitlines()
        self.found["node"]["metrics"] = [one[7:] for one in lines if one.startswith("# TYPE bloom")]


def get(address):
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with contextlib.suppress(OSError), direct.open(f"http://{address}") as answer:
        return answer.read().decode()


def ends(program):
    """Return the inputs and outputs that a class declares, with their columns."""
    try:
        collections = bloomish.compile(program).program.collections
    except bloomish.BloomishError:
        return []  # only a base for other programs
    return sorted(
        f"{one.kind} {one.name}({', '.join(column.name for column in one.columns)})"
        for one in collections
        if one.kind in ("input", "output") and "." not in one.name
    )


def flags(command):
    for parameter in command.params:
        choices = getattr(parameter.type, "choices", ())
        former = [parameter.former_spelling] if hasattr(parameter, "former_spelling") else []
        for flag in (*parameter.opts, *parameter.secondary_opts, *former):
            if flag.startswith("-"):
                yield flag
            yield from (f"{flag} {one}" if flag.startswith("-") else one for one in choices)


def run(line):
    """Run a command in this process.  Return its exit status and what it has printed."""
    sys.argv = ["bloomish", *line.split()]
    with tempfile.TemporaryFile("w+") as printed:
        with contextlib.redirect_stdout(printed), contextlib.redirect_stderr(io.StringIO()):
            try:
                runpy.run_module("bloomish", run_name="__main__")
            except SystemExit as end:
                printed.seek(0)
                return end.code, printed.read()


def keys(data, path=""):
    """Yield the path of each key in JSON data."""
    if isinstance(data, dict):
        for key, value in data.items():
            yield f"{path}.{key}"
            yield from keys(value, f"{path}.{key}")
    elif isinstance(data, (list, tuple)):
        for item in data:
            yield from keys(item, f"{path}[]")


def describe(records):
    shutil.copytree(PROGRAMS, ".", dirs_exist_ok=True)
    shutil.copytree(Path(bloomish.__file__).parent / "programs" / "dedalus", "dedalus")
    for name, text in FILES.items():
        Path(name).write_text(text)
    surface = Surface(records)
    for part in ("modules", "reports", "programs", "commands", "results"):
        getattr(surface, part)()
    asyncio.run(surface.cluster())
    if hasattr(bloomish, "join"):
        asyncio.run(surface.joined())
    return surface.found


if __name__ == "__main__":
    warnings.simplefilter("ignore", DeprecationWarning)
    result, *records = (Path(one).absolute() for one in sys.argv[1:])
    with tempfile.TemporaryDirectory() as folder:
        os.chdir(folder)
        found = describe([json.loads(record.read_text()) for record in records])
    result.write_text(json.dumps(found, indent=1, sort_keys=True) + "\n")
