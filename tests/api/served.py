"""Runs `bloomish run --api` or `status --web` on a free port of loopback, and calls it."""

import re
import signal
import subprocess
import sys
from contextlib import contextmanager

import requests

from tests.pages import ROOT

TARGET = "tests.services.programs.bakery"


class Client(requests.Session):
    """Calls one server, without any proxy."""

    def __init__(self, url, process):
        super().__init__()
        self.url, self.process, self.trust_env = url, process, False

    def request(self, method, path, **options):
        return super().request(method, self.url + path, timeout=60, **options)


def served(*arguments):
    return serving("run", *arguments, "--api", "0")


@contextmanager
def serving(*arguments):
    command = [sys.executable, "-m", "bloomish", *map(str, arguments)]
    with subprocess.Popen(command, cwd=ROOT, stderr=subprocess.PIPE, text=True) as process:
        try:
            said = ""
            while not (
                found := re.search(r"(?:its page|the console): (\S+)/(?:\?token=(\w+))?", said)
            ):
                said += (line := process.stderr.readline())
                assert line, said
            with Client(found[1], process) as client:
                client.secret = found[2]
                yield client
        finally:
            process.send_signal(signal.SIGINT)
            said = process.stderr.read()
    assert "Traceback" not in said and process.returncode == 130, said
