"""Lets the shell of a page start `bloomish` and `python` as forks of the nursery.

The shell finds a *stand-in* under these names.  A stand-in hands its command line, files, folder
and environment to the test, which starts the real command.  The stand-in passes on signals, and
ends as that command does.  If the stand-in is killed, so is the command.
"""

import marshal
import os
import socket
import subprocess
import sys
from contextlib import contextmanager, suppress
from socketserver import BaseRequestHandler, ThreadingUnixStreamServer
from threading import Thread

COMMANDS = {"bloomish": [sys.executable, "-P", "-m", "bloomish"], "python": [sys.executable]}
LONGEST_ORDER = 1 << 17
STAND_IN = """#!{python} -IS
import marshal, os, signal, socket, sys

test = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
test.connect({address!r})
order = {command} + sys.argv[1:], os.getcwd(), dict(os.environ)
socket.send_fds(test, [marshal.dumps(order)], [0, 1, 2])
for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
    signal.signal(number, lambda number, frame: test.send(b"%d" % number))
status = int(test.recv(16))
sys.exit(status if status >= 0 else 128 - status)
"""


class Starter(BaseRequestHandler):
    """Runs the command of one stand-in."""

    def handle(self):
        order, files, _, _ = socket.recv_fds(self.request, LONGEST_ORDER, 3)
        command, folder, environment = marshal.loads(order)
        streams = dict(zip(("stdin", "stdout", "stderr"), files, strict=True))
        process = subprocess.Popen(command, cwd=folder, env=environment, **streams)
        self.server.started.append(process)
        for file in files:
            os.close(file)
        Thread(target=self.pass_signals_on, args=[process]).start()
        with suppress(OSError):
            self.request.send(b"%d" % process.wait())

    def pass_signals_on(self, process):
        with suppress(OSError):
            while number := self.request.recv(16):
                process.send_signal(int(number))
        process.kill()


class Server(ThreadingUnixStreamServer):
    socket_type = socket.SOCK_SEQPACKET
    daemon_threads = True
    request_queue_size = 64


@contextmanager
def stand_ins(folder):
    """Write the stand-ins into a folder and serve them during a block.  Then end all commands."""
    address = str(folder / "socket")
    for name, command in COMMANDS.items():
        text = STAND_IN.format(python=sys.executable, address=address, command=command)
        (folder / name).write_text(text)
        (folder / name).chmod(0o700)
    with Server(address, Starter) as server:
        server.started = []
        Thread(target=server.serve_forever, args=[0.05]).start()
        try:
            yield
        finally:
            server.shutdown()
            for process in server.started:
                process.kill()
                process.wait()
