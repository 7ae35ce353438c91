"""Compares what this checkout and another one say about shipped, tested and generated programs.

    python -m tests.analysis.comparison ../released --generated 300 --plans 50

It prints each loss, and then counts all differences.  A loss is a green verdict that is now
flagged or weaker, a dearer plan, or a JSON key or SARIF rule that is gone.  Each checkout judges
its own version of a shipped or tested program.  Their plans are those of the golden files.
"""

import argparse
import gc
import json
import re
import subprocess
import sys
from collections import Counter
from contextlib import contextmanager
from pathlib import Path

from bloomish.ir.json import to_json
from tests.analysis import described
from tests.analysis.mutants import mutant
from tests.analysis.nearmiss.shape import compiled
from tests.analysis.proofs.generator import IDIOMS, near_miss
from tests.analysis.proofs.test_idioms import MORE
from tests.programs.decisions import GOLDEN, golden

FLAGGED = "needs coordination"
WORDS = ("local", "monotone", "eventual", "convergent", "ordered", "snapshot", "protocol", FLAGGED)
"""From the word that promises most to the one that promises nothing."""
COSTS = (
    *("rewrite", "delivery", "watermark", "rounds", "rest", "time order", "seal"),
    *("local order", "consensus", "one voice", "atomic commit"),
)
LOSSES = ("lost verdict", "lost plan", "dearer plan", "lost key", "lost rule", "error")


def python_of(folder):
    own = folder / ".venv" / "bin" / "python"
    return own if own.exists() else sys.executable


@contextmanager
def checkout(folder, module=described):
    """Yield a function that asks a module, which runs in a process of another checkout."""
    command = [python_of(folder), "-B", "-c", Path(module.__file__).read_text()]
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
    with subprocess.Popen(command, cwd=folder, **pipes) as other:

        def ask(*question):
            print(json.dumps(question), file=other.stdin, flush=True)
            return json.loads(other.stdout.readline())

        yield ask


def written():
    """Yield the names of the everyday idioms, and their programs."""
    for name, body in (IDIOMS | MORE).items():
        yield name, compiled(f"from decimal import Decimal\nclass Near(Program):\n{body}\n").program


def generated(count):
    for seed in range(count):
        yield f"mutant {seed}", mutant(seed)
        yield f"near miss {seed}", near_miss(seed)[0]


def cost(plan):
    """Return the ranks of the mechanisms of a plan, the dearest first."""
    found = (re.match(r"  (.+?) at \S+: ", line) for line in plan)
    return sorted((COSTS.index(one[1]) for one in found if one), reverse=True)


def plan_differences(old, new):
    if old and new and old != new:
        works = [plan[0].endswith("-> 0") for plan in (old, new)]
        if works[0] != works[1]:
            kind = "lost plan" if works[0] else "new plan"
        elif works[0] and cost(new) != cost(old):
            kind = "dearer plan" if cost(new) > cost(old) else "cheaper plan"
        else:
            kind = "plan of the same cost"
        yield kind, "\n".join(("", *old, "  is now", *new))


def differences(old, new):
    """Yield the kind and the text of each difference between two descriptions."""
    if "error" in old or "error" in new:
        yield ("not comparable", old["error"]) if "error" in old else ("error", new["error"])
        return
    for name in sorted(old["verdicts"].keys() & new["verdicts"].keys()):
        before, now = old["verdicts"][name], new["verdicts"][name]
        if before != now:
            kind = "lost verdict" if WORDS.index(now) > WORDS.index(before) else "better verdict"
            yield kind, f"{name} was {before}, and is {now}"
    if old["status"] != new["status"]:
        yield f"status {old['status']} -> {new['status']}", ""
    yield from (("point gone", one) for one in old["points"] if one not in new["points"])
    yield from (("new point", one) for one in new["points"] if one not in old["points"])
    yield from (("lost rule", one) for one in old["rules"] if one not in new["rules"])
    holders = {key.rpartition(".")[0] for key in new["keys"]}  # an empty list shows no keys
    for key in old["keys"]:
        if key not in new["keys"] and key.rpartition(".")[0] in holders:
            yield "lost key", key
    yield from plan_differences(old["plan"], new["plan"])


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("other", type=Path, help="the folder of another checkout")
    parser.add_argument("--generated", type=int, default=100, help="seeds for each generator")
    parser.add_argument("--plans", type=int, default=0, help="coordinate so many of these, too")
    parser.add_argument("--only", default="", help="a pattern for the names of the programs")
    parser.add_argument("--all", action="store_true", help="print all differences")
    asked = parser.parse_args()
    gc.set_threshold(100_000)
    plans, old_plans = golden(), golden(asked.other.joinpath(*GOLDEN.parts[-4:]))
    questions = [(name, "", False) for name in plans if name in old_plans]
    questions += ((name, to_json(program), False) for name, program in written())
    for number, (name, program) in enumerate(generated(asked.generated)):
        questions.append((name, to_json(program), number < asked.plans))
    questions = [one for one in questions if re.search(asked.only, one[0])]
    counts = Counter()
    with checkout(asked.other.resolve()) as ask:
        for number, question in enumerate(questions, 1):
            name, old, new = question[0], ask(*question), described.described(*question)
            stored = plan_differences(old_plans.get(name), plans.get(name))
            for kind, text in (*differences(old, new), *stored):
                counts[kind] += 1
                if kind in LOSSES or asked.all:
                    print(f"{name}: {kind}: {text}", flush=True)
            counts["programs"] += "error" not in old | new
            if number % 100 == 0:
                print(f"{number} of {len(questions)} programs", flush=True)
    for kind, count in counts.most_common():
        print(f"{count:>6}  {kind}")
    return 3 if not counts["programs"] else int(any(counts[kind] for kind in LOSSES))


if __name__ == "__main__":
    sys.exit(main())
