"""Pages of joins, unions and conditions on views equal SQLite's, and read no more of larger tables.

Each call has its rules, its SQL, and the arguments of its `first`, if it has one.
"""

import re
import sqlite3
from contextlib import closing

import pytest

from tests.runtime.evaluate.test_agreement import needs_engine
from tests.services.random_services import loaded
from tests.services.visits import Visits, notes_of

pytestmark = [needs_engine, pytest.mark.slow]

SOURCE = """\
from bloomish import *

a, b, c, d, e, i, ids, m, n, o, r, s, t, x, y = variables("a b c d e i ids m n o r s t x y")

class Forum(Service):
    users = table(id=Key(int), org=int, private=bool, level=int)
    posts = table(id=Key(int), author=int, editor=int, org=int, state=int, at=int, rank=int | None)
    likes = table(post=Key(int), user=Key(int), stars=int)
    follows = table(fan=int, star=int)
    admins = table(id=int)
"""
TOP = "3, by='-one'"
BY_AUTHOR = "SELECT at, posts.id FROM posts JOIN users ON users.id = author WHERE "
POSTS = "SELECT at, id FROM posts WHERE "
POST = "posts(i, a, e, o, s, t, r)"
NEWEST = f"ask.answer(t, i) <= ask(x, y, ids) & {POST}"
JOINS = {
    "common flag": (f"{NEWEST} & users(a, _, False, _)", f"{BY_AUTHOR}NOT private", TOP),
    "rare constant": (f"{NEWEST} & users(a, _, _, 9)", f"{BY_AUTHOR}level = 9", TOP),
    "common flag, many ties": (
        f"ask.answer(s, i) <= {POST} & users(a, _, False, _)",
        "SELECT state, posts.id FROM posts JOIN users ON users.id = author WHERE NOT private",
        TOP,
    ),
    "rare constant, many ties": (
        f"ask.answer(s, i) <= {POST} & users(a, _, _, 9)",
        "SELECT state, posts.id FROM posts JOIN users ON users.id = author WHERE level = 9",
        TOP,
    ),
    "small table": (f"{NEWEST} & admins(a)", f"{POSTS}author IN admins", TOP),
    "common argument": (f"{NEWEST} & users(a, x, _, _)", f"{BY_AUTHOR}users.org = :x", TOP),
    "few stars": (
        f"{NEWEST} & follows(x, a)",
        f"{POSTS}author IN (SELECT star FROM follows WHERE fan = :x)",
        TOP,
    ),
    "all stars": (
        f"{NEWEST} & follows(x + 1, a)",
        f"{POSTS}author IN (SELECT star FROM follows WHERE fan = :x + 1)",
        TOP,
    ),
    "one tenant": (
        "ask.answer(s, i) <= ask(x, _, _) & posts(i, a, _, x, s, _, _) & users(a, x, False, _)",
        "SELECT state, posts.id FROM posts JOIN users ON users.id = author "
        "WHERE posts.org = :x AND users.org = :x AND NOT private",
        TOP,
    ),
    "scratch of the call": (
        "h = scratch(id=int); h(a) <= ask(x, _, _) & follows(x, a); "
        f"ask.answer(t, i) <= h(a) & {POST}",
        f"{POSTS}author IN (SELECT star FROM follows WHERE fan = :x)",
        TOP,
    ),
}
MINE = "(author = :x OR editor = :x)"
UNIONS = {
    "keys": (f"{NEWEST} & one_of(i, ids)", f"{POSTS}id IN (3, 5, 8)", ""),
    "page of a list": (f"{NEWEST} & one_of(a, ids)", f"{POSTS}author IN (3, 5, 8)", TOP),
    "list within a tenant": (
        f"{NEWEST} & (o == x) & one_of(a, ids)",
        f"{POSTS}org = :x AND author IN (3, 5, 8)",
        "",
    ),
    "list of optional values": (f"{NEWEST} & one_of(r, ids)", f"{POSTS}rank IN (3, 5, 8)", TOP),
    "sum of a list": (
        f"ask.answer(0, sum_(t)) <= ask(_, _, ids) & {POST} & one_of(a, ids)",
        "SELECT 0, sum(at) FROM posts WHERE author IN (3, 5, 8)",
        "",
    ),
    "page of constants": (f"{NEWEST} & one_of(a, [1, 2, 4])", f"{POSTS}author IN (1, 2, 4)", TOP),
    "sum of either": (
        "ask.answer(0, sum_(s)) <= ask(x, _, _) & posts(_, a, e, _, s, _, _) & "
        "either(a == x, e == x)",
        f"SELECT 0, sum(state) FROM posts WHERE {MINE}",
        "",
    ),
    "pairs": (
        f"{NEWEST} & either((a == x) & (e == 2), (a == 2) & (e == x))",
        f"{POSTS}author = :x AND editor = 2 OR author = 2 AND editor = :x",
        TOP,
    ),
    "equation or range": (
        f"{NEWEST} & either(a == x, t < x)",
        f"{POSTS}author = :x OR at < :x",
        "",
    ),
    "two tests": (
        f"{NEWEST} & either(s == 0, s == 1) & either(a == x, e == x)",
        f"{POSTS}state IN (0, 1) AND {MINE}",
        "",
    ),
    "optional filter": (f"{NEWEST} & either(y == None, a == y)", f"{POSTS}author = :y", TOP),
    "list or equation": (
        f"{NEWEST} & either(one_of(i, ids), a == x)",
        f"{POSTS}id IN (3, 5, 8) OR author = :x",
        "",
    ),
    "page of counts": (
        f"ask.answer(i, count()) <= ask(x, _, _) & {POST} & either(a == x, e == x) & "
        "or_zero(likes(i, _, _))",
        f"SELECT id, (SELECT count(*) FROM likes WHERE post = id) FROM posts WHERE {MINE}",
        TOP,
    ),
    "in a view": (
        f"h = scratch(user=int, post=int); h(b, i) <= users(id=b) & {POST} & "
        "either(a == b, e == b); ask.answer(x, i) <= ask(x, _, _) & h(x, i)",
        f"SELECT :x, id FROM posts WHERE {MINE}",
        "",
    ),
}
KEYED = "h = scratch(key=Key(int), n=int); "
WALL = "ask.answer(i, n) <= ask(x, _, _) & posts(id=i, org=x) & h(i, n)"
OF_LIKES = "SELECT id, (SELECT {} FROM likes WHERE post = id) AS n FROM posts WHERE "
IN_RANGE = "ask.answer(d, n) <= ask(x, _, _) & h(d, n) & (d < x + 3)"
VIEWS = {
    "page with counts": (
        f"{KEYED}h(i, count()) <= posts(id=i) & or_zero(likes(i, _, _)); {WALL}",
        f"{OF_LIKES.format('count(*)')}org = :x",
        TOP,
    ),
    "page with sums": (
        f"{KEYED}h(i, sum_(n)) <= likes(i, _, n); {WALL}",
        f"{OF_LIKES.format('sum(stars)')}org = :x AND n IS NOT NULL",
        TOP,
    ),
    "page with a default": (
        f"{KEYED}h(i, n) <= likes(i, 7, n); h(i, -1) <= posts(id=i) & notin(likes(i, 7, _)); "
        "ask.answer(i, n) <= posts(id=i) & h(i, n)",
        "SELECT id, coalesce(stars, -1) FROM posts LEFT JOIN likes ON post = id AND user = 7",
        TOP,
    ),
    "page of a view of views": (
        f"{KEYED}g = scratch(key=Key(int), n=int); "
        "g(i, sum_(n)) <= posts(id=i) & or_zero(likes(i, _, n)); "
        f"h(i, n + t) <= g(i, n) & posts(id=i, at=t); {WALL}",
        f"{OF_LIKES.format('coalesce(sum(stars), 0) + at')}org = :x",
        TOP,
    ),
    "page of the view itself": (
        f"{KEYED}h(i, count()) <= posts(id=i) & or_zero(likes(i, _, _)); "
        "ask.answer(i, n) <= h(i, n)",
        f"{OF_LIKES.format('count(*)')}1",
        TOP,
    ),
    "range of sums": (
        f"{KEYED}h(a, sum_(t)) <= {POST}; {IN_RANGE}",
        "SELECT author, sum(at) FROM posts WHERE author < :x + 3 GROUP BY 1",
        "",
    ),
    "range of large groups": (
        f"{KEYED}h(s, sum_(t)) <= {POST}; {IN_RANGE}",
        "SELECT state, sum(at) FROM posts WHERE state < :x + 3 GROUP BY 1",
        "",
    ),
    "range of computed groups": (
        f"{KEYED}h(t // 10, count()) <= {POST}; {IN_RANGE}",
        "SELECT at / 10, count(*) FROM posts WHERE at / 10 < :x + 3 GROUP BY 1",
        "",
    ),
    "range with zeros": (
        f"{KEYED}h(i, count()) <= posts(id=i) & or_zero(likes(i, _, _)); {IN_RANGE}",
        f"{OF_LIKES.format('count(*)')}id < :x + 3",
        "",
    ),
    "range within a tenant": (
        "h = scratch(org=Key(int), key=Key(int), n=int); "
        f"h(o, a, sum_(t)) <= {POST}; ask.answer(d, n) <= ask(x, y, _) & h(x, d, n) & (d <= y)",
        "SELECT author, sum(at) FROM posts WHERE org = :x AND author <= :y GROUP BY 1",
        "",
    ),
    "range of computed rows": (
        f"{KEYED}h(i, t * 2) <= {POST}; {IN_RANGE}",
        "SELECT id, at * 2 FROM posts WHERE id < :x + 3",
        "",
    ),
    "range of a joined table": (
        f"{KEYED}h(i, sum_(n)) <= likes(i, _, n); "
        "ask.answer(i, n) <= ask(x, _, _) & posts(id=i, at=t) & (t < x + 9) & h(i, n)",
        f"{OF_LIKES.format('sum(stars)')}at < :x + 9 AND n IS NOT NULL",
        "",
    ),
    "sum over a range of sums": (
        f"{KEYED}h(a, sum_(t)) <= {POST}; ask.answer(0, sum_(n)) <= h(d, n) & (d < 3)",
        "SELECT 0, sum(at) FROM posts WHERE author < 3",
        "",
    ),
    "list of sums": (
        f"{KEYED}h(a, sum_(t)) <= {POST}; ask.answer(a, n) <= ask(_, _, ids) & h(a, n) & "
        "one_of(a, ids)",
        "SELECT author, sum(at) FROM posts WHERE author IN (3, 5, 8) GROUP BY 1",
        "",
    ),
}
SORT_KEYS = {
    "None last": (
        "ask.answer(when(r == None, 99, r), i) <= ask(x, _, _) & posts(id=i, org=x, rank=r)",
        "SELECT coalesce(rank, 99), id FROM posts WHERE org = :x",
        "3, by='one'",
    ),
    "None first": (
        "ask.answer(when(r != None, r, 99), i) <= posts(id=i, rank=r)",
        "SELECT coalesce(rank, 99), id FROM posts",
        TOP,
    ),
    "another column for None": (
        f"ask.answer(when(r == None, t, r + 1), i) <= {POST}",
        "SELECT coalesce(rank + 1, at), id FROM posts",
        TOP,
    ),
    "a test for None": (
        "ask.answer(when(r == None, 1, 0), i) <= posts(id=i, rank=r)",
        "SELECT rank IS NULL, id FROM posts",
        TOP,
    ),
    "computed and either": (
        f"ask.answer(t - i, i) <= ask(x, _, _) & {POST} & either(a == x, e == x)",
        f"SELECT at - id, id FROM posts WHERE {MINE}",
        TOP,
    ),
}
KINDS = {"joins": JOINS, "unions": UNIONS, "views": VIEWS, "sort keys": SORT_KEYS}
COLUMNS = {
    "users": "id PRIMARY KEY, org, private, level",
    "posts": "id PRIMARY KEY, author, editor, org, state, at, rank",
    "likes": "post, user, stars, PRIMARY KEY (post, user)",
    "follows": "fan, star",
    "admins": "id",
}
REPETITIONS = 30
"""The engine keeps totals only once they pay."""
GIVEN = {"x": 1, "y": 2, "ids": (3, 5, 8, 3)}


