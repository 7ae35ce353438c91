"""`bloomish check` warns of permissions that a query may read at any age."""

import re

import pytest

from bloomish.cli.main import run

WIKI = """
from bloomish import *

page, room = variables("page room")

class Wiki(Service, offline=True):
    members = table(room=str, user=str){members}
    banned = table(room=str, user=str)
    pages = table(room=str, page=str)
    mine = scratch(room=str)
    everybody = scratch(room=str, user=str)
    read = {kind}(room=str, page=str).returns(page=str)

    mine(room) <= {view}
    everybody <= members
    read.refuse("no") <= read(room, page) & {refusal}
    read.answer(page) <= read(room, page) & members(room, caller())
    {more}
"""
STALE, MEMBER = ".stale(seconds=5)", "notin(members(room, caller()))"


@pytest.mark.parametrize(
    ("refusal", "changes", "tables"),
    [
        (MEMBER, {}, ["members"]),
        ("notin(mine(room))", {}, ["members"]),
        ("notin(everybody(room, caller()))", {}, ["members"]),
        ("pages(room, page) & (page != caller())", {}, ["pages"]),
        (f"{MEMBER} & banned(room, caller())", {"members": STALE}, ["banned"]),
        (MEMBER, {"members": STALE}, []),
        ("pages(room, page) & notin(mine(room))", {"members": STALE}, []),
        ("notin(pages(room, page))", {}, []),
        (MEMBER, {"kind": "operation"}, []),
        (MEMBER, {"more": "partition(by='room', groups=2)", "view": "members(room, 'x')"}, []),
    ],
)
def test_which_tables_need_a_bound(tmp_path, capsys, refusal, changes, tables):
    parts = {
        "view": "members(room, caller())",
        "members": "",
        "kind": "query",
        "more": "",
        "refusal": refusal,
    } | changes
    (file := tmp_path / f"wiki_{tmp_path.name[-1]}.py").write_text(WIKI.format(**parts))
    assert run(["check", str(file)]) == 0
    warning = r": the refusals of read .*\n  help: declare `(\w+) = table\(...\).stale\("
    assert re.findall(warning, capsys.readouterr().out) == tables
