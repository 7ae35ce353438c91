"""Generated programs mirror a change log by rules that fail, and end as plain Python says.

The seed decides the roles, the rules, the changes, and where the node is killed.
"""

import json
from random import Random

import pytest

from bloomish import connect
from tests.runtime.operate.pipes.test_change_logs import envelope
from tests.runtime.operate.pipes.test_failing_changes import feed, pipeline_of, table

COLUMNS = 'id=int, r=int, time=int, gone=bool, sink=True, upsert="id", delete_if="gone"'
RULES = (
    'NAME(k, VALUE, t, op == "d") <= CHANGE',
    'NAME(k, r, t, op == "d") <= CHANGE & (r == VALUE)',
    'NAME(k, VALUE, t, False) <= CHANGE & (op != "d"); '
    'NAME(k, VALUE, t, True) <= CHANGE & (op == "d")',
    "NAME_view = scratch(op=str, id=int, r=int, time=int); NAME_view(op, k, VALUE, t) <= CHANGE; "
    'NAME(k, r, t, op == "d") <= NAME_view(op, k, r, t)',
)
KEYS = range(5)


def expected(changes, bad):
    """Return the table of a rule that fails on the value `bad`, and the keys that are stale."""
    rows, stale = {}, set()
    for _, key, value in changes:
        stale.discard(key)
        if value is None:
            rows.pop(key, None)
        elif value == bad:
            stale.add(key)
        else:
            rows[key] = 100 // (value - bad)
    return sorted(rows.items()), stale


def trial(seed, folder):
    chance = Random(seed)
    mirrors = {f"mirror_{bad}": (bad, chance.random() < 0.3) for bad in range(2)}
    lines = ['rates(k, v, t, op == "d") <= CHANGE']
    for name, (bad, is_skipping) in mirrors.items():
        lines.append(f"{name} = output({COLUMNS}, skip_failing={is_skipping})")
        rule = chance.choice(RULES).replace("NAME", name)
        lines.append(rule.replace("VALUE", f"100 // (v - {bad})"))
    changes = [
        (10 + number // 4, chance.choice(KEYS), chance.choice((None, 0, 1, 2, 3)))
        for number in range(30)
    ]
    records = [
        envelope("d", time, id=key) if value is None else envelope("u", time, id=key, v=value)
        for time, key, value in [*changes, (60, 9, 9)]
    ]
    cut = chance.randrange(5, 25)
    with pipeline_of(folder, "; ".join(lines), has_two_roles=chance.random() < 0.5) as pipeline:
        feed(pipeline, records[:cut], [[10, 9, 10 + cut // 4]])
        pipeline.restart("node-0")
        feed(pipeline, records[cut:], [*([key, key, 40] for key in KEYS), [9, 9, 60]])
        latest = {key: value for _, key, value in changes}
        current = sorted(row for row in latest.items() if row[1] is not None)
        assert table(pipeline, "joined") == current
        stale = {}
        for name, (bad, is_skipping) in mirrors.items():
            rows, keys = expected(changes, bad)
            assert table(pipeline, name) == rows, f"{name} of seed {seed}: {json.dumps(lines)}"
            stale |= {name: len(keys)} if keys and not is_skipping else {}
        with connect("node-0", cluster=pipeline.file, timeout=60) as node:
            statuses = node.status().get("stale_keys", ())
        assert {status["head"]: status["keys"] for status in statuses} == stale


@pytest.mark.slow
@pytest.mark.parametrize("seed", [1])
def test_mirrors_lack_only_the_changes_on_which_they_fail(seed, tmp_path):
    trial(seed, tmp_path)


@pytest.mark.campaign
def test_the_mirrors_of_new_programs_lack_only_those_changes(many_seeds, tmp_path):
    for seed in many_seeds:
        trial(seed, tmp_path / str(seed))
