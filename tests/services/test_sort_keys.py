"""Pages by a computed value, or through a scratch, are right and read few rows."""

import random
import shutil

import pytest

from bloomish import Cluster, simulate
from bloomish.ir.errors import BloomishError
from tests.runtime.evaluate.test_agreement import needs_engine
from tests.runtime.operate.edits.sites import site_of
from tests.services.growing import switched_off
from tests.services.random_services import loaded
from tests.services.test_composed_pages import page
from tests.services.test_history import bank_of
from tests.services.visits import Visits, notes_of

SOURCE = """\
from bloomish import *

a, g, j, k, o, s, v, x = variables("a g j k o s v x")

class Pages(Service):
    rows = table(k=Key(int), g=int, a=int, o=int | None, s=str)
    links = table(k=int, j=int)
    put = operation(k=int, g=int, a=int, o=int | None, s=str)
    drop = operation(k=int)
    link = operation(k=int, j=int)
    rows <+- put
    rows(k) <- drop(k)
    links <+ link

    blocked = scratch(k=int)
    blocked(k) <= links(k, j) & rows(k=j, g=0)
    selected, joined = (scratch(k=int, g=int, a=int, o=int | None, s=str) for name in "12")
    selected(k, g, a, o, s) <= rows(k, g, a, o, s) & (a != 1)
    joined(k, g, a, o, s) <= rows(k, g, a, o, s) & links(k, _)
"""
VALUES = {
    "a": None,
    "a - k": None,
    "-a": None,
    "60 // a": "(a != 0)",
    "o + a": "(o != None)",
    "when(o == None, 9, o)": None,
    "s.lower()": None,
    "s + '!'": None,
}
"""Values that Python computes alike, each with the test that it needs."""
TESTS = (
    *("(k != 3)", "(a < 2)", "(k < g + 4)", "(k > 25 * g)", "blocked(k)", "notin(blocked(k))"),
    *("either(a == g, k == g)", "either(s == 'a', s == 'B', a == 2)"),
)
FORMS = (
    "{name}.answer({value}, k) <= {name}(g) & {body}",
    "{name}.answer(v, k) <= {name}(g) & {body} & (v == {value})",
    "of_{name} = scratch(k=int, g=int, v={type}); of_{name}(k, g, {value}) <= {body}; "
    "{name}.answer(v, k) <= {name}(g) & of_{name}(k, g, v)",
    "of_{name} = scratch(k=int, v={type}); {name}.answer(v, k) <= of_{name}(k, v); "
    "of_{name}(k, {value}) <= {name}(g) & {body}",
    "{name}.answer({value}, k) <= {name}(g) & {body} & links(k, j); "
    "{name}.answer({value}, k) <= {name}(g) & {body} & notin(links(k, _))",
)


def query(name, form, value, body, by):
    type_ = "str" if "s" in value else "int"
    lines = f"{name} = query(g=int).returns(v={type_}, k=int).first(2, by={by!r}); {form}"
    return f"    {lines.format(name=name, value=value, body=body, type=type_)}\n".replace(
        "; ", "\n    "
    )


def some_row(chance, key):
    numbers = chance.randrange(2), chance.randrange(-3, 4), chance.choice((None, 1, 2))
    return (key, *numbers, chance.choice(("a", "A", "b", "B", "")))


def expected(rows, links, source, tests, value, descends):
    """Return the whole answer for the group 1, in plain Python."""
    blocked = {k for k, j in links if j in rows and rows[j][1] == 0}
    names = {"notin": lambda found: not found, "blocked": blocked.__contains__}
    names["when"] = lambda test, then, otherwise: then if test else otherwise
    names["either"] = lambda *parts: any(parts)
    found = []
    for k, g, a, o, s in sorted(rows.values()):
        row = names | {"k": k, "g": g, "a": a, "o": o, "s": s}
        is_read = {"rows": True, "selected": a != 1, "joined": k in dict(links)}[source]
        if g == 1 and is_read and all(eval(test, row) for test in tests):
            found.append((eval(value, row), k))
    return sorted(found, key=lambda pair: pair[0], reverse=descends)


def compare(seed, evaluator):
    chance = random.Random(f"sort keys/{seed}")
    text, queries = SOURCE, {}
    for name in map("page{}".format, range(6)):
        value, needed = chance.choice([*VALUES.items()])
        source = chance.choice(("rows", "rows", "selected", "joined"))
        others = [*TESTS, *["(o == None)", "either(o == None, o == g)"] * (not needed)]
        tests = [*filter(None, [needed]), *chance.sample(others, seed % 3)]
        by = chance.choice(("v", "-v", ("v", "k"), ("-v", "k")))
        body = " & ".join((f"{source}(k, g, a, o, s)", *tests))
        text += query(name, chance.choice(FORMS), value, body, by)
        queries[name] = (source, tests, value, "-" in by[0]), isinstance(by, str)
    rows = {key: some_row(chance, key) for key in range(30)}
    links = sorted({(chance.randrange(30), chance.randrange(30)) for _ in range(30)})
    visits = Visits(loaded(text, "Pages"))
    with switched_off(""):
        node = visits.start({"rows": [*rows.values()], "links": links}, evaluator)
    for name, (parts, has_one_column) in [*queries.items()] * 2:
        row, gone = some_row(chance, chance.randrange(30)), chance.randrange(30)
        for call in (("put", row), ("drop", (gone,))):
            node.run(visits.inputs([call]))
        rows[row[0]] = row
        rows.pop(gone, None)
        found, start = [], (None, None)
        while more := page(visits, node, name, 1, *start):
            found += more
            start = more[-1][0], more[-1] if has_one_column else ((more[-1],), None)
        assert found == expected(rows, links, *parts), (text, name)


