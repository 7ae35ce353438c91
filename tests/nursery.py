"""Starts `python -m bloomish` and scripts as forks of a *nursery*, which has imported bloomish.

Tests start hundreds of nodes and commands.  Most would spend more time on imports, and on planning
the rules of protocols, than on work.  Each fork is a real child of the process that has asked for
it, with the same files, folder, environment and command line as usual.  But all forks of a nursery
have one hash seed.

A process starts as usual if a shell starts it, or if Python gets other options or variables.
"""

import atexit
import ctypes
import fcntl
import gc
import os
import pickle
import runpy
import signal
import socket
import subprocess
import sys
import threading
import time
from contextlib import contextmanager
from importlib import import_module
from inspect import signature
from pathlib import Path
from typing import NamedTuple

ROOT = str(Path(__file__).resolve().parent.parent)
COMMANDS = """
    main node run status check sim coordinate query call why
    backup restore members data exec load source sink
""".split()
LOADED = (
    *(f"bloomish.cli.{name}" for name in COMMANDS),
    "bloomish.analysis.coordination.templates.pipes",
    "bloomish.analysis.services.compiler.service_compiler",
    "bloomish.programs.state.replication",
    "bloomish.runtime.node.embedded_node",
    "bloomish.runtime.node.status.http_endpoints",
    "bloomish.runtime.simulation.explore.plan_refutation",
    "z3",
)
STARTING_NODES = ("run", "demo", "torture")
"""These commands get a nursery of their own, and so do scripts."""
AT_START = ("PYTHON", "LD_", "LC_", "LANG", "TZ", "COVERAGE")
"""An interpreter reads the variables that begin so when it starts."""
PIPES = ("p2cread", "p2cwrite", "c2pread", "c2pwrite", "errread", "errwrite")
SET_CHILD_SUBREAPER = 36
LONGEST_ORDER, LONGEST_COMMAND = 1 << 17, 4096
_execute_child = subprocess.Popen._execute_child


class Order(NamedTuple):
    command: list[str]
    numbers: list[int]
    """The numbers that the fork gives to the files that come with the order."""
    folder: str
    environment: dict[str, str]
    has_own_session: bool
    has_own_group: bool


class Nursery:
    """The side that asks for forks.  The nursery ends when `connection` is closed."""

    def __init__(self, connection):
        self._connection, self._lock = connection, threading.Lock()
        self._at_start, self._owner = _at_start(os.environ), os.getpid()

    def install(self):
        """Let `subprocess`, and so asyncio, ask this nursery."""

        def execute_child(popen, *arguments):
            given = signature(_execute_child).bind(popen, *arguments).arguments
            if not self._can_fork(given):
                return _execute_child(popen, *arguments)
            popen.pid, popen._child_created = self._fork(given), True
            return popen._close_pipe_fds(*map(given.get, PIPES))

        subprocess.Popen._execute_child = execute_child

    def _can_fork(self, given):
        if given["preexec_fn"] or given["umask"] >= 0 or given["process_group"] > 0:
            return False
        if (_at_start(given["env"] or os.environ), os.getpid()) != (self._at_start, self._owner):
            return False
        match given["args"]:
            case [sys.executable, "-P", "-m", "bloomish" | "bloomish.cli.fork_server", *_]:
                return True
            case [sys.executable, "-m", "bloomish" | "bloomish.cli.hot_reload", *_]:
                return True
            case [sys.executable, str(script)]:
                return script.endswith(".py")
        return False

    def _fork(self, given):
        standard = (given["p2cread"], given["c2pwrite"], given["errwrite"])
        files = {number: number if one == -1 else one for number, one in enumerate(standard)}
        files |= {one: one for one in given["pass_fds"]}
        order = Order(
            [*map(os.fspath, given["args"])],
            [*files],
            os.path.abspath(given["cwd"] or "."),
            dict(given["env"] or os.environ),
            given["start_new_session"],
            given["process_group"] == 0,
        )
        with self._lock, _adopting_orphans():
            socket.send_fds(self._connection, [pickle.dumps(tuple(order))], files.values())
            return int(self._connection.recv(LONGEST_ORDER))


@contextmanager
def forking():
    """Start a nursery, and use it during a block."""
    ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
    command = [sys.executable, "-P", __file__, " " * LONGEST_COMMAND]
    # Python notes whether its standard streams can seek.  A socket cannot, so any file may follow.
    with subprocess.Popen(command, stdin=theirs, stdout=theirs, stderr=theirs), ours:
        theirs.close()
        before = subprocess.Popen._execute_child  # it may belong to another nursery
        Nursery(ours).install()
        yield
        subprocess.Popen._execute_child = before
        ours.shutdown(socket.SHUT_RDWR)  # forks of a test may have the socket, too


def _at_start(environment):
    found = {name: value for name, value in environment.items() if name.startswith(AT_START)}
    path = found.pop("PYTHONPATH", "").split(os.pathsep)
    return found, [one for one in path if one not in ("", ROOT)]


