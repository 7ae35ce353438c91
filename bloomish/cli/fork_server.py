"""Imports what a node needs, and then forks a process for each node of a local cluster.

It loads no code of the user, and starts no thread.  So each node begins as a new process would.
`runtime/operate/cluster/forked_nodes.py` starts this server, and talks to it on standard input.
"""

import gc
import json
import os
import runpy
import socket
import sys
import threading
import time
from contextlib import suppress
from importlib import import_module

from bloomish.analysis.result_cache import bloomish_source_fingerprint
from bloomish.operating_system import show_command
from bloomish.runtime.operate.cluster.forked_nodes import LONGEST_MESSAGE, READY

PRELOADED = (
    "bloomish.cli.main",
    "bloomish.cli.node",
    "bloomish.cli.terminal_escaping",
    "bloomish.programs.log.functions",
    "bloomish.programs.log.packing",
    "bloomish.programs.log.rounds",
    "bloomish.runtime.client.dialer",
    "concurrent.futures.thread",
    "psutil",
)


def prepare() -> None:
    """Do what each node would do at its start, whatever its program is."""
    exec("from bloomish import *", {})  # as most programs do
    for name in PRELOADED:
        import_module(name)
    with suppress(ImportError):
        import_module("bloomish.runtime.node.step.native_loop")  # needs the engine
    bloomish_source_fingerprint()


def main() -> None:
    """Prepare, and then run a command in each fork."""
    gc.disable()  # as in a node that starts
    prepare()
    gc.freeze()  # or a collection in a fork would copy the pages of all objects
    sys.stdout.flush()
    if threading.active_count() > 1:  # from `sitecustomize`.  A fork would lack the other threads
        return
    command = _serve(socket.socket(fileno=os.dup(0)))
    show_command(command)
    sys.orig_argv, sys.argv = command, command[command.index("-m") + 1 :]
    runpy.run_module("bloomish", run_name="__main__", alter_sys=True)


def _serve(connection: socket.socket) -> list[str]:
    """Fork for each request, until no more come.  Only a fork returns, with its command."""
    while True:
        connection.send(READY)
        request, files, _, _ = socket.recv_fds(connection, LONGEST_MESSAGE, 3)
        if not request:
            os._exit(0)
        if (between := os.fork()) == 0:
            between = os.getpid()
            if (node := os.fork()) == 0:
                break
            connection.send(b"%d" % node)
            os._exit(0)
        os.waitpid(between, 0)
        for file in files:
            os.close(file)
    connection.close()
    while os.getppid() == between:
        time.sleep(0.001)
    os.setsid()
    stdin, output, listener = files
    for file, number in ((stdin, 0), (output, 1), (output, 2)):
        os.dup2(file, number)
    os.close(stdin)
    os.close(output)
    return [*json.loads(request), f"--listen=fd:{listener}"]


if __name__ == "__main__":
    main()
