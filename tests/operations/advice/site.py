"""Real nodes in threads of this process, and an operator who does what the messages say."""

import asyncio
import gc
import io
import logging
import os
import re
import shlex
import shutil
import subprocess
import sys
import threading
import time
from contextlib import ExitStack, redirect_stderr, redirect_stdout, suppress
from pathlib import Path
from zlib import crc32

from bloomish import BloomishError, connect
from bloomish.cli.advice import add_cluster_option
from bloomish.cli.main import run
from bloomish.cli.node import AdviceFilter
from bloomish.ir.memoization import forget_all
from bloomish.runtime.client.blocking_proxy import BackgroundLoop
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.node.listener import node_listener
from bloomish.runtime.node.replica.cluster_mode import with_mode_of_node
from bloomish.runtime.node.replica.node_plan import load_node_program
from bloomish.runtime.node.startup import NodeOptions, run_until_stopped
from bloomish.runtime.node.step.event_loop import EventLoop
from tests.operations.advice.inventory import advice_of, phrase_pattern
from tests.runtime.node.replicas import free_port
from tests.waiting import until

FILE = "my cluster.toml"
"""Its name must be quoted."""
TIMEOUT = 60
PLACEHOLDER = re.compile(r"\b[A-Z]{3,}\b")
AHEAD = 8 * 3600
LOADED = {}
"""The programs of nodes, so that most starts need not load one."""


def forget_programs():
    """Free the programs and plans of earlier scenarios.  Each one takes some 50 MB."""
    LOADED.clear()
    forget_all()
    gc.collect()


class RunningNode:
    def __init__(self, file, name, options, program):
        self._listener = node_listener(file, name, None, False)
        self._thread = BackgroundLoop(EventLoop)
        self._told = asyncio.Event()
        self._is_made = threading.Event()
        arguments = (self._listener, self._told, self._note, program)
        self.ended = self._thread.start(run_until_stopped(file, name, options, *arguments))
        self.ended.add_done_callback(lambda _: self._listener.close())
        self.ended.add_done_callback(lambda _: self._is_made.set())
        # Nodes that are made at the same time would each compute and keep a plan of their own.
        self._is_made.wait(TIMEOUT)

    def _note(self, node):
        self._node, self.thread = node, threading.current_thread()
        self._is_made.set()

    def _is_ready_with(self, is_right):
        async def ask():
            node = self._node
            if node.stopped is not None or node.why_not_ready():
                return False
            return all(map(is_right, node.core.replica.logs.log_states()))

        return not self.ended.done() and self._thread.start(ask()).result(TIMEOUT)

    def is_ready(self):
        return self._is_ready_with(lambda log: log.leader)

    def has_switched(self):
        """Return whether this replica runs the newest version that it has."""
        return self._is_ready_with(lambda log: log.version == log.newest)

    def stop(self):
        self._thread.loop.call_soon_threadsafe(self._told.set)
        with suppress(BloomishError):
            self.ended.result(TIMEOUT)
        self._listener.close()
        self._thread.stop()


