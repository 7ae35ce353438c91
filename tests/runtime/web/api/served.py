"""Runs `bloomish run --api` or `status --web` on a free port of loopback, and calls it."""

import os
import re
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from tempfile import TemporaryDirectory

import requests

from tests.pages import ROOT

TARGET = "tests.services.programs.bakery"
PRINTED = r"the console: (\S+)/(?:\?token=(\w+))?"


class Client(requests.Session):
    """Calls one server, without any proxy."""

    def __init__(self, url, process):
        super().__init__()
        self.url, self.process, self.trust_env = url, process, False

    def request(self, method, path, **options):
        return super().request(method, self.url + path, timeout=60, **options)

    @property
    def console_url(self):
        return f"{self.url}/?token={self.secret}"

    def log_in(self):
        """Take the cookie of the console, as a browser does."""
        assert self.get("/", params={"token": self.secret}).ok


def served(*arguments):
    return serving("run", *arguments, "--api", "0")


@contextmanager
def serving(*arguments):
    command = [sys.executable, "-m", "bloomish", *map(str, arguments)]
    with (
        TemporaryDirectory() as data,  # a fixture of a module has no default folder of its own
        subprocess.Popen(
            command,
            cwd=ROOT,
            stderr=subprocess.PIPE,
            text=True,
            env=os.environ | {"BLOOMISH_DATA": data},
        ) as process,
        ThreadPoolExecutor(1) as reader,  # a full pipe would stop the server
    ):
        try:
            said = ""
            while not (found := re.search(PRINTED, said)):
                said += (line := process.stderr.readline())
                assert line, said
            rest = reader.submit(process.stderr.read)
            with Client(found[1], process) as client:
                client.secret = found[2]
                yield client
        finally:
            process.send_signal(signal.SIGINT)
        said = client.said = rest.result()
    assert "Traceback" not in said and process.returncode == 130, said
