"""A fork of the nursery behaves like the process that it stands for."""

import json
import os
import signal
import subprocess
import sys

import psutil
import pytest

from tests.nursery import _starts_nodes

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="only Linux has a nursery")

SCRIPT = """
import json, os, sys
seen = [sys.argv[0], sys.path[0], os.getcwd(), os.environ["WORD"], os.getppid(), input()]
print(json.dumps(["z3" in sys.modules, seen]))
print("said", file=sys.stderr)
sys.exit(3)
"""


def test_a_fork_differs_only_in_its_imports(tmp_path):
    (script := tmp_path / "script.py").write_text(SCRIPT)

    def ran(*options):
        done = subprocess.run(
            [sys.executable, *options, str(script)],
            cwd=tmp_path,
            env=os.environ | {"WORD": "given"},
            input="typed\n",
            capture_output=True,
            text=True,
        )
        has_imports, seen = json.loads(done.stdout)
        return has_imports, (seen, done.stderr, done.returncode)

    (is_forked, forked), (is_also_forked, usual) = ran(), ran("-X", "utf8")
    assert forked == usual and (is_forked, is_also_forked) == (True, False)


def test_a_fork_shows_its_command_and_ends_by_a_signal(tmp_path):
    (script := tmp_path / "script.py").write_text("input()")
    with subprocess.Popen([sys.executable, str(script)], stdin=subprocess.PIPE) as process:
        assert psutil.Process(process.pid).cmdline()[:2] == [sys.executable, str(script)]
        process.terminate()
        assert process.wait() == -signal.SIGTERM


@pytest.mark.parametrize(
    ("words", "wanted"),
    [
        ("-m bloomish run app.py", True),
        ("-P -m bloomish demo", True),
        ("app.py", True),
        ("-m bloomish check run", False),
        ("-m bloomish", False),
    ],
)
def test_only_what_starts_nodes_gets_a_nursery_of_its_own(words, wanted):
    assert _starts_nodes(words.split()) == wanted
