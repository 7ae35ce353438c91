"""A program that was written against a release keeps working: no public name goes away."""

import json
import re
import subprocess
import sys

import pytest

from tests.releases.record import HERE, RELEASES

NO_BREAKS = re.compile(
    # `protocol` tells its third arguments apart by their types: see test_spellings.py.
    r"bloomish.protocol: sealed has another position"
    # Only the node itself inserts into this input.
    r"|programs: .* lacks input skip\(rule\)"
    # A plan lists what it inserts, and a role with one node now gets a queue instead of a log.
    r"|results: coordinate seats.py:one_desk .* lacks \.after\.\w+\.order\.\w+"
)


def broken_calls(old, new):
    """Yield what a call could pass to the old parameters, but not to the new ones."""
    names = [one.strip("*=") for one in new]
    for place, parameter in enumerate(old):
        name = parameter.strip("*=")
        if name == "...":
            if parameter not in new:
                yield f"{parameter} is gone"
        elif name not in names and "*..." not in new:
            yield f"the argument {name} is gone"
        elif parameter[0] != "*" and (place >= len(new) or new[place][0] == "*"):
            yield f"{name} cannot be passed by position"
        elif parameter[0] != "*" and name in (one.strip("=") for one in new):
            if names[place] != name:
                yield f"{name} has another position"
    for place, parameter in enumerate(new):
        if not parameter.endswith(("=", "...")):
            same_place = parameter[0] != "*" and place < len(old) and not old[place].endswith("=")
            if parameter not in old and not same_place:
                yield f"{parameter.strip('*')} is required now"


def breaks(record, now):
    for part, entries in record.items():
        for name, promised in entries.items():
            if name not in now[part]:
                yield f"{part}: {name} is gone"
            elif part != "python":
                lost = [one for one in promised if one not in now[part][name]]
                yield from (f"{part}: {name}: lacks {one}" for one in lost)
            elif promised is not None and now[part][name] is not None:
                yield from (f"{name}: {why}" for why in broken_calls(promised, now[part][name]))


@pytest.mark.parametrize(
    ("old", "new", "broken"),
    [
        ("a b=", "a b= c= *d=", False),
        ("a *b=", "x *b= *a=", False),
        ("a b=", "a", True),
        ("a b=", "a b", True),
        ("a b=", "a *b=", True),
        ("a b", "b a", True),
        ("a", "a *b", True),
        ("a ...", "a", True),
    ],
)
def test_which_changes_of_parameters_break_a_call(old, new, broken):
    assert bool(list(broken_calls(old.split(), new.split()))) == broken


@pytest.mark.slow
@pytest.mark.timeout(600)  # CI also runs it at a low priority, beside other tests
def test_all_that_a_release_made_public_is_still_there(tmp_path):
    files = [release / "surface.json" for release in RELEASES]
    subprocess.run([sys.executable, HERE / "surface.py", tmp_path / "now.json", *files], check=True)
    now = json.loads((tmp_path / "now.json").read_text())
    found = {line for file in files for line in breaks(json.loads(file.read_text()), now)}
    found = {line for line in found if not NO_BREAKS.fullmatch(line)}
    assert files and not found, "\n".join(["see bloomish/deprecated", *sorted(found)])
