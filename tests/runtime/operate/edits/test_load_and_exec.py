"""`bloomish load` and `bloomish exec` on real nodes."""

import getpass
import gzip
import random
import re
import socket
import sqlite3
from dataclasses import replace
from datetime import date
from decimal import Decimal

import pytest

from bloomish.runtime.operate.edits import bulk_load, edit_sender
from tests.runtime.operate.edits.sites import site_of

pytestmark = pytest.mark.slow
TABLES = ("books", "authors", "prices", "volumes", "series", "tags", "visits", "notes")


@pytest.fixture(scope="module")
def running(tmp_path_factory):
    with site_of(tmp_path_factory.mktemp("library"), "library.py:library", "replica-0") as site:
        yield site


@pytest.fixture
def site(running):
    if filled := [one for one in TABLES if running.nodes["replica-0"].contents(one)]:
        assert running.run("exec", *(f"DELETE FROM {one}" for one in filled), "--yes")[0] == 0
    return running


@pytest.fixture
def small_steps(monkeypatch):
    monkeypatch.setattr(bulk_load, "STEP", 100)
    monkeypatch.setattr(edit_sender, "LARGEST", 200)


def lines(header, rows):
    return "\n".join([header, *(",".join(map(str, row)) for row in rows)])


AUTHORS = [(n, f"author {n}") for n in range(40)]


def test_tables_load_in_any_order_and_again_and_the_log_says_who_did_it(site, small_steps, caplog):
    books = [(n, n % 40, 100) for n in range(60)]
    files = {"books": lines("book,author,pages", books), "authors": lines("author,name", AUTHORS)}
    for _ in range(2):
        assert site.load(**files) == (0, "loaded 100 rows into authors, books\n")
    assert site.rows("books") == books
    assert site.rows("authors") == [(*row, None) for row in AUTHORS]
    who = f"the operator {getpass.getuser()}@{socket.gethostname()} has loaded"
    assert re.search(rf"{who} \d+ rows from \S+books.csv into books", caplog.text)


