"""A reference is an invariant, and its cascade drops all rows that would break it."""

import random

import pytest

from bloomish import (
    Cluster,
    Key,
    Program,
    ProgramError,
    Refused,
    Service,
    SetUnion,
    _,
    counter,
    invariant,
    min_,
    notin,
    operation,
    partition,
    query,
    reference,
    simulate,
    table,
    variables,
)
from bloomish.runtime.simulation.services.reference_machine import MachineCall
from tests.services.random_services import machine_of
from tests.services.test_columns import started

c, n, p, u, v = variables("c n p u v")


# fmt: off
class Forum(Service):
    users = table(user=Key(int), karma=int)
    posts = table(post=Key(int), author=int, parent=int | None)
    likes = table(post=int, user=int)
    views = counter(post=int)
    tags = table(post=Key(int), tags=SetUnion(int))
    admins = table(user=int)

    by_user = reference(posts, "author", to=users, cascade=True)
    in_thread = reference(posts, "parent", to=posts, cascade=True)
    of_post = reference(likes, "post", to=posts, cascade=True)
    of_user = reference(likes, "user", to=users, cascade=True)
    viewed = reference(views, "post", to=posts, cascade=True)
    tagged = reference(tags, "post", to=posts, cascade=True)
    is_user = reference(admins, "user", to=users)

    join = operation(user=int)
    post = operation(post=int, author=int, parent=int | None)
    like = operation(post=int, user=int)
    erase = operation(user=int)
    erase_if = operation(user=int, karma=int)
    erase_first = operation()
    renew = operation(user=int)
    hand_over = operation(user=int, heir=int)
    delete = operation(post=int)

    users(u, 0) <+ join(u)
    posts(p, u, c) <+ post(p, u, c)
    likes(p, u) <+ like(p, u)
    views.add(p, 1) <+ like(p, _)
    tags(p, {u}) <+ like(p, u)
    users(u) <- erase(u)
    users(u, n) <- erase_if(u, n)
    users(min_(u), 0) <- erase_first() & users(u, _)
    users(u) <- renew(u)
    users(u, 1) <+ renew(u)
    users(u) <- hand_over(u, _)
    posts(p).set(author=v) <+ hand_over(u, v) & posts(p, u, _)
    posts(p) <- delete(p)
# fmt: on


BEFORE = {
    "users": [(1, 0), (2, 0), (3, 0)],
    "posts": [(10, 1, None), (11, 2, 10), (12, 2, 11), (20, 2, None)],
    "likes": [(12, 3), (20, 1), (20, 3)],
    "views": [(12, 5), (20, 6)],
    "tags": [(12, frozenset({3}))],
    "admins": [(3,)],
}
WITHOUT_USER_1 = {
    "users": [(2, 0), (3, 0)],
    "posts": [(20, 2, None)],
    "likes": [(20, 3)],
    "views": [(20, 6)],
    "tags": [],
}


@pytest.mark.parametrize(
    ("call", "result"),
    [
        (("erase", 1), WITHOUT_USER_1),
        (("erase_first",), WITHOUT_USER_1),
        (("erase_if", 1, 0), WITHOUT_USER_1),
        (("erase_if", 1, 9), {}),
        (("erase", 9), {}),
        (("erase", 3), "is_user"),
        (("renew", 1), {"users": [(1, 1), (2, 0), (3, 0)]}),
        (("hand_over", 1, 9), "by_user"),
        (
            ("hand_over", 1, 3),
            {
                "users": [(2, 0), (3, 0)],
                "posts": [(10, 3, None), *BEFORE["posts"][1:]],
                "likes": [(12, 3), (20, 3)],
            },
        ),
        (
            ("delete", 20),
            {"posts": BEFORE["posts"][:3], "likes": [(12, 3)], "views": [(12, 5)]},
        ),
        (("post", 30, 1, 99), "in_thread"),
        (("post", 30, 1, None), {"posts": [*BEFORE["posts"], (30, 1, None)]}),
    ],
)
def test_what_a_call_drops(call, result):
    machine = machine_of(Forum)
    outcome = machine.run(machine.state(BEFORE), MachineCall(call[0], call[1:]))
    if isinstance(result, str):
        assert outcome.reason == result
    else:
        assert outcome.kind == "ok" and outcome.state == machine.state(BEFORE | result)


