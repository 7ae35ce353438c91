"""A cursor is short, belongs to its query, and skips or repeats no row."""

import random
from base64 import urlsafe_b64decode, urlsafe_b64encode
from datetime import date
from decimal import Decimal
from typing import Literal

import pytest

from bloomish import Cluster, Default, RequestFailed, simulate
from bloomish.runtime.network.framing import pack
from tests.services.programs.listings import Chat, listing

TEXTS = ["", "a", "ab", "abc", "abd", "b", "\ud7ffx", "\ue000", "\U0010ffff", "a\U0010ffffx", "bb"]
VALUES = [
    (str, [*TEXTS, "x" * 50 + "1", "x" * 50 + "2"]),
    (bytes, [b"", b"\x00", b"\x00\xffa", b"\x01", b"\xff", b"\xff\xffa", b"\xff\xffb"]),
    (int, [-1, 0, 2**62]),
    (float, [-0.5, 1.0, 2.0]),
    (Decimal, [Decimal("1.50"), Decimal(10)]),
    (date, [date(2030, 1, 1), date(2030, 1, 2)]),
    (bool, [False, True]),
    (str | None, [None, "ab", "abc", "bcd"]),
    (Literal["open", "opened", "paid"], ["open", "opened", "paid"]),
    ((int, str), [(1, "ab"), (1, "ac"), (2, "")]),
    (list[int], [[], [1], [1, 0]]),
]


def played(service, story):
    simulate(Cluster(one=service * 1), seeds=1, faults="none")(story)()


@pytest.mark.slow
@pytest.mark.sample("1", "6")
@pytest.mark.parametrize("seed", range(10))
def test_the_pages_of_any_types_and_order_are_the_whole_answer(seed):
    chance = random.Random(seed)
    types, values = zip(*chance.choices(VALUES + VALUES[:2] * 4, k=3), strict=True)
    by = chance.choice(["", "-"]) + chance.choice("abc")

    def story(run):
        for _ in range(30):
            run.ask("one-0", "put", *map(chance.choice, values))
        found = (page := run.ask("one-0", "page")).rows[:]
        while page.cursor:
            found += (page := run.ask("one-0", "page", cursor=page.cursor)).rows
        assert found == run.ask("one-0", "whole").rows

    played(listing(types, chance.choice([1, 1, 2, 3]), by), story)


def content(cursor):
    return urlsafe_b64decode(f"{cursor}==")


def cursor_of(*parts):
    return urlsafe_b64encode(pack(parts)).decode().rstrip("=")


@pytest.mark.slow
def test_what_a_cursor_holds_and_where_it_works():
    def story(run):
        def ids(**options):
            return [row.id for row in run.ask("one-0", "history", **options).rows]

        for id_, at in ((1, 3.0), (2, 2.0), (3, 2.0), (4, 1.0)):
            run.ask("one-0", "post", id_, at, f"{id_}private" * 999, {"z", str(id_ % 2)})
        first = run.ask("one-0", "history").cursor
        last = run.ask("one-0", "history", cursor=first).cursor
        for cursor in (first, last, run.ask("one-0", "by_text").cursor):
            assert len(cursor) < 40 and b"priv" not in content(cursor)

        for id_ in (2, 4):  # the last rows of both pages change
            run.ask("one-0", "like", id_, 1)
        assert (ids(cursor=first, room="a"), ids(cursor=last)) == ([3, 4], [])
        run.ask("one-0", "post", 5, 0.5, "later", set())
        assert ids(cursor=last) == [5]
        assert ids(cursor=cursor_of(0, "history", (2.0, 2, 1, "3"))) == [3, 4]  # as in 0.6.0

        found = (page := run.ask("one-0", "by_tags")).rows[:]
        while page.cursor:
            found += (page := run.ask("one-0", "by_tags", cursor=page.cursor)).rows
        assert [row.id for row in found] == [5, 4, 2, 3, 1]

        digest = content(first)[4:10]
        damaged = ["", "x", first[:-2], cursor_of(1), cursor_of(1, digest, False, "2.0", 2), 7]
        for options in ({"cursor": first, "room": "b"}, *({"cursor": one} for one in damaged)):
            with pytest.raises(RequestFailed, match="no cursor of this query"):
                ids(**options)

    played(Chat, story)


@pytest.mark.slow
def test_a_cursor_outlives_a_new_parameter_but_not_another_order():
    cursors, types = [], (int, int, int)

    def before(run):
        for number in range(3):
            run.ask("one-0", "put", number, 0, 0)
        cursors.append(run.ask("one-0", "page").cursor)

    def goes_on(run):
        before(run)
        assert run.ask("one-0", "page", cursor=cursors[0]).rows == [(1, 0, 0), (2, 0, 0)]

    def is_refused(run):
        with pytest.raises(RequestFailed, match="this order"):
            run.ask("one-0", "page", cursor=cursors[0])

    played(listing(types, 1, "a"), before)
    played(listing(types, 2, "a", room=Default(str, "")), goes_on)
    for by in ("-a", "b"):
        played(listing(types, 1, by), is_refused)