def test_tables_that_need_each_other_load_together_and_in_parts(site, small_steps):
    series, volumes = [(n, "s") for n in range(90)], [(n // 2, n) for n in range(180)]
    assert site.load(series=lines("series,name", series))[0] == 1
    files = {"series": lines("series,name", series), "volumes": lines("series,number", volumes)}
    status, said = site.load(**files | {"series": files["series"] + "\n90,lonely"})
    assert (
        status == 1 and "series.csv:92: this would violate an invariant: empty_series(90)" in said
    )
    assert 0 < 2 * len(site.rows("series")) == len(site.rows("volumes")) < 180
    assert site.load(**files)[0] == 0
    assert (site.rows("series"), site.rows("volumes")) == (series, volumes)


def test_rows_that_need_each_other_share_a_small_step(site, small_steps, caplog):
    series, volumes = [(n, "s") for n in range(90)], [(n % 90, n) for n in range(180)]
    files = {"series": lines("series,name", series), "volumes": lines("series,number", volumes)}
    assert site.load(**files)[0] == 0
    assert (site.rows("series"), site.rows("volumes")) == (series, sorted(volumes))
    assert max(map(int, re.findall(r"(\d+) rows from", caplog.text))) < 30


def test_gzip_is_unpacked_and_each_kind_of_change_gets_a_note(site, caplog):
    file = site.folder / "authors.tsv.gz"
    file.write_bytes(packed := gzip.compress(b"author\tname\n1\t ann\n2\ta\\nb\n"))
    assert site.run("load", "authors", file)[0] == 0
    assert site.rows("authors") == [(1, "ann", None), (2, "a\\nb", None)]
    assert ":2: spaces around cells are cut" in caplog.text and ":3: a backslash" in caplog.text
    assert site.run("exec", "DELETE FROM authors", "--yes")[0] == 0
    assert site.run("load", "authors", file, "--postgresql")[0] == 0
    assert site.rows("authors") == [(1, " ann", None), (2, "a\nb", None)]
    file.write_bytes(packed[:-9])
    status, said = site.run("load", "authors", file)
    assert status == 2 and "the file is damaged" in said


BAD_FILES = [
    ("book,author,pages\n1,1,5\n\n2,77,5", 1, "books.csv:4: this would violate an invariant"),
    ("book,author,pages\n1,1,5\n2,1,many", 2, "books.csv:3: column pages"),
    ("book,author,pages\n1,1,5\n1,1,5\n1,2,5", 2, "books.csv:4: books(1, 2, 5) has the same"),
    ("book,author,pages\n1,1,5\n9,1,6", 1, "books.csv:3: another row has the same key"),
    ("[[1, 1, 5],\n [2, 77, 5]]", 1, "books.json:1: item 2: this would violate"),
    ("book,author\n1,1", 2, "missing: pages"),
]


def test_a_bad_row_is_named_and_changes_nothing(site):
    site.load(authors=lines("author,name", AUTHORS), books="9,1,5")
    for text, status, said in BAD_FILES:
        file = site.folder / ("books.json" if text[0] == "[" else "books.csv")
        file.write_text(text)
        found = site.run("load", "books", file)
        assert found[0] == status and said in found[1], text
    assert site.rows("books") == [(9, 1, 5)]


def test_a_row_that_fits_no_command_is_named_before_any_row_is_loaded(site):
    status, said = site.load(authors=f"author,name\n1,short\n2,{'x' * 2_000_000}")
    assert status == 2 and "authors.csv:3: the row has 2,000," in said and not site.rows("authors")


def test_a_refused_load_goes_on_after_the_repair_and_may_keep_changed_rows(site, small_steps):
    site.load(authors="author,name\n30,another")
    status, said = site.load(authors=lines("author,name", AUTHORS))
    assert status == 1 and "authors.csv:32: another row" in said and "--skip-existing" in said
    loaded = int(re.search(r"loaded (\d+) of 40 rows", said)[1])
    assert 0 < loaded == len(site.rows("authors")) - 1
    status, said = site.load("--skip-existing", authors=lines("author,name", AUTHORS))
    assert status == 0 and f"skipped {loaded + 1} whose" in said
    assert len(site.rows("authors")) == 40 and (30, "another", None) in site.rows("authors")


@pytest.mark.parametrize("rows", [b"\xc1", b"\x91\x91\x01", b"\x91\x80", b"\x01", ()])
def test_an_edit_with_malformed_rows_fails_alone(site, monkeypatch, rows):
    with monkeypatch.context() as patch:
        patch.setattr(edit_sender.PackedChange, "wire_form", lambda one: (one.table, b"\x90", rows))
        status, said = site.load(authors=lines("author,name", AUTHORS))
    assert status == 1 and said.endswith("loaded 0 of 40 rows\n") and not site.rows("authors")
    assert site.load(authors=lines("author,name", AUTHORS))[0] == 0


def test_a_misspelt_column_does_not_get_its_default(site):
    status, said = site.load(authors="author,name,bron\n1,ann,1970")
    assert status == 2 and "missing: born; no such column: bron" in said
    assert "there are no rows" in site.load(authors="")[1]
    assert site.load(authors="author,name\n") == (0, "loaded 0 rows into authors\n")


def test_exec_changes_only_with_yes_and_only_the_expected_rows(site):
    site.load(authors="1,ann,1970\n2,bob,1980")
    update = "UPDATE authors SET name = upper(name) WHERE born < 1975"
    status, said = site.run("exec", update)
    assert status == 0 and re.search(r"- +1  ann +1970\n\+ +1  ANN +1970\n", said)
    expect = re.search(r"--expect (\w+)", said)[1]
    site.nodes["replica-0"].ask("rename", 1, "anna")
    assert site.run("exec", update, "--yes", "--expect", expect)[0] == 1
    assert site.rows("authors")[0] == (1, "anna", 1970)
    site.nodes["replica-0"].ask("rename", 1, "ann")
    assert site.run("exec", update, "--yes", "--expect", expect)[0] == 0
    assert site.rows("authors") == [(1, "ANN", 1970), (2, "bob", 1980)]


@pytest.mark.slow
@pytest.mark.parametrize("count", [1200, 2500])
def test_exec_changes_more_rows_than_one_command_takes(site, count):
    assert site.load(authors=lines("author,name", [(n, "x" * 1000) for n in range(count)]))[0] == 0
    status, said = site.run("exec", "DELETE FROM authors WHERE name NOT LIKE '%\\%%'", "--yes")
    assert status == 0 and not site.rows("authors") and "add ESCAPE" in said


def test_no_row_changes_if_one_has_changed_since_it_was_shown(site, monkeypatch):
    site.load(authors="1,ann,1970\n2,bob,1980")
    write = edit_sender.Editor.write

    async def late(self, changes, note):
        await self.node.ask("rename", 2, "robert")
        await write(self, changes, note)

    monkeypatch.setattr(edit_sender.Editor, "write", late)
    status, said = site.run("exec", "UPDATE authors SET born = 0", "--yes")
    assert status == 1 and "have changed since they were read: authors(2)" in said
    assert site.rows("authors") == [(1, "ann", 1970), (2, "robert", 1980)]


def test_rows_that_were_read_before_an_upgrade_are_refused(site, monkeypatch):
    write = edit_sender.Editor.write_packed
    monkeypatch.setattr(
        edit_sender.Editor,
        "write_packed",
        lambda one, *rest: write(replace(one, version="old"), *rest),
    )
    status, said = site.load(authors="1,ann,1970")
    assert status == 1 and "has been upgraded meanwhile" in said and not site.rows("authors")


def statement(chance):
    key, other, new = chance.randrange(4), chance.randrange(4), chance.getrandbits(30)
    test = chance.choice((f"book = {key}", f"author < {other}", "pages % 2", f"book > {key}"))
    return chance.choice(
        (
            f"INSERT INTO authors VALUES ({key}, 'a{chance.random()}', NULL)",
            f"INSERT INTO books (pages, book, author) VALUES ({new}, {key}, {other})",
            f"INSERT INTO books SELECT author + {key}, author, {new} FROM authors",
            f"UPDATE books SET pages = pages / 2, author = {other} WHERE {test}",
            f"UPDATE books SET book = book + 100 * {new} WHERE {test}",
            "UPDATE authors AS a SET born = (SELECT count(*) FROM books WHERE author = a.author)",
            "UPDATE books SET pages = born FROM authors a WHERE a.author = books.author AND born",
            f"DELETE FROM books WHERE {test}",
            f"DELETE FROM authors WHERE author = {key}",
            "DELETE FROM authors WHERE author NOT IN (SELECT author FROM books)",
        )
    )


def test_statements_do_what_they_do_in_sqlite(site):
    db, chance, outcomes = sqlite3.connect(":memory:"), random.Random(0), set()
    db.executescript(
        """
        PRAGMA foreign_keys = ON;
        CREATE TABLE authors (author INT PRIMARY KEY, name TEXT, born INT);
        CREATE TABLE books (
            book INT PRIMARY KEY, author REFERENCES authors DEFERRABLE INITIALLY DEFERRED, pages INT
        );
        """
    )
    for _ in range(40):
        statements, is_done = [statement(chance) for _ in range(chance.choice((1, 1, 3)))], True
        try:
            with db:
                for one in statements:
                    db.execute(one)
        except sqlite3.IntegrityError:
            is_done = False
        status, said = site.run("exec", "; ".join(statements), "--yes")
        assert (status == 0) == is_done, (statements, said)
        outcomes.add(status)
        for table in ("authors", "books"):
            wanted = db.execute(f"SELECT * FROM {table} ORDER BY 1").fetchall()
            assert site.nodes["replica-0"].contents(table) == wanted, statements
    assert outcomes == {0, 1, 2}


def test_values_keep_their_types_and_all_their_digits(site):
    long = "123456789012345678.123456"
    statements = (
        f"INSERT INTO prices (book, price, since) VALUES (1, {long}, '2030-01-31')",
        "INSERT INTO prices VALUES (2, -1.10, '2030-01-01', 'open')",
        "UPDATE prices SET price = price * 3, shelf = 'locked' WHERE since < '2030-01-02'",
        """INSERT INTO tags VALUES (1, '["b", "a"]'), (2, '[]')""",
        """UPDATE tags SET tags = '["c"]' WHERE book = 1""",
        "INSERT INTO visits VALUES (1, 5)",
    )
    for one in statements:
        assert site.run("exec", one, "--yes")[0] == 0, one
    assert [(*row[:3], row[3].value) for row in site.rows("prices")] == [
        (1, Decimal(long), date(2030, 1, 31), "open"),
        (2, Decimal("-3.30"), date(2030, 1, 1), "locked"),
    ]
    assert site.rows("tags") == [(1, {"c"}), (2, set())]
    status, said = site.run("exec", f"UPDATE visits SET value = {2**62 + 1}", "--yes")
    assert status == 1 and "beyond 2**62" in said and site.rows("visits") == [(1, 5)]


def test_sql_changes_the_type_of_no_value_that_it_copies(site):
    rows = [(1, True), (2, (1, 2)), (3, "text")]
    assert site.run("exec", f"notes <+ {rows}", "--yes")[0] == 0
    for text in (
        "UPDATE notes SET note = note WHERE book = 1",
        "UPDATE notes SET note = (SELECT note FROM notes WHERE book = 2) WHERE book = 3",
        "UPDATE notes SET note = x FROM (SELECT note AS x FROM notes WHERE book = 2)",
        "INSERT INTO notes SELECT book + 5, note FROM notes",
    ):
        status, said = site.run("exec", text, "--yes")
        assert status == 2 and "use a rule" in said, text
    for text in (
        "UPDATE notes SET book = book + 1",
        "UPDATE notes SET note = upper(note) WHERE book = 4",
        "UPDATE notes SET note = 7 WHERE note = 1",
    ):
        assert site.run("exec", text, "--yes")[0] == 0, text
    assert site.rows("notes") == [(2, 7), (3, (1, 2)), (4, "TEXT")]


def test_rules_put_replace_set_and_drop(site):
    for rules, wanted in (
        (['authors <+ [(1, "ann"), (2, "bob", 1980)]'], [(1, "ann", None), (2, "bob", 1980)]),
        (["authors(a).set(born=a + 1) <+ authors(a, _, _)"], [(1, "ann", 2), (2, "bob", 3)]),
        (['authors(a, n + "y") <+- authors(a, n, 3)'], [(1, "ann", 2), (2, "boby", None)]),
        (['authors(a, "no", _) <- authors(a, _, _)'], [(1, "ann", 2), (2, "boby", None)]),
        (
            ["authors(author=a + 1, name=n) <+ authors(a, n, _)", "authors(a) <- authors(a, _, _)"],
            [(2, "ann", None), (3, "boby", None)],
        ),
    ):
        assert site.run("exec", *rules, "--yes")[0] == 0, rules
        assert site.rows("authors") == wanted


REFUSED = [
    (["SELECT * FROM authors"], "is no INSERT, UPDATE or DELETE"),
    (["DELETE FROM authors WHERE ("], "cannot be read"),
    (["DROP TABLE authors"], "is no INSERT, UPDATE or DELETE"),
    (["DELETE FROM authors LIMIT 1"], "not supported: limit"),
    (["INSERT OR REPLACE INTO authors VALUES (1, 'x', 1)"], "not supported"),
    (["INSERT INTO authors VALUES (1, 'x', 1) ON CONFLICT DO NOTHING"], "not supported"),
    (["DELETE FROM authors WHERE nmae = 'ann'"], "no such column: nmae"),
    (['DELETE FROM authors WHERE "nmae" != 1'], "no such column"),
    (["DELETE FROM writers"], "has no table 'writers'"),
    (["UPDATE authors SET name = NULL"], "authors.name"),
    (["UPDATE authors SET born = max(born)"], "aggregate"),
    (["INSERT INTO authors (author) VALUES (5)"], "lacks name"),
    (["INSERT INTO authors VALUES (5)"], "1 value for 3 columns"),
    (["authors(a, n) <= authors(a, n, _)"], "no rule"),
    (['authors(a, "x") <+ authors(a, _, _)'], "has the same key"),
    (["authors(a + 5).set(born=1) <+ authors(a, _, _)"], "no row has the key"),
    (["authors(name=n) <- authors(_, n, _)"], "must give the key"),
    (
        [f"authors(1).set(born={n}) <+ authors(1, _, _)" for n in (5, 6)],
        "has the same key",
    ),
]


def test_what_exec_cannot_do_is_refused(site):
    site.load(authors="1,ann,1970\n2,bob,1980")
    for texts, said in REFUSED:
        found = site.run("exec", *texts, "--yes")
        assert found[0] == 2 and said in found[1], texts
    assert site.rows("authors") == [(1, "ann", 1970), (2, "bob", 1980)]


def test_a_member_that_is_away_is_named_if_free_calls_depend_on_the_table(tmp_path):
    names = ("replica-0", "replica-1", "replica-2")
    with site_of(tmp_path, "library.py:library", *names) as site:
        site.nodes["replica-2"].ask("visit", 1)
        site.nodes["replica-2"].decided()
        site.stop("replica-2")
        assert site.load(authors="2,bob,1980")[0] == 0  # so that no election takes the patience
        status, said = site.run("exec", "DELETE FROM visits", "--yes", "--timeout", 2)
        assert status == 1 and "nothing is changed" in said and "waits for replica-2\n" in said
        assert site.load(authors="1,ann,1970")[0] == 0
        assert site.nodes["replica-0"].contents("visits") == [(1, 1)]


def test_a_load_finds_the_group_of_each_row_and_exec_covers_one(tmp_path):
    with site_of(tmp_path, "library.py:branches", "branch0-0", "branch1-0") as site:
        rows = [(n, 7) for n in range(8)]
        files = {"branches": lines("branch,name", rows), "shelves": lines("branch,shelf", rows)}
        assert site.load(**files, settings="name,value\nsize,1")[0] == 0
        first, second = (site.rows("shelves", one) for one in site.nodes)
        assert first and second and sorted(first + second) == rows
        assert [site.rows("settings", one) for one in site.nodes] == [[("size", 1)], []]
        assert "--node branch0" in site.run("exec", "DELETE FROM shelves", "--yes")[1]
        assert site.run("exec", "DELETE FROM shelves", "--yes", "--node", "branch1")[0] == 0
        stray = f"INSERT INTO shelves VALUES ({first[0][0]}, 1)"
        status, said = site.run("exec", stray, "--yes", "--node", "branch1")
        assert status == 1 and "belongs to another group" in said
        assert "insert it in its new group" in said and "again" not in said
        status, said = site.run("exec", "DELETE FROM shelves", "--expect=0", "--node", "branch0")
        assert status == 1 and "if it is still due, expect" in said and "again" not in said
        assert [site.rows("shelves", one) for one in site.nodes] == [first, []]
