"""An upgrade whose views fail on the stored rows is called off."""

from itertools import permutations

import pytest

from bloomish import compile
from bloomish.analysis.services.compiler.service_compiler import compile_calls
from bloomish.runtime.node.replica import view_rehearsal
from bloomish.runtime.node.replica.program_versions import Version
from bloomish.runtime.node.replica.view_rehearsal import Rehearsal
from tests.services.random_services import loaded
from tests.services.test_history import bank_of
from tests.waiting import until

SHOP = """
from bloomish import *
from bloomish import _
a, b, key, name, other, tag = variables("a b key name other tag")

@function
def label_of(name: str) -> str:
    return name.lower()

class Bank(Service):
    machines = table(key=Key(str), name=str)
    put = operation(key=str, name=str, ordered=True)
    machines <+- put
"""
TAGS = f"""{SHOP}    tags = scratch(tag=str, key=str)
    tags(label_of(name), key) <= machines(key, name)
    tag_taken = invariant(key=str, tag=str)
    tag_taken(key, tag) <= tags(tag, key) & (tag == "taken")
"""
ROWS = {"machines": [("a", "Saw-1"), ("b", "Lathe")]}
SCRATCH = "s = scratch(tag=str); s(label_of(name)) <= machines(_, name)"
FIND = "q = query(tag=str).returns(key=str); q.answer(key) <= q(tag) & machines(key, name)"
THREE = ("bank-0", "bank-1", "bank-2")


def edited(source):
    return source.replace("name.lower()", 'name.split("-")[1]')


def version(rules, source=SHOP):
    lines = "".join(f"    {line}\n" for line in rules.split("; ") if line)
    made = compile_calls(compile(loaded(source + lines, "Bank")))
    return Version(made.program, made.externals)


def problem(old, new, rows=ROWS):
    return Rehearsal(old.program, old.externals, new).problem(rows, rows)


@pytest.mark.parametrize(
    ("rules", "fails"),
    [
        (SCRATCH, True),
        (f"{SCRATCH} & (name != 'Lathe')", False),
        ("i = invariant(key=str); i(key) <= machines(key, name) & (label_of(name) == '')", True),
        ("s = scratch(one=Key(int), key=str); s(0, key) <= machines(key, _)", True),
        (f"{FIND} & (label_of(name) == tag)", True),
        (f"{FIND} & label_of(name).startswith(tag)", True),
        (f"{FIND} & (label_of(name) == tag) & (name != 'Lathe')", False),
        (
            f"{FIND} & (label_of(name) == tag) & notin(machines(key, 'Lathe'))",
            False,
        ),
        (f"{FIND.replace('machines(key', 'machines(tag')} & (label_of(name) == key)", False),
        (
            "q = query().returns(tag=str).first(2, by='tag'); "
            "q.answer(label_of(name)) <= q() & machines(_, name)",
            True,
        ),
    ],
)
def test_new_views_and_indexes_are_computed(rules, fails):
    found = problem(version(""), version(rules, edited(SHOP)))
    assert bool(found) == fails and ("machines(" in found or "key" in found) == fails


def test_an_upgrade_needs_a_rehearsal_if_its_rollback_does():
    plain, failing, safe = map(version, ("", SCRATCH, SCRATCH.replace("label_of", "")))
    for old, new in permutations((plain, failing, safe), 2):
        assert Rehearsal(old.program, old.externals, new).is_needed == (failing in (old, new))


def test_a_view_that_has_failed_before_hides_no_other_one():
    source, changed = edited(SHOP), f"{SCRATCH} & (name != '')"
    old = version(SCRATCH, source)
    assert not Rehearsal(old.program, old.externals, version(SCRATCH, source)).views
    assert not problem(old, version(changed, source))
    other = "t = scratch(tag=str); t(label_of(key)) <= machines(key, _)"
    assert "IndexError" in problem(old, version(f"{changed}; {other}", source))


@pytest.mark.slow
@pytest.mark.parametrize("has_function", [True, False])
def test_a_view_that_is_too_large_is_given_up(monkeypatch, caplog, has_function):
    monkeypatch.setattr(view_rehearsal, "SECONDS", 0.2)
    test = "label_of(a + b + tag)" if has_function else "a + b + tag"
    joined = "machines(a, _) & machines(b, _) & machines(tag, _)"
    rules = f"s = scratch(a=str); s(a) <= {joined} & ({test} < a)"
    rows = {"machines": [(str(n), "") for n in range(5000)]}
    assert not problem(version(""), version(rules), rows)
    assert "not rehearsed in full" in caplog.text


@pytest.mark.slow
def test_the_old_version_goes_on_until_the_row_is_corrected(tmp_path, capsys):
    with bank_of(tmp_path, TAGS, *THREE, replicas=3) as bank:
        site = bank.site
        for row in ROWS["machines"]:
            site.nodes["bank-0"].ask("put", *row, timeout=60)
        until(lambda: all(len(site.rows("machines", name)) == 2 for name in THREE))
        status, report = bank.against(edited(TAGS), site.file, capsys)
        assert status == 1 and "would be called off" in report["refused"][0]

        bank.write(edited(TAGS))
        bank.restart(*THREE)
        until(lambda: "the upgrade is called off" in site.run("status")[1])
        said = site.run("status")[1]
        assert "label_of" in said and 'machines("b", "Lathe")' in said
        site.nodes["bank-1"].ask("put", "b", "Lathe-2", timeout=60)
        site.nodes["bank-1"].ask("put", "c", "Mill-taken", timeout=60)
        bank.install(edited(TAGS))
        site.nodes["bank-2"].ask("put", "d", "Drill-4", timeout=60)
        until(lambda: all(len(site.rows("machines", name)) == 4 for name in THREE))
        until(lambda: "violate the invariant `tag_taken`" in site.run("status")[1])


@pytest.mark.slow
def test_each_site_rehearses_alone_and_all_can_still_migrate(tmp_path):
    source = f'{TAGS}    partition(by="key", groups=2, place="prefix")\n'
    with bank_of(tmp_path, source, "bank0-0", "bank1-0") as bank:
        nodes = bank.site.nodes
        nodes["bank1-0"].ask("put", "1/a", "Lathe", timeout=60)
        bank.write(edited(source))
        bank.restart("bank1-0")
        until(lambda: nodes["bank1-0"].status()["service"]["migration_problem"])
        nodes["bank1-0"].ask("put", "1/a", "Lathe-2", timeout=60)
        bank.install(edited(source), "bank1-0")
        bank.install(edited(source), "bank0-0")
        migration = """    longer = migration(machines=table(key=Key(str), name=str))
    machines(key, name + "0") <+ longer.machines(key, name)
"""
        bank.install(edited(source) + migration)
        assert bank.site.rows("machines", "bank1-0") == [("1/a", "Lathe-20")]


@pytest.mark.slow
def test_one_group_calls_the_upgrade_off_for_all(tmp_path):
    source = f'{TAGS}    partition(by="key", groups=2)\n'
    with bank_of(tmp_path, source, "bank0-0", "bank1-0") as bank:
        site = bank.site
        site.nodes["bank0-0"].ask("put", "d", "Lathe", timeout=60)
        bank.write(edited(source))
        bank.restart(*site.nodes)
        for node in site.nodes.values():
            until(lambda node=node: node.status()["service"]["migration_problem"])
        for key, name in (("a", "Saw"), ("a", "Saw-1"), ("d", "Lathe-2")):
            site.nodes["bank0-0"].ask("put", key, name, timeout=60)
        bank.install(edited(source))
        site.nodes["bank1-0"].ask("put", "e", "Drill-4", timeout=60)
