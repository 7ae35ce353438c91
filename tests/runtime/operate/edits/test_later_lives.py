"""The order of a feed, regrouped loads and sets in `Any` outlast an upgrade and a restore."""

from itertools import islice

import pytest

from bloomish.runtime.operate.edits import bulk_load
from tests.runtime.operate.edits.sites import site_of
from tests.waiting import until

BOOKS = """\
from typing import Any

from bloomish import *

entry, i, n, tags = variables("entry i n tags")


class Books(Service, offline=True):
    postings = table(entry=Key(int), side=Key(int), amount=int)
    entries = table(entry=Key(int))
    labels = table(id=Key(str), tags=Any)
    allowed = table(tags=Any)
    total = scratch(entry=Key(int), amount=int)
    unbalanced = invariant(entry=int)
    of_entry = reference(postings, "entry", to=entries, cascade=True)
    change_feed(postings, entries)

    book = operation(entry=int, ordered=True)
    cancel = operation(entry=int, ordered=True)
    allow = operation(tags=SetUnion(str), ordered=True)
    label = operation(tags=SetUnion(str))
    matching = query().returns(n=int)

    total(entry, sum_(n)) <= postings(entry, _, n)
    unbalanced(entry) <= total(entry, n) & (n != 0)
    entries(entry) <+ book(entry)
    postings(entry, n, n) <+ book(entry) & each(n, (-1, 1))
    entries(entry) <- cancel(entry)
    allowed(tags) <+ allow(tags)
    labels(i, tags) <+ label(tags) & label.id(i)
    matching.answer(count()) <= labels(_, tags) & allowed(tags)


cluster = Cluster(replica=Books * 1)
"""
NODE, ENTRIES = "replica-0", 60


def check(site, life):
    """Use the service in its first, second or third life."""
    node, first = site.nodes[NODE], 1000 * life
    cursor = node.snapshot().cursor
    node.ask("book", first - 1)
    node.ask("cancel", first - 1)
    tables = [one.table for one in islice(node.changes(after=cursor), 6)]
    assert tables == ["entries", *["postings"] * 4, "entries"]

    numbers = range(first, first + ENTRIES)
    legs = "\n".join(f"{n},{side},{side}" for side in (-1, 1) for n in numbers)
    assert site.load(entries="entry\n" + "\n".join(map(str, numbers)))[0] == 0
    cursor = node.snapshot().cursor
    status, said = site.load(postings=f"entry,side,amount\n{legs}")
    changes = [*islice(node.changes(after=cursor), 2 * ENTRIES)]
    assert status == 0 and len(site.rows("postings")) == 2 * ENTRIES * life, said
    assert sum(one.ends_round for one in changes) > 2  # the rest of the file is not one step

    node.ask("allow", {"a", "b"})
    node.ask("label", {"a", "b"})
    node.ask("label", {"b", "a"})
    node.decided()
    assert node.ask("matching").rows == [(2 * life,)] and len(site.rows("allowed")) == 1


@pytest.mark.slow
def test_a_service_behaves_alike_after_an_upgrade_and_after_a_restore(tmp_path, monkeypatch):
    monkeypatch.setattr(bulk_load, "STEP", 200)
    (tmp_path / "first.py").write_text(BOOKS)
    (tmp_path / "second.py").write_text(BOOKS.replace("(n != 0)", "either(n < 0, n > 0)"))
    with site_of(tmp_path, str(tmp_path / "first.py"), NODE) as site:
        check(site, 1)

        version = site.rows("serving.version")
        site.stop(NODE)
        site.install(str(tmp_path / "second.py"))
        site.start(NODE)
        until(lambda: site.rows("serving.version") != version)
        check(site, 2)

        assert site.run("backup", tmp_path / "backup")[0] == 0
        site.stop(NODE)
        (tmp_path / NODE).rename(tmp_path / "lost")
        assert site.run("restore", tmp_path / "backup", "--data", tmp_path / "{node}")[0] == 0
        site.start(NODE)
        check(site, 3)
