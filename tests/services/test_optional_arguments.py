"""An argument of type `T | None` may be left out in Python, as over HTTP."""

import pytest

from bloomish import (
    Cluster,
    Default,
    Program,
    RequestFailed,
    Service,
    input,
    launch,
    operation,
    output,
    query,
    simulate,
    table,
    variables,
)
from tests.runtime.client.test_client_methods import written
from tests.runtime.node.support import async_test

note, rank, request, tag, title = variables("note rank request tag title")


class Todo(Service):
    todos = table(title=str, note=str | None, rank=int | None)
    add = operation(title=str, note=str | None, rank=Default(int | None, 5))
    tagged = query(tag=str | None, title=str).returns(tag=str | None)
    listed = query().returns(title=str, note=str | None, rank=int | None)

    todos(title, note, rank) < +add(title, note, rank)
    tagged.answer(tag) <= tagged(tag, title) & todos(title=title)
    listed.answer(title, note, rank) <= listed() & todos(title, note, rank)


class Echo(Program):
    say = input(request=str, title=str, note=str | None)
    said = output(request=str, title=str, note=str | None)

    said(request, title, note) <= say(request, title, note)


one_replica = simulate(Cluster(todo=Todo * 1), seeds=1, faults="none")


@pytest.mark.slow
@one_replica
def test_an_omitted_argument_is_its_default_or_else_none(run):
    run.ask("todo-0", "add", title="named")
    run.ask("todo-0", "add", "positional")
    run.ask("todo-0", "add", "dots", ..., ...)
    run.ask("todo-0", "add", "none", rank=None)
    assert run.ask("todo-0", "listed").rows == [
        ("dots", None, 5),
        ("named", None, 5),
        ("none", None, None),
        ("positional", None, 5),
    ]
    assert run.ask("todo-0", "tagged", title="named").rows == [(None,)]


@pytest.mark.slow
@one_replica
def test_a_key_names_the_same_call_with_none_and_without_it(run):
    first = run.ask("todo-0", "add", "milk", idempotency_key="key")
    assert run.ask("todo-0", "add", "milk", None, 5, idempotency_key="key").id == first.id


@pytest.mark.slow
@pytest.mark.parametrize(
    ("values", "named", "problem"),
    [
        ((), {"note": "cold"}, "the argument `title` is missing"),
        (("milk",), {"nose": "cold"}, "there is no argument 'nose'"),
        (("milk",), {"title": "tea"}, "the argument `title` is given twice"),
        (("milk", None, 1, 2), {}, "the call has 4 arguments"),
    ],
)
@one_replica
def test_a_bad_call_names_its_mistake(run, values, named, problem):
    with pytest.raises(RequestFailed) as failure:
        run.ask("todo-0", "add", *values, **named)
    assert str(failure.value) == f"add: {problem}\n  help: add takes title, note, rank"


@pytest.mark.slow
def test_a_connection_and_a_typed_client_may_leave_it_out(capsys):
    module = written(capsys, f"{__file__}:Todo")

    @async_test
    async def call():
        async with launch(f"{__file__}:Todo") as cluster, cluster.connect() as node:
            await node.ask("add", "plain", timeout=60)
            await module.Todo(node).add("typed", timeout=60)
            listed = await node.ask("listed", timeout=60)
            assert listed.rows == [("plain", None, 5), ("typed", None, 5)]

    call()


@pytest.mark.slow
@async_test
async def test_a_question_of_a_program_may_leave_it_out():
    async with launch(f"{__file__}:Echo") as cluster, cluster.connect() as node:
        assert await node.ask("say", "milk", timeout=60) == ("milk", None)
        assert await node.ask("say", title="tea", timeout=60) == ("tea", None)
