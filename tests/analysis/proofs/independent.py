"""The independent test: runs of generated programs try to contradict their green verdicts.

    python -m tests.analysis.proofs.independent --programs 20000
    python -m tests.analysis.proofs.independent --programs 1000 --against COMMIT

With `--against`, the verdicts come from that commit of this repository.  The runs never change.
With `--steps`, the solver gives up early.  That saves half of the time, and loses a few proofs.
"""

import argparse
import gc
import json
import subprocess
import sys
import time
from contextlib import contextmanager, nullcontext
from pathlib import Path
from tempfile import TemporaryDirectory

from bloomish.analysis import check
from bloomish.analysis.logic import solver_watchdog
from bloomish.analysis.logic.solver import solve
from bloomish.analysis.proofs import kernel
from bloomish.ir.json import to_json
from bloomish.notation.printer import program_text
from tests.analysis.proofs import generator
from tests.analysis.proofs.oracle import World, contradiction

PROMISING = ("monotone", "eventual", "convergent", "snapshot")
OTHER_COMMIT = """
import json, sys
from bloomish.analysis import check
from bloomish.ir.json import from_json
for line in sys.stdin:
    try:
        found = [(v.collection, v.word, v.own, v.kind) for v in check(from_json(line)).verdicts]
    except Exception:  # the program has a feature that came later
        found = []
    print(json.dumps(found), flush=True)
"""


def verdicts_here(program):
    found = check(program).verdicts
    return [(v.collection, *_promised(v), v.kind) for v in found if not v.assumes]


def _promised(verdict):
    """Return the word to test.  Events with lattices are a `snapshot` even if they have ENDS."""
    has_one_end = verdict.word == "snapshot" and "ENDS" in verdict.facts
    return ("eventual", True) if has_one_end else (verdict.word, verdict.own)


@contextmanager
def verdicts_of(commit):
    """Yield a function that asks the analyzer of a commit, in a process of its own."""
    with TemporaryDirectory() as folder:
        archive = ["git", "archive", commit, "bloomish", "analysis", "runtime", "programs"]
        files = subprocess.check_output(archive, cwd=Path(__file__).parents[3])
        subprocess.run(["tar", "x"], input=files, cwd=folder, check=True)
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
        with subprocess.Popen([sys.executable, "-c", OTHER_COMMIT], cwd=folder, **pipes) as other:

            def verdicts(program):
                print(json.dumps(json.loads(to_json(program))), file=other.stdin, flush=True)
                return json.loads(other.stdout.readline())

            yield verdicts


def tested(program, externals, size, seed, verdicts=verdicts_here, **effort):
    """Return the contradiction, or "" if runs confirm a green verdict, or else None."""
    words = {
        collection: (word, own or kind == "channel")
        for collection, word, own, kind in verdicts(program)
        if word in PROMISING
    }
    return contradiction(World(program, externals, size), words, seed, **effort) if words else None


tested.__test__ = False


def contradictions(seeds, verdicts=verdicts_here):
    """Yield a contradiction or "" for each program whose green verdicts could be tested."""
    for seed in seeds:
        program, externals, size = generator.near_miss(seed)
        found = tested(program, externals, size, seed, verdicts)
        if found is not None:
            yield found and f"seed {seed}: {found}\n{program_text(program)}"


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--programs", type=int, default=200)
    parser.add_argument("--first", type=int, default=0, help="the first seed")
    parser.add_argument("--against", metavar="COMMIT", help="test the verdicts of this commit")
    parser.add_argument("--steps", type=int, help="the most steps for a question to the solver")
    asked = parser.parse_args()
    gc.set_threshold(100_000)
    if asked.steps:
        kernel.solve = lambda theory, goal, most, way: solve(
            theory, goal, min(most, asked.steps), way
        )
        solver_watchdog.time_limit_for = lambda steps: 0.5
    start, green, wrong = time.process_time(), 0, 0
    with verdicts_of(asked.against) if asked.against else nullcontext(verdicts_here) as verdicts:
        for found in contradictions(range(asked.first, asked.first + asked.programs), verdicts):
            green, wrong = green + 1, wrong + bool(found)
            if found or green % 100 == 0:
                print(found or f"{green} green programs so far", flush=True)
    print(f"{asked.programs} programs, {green} green and tested, {wrong} contradicted")
    print(f"{(time.process_time() - start) / asked.programs:.2f} s of this process for each")
    return 1 if wrong else 0 if green else 3


if __name__ == "__main__":
    sys.exit(main())
