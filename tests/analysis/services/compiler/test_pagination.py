"""Pages lose no rows, and a call reads only the rows that it needs."""

import random

import pytest

from bloomish import Cluster, RequestFailed, compile, simulate
from bloomish.analysis.services.compiler.service_compiler import compile_service
from bloomish.ir.service_structure import Written
from bloomish.ir.walk import atoms_of
from bloomish.programs.services.tracker import Tracker
from tests.services.programs.club import Club


def all_pages(ada, name):
    rows, cursor = [], None
    while True:
        page = ada.ask("club-0", name, cursor=cursor)
        rows, cursor = rows + page.rows, page.cursor
        if cursor is None:
            return [tuple(row) for row in rows]


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(2))
def test_the_pages_together_are_the_whole_answer(seed):
    @simulate(Cluster(club=Club * 1), seeds=1, faults="none")
    def story(run):
        chance, ada, notes = random.Random(seed), run.acting_as("ada"), []
        run.ask("club-0", "admit", "ada")
        for _ in range(14):
            n, text, likes = chance.randrange(4), chance.choice("ab"), chance.randrange(2)
            notes.append((n, text, ada.ask("club-0", "post", n, text).id, likes))
            if likes:
                ada.ask("club-0", "like", notes[-1][2])
        feed = sorted(((n, text, "ada", id) for n, text, id, _ in notes), key=lambda r: (-r[0], r))
        assert all_pages(ada, "feed") == feed
        assert all_pages(ada, "liked") == sorted((n, id, likes) for n, _, id, likes in notes)
        with pytest.raises(RequestFailed, match="no cursor of this query"):
            ada.ask("club-0", "liked", cursor=ada.ask("club-0", "feed").cursor)

    story()


@pytest.mark.slow(quick=2)
@pytest.mark.parametrize(
    ("service", "call", "table", "column", "first"),
    [
        (Tracker, "ordered.open_issue", "issues", "number", 1),
        (Tracker, "viewed.page", "issues", "number", 26),
    ],
)
def test_an_extreme_or_a_page_uses_an_index(service, call, table, column, first):
    program = compile_service(compile(service), frozenset()).program
    place = [one.name for one in Written(service.ir).collections[table].columns].index(column)
    own = (rule for rule in program.rules if rule.head.startswith(f"serving.{call}."))
    assert (place, first) in {
        (one.order.column, rule.stop_after.rows if rule.stop_after else 0)
        for rule in own
        for one in atoms_of(rule)
        if one.collection == table and one.order
    }
