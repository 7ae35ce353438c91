"""Starts the nodes of an old release as forks of a nursery, which has imported that release.

`tests/nursery.py` does the same for this release.  The old release runs this file as a script.
"""

import gc
import os
import socket
import subprocess
import sys
from contextlib import contextmanager, suppress
from importlib import import_module
from pathlib import Path
from unittest.mock import patch

if __name__ == "__main__":
    sys.path.append(str(Path(__file__).parents[2]))  # at the end, so `bloomish` stays the old one

from tests import nursery

LOADED = ("bloomish.cli.main", "bloomish.cli.node", "bloomish.analysis.coordinate", "z3")


def start_node(name, file, data, environment=None):
    """Start a node in the folder of its cluster file, by default with this release."""
    words = ["node", name, f"--cluster={file}", f"--data={data}"]
    command = [sys.executable, "-m", "bloomish", *words]
    return subprocess.Popen(command, cwd=file.parent, env=environment)


@contextmanager
def forking(environment):
    """Yield a function like `start_node` for the release that an environment selects."""

    def start_old_node(name, file, data):
        with patch.object(subprocess.Popen, "_execute_child"):  # this puts the usual nursery back
            old.install()
            return start_node(name, file, data, environment)

    ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
    command = [sys.executable, "-P", __file__, " " * nursery.LONGEST_COMMAND]
    with patch.dict(os.environ, environment, clear=True):
        old = nursery.Nursery(ours)
    streams = dict.fromkeys(("stdin", "stdout", "stderr"), theirs)
    with subprocess.Popen(command, env=environment, **streams), ours:
        theirs.close()
        yield start_old_node
        ours.shutdown(socket.SHUT_RDWR)  # forks of a test may have the socket, too


if __name__ == "__main__":
    gc.disable()
    exec("from bloomish import *", {})  # as the programs of the tests do
    for module in LOADED:
        with suppress(ImportError):  # releases name their modules differently
            import_module(module)
    gc.freeze()
    gc.enable()
    nursery._run(nursery._fork_for(socket.socket(fileno=os.dup(0))))