@pytest.mark.slow
@pytest.mark.parametrize("evaluator", ["reference", pytest.param("engine", marks=needs_engine)])
@pytest.mark.parametrize("seed", range(3))
def test_composed_pages_equal_those_of_plain_python(seed, evaluator):
    compare(seed, evaluator)


@pytest.mark.campaign
def test_many_composed_pages_equal_those_of_plain_python(many_seeds):
    for seed in many_seeds:
        compare(seed, "engine")


@needs_engine
@pytest.mark.slow
def test_a_page_reads_as_many_rows_of_a_larger_table():
    row = "(k, g, a, o, s)"
    cases = [
        *((form, "a - k", f"rows{row}") for form in FORMS[:3]),
        (FORMS[3], "a", f"rows{row}"),
        (FORMS[4], "a - k", f"rows{row}"),
        (FORMS[0], "o + a", f"rows{row} & (o != None)"),
        (FORMS[0], "s.lower()", f"rows{row} & s.lower().startswith('n')"),
        (FORMS[0], "a", f"selected{row}"),
        (FORMS[0], "-a", f"selected{row}"),
        (FORMS[0], "a", f"joined{row}"),
        (FORMS[0], "a", f"rows{row} & notin(blocked(k))"),
    ]
    queries = {f"page{n}": query(f"page{n}", *case, "v") for n, case in enumerate(cases)}
    service = loaded(SOURCE + "".join(queries.values()), "Pages")
    visits, work = Visits(service), []
    for size in (200, 800):
        rows = [(k, k % 2, k, k % 3 or None, f"{'MNO'[k % 3]}{k:04}") for k in range(size)]
        node = visits.start({"rows": rows, "links": [(k, k % 5) for k in range(size)]})
        assert all(len(page(visits, node, name, 1, None, None)) == 3 for name in queries)
        work.append({name: node.run(visits.inputs([(name, (1,))])).total() for name in queries})
    assert work[0] == work[1]
    assert not [note.text for note in notes_of(service) if note.is_likely]


RATES = """\
from bloomish import *

k, n, shop, shops = variables("k n shop shops")

class Rates(Service):
    rows = table(shop=int, k=int, n=int)
    put, drop = (operation(shop=int, k=int, n=int) for name in "12")
    best = query(shop=int).returns(rate=int, k=int).first(2, by="-rate")
    overall = query().returns(rate=int, k=int).first(2, by="-rate")
    rows <+ put
    rows <- drop
    best.answer(60 // n, k) <= best(shop) & rows(shop, k, n)
    overall.answer(60 // n, k) <= rows(_, k, n) & (k != 9)

cluster = Cluster(rates=Rates)
"""


@pytest.mark.slow
def test_a_value_that_fails_fails_only_the_calls_that_match_its_row(tmp_path):
    (tmp_path / "rates.py").write_text(RATES)
    with site_of(tmp_path, str(tmp_path / "rates.py"), "rates-0") as site:
        for row in ((1, 1, 3), (1, 2, 2), (1, 3, 3), (2, 4, 1), (2, 9, 0)):
            site.nodes["rates-0"].ask("put", *row)
        site.stop("rates-0")
        site.start("rates-0")
        node = site.nodes["rates-0"]
        first = node.ask("best", 1, latest=True)
        assert first.rows == [(30, 2), (20, 1)]
        assert node.ask("best", 1, cursor=first.cursor).rows == [(20, 3)]
        assert node.ask("overall").rows == [(60, 4), (30, 2)]
        with pytest.raises(BloomishError, match="by zero"):
            node.ask("best", 2)
        node.ask("drop", 2, 9, 0)
        assert node.ask("best", 2).rows == [(60, 4)]


@pytest.mark.slow
def test_groups_sort_by_a_computed_value_as_one_machine_does():
    text = RATES.replace("    rows = ", '    partition(by="shop", groups=2)\n    rows = ')
    text = text.replace("query()", "query(shops=SetUnion(int))")
    text = text.replace("rows(_,", "overall(shops) & each(shop, shops) & rows(shop,")

    @simulate(Cluster(rates=loaded(text, "Rates") * 1), seeds=1, faults="none")
    def scenario(run):
        for shop in range(1, 5):
            run.ask(run.nodes[0], "put", shop, shop, shop)
        run.ask(run.nodes[0], "put", 4, 9, 0)
        assert run.ask(run.nodes[0], "best", 3).rows == [(20, 3)]
        assert run.ask(run.nodes[0], "overall", {1, 2, 3, 4}).rows == [(60, 1), (30, 2)]

    scenario()


@pytest.mark.slow
def test_a_computed_order_follows_upgrades_and_a_restore(tmp_path):
    text = RATES.partition("cluster =")[0].replace("Rates", "Bank")
    with bank_of(tmp_path, text.replace("60 // n", "n"), "bank-0") as bank:
        site = bank.site

        def best(**options):
            return site.nodes["bank-0"].ask("best", 1, latest=True, **options)

        for row in ((1, 1, 3), (1, 2, 2), (1, 3, 4), (2, 9, 0)):
            site.nodes["bank-0"].ask("put", *row)
        assert best().rows == [(4, 3), (3, 1)]
        bank.install(text.replace("60 // n", "n % 4"))
        assert best().rows == [(3, 1), (2, 2)]
        bank.install(text)
        first = best()
        assert site.run("backup", tmp_path / "backup")[0] == 0
        site.stop("bank-0")
        shutil.rmtree(tmp_path / "bank-0")
        assert site.run("restore", tmp_path / "backup", "--data", tmp_path / "bank-0")[0] == 0
        site.start("bank-0")
        assert best().rows == first.rows == [(30, 2), (20, 1)]
        assert best(cursor=first.cursor).rows == [(15, 3)]
