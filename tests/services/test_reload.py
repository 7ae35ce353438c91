"""`bloomish run --reload` starts each saved version, and keeps the rows."""

import queue
import signal
import subprocess
import sys
import threading
from contextlib import contextmanager

import pytest

import bloomish

NOTES = """\
from bloomish import *
from notes_helper import FACTOR

k, n = variables("k n")


@function
def shown(k: int) -> int:
    return k


class Notes(Service):
    notes = table(k=Key(int), n=int)
    put = operation(k=int, ordered=True)
    whoami = query().returns(user=str)
    all = query().returns(k=int, n=int)

    whoami.answer(caller()) <= whoami()
    notes(k, 1) <+- put(k)
    all.answer(shown(k), n * FACTOR) <= notes(k, n)


cluster = Cluster(notes=Notes * 1)
"""


@contextmanager
def reloading(folder):
    """Yield a function that returns all that the command has said up to some words."""
    command = [sys.executable, "-m", "bloomish", "run", "app.py", "--reload", "--cluster", "c.toml"]
    command += ["--api", "0"]
    with subprocess.Popen(command, cwd=folder, stderr=subprocess.PIPE, text=True) as process:
        lines = queue.Queue()
        reading = threading.Thread(target=lambda: [*map(lines.put, process.stderr)], daemon=True)
        reading.start()

        def said(words):
            text = ""
            while words not in text:
                try:
                    said.last = lines.get(timeout=120)
                    text += said.last
                except queue.Empty:
                    pytest.fail(f"{words!r} did not come after: {text}")
            return text

        try:
            yield said
        finally:
            process.send_signal(signal.SIGINT)
            reading.join(60)
    assert process.returncode == 130


@pytest.mark.slow
def test_each_saved_version_runs_with_the_rows_or_says_why_not(tmp_path):
    app, helper = tmp_path / "app.py", tmp_path / "notes_helper.py"

    def ask(*call):
        with bloomish.connect(cluster=tmp_path / "c.toml") as node:
            return node.ask(*call, timeout=60).rows

    app.write_text(NOTES)
    helper.write_text("FACTOR = = 1\n")
    with reloading(tmp_path) as said:
        said("notes_helper.py")
        helper.write_text("FACTOR = 10\n")
        said("the console: ")
        address = said.last
        ask("put", 7)

        app.write_text(NOTES.replace("notes(k, n)\n", "notes(k, _)\n"))
        assert "app.py:20" in said("the version before goes on")
        app.write_text(NOTES.replace("n=int)\n    put", "n=int, m=int)\n    put").replace(
            "notes(k, 1)", "notes(k, 1, 1)").replace("notes(k, n)", "notes(k, n, _)"))  # fmt: skip
        refusal = said("the version before goes on")
        assert "cannot keep the data" in refusal and "Default" in refusal
        assert ask("all") == [(7, 10)]

        app.write_text(NOTES.replace("n * FACTOR", "n + FACTOR"))
        assert "keeps the data" in said("the console: ")
        assert ask("all") == [(7, 11)]
        for edit, shown in (("-k", -7), ("2 * k", 14)):
            app.write_text(NOTES.replace("return k", f"return {edit}"))
            said("the console: ")
            assert ask("all") == [(shown, 10)] and said.last == address and "?token=" in address