class Site(ExitStack):
    """A cluster in the current folder.  `first`, `second` and `third` are its failing nodes."""

    def __init__(self, kind, monkeypatch, programs):
        super().__init__()
        self.kind, self.monkeypatch = kind, monkeypatch
        self._programs = programs
        """A folder for all scenarios and workers, so that they share the cache of plans."""
        self.first, self.second, self.third, self.spare = (f"{kind.role}-{n}" for n in range(4))
        self.replicas = [self.first, self.second, self.third][: kind.size]
        self.names = [*self.replicas, *kind.others]
        """The nodes of the cluster file."""
        self.ports = {name: free_port() for name in (*self.names, self.spare)}
        self.data = "state"
        self.running = {}
        self.words = set()
        """What the cluster must have in the end."""
        self.followed = set()
        self.log = io.StringIO()
        self.callback(lambda: self.stop(*self.running))
        handler = logging.StreamHandler(self.log)
        handler.addFilter(AdviceFilter(FILE))
        logging.getLogger("bloomish").addHandler(handler)
        self.callback(logging.getLogger("bloomish").removeHandler, handler)
        self.install(kind)

    # -- the machines

    def install(self, kind):
        """Put the program of a kind on all machines."""
        self.kind, self.program = kind, self.program_of(kind)
        self.write_file()

    def program_of(self, kind):
        program = self._programs / f"{crc32(kind.source.encode()):x}" / "words.py"
        if not program.exists():
            program.parent.mkdir(parents=True, exist_ok=True)
            draft = program.with_suffix(f".{os.getpid()}")
            draft.write_text(kind.source)
            with suppress(FileExistsError):  # another worker has been quicker
                program.hardlink_to(draft)
        return program

    def write_file(self, path=FILE, program=None, **ports):
        ports = {name: ports.get(name, self.ports[name]) for name in self.names}
        nodes = (f'{name} = "127.0.0.1:{port}"' for name, port in ports.items())
        settings, _, tables = self.kind.settings.partition("[")
        lines = [
            'name = "words"',
            f'program = "{program or self.program}"',
            settings if "coordinate" in settings else f"coordinate = false\n{settings}",
            "[nodes]",
            *nodes,
            tables and f"[{tables}",
        ]
        Path("draft.toml").write_text("\n".join(lines))
        Path("draft.toml").replace(path)  # running nodes read it

    def folder(self, name):
        return Path(self.data, name).absolute()

    def start(self, *names, folder=None, file=FILE, is_loaded=True, **options):
        """Start nodes.  Without `is_loaded`, a node compares its program with its store."""
        cluster = ClusterFile.read(file)
        for name in names:
            key = cluster.spec, frozenset(cluster.nodes), name.rpartition("-")[0]
            if is_loaded and key not in LOADED:
                LOADED[key] = load_node_program(cluster, name)
            given = NodeOptions(Path(folder or self.folder(name)).absolute(), **options)
            program = LOADED[key] if is_loaded else None
            own = asyncio.run(with_mode_of_node(cluster, name, given.data))
            self.running[name] = RunningNode(own, name, given, program)

    def stop(self, *names):
        for name in names:
            self.running.pop(name).stop()

    def last_words(self, name):
        """Return why a node has refused to start, or has stopped."""
        ended = self.running[name].ended
        said = str(ended.exception(TIMEOUT) or ended.result())
        self.stop(name)
        return add_cluster_option(said, FILE)

    def is_ready(self, *names):
        return all(self.running[name].is_ready() for name in names)

    def has_switched(self, *names):
        return all(self.running[name].has_switched() for name in names)

    def set_clocks_ahead(self, *names):
        """Let only these running nodes have a wrong clock."""
        threads = [self.running[name].thread for name in names]

        def clock():
            return time.time_ns() / 1e9 + AHEAD * (threading.current_thread() in threads)

        self.monkeypatch.setattr(time, "time", clock)

    def restart(self, *names, **options):
        self.stop(*self.running.keys() & names)
        self.start(*names, **options)

    def lose_disk(self, *names):
        self.stop(*self.running.keys() & names)
        for name in names:
            shutil.rmtree(self.folder(name), ignore_errors=True)

    def replace_disk(self, *names, **options):
        """Start nodes with empty data folders."""
        self.lose_disk(*names)
        self.start(*names, **options)

    def drop(self, name):
        """Delete a node from the cluster file."""
        self.names.remove(name)
        self.write_file()

    def add_spare(self):
        self.names.append(self.spare)
        self.write_file()
        self.start(self.spare)

    def refusal(self, name, folder=None):
        """Return what `bloomish node` says when it refuses to start."""
        words = ["node", name, "--cluster", FILE, "--data", folder or self.folder(name)]
        said, _ = self.spawn(*words).communicate(timeout=TIMEOUT)
        return said

    def spawn(self, *words):
        command = [sys.executable, "-m", "bloomish", *map(str, words)]
        process = subprocess.Popen(
            command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
        )
        self.enter_context(process)
        self.callback(process.kill)
        return process

    def begin(self):
        self.start(*self.names)
        self.put("first", "initial")
        if self.kind.has_node_per_member:
            until(lambda: self.is_ready(*self.names), pause=0.05)
        else:  # only `status` knows the primary
            self.wait_for_health()

    # -- clients

    def connect(self, name=""):
        return connect(name or self.kind.entry, cluster=FILE, timeout=TIMEOUT)

    def put(self, *words, at=""):
        words = [*map(self.kind.key_of, words)]
        with self.connect(at if self.kind.has_node_per_member else "") as node:
            for word in words:
                node.ask("put", word, timeout=TIMEOUT)
        self.words.update(words)

    def stored_words(self):
        """Return the words of each node, or of each replicated node."""
        holders = [name for name in self.names if name.startswith("keep")]
        found = {}
        for name in holders if self.kind.has_node_per_member else [self.kind.entry]:
            with self.connect(name) as node:
                found[name] = {row[0] for row in node.contents("words")}
        return found

    def has_all_words(self):
        found = self.stored_words()
        print(found, "must be", self.words)
        by_role = {name.rpartition("-")[0]: words for name, words in found.items()}
        agree = all(words == by_role[name.rpartition("-")[0]] for name, words in found.items())
        return agree and set().union(*found.values()) == self.words

    # -- the operator

    def command(self, words):
        """Return the exit status of a command, and all that it prints."""
        with redirect_stdout(io.StringIO()) as text, redirect_stderr(text):
            status = run(words)
        print(f"$ bloomish {shlex.join(words)}\n{text.getvalue()}[{status}]")
        return status, text.getvalue()

    def run(self, command, status=0):
        """Run a command with the cluster file, and return all that it prints."""
        ended, said = self.command([*shlex.split(command), "--cluster", FILE])
        assert status in (None, ended), said
        return said

    def status(self, text):
        """Wait until `status` prints a text.  Return all that it prints."""
        return self._status_if(lambda said: text in said)

    def _status_if(self, is_right):
        # One `status` costs as much as two seconds of idle nodes.
        return until(lambda: is_right(said := self.run("status", None)) and said, pause=0.7)

    def settle(self):
        """Give the nodes a moment to get ready.  That costs less than asking `status` again."""
        for _ in range(30):
            if all(node.ended.done() or node.is_ready() for node in self.running.values()):
                return
            time.sleep(0.1)

    def wait_for_health(self):
        self.settle()
        return self.status("\nhealthy\n")

    def logged(self, text):
        """Wait until a node's log has a text.  Return the logs."""
        return until(lambda: text in (said := self.log.getvalue()) and said)

    def printed_command(self, phrase, said=None, **choices):
        """Return the words of the command that an advice prints, with the operator's choices."""
        advice, pattern = advice_of(phrase), phrase_pattern(phrase)
        if said is None:
            said = self._status_if(pattern.search)
        found = pattern.search(said)
        assert found, said
        line = said[said.rfind("\n", 0, found.end()) + 1 :].partition("\n")[0]
        as_written = line.replace(f" --cluster '{FILE}'", ""), line.replace(f"'{FILE}'", "FILE")
        assert any(map(advice.is_in, as_written)), line
        _, *words = shlex.split(said[found.end() :].split("`")[1])
        assert {*PLACEHOLDER.findall(" ".join(words))} == choices.keys()
        self.followed.add(phrase)
        return [PLACEHOLDER.sub(lambda name: str(choices[name[0]]), word) for word in words]

    def follow(self, phrase, said=None, *more, status=0, **choices):
        """Run the command of an advice, and return what it prints.

        `more` are options that the advice asks for in its other words.
        """
        ended, said = self.command([*self.printed_command(phrase, said, **choices), *more])
        assert status in (None, ended), said
        return said

    def follow_restore(self, phrase, said=None, **choices):
        """Stop all nodes, restore into new data folders, and start the nodes with them."""
        words = self.printed_command(phrase, said, DIR="restored", **choices)
        self.stop(*self.running)
        ended, said = self.command(words)
        assert ended == 0, said
        self.data = "restored"
        self.start(*self.names)
        return said
