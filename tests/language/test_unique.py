"""`unique`: what it refuses, beside a model in Python, and where it meets other features."""

# fmt: off
import asyncio
import random

import pytest

from bloomish import (
    Cluster,
    Key,
    Max,
    Program,
    ProgramError,
    Refused,
    Service,
    _,
    check,
    compile,
    input,
    launch,
    operation,
    partition,
    query,
    simulate,
    table,
    unique,
    variables,
)
from bloomish.runtime.evaluate.evaluators import make_evaluator

email, other, phone, second, tenant, user = variables("email other phone second tenant user")


class Accounts(Service):
    users = table(tenant=Key(str), user=Key(str), email=str, phone=str | None)
    email_taken = unique(users, "email", within="tenant", ignore_case=True)
    phone_taken = unique(users, "phone").public()

    put = operation(tenant=str, user=str, email=str, phone=str | None)
    swap = operation(tenant=str, user=str, other=str)
    emails = query().returns(email=str)

    users(tenant, user, email, phone) <+- put(tenant, user, email, phone)
    users(tenant, user).set(email=second) <+ (
        swap(tenant, user, other) & users(tenant, other, second, _)
    )
    users(tenant, other).set(email=email) <+ (
        swap(tenant, user, other) & users(tenant, user, email, _)
    )
    emails.answer(email) <= emails() & users(email=email)


def reason_of(run, *arguments):
    try:
        run.ask("a-0", "put", *arguments)
    except Refused as refusal:
        return refusal.reason
    return None


@pytest.mark.slow
@simulate(Cluster(a=Accounts * 1), seeds=1, faults="none")
def test_a_service_refuses_exactly_the_duplicates(run):
    assert reason_of(run, "t", "ada", "Straße", None) is None
    assert reason_of(run, "t", "bob", "STRASSE", None) == "email_taken"
    assert reason_of(run, "t", "bob", "b", None) is None
    assert reason_of(run, "T", "ada", "Straße", "1") is None
    assert reason_of(run, "t", "ada", "straße", "1") == "phone_taken"
    assert reason_of(run, "t", "ada", "strasse", None) is None
    run.ask("a-0", "swap", "t", "ada", "bob")
    assert set(run.rows("a-0", "users")) == {
        ("t", "ada", "b", None),
        ("t", "bob", "strasse", None),
        ("T", "ada", "Straße", "1"),
    }
    assert "users" in run.why("a-0", 'email_taken("t", "b")')


@pytest.mark.slow
@simulate(Cluster(a=Accounts * 3), seeds=1)
def test_replicas_agree_with_one_machine(run):
    run.invent()
    run.go(2)


@pytest.mark.parametrize("which", ["reference", "auto"])
@pytest.mark.parametrize("key_size", [0, 1, 2])
@pytest.mark.parametrize("ignore_case", [False, True])
def test_a_program_finds_the_duplicates_that_python_finds(which, key_size, ignore_case):
    types = {"user": int, "tenant": str | None, "email": str | None}
    keys = {name: Key(types[name]) for name in [*types][:key_size]}

    class Directory(Program):
        add = input(**types)
        users = table(**types | keys)
        taken = unique(users, "email", within="tenant", ignore_case=ignore_case)
        users <= add

    def compared(row):
        return row[1], row[2].lower() if ignore_case else row[2]

    chance = random.Random(key_size)
    for _round in range(15):
        drawn = [
            (chance.randrange(5), chance.choice(["t", "T", None]), chance.choice(["a", "A", None]))
            for _ in range(6)
        ]
        rows = [*{row[: key_size or 3]: row for row in drawn}.values()]
        known = [compared(row) for row in rows if row[2]]
        expected = {row[1:] for row in rows if row[2] and known.count(compared(row)) > 1}
        node = make_evaluator(Directory.ir, which=which)
        node.insert("add", rows)
        node.tick(0.0)
        assert set(node.contents("taken")) == expected


@pytest.mark.slow
def test_a_key_can_be_unique_without_regard_to_case():
    class Names(Service):
        names = table(user=Key(str), email=str)
        taken = unique(names, "user", ignore_case=True)
        put = operation(user=str)
        names(user, "") <+ put(user)

    @simulate(Cluster(a=Names * 1), seeds=1, faults="none")
    def scenario(run):
        assert [reason_of(run, name) for name in ("ada", "ada", "Ada")] == [None, None, "taken"]

    scenario()


@pytest.mark.slow
def test_a_partitioned_service_checks_each_tenant():
    class Tenants(Service):
        partition(by="tenant", groups=2)
        users = table(tenant=Key(str), user=Key(str), email=str)
        taken = unique(users, "email", within="tenant", ignore_case=True)
        put = operation(tenant=str, user=str, email=str)
        users(tenant, user, email) <+ put(tenant, user, email)

    assert compile(Tenants).program.service.partition.groups == 2
    assert not check(Cluster(a=Tenants * 1)).warnings


@pytest.mark.parametrize(
    ("declare", "said"),
    [
        (lambda users: unique("users", "email"), "takes a table"),
        (lambda users: unique(users, 3), "name of a column"),
        (lambda users: unique(users, "mail"), "has no column `mail`"),
        (lambda users: unique(users, ()), "at least one column"),
        (lambda users: unique(users, "email", within="email"), "each column once"),
        (lambda users: unique(users, "user", ignore_case=True), "needs a column of type str"),
        (lambda users: unique(users, "email", within="user"), "unique already"),
        (lambda users: unique(users, "logins"), "a value that grows"),
        (lambda users: [unique(users, "email")], "has no name"),
    ],
)
def test_a_wrong_declaration_is_refused(declare, said):
    with pytest.raises(ProgramError, match=said):

        class Wrong(Program):
            users = table(user=Key(int), email=Key(str), logins=Max(int))
            taken = declare(users)


def test_a_star_import_leaves_a_programs_own_names_alone():
    names = {"unique": sorted, "Json": dict}
    exec("from bloomish import *", names)
    assert (names["unique"], names["Json"]) == (sorted, dict)


VERSION = """
from bloomish import *
from bloomish import unique

user, email = variables("user email")

class Users(Service):
    users = table(user=Key(str), email=str)
    {}
    put = operation(user=str, email=str)
    users(user, email) <+- put(user, email)

cluster = Cluster(a=Users * 1)
"""


@pytest.mark.slow
def test_an_upgrade_adds_the_invariant_to_stored_rows(tmp_path):
    async def put(name, declaration, *arguments):
        (tmp_path / name).write_text(VERSION.format(declaration))
        async with (
            launch(str(tmp_path / name), data=tmp_path / "data") as running,
            running.connect("a-0", 60) as node,
        ):
            await node.ask("put", *arguments, timeout=60)

    asyncio.run(put("first.py", "", "ada", "a@example.org"))
    declaration = 'taken = unique(users, "email", ignore_case=True)'
    with pytest.raises(Refused, match="taken"):
        asyncio.run(put("second.py", declaration, "bob", "A@example.org"))