@pytest.mark.slow
def test_replicas_drop_what_one_machine_drops():
    machine, run = machine_of(Forum), started(Forum, ())
    chance, state, cascades = random.Random(0), machine.first, 0
    for name in chance.choices([*machine.operations, *["join", "post", "like"] * 3], k=150):
        args = tuple(chance.randrange(3) for _ in machine.schemas[name].types)
        args = (*args[:2], chance.choice((None, args[2]))) if name == "post" else args
        outcome = machine.run(state, MachineCall(name, args))
        try:
            run.ask("a", name, *args)
        except Refused as refusal:
            assert refusal.reason == outcome.reason
        cascades += len(outcome.state.tables["likes"]) < len(state.tables["likes"])
        state = outcome.state
    run.quiet()
    assert cascades > 2
    for name in state.tables:
        assert sorted(run.rows("a", name)) == machine.view(state, name)


@pytest.mark.slow
def test_a_cascade_keeps_to_its_group():
    class Split(Service):
        partition(by="user", groups=2)
        users = table(user=int)
        notes = table(user=int, note=int)
        of_user = reference(notes, "user", to=users, cascade=True)
        join = operation(user=int)
        erase = operation(user=int)
        notes_of = query(user=int).returns(note=int)
        users(u) < +join(u)
        notes(u, 7) < +join(u)
        users(u) < -erase(u)
        notes_of.answer(n) <= notes_of(u) & notes(u, n)

    @simulate(Cluster(split=Split * 1), seeds=1, faults="none")
    def story(run):
        node = run.nodes[0]
        for name, user in (("join", 1), ("join", 2), ("erase", 1)):
            run.ask(node, name, user)
        assert [run.ask(node, "notes_of", user).rows for user in (1, 2)] == [[], [(7,)]]

    story()


def test_a_subclass_adds_a_cascade_to_inherited_operations():
    class WithDrafts(Forum):
        drafts = table(author=int, text=str)
        of_author = reference(drafts, "author", to=Forum.users, cascade=True)

    machine = machine_of(WithDrafts)
    state = machine.state(BEFORE | {"drafts": [(1, "a"), (2, "b")]})
    assert machine.view(machine.run(state, MachineCall("erase", (1,))).state, "drafts") == [
        (2, "b")
    ]


def test_a_reference_is_the_invariant_that_one_would_write():
    project, number = variables("project number")

    def program(is_short):
        class One(Program):
            issues = table(p=Key(str), n=Key(int), title=str)
            comments = table(number=int, text=str, project=str)
            if is_short:
                of_issue = reference(comments, ("project", "number"), to=issues)
            else:
                of_issue = invariant(project=str, number=int)
                of_issue(project, number) <= (
                    comments(number, _, project) & notin(issues(project, number, _))
                )

        return One.ir

    assert program(True) == program(False)


@pytest.mark.parametrize(
    ("base", "arguments", "code"),
    [
        ("Service", "t, 'nothing', to=t", "COL02"),
        ("Service", "t, 'text', to=t", "KEY07"),
        ("Service", "t, ('k', 'j'), to=t", "KEY07"),
        ("Service", "t, 0, to=t", "KEY07"),
        ("Service", "t, 'j', to='t'", "KEY07"),
        ("Service", "t, 'j', to=t, cascade='no'", "KEY07"),
        ("Service", "counter(k=int), 'k', to=t", "DEC08"),
        ("Service", "(c := counter(k=int, escrow=True)), 'k', to=t, cascade=True", "SRV17"),
        ("Service", "t, 'j', to=(c := counter()), cascade=True", "KEY07"),
        ("Program", "t, 'j', to=t, cascade=True", "SRV08"),
    ],
)
def test_mistakes(base, arguments, code):
    text = f"""
from bloomish import *
class Wrong({base}):
    t = table(k=Key(int), j=int, text=str)
    r = reference({arguments})
"""
    with pytest.raises(ProgramError) as error:
        exec(text, {"__name__": "wrong"})
    assert error.value.code == code