def tables_of(size):
    """Return the rows of a forum.  The first users write only the oldest posts."""
    users = size // 4
    return {
        "users": [(k, k % 2, k % 7 == 0, 9 if k < 3 else 0) for k in range(users)],
        "posts": [
            (k, k // 4, k // 4 + 1, k // 4 % 2, k % 3, 2 * k, k % 10 or None) for k in range(size)
        ],
        "likes": [(k, user, k % 5) for k in range(size) for user in (7, 8) if k % 4],
        "follows": [*((1, k) for k in range(4)), *((2, k) for k in range(users))],
        "admins": [(0,), (2,)],
    }


def forum_of(lines):
    return loaded(SOURCE + "".join(f"    {line}\n" for line in lines), "Forum")


def forum_with(calls):
    """Return the service.  Its queries are `ask0`, `ask1` and so on."""
    lines = []
    for number, (rules, _, first) in enumerate(calls.values()):
        query = "ask = query(x=int, y=int | None, ids=list[int]).returns(one=int, other=int)"
        text = f"{query}{f'.first({first})' if first else ''}; {rules}"
        lines += re.sub(r"\b(ask|g|h)\b", rf"\g<1>{number}", text).split("; ")
    return forum_of(lines)


def rows_read(visits, calls, size):
    """Compare each call with SQLite, and return the rows that it reads once the engine is warm."""
    tables, work = tables_of(size), {}
    node = visits.start(tables)
    with closing(sqlite3.connect(":memory:")) as database:
        for table, rows in tables.items():
            database.execute(f"CREATE TABLE {table} ({COLUMNS[table]})")
            marks = ", ".join("?" * len(rows[0]))
            database.executemany(f"INSERT INTO {table} VALUES ({marks})", rows)
        for number, (name, (_, sql, first)) in enumerate(calls.items()):
            result = visits.path(f"ask{number}") + ("ranks" if first else "answer")
            inputs = visits.inputs([(f"ask{number}", tuple(GIVEN.values()))])
            order = f" ORDER BY 1 {'DESC' * ('-' in first)}, 2" + " LIMIT 3" * bool(first)
            wanted = database.execute(sql + order, GIVEN).fetchall()
            for _ in range(REPETITIONS):
                work[name] = node.run(inputs, [result]).total()
                rows = node.seen[1][result]
                found = [row[2] for row in rows if row[1] < 3] if first else [r[1:] for r in rows]
                assert found == wanted != [], name
    return work


@pytest.mark.parametrize("calls", KINDS.values(), ids=KINDS)
def test_a_call_equals_sqlite_and_reads_no_more_of_larger_tables(calls):
    visits = Visits(forum_with(calls))
    small, large = (rows_read(visits, calls, size) for size in (400, 1600))
    assert {name: rows for name, rows in large.items() if rows > 1.2 * small[name] + 10} == {}


@pytest.mark.parametrize("calls", KINDS.values(), ids=KINDS)
def test_only_a_call_that_adds_up_many_rows_may_have_a_likely_note(calls):
    notes = [note for note in notes_of(forum_with(calls)) if note.is_likely]
    assert [note.text for note in notes if not note.text.endswith("to aggregate them")] == []


def test_a_range_of_a_view_has_a_note_only_if_the_answer_drops_its_rows():
    rules = VIEWS["range of sums"][0].replace("x + 3", "x")
    assert not notes_of(forum_with({"all": (rules, "", "")}))
    (note,) = notes_of(forum_with({"few": (f"{rules} & (n % 99 == 0)", "", "")}))
    assert note.table == "posts" and "tests each" in note.text


def test_a_page_that_sorts_by_a_test_for_none_stops_early_and_has_no_note():
    lines = (
        "ask = query().returns(none=bool, id=int).first(3, by=('-none', 'id'))",
        "ask.answer(r == None, i) <= posts(id=i, rank=r)",
    )
    service = forum_of(lines)
    visits, work = Visits(service), []
    ranks = f"{visits.path('ask')}ranks"
    for size in (400, 1600):
        node = visits.start(tables_of(size))
        work.append(node.run(visits.inputs([("ask", ())]), [ranks]).total())
        assert [row[2][1] for row in node.seen[1][ranks] if row[1] < 3] == [0, 10, 20]
    assert work[0] == work[1] and not notes_of(service)


def test_the_note_on_a_count_names_the_table_that_is_counted():
    rules = (
        "ask.answer(a, count()) <= ask(x, _, _) & follows(x, a) & posts(author=a, at=t) & (t > x)"
    )
    (note,) = notes_of(forum_with({"unread": (rules, "", "")}))
    assert note.table == "posts" and "to aggregate them" in note.text


WRITES = """\
    drop, hide = (operation(x=int, ids=list[int], ordered=True) for name in "12")
    posts(i) <- drop(_, ids) & posts(id=i) & one_of(i, ids)
    hide.refuse("busy") <= hide(x, _) & posts(author=a, editor=e, state=9) & either(a == x, e == x)
    posts(i).set(state=7) <+ hide(x, _) & posts(id=i, author=a, editor=e) & either(a == x, e == x)
"""


def test_a_write_and_a_refusal_look_their_rows_up():
    visits, work = Visits(loaded(SOURCE + WRITES, "Forum")), []
    for size in (400, 1600):
        node = visits.start(tables_of(size))
        calls = [visits.inputs([(name, (1, (3, 5, 3, size)))]) for name in ("drop", "hide")]
        work.append([node.run(call).total() for call in calls])
        posts = node.evaluator.contents("posts")
        assert len(posts) == size - 2
        assert [row[0] for row in posts if row[4] == 7] == [0, 1, 2, 4, 6, 7]
    assert work[0] == work[1]


def test_a_call_in_the_log_reads_its_first_rows_without_going_through_all_values():
    lines = (
        "take = operation(ordered=True).returns(one=int, other=int).first(3, by='-one')",
        f"take.answer(t, i) <= take() & {POST} & users(a, _, _, 9)",
    )
    visits = Visits(forum_of(lines))
    ranks, work = f"{visits.path('take')}ranks", []
    for size in (400, 1600):
        node = visits.start(tables_of(size))
        work.append(node.run(visits.inputs([("take", ())]), [ranks]).total())
        assert [row[2] for row in node.seen[1][ranks] if row[1] < 3] == [
            (22, 11),
            (20, 10),
            (18, 9),
        ]
    assert work[0] == work[1]