@contextmanager
def _adopting_orphans():
    """Become the parent of a descendant whose own parent ends meanwhile."""
    control = ctypes.CDLL(None).prctl
    control(SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    try:
        yield
    finally:
        control(SET_CHILD_SUBREAPER, 0, 0, 0, 0)


# -- in the nursery


def _serve(connection):
    """Fork for each order, until no more come.  Only a fork returns."""
    usual = signal.signal(signal.SIGINT, signal.SIG_IGN)
    while True:
        message, files, _, _ = socket.recv_fds(connection, LONGEST_ORDER, 16)
        if not message:
            os._exit(0)
        reading, writing = os.pipe()
        if (between := os.fork()) == 0:
            between = os.getpid()
            if os.fork():
                os._exit(0)  # so the fork is an orphan
            while os.getppid() == between:
                time.sleep(0.001)
            break
        os.waitpid(between, 0)
        _close(writing, *files)
        connection.send(os.read(reading, LONGEST_ORDER))
        _close(reading)
    connection.close()
    signal.signal(signal.SIGINT, usual)
    order = Order(*pickle.loads(message))
    if order.has_own_session:
        os.setsid()
    elif order.has_own_group:
        os.setpgid(0, 0)
    _show_command(order.command)
    os.write(writing, b"%d" % os.getpid())
    _close(reading, writing)
    _take_files(dict(zip(order.numbers, files, strict=True)))
    os.chdir(order.folder)
    os.environ.clear()
    os.environ.update(order.environment)
    return order


def _close(*files):
    for one in files:
        os.close(one)


def _show_command(command):
    """Write over the command line of this process, because tests find nodes by theirs."""
    start, end = map(int, Path("/proc/self/stat").read_text().rpartition(")")[2].split()[45:47])
    size = end - start
    ctypes.memmove(
        start, b"\0".join(map(os.fsencode, command))[: size - 1].ljust(size, b"\0"), size
    )


def _take_files(files):
    """Give each file its number."""
    free = max(files) + 1
    copies = {number: fcntl.fcntl(one, fcntl.F_DUPFD, free) for number, one in files.items()}
    _close(*files.values())
    for number, one in copies.items():
        os.dup2(one, number)
    _close(*copies.values())


def _fork_for(connection):
    """Return what follows the name of the interpreter in the command of a fork."""
    _, *words = _serve(connection).command
    if _starts_nodes(words):
        ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
        if os.fork() == 0:
            ours.close()
            _take_files({number: os.open(os.devnull, os.O_RDWR) for number in range(3)})
            return _fork_for(theirs)
        theirs.close()
        Nursery(ours).install()
    return words


def _starts_nodes(words):
    match words[1:] if words[0] == "-P" else words:
        case ["-m", "bloomish", command, *_]:
            return command in STARTING_NODES
    return len(words) == 1


def _run(words):
    sys.path[:0] = filter(None, os.environ.get("PYTHONPATH", "").split(os.pathsep))
    if words[0] == "-P":
        del words[0]
    else:
        sys.path.insert(
            0, os.getcwd() if words[0] == "-m" else str(Path(words[0]).resolve().parent)
        )
    if words[0] == "-m":
        sys.argv = words[1:]
        runpy.run_module(words[1], run_name="__main__", alter_sys=True)
    else:
        sys.argv = words
        runpy.run_path(os.path.abspath(words[0]), run_name="__main__")


def _plan_protocols():
    """Plan a small service as a node does.  A fork then finds most of its rules planned."""
    from bloomish.analysis.services.compiler.service_compiler import compile_service
    from bloomish.notation.elaborate import compiled
    from bloomish.programs.services.bank import Bank
    from bloomish.programs.serving.assembly import modules
    from bloomish.runtime.evaluate.plan.planner import plan_program
    from bloomish.runtime.node.replica.program_versions import program_version
    from bloomish.runtime.node.step.runtime_rules import add_runtime_rules

    modules(["FreeCalls"])
    service = compile_service(compiled(Bank), frozenset(), "replica")
    version = program_version(service.program, service.externals)
    rules, _ = add_runtime_rules(version.program)
    plan_program(rules, version.externals, {"replica": ("a", "b", "c")})


def main():
    gc.disable()
    from bloomish.cli.fork_server import prepare

    prepare()
    for name in LOADED:
        import_module(name)
    _plan_protocols()
    gc.freeze()
    gc.enable()
    words = _fork_for(socket.socket(fileno=os.dup(0)))
    try:
        _run(words)
    except SystemExit as end:  # end as Python does, but freeing all modules would copy their pages
        if isinstance(end.code, int):
            threading._shutdown()
            atexit._run_exitfuncs()
            sys.stdout.flush()
            os._exit(end.code)
        raise


if __name__ == "__main__":
    main()
