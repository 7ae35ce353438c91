"""A small service with an ordered and a free operation, and its replicas as real processes."""

import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

import psutil

from bloomish import Cluster, Key, Service, operation, table


class Guests(Service, offline=True):
    guests = table(guest=Key(int), name=str)
    visitors = table(guest=int)
    register = operation(guest=int, name=str)
    visit = operation(guest=int)

    guests <+- register  # fmt: skip
    visitors <+ visit  # fmt: skip


cluster = Cluster(replica=Guests * 3)


def cluster_file(path: Path, ports: dict[str, int], more: str = "") -> Path:
    places = "".join(f'{name} = "127.0.0.1:{port}"\n' for name, port in ports.items())
    path.write_text(f'program = "{__file__}"\n[nodes]\n{places}{more}')
    return path


def start(stack: ExitStack, name: str, file: Path) -> psutil.Process:
    """Run a replica until the stack closes.  Its data folder is beside the cluster file."""
    words = ["node", name, "--cluster", file, "--data", file.parent / name]
    process = stack.enter_context(subprocess.Popen([sys.executable, "-m", "bloomish", *words]))
    stack.callback(process.kill)
    return psutil.Process(process.pid)
