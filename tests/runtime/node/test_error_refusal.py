"""Rules in which `check` finds an error start no node, unless its store has them already."""

import asyncio
import json
import sqlite3
from contextlib import closing

import pytest

from benchmarks.embedded import free_port
from bloomish import BloomishError, join
from bloomish.analysis.load_with_coordination import load_target
from bloomish.analysis.recognised_errors import errors_of_role
from bloomish.cli.main import run
from bloomish.runtime.node.error_refusal import NOTE
from bloomish.runtime.store.sqlite_database import META
from bloomish.targets.roles_and_nodes import target_roles
from bloomish.targets.target_spec import TargetSpec

HEAD = """
import secrets

from bloomish import *
from bloomish import _

cents, code, node, order, user = variables("cents code node order user")

@function
def new_code(user: str) -> str:
    return secrets.token_hex(4)  # IMPURE
"""
SALES = """
class Shop(Program):
    buy = input(order=str, user=str, cents=int)
    orders = table(order=Key(str), user=str, cents=int, durable=True)
    amounts = scratch(user=str, cents=int)
    spent = output(user=str, cents=int)
    orders(order, user, cents) <= buy(order, user, cents)
    amounts(user, cents) <= orders(_, user, cents)
    spent(user, sum_(cents)) <= amounts(user, cents)  # MERGED
    # MORE

cluster = Cluster(shop=Shop)
"""
COUPONS = """
class Coupons(Service):
    coupons = table(user=Key(str), code=str)
    issue = operation(user=str)
    issue.refuse("has one") <= issue(user) & coupons(user, _)
    coupons(user, new_code(user)) <+ issue(user)

cluster = Cluster(shop=Coupons * 3)
"""
NOTES = """
class Notes(Service):
    notes = table(user=str, code=str)
    write = operation(user=str, code=str)
    mine = query(user=str).returns(code=str)
    notes(user, code) <+ write(user, code)
    mine.answer(code) <= notes(user, code)  # UNREAD
"""
DESKS = """
class Wire(Program):
    claim = channel(to=Address, user=str)

class Client(Wire):
    desks = roster("desk")
    want = input(user=str)
    tickets = output(code=str)
    Wire.claim(node, user) <~ want(user) & desks(node)
    tickets(new_code(user)) <= want(user)

class Desk(Wire):
    first = table(code=str, durable=True)
    assume("copies", first)
    first(CODE) <+ Wire.claim(_, user) & notin(first(_))

cluster = Cluster(desk=Desk * 3, client=Client)
"""
ANSWERS = {"IMPURE": "impure-function", "MERGED": "merged-rows", "UNREAD": "unread-call"}


def written(folder, text, answered=False):
    """Write a program into a file that no other version of it has."""
    for mark, code in ANSWERS.items() if answered else ():
        text = text.replace(f"# {mark}", f"# bloomish: ignore[{code}]")
    path = folder / f"shop_{len([*folder.glob('*.py')])}.py"
    path.write_text(text)
    return path


def codes_by_role(path, coordinate=False):
    declared = target_roles(load_target(TargetSpec(str(path), coordinate)))
    found = {role.name: errors_of_role(declared.target, role) for role in declared.roles}
    return {name: [error.code for error in errors] for name, errors in found.items()}


@pytest.mark.slow(quick=1)
@pytest.mark.parametrize(
    ("text", "code"),
    [(SALES, "merged-rows"), (COUPONS, "impure-function"), (NOTES, "unread-call")],
    ids=["program", "cluster with a service", "service alone"],
)
def test_a_node_finds_the_error_of_check_until_a_comment_answers_it(tmp_path, capsys, text, code):
    path = written(tmp_path, HEAD + text)
    assert [*codes_by_role(path).values()] == [[code]]
    assert run(["check", str(path), "--format", "json"]) == 2
    assert len(json.loads(capsys.readouterr().out)["errors"]) == 1
    assert run(["run", str(path), "--until-quiet"]) == 2
    assert "would go wrong" in capsys.readouterr().err
    path = written(tmp_path, HEAD + text, answered=True)
    assert [*codes_by_role(path).values()] == [[]]
    assert run(["check", str(path)]) in (0, 1)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("value", "codes"), [("new_code(user)", ["impure-function"]), ("user", [])]
)
def test_a_function_of_a_program_may_be_impure_only_outside_a_log(tmp_path, value, codes):
    path = written(tmp_path, HEAD + DESKS.replace("CODE", value))
    assert codes_by_role(path, coordinate=True) == {"desk": codes, "client": []}


@pytest.mark.parametrize(
    ("sql", "is_error"),
    [
        ("CREATE TABLE t (id INT PRIMARY KEY, n INT NOT NULL);", False),
        ('CREATE TABLE t (id INT PRIMARY KEY, "unique" INT, "check" INT);', False),
        ("CREATE TABLE t (id INT PRIMARY KEY, n INT UNIQUE);", True),
        ("CREATE TABLE t (id INT PRIMARY KEY, n INT, CONSTRAINT low CHECK (n > 0));", True),
        ("CREATE TABLE t (id INT PRIMARY KEY, n INT REFERENCES t (id));", True),
        ("CREATE TABLE t (id INT PRIMARY KEY, n INT);\nCREATE UNIQUE INDEX i ON t (n);", True),
        ("CREATE TABLE t (id INT PRIMARY KEY, n INT);\nALTER TABLE t ADD UNIQUE (n);", True),
        ("-- bloomish: ignore[unenforced-constraint]\nCREATE TABLE t (n INT UNIQUE);", False),
    ],
)
def test_a_constraint_that_running_sql_would_ignore_is_an_error(tmp_path, sql, is_error):
    (tmp_path / "views.sql").write_text(f"{sql}\nCREATE VIEW v AS SELECT count(*) AS c FROM t;")
    assert codes_by_role(tmp_path / "views.sql") == {"views": ["unenforced-constraint"] * is_error}


def status_of_a_node(folder, text, answered=False):
    """Start a node on the folder, and return the exit status of `bloomish status`."""
    program, file = written(folder, HEAD + text, answered), folder / "cluster.toml"
    file.write_text(f'program = "{program}"\n[nodes]\nshop-0 = "127.0.0.1:{free_port()}"\n')

    async def ask():
        async with join(file, name="shop-0", data=folder / "data"):
            return await asyncio.to_thread(run, ["status", "--cluster", str(file)])

    return asyncio.run(ask())


@pytest.mark.slow
def test_only_the_store_of_an_earlier_release_starts_with_an_error(tmp_path, capsys):
    for _ in range(2):  # a refusal must leave no store that lets the next start pass
        with pytest.raises(BloomishError, match=r"(?s)would go wrong.*ignore\[merged-rows\]"):
            status_of_a_node(tmp_path, SALES)
    assert status_of_a_node(tmp_path, SALES, answered=True) == 0
    with pytest.raises(BloomishError, match="would go wrong"):
        status_of_a_node(tmp_path, SALES)

    with closing(sqlite3.connect(tmp_path / "data" / "shop-0.sqlite")) as store, store:
        store.execute(f'DELETE FROM "{META}" WHERE name = ?', (NOTE,))
    for text in (SALES, "\n\n" + SALES):
        assert status_of_a_node(tmp_path, text) == 4
        said = capsys.readouterr().out
        assert "`sum_` sees equal rows of the scratch" in said and "ignore[merged-rows]" in said
    another = "total = output(cents=int)\n    total(sum_(cents)) <= amounts(_, cents)"
    with pytest.raises(BloomishError, match="would go wrong"):
        status_of_a_node(tmp_path, SALES.replace("# MORE", another))
