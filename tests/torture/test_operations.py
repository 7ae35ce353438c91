"""Reading `.ops` files, and generating load from them."""

import random
from pathlib import Path

import pytest

from bloomish.runtime.simulation.torture.load_generator import LoadGenerator
from bloomish.runtime.simulation.torture.ops_file import (
    InvalidOperations,
    Placeholder,
    parse_operations,
    read_operations,
)
from bloomish.runtime.simulation.torture.run import resize_cluster
from bloomish.targets.program_loading import load
from bloomish.targets.roles_and_nodes import NoSuchRole, target_roles

HERE = Path(__file__).parent
PROGRAMS = HERE.parents[1] / "programs"
STORE = target_roles(load("bloomish.programs.multipaxos"))
OPERATIONS = PROGRAMS / "data" / "multipaxos.ops"
ONE_PLACE = target_roles(load(f"{HERE / 'clusters' / 'one_place.py'}:durable"))


def test_the_operations_of_the_replicated_store() -> None:
    register, lock, text = read_operations(OPERATIONS, STORE)
    assert [one.model for one in (register, lock, text)] == ["register", "lock", "text"]
    assert (register.initial, lock.initial) == ("", None)
    assert register.role.name == "client"
    bound = {"process": 7, "number": 3, "key": "k", "old": "a", "new": "b"}
    assert register.row("cas", bound) == (7, 3, "cas", "k", "a", "b")
    (answers,) = register.mappings["cas"].answers
    assert answers.extract_answer((7, 3, False, "c"), bound) == (False,)
    assert answers.extract_answer((7, 4, True, "b"), bound) is None
    (written,) = register.mappings["write"].answers
    assert written.extract_answer((7, 3, True, "b"), bound) == (None,)
    assert written.extract_answer((7, 3, False, "b"), bound) is None
    assert lock.row("acquire", bound | {"owner": 9}) == (7, 3, "cas", "k", "", "9")


def test_several_answers_and_what_they_say() -> None:
    text = (
        "# a comment\n"
        "model: lock\n"
        'acquire: write(id, key, owner) -> found(id, "a, b") = true | found(id, _) = false\n'
    )
    (part,) = parse_operations(text, ONE_PLACE)
    yes, no = part.mappings["acquire"].answers
    assert yes.extract_answer((4, "a, b"), {"id": 4}) == (True,)
    assert yes.extract_answer((4, "else"), {"id": 4}) is None
    assert no.extract_answer((4, "else"), {"id": 4}) == (False,)
    assert part.answer_outputs == ("found",)


WRONG = {
    "no model": ("read: read(id, key) -> found(id, answer)", ":1: a section must begin with"),
    "nothing": ("", "there is no section"),
    "no such model": ("model: stack", ":1: there is no model 'stack'; there are register, once"),
    "a model twice": ("model: lock\nmodel: lock", ":2: there is already a section"),
    "no first": (
        "model: register\nfirst: write\nread: read(id, key) -> found(id, answer)",
        ":2: `first` names 'write', but the section has no such operation",
    ),
    "no colon": ("model: register\nread", ":2: there is no colon"),
    "no arrow": ("model: register\nread: read(id, key)", ":2: write `->` between"),
    "no operation": ("model: register", ":1: the section for register has no"),
    "no such operation": (
        "model: register\npop: read(id, key) -> found(id, answer)",
        ":2: a register has no operation 'pop'; it has: read, write, cas",
    ),
    "no pattern": ("model: register\nread: read -> found(id, answer)", ":2: 'read' does not have"),
    "no such name": (
        "model: register\nread: read(id, Key) -> found(id, answer)", ":2: 'Key' is neither a JSON",
    ),
    "an answer to the left": (
        "model: register\nread: read(id, answer) -> found(id, answer)", ":2: `answer`, `_` and `=`",
    ),
    "no such input": (
        "model: register\nread: ask(id, key) -> found(id, answer)",
        ":2: no role of durable has all of these inputs: ask",
    ),
    "no such output": (
        "model: register\nread: read(id, key) -> store(key, answer)",
        ":2: the role server has no output store",
    ),
    "too few columns": (
        "model: register\nread: read(key) -> found(id, answer)", ":2: read has 2 columns, not 1",
    ),
    "no JSON": ("model: register\ninitial: {", ":2: '{' is not a JSON value"),
    "no beginning": ('model: counter\ninitial: "x"', ':2: "x" cannot be the initial value'),
    "a beginning twice": ("model: lock\ninitial: 1\ninitial: 2", ":3: the section for lock"),
    "an operation twice": (
        "model: register\n" + "read: read(id, key) -> found(id, answer)\n" * 2,
        ":3: the section for register already has `read`",
    ),
    "text for a number": (
        'model: register\nread: read("x", key) -> found(id, answer)',
        ':2: "x" does not have the type of read.',
    ),
    "a key for a number": (
        "model: register\nread: read(key, key) -> found(id, answer)",
        ":2: `key` does not have the type of read.",
    ),
    "no key": (
        'model: register\nread: read(id, "x") -> found(id, answer)', ":2: the row for read must",
    ),
    "nothing is written": (
        'model: register\nwrite: write(id, key, "x") -> found(id, _)', ":2: the row for write must",
    ),
    "nothing is read": (
        "model: register\nread: read(id, key) -> found(id, _)", ":2: put `answer` into",
    ),
    "an owner of no lock": (
        "model: register\nwrite: write(id, key, owner) -> found(id, _)",
        ":2: write has no `owner`; it has `value`",
    ),
    "the value of a read": (
        "model: register\nread: read(id, key) -> found(id, value) = 1",
        ":2: read has no `value`; it has neither value nor owner",
    ),
}  # fmt: skip


@pytest.mark.parametrize(("text", "said"), WRONG.values(), ids=WRONG)
def test_what_is_wrong_is_named(text: str, said: str) -> None:
    with pytest.raises(InvalidOperations) as fault:
        parse_operations(text, ONE_PLACE, "x.ops")
    assert str(fault.value).startswith("x.ops")
    assert said in str(fault.value)


def test_a_string_may_have_what_stands_between_answers() -> None:
    text = 'model: register\nread: read(id, key) -> found(id, "a|b") = null | found(id, answer)'
    (part,) = parse_operations(text, ONE_PLACE)
    assert [one.terms[1] for one in part.mappings["read"].answers] == ["a|b", Placeholder("answer")]


def test_other_sizes() -> None:
    five = resize_cluster(STORE, {"replica": 5})
    assert five.nodes == (
        "replica-0",
        "replica-1",
        "replica-2",
        "replica-3",
        "replica-4",
        "client-0",
    )
    assert five.rosters["replica"] == five.role("replica").nodes
    with pytest.raises(NoSuchRole, match="no role 'server'; it has: replica, client"):
        resize_cluster(STORE, {"server": 5})


# ----------------------------------------------------------------- what clients ask for


def test_a_lock_is_released_by_who_holds_it_and_left_when_nobody_knows() -> None:
    _, lock, _ = read_operations(OPERATIONS, STORE)
    load = LoadGenerator(lock, random.Random(0), keys=1, per_key=100)
    first = load.next_operation(1)
    assert (first.f, first.value) == ("acquire", "1")
    load.record_answer(1, first, True)
    assert load.next_operation(1).f == "release"
    other = load.next_operation(2)
    assert (other.f, other.key) == ("acquire", first.key)
    load.record_answer(2, other, False)
    assert load.next_operation(2).f == "acquire"
    load.record_unknown_outcome(2, other)  # it may have it, and nobody will ever release it
    assert load.next_operation(3).key != first.key


def test_a_register_is_left_after_a_while_and_values_come_once() -> None:
    register, _, _ = read_operations(OPERATIONS, STORE)
    load = LoadGenerator(register, random.Random(0), keys=2, per_key=10)
    made = [load.next_operation(0) for _ in range(200)]
    assert max(sum(one.key == key for one in made) for key in {one.key for one in made}) == 10
    written = [one.names.get("value", one.names.get("new")) for one in made if one.f != "read"]
    assert len(written) == len(set(written)) > 50


def test_a_cas_is_tried_from_what_was_last_seen() -> None:
    register, _, _ = read_operations(OPERATIONS, STORE)
    load = LoadGenerator(register, random.Random(0), keys=1, per_key=1_000)
    load.record_answer(0, load.next_operation(0), None)
    swaps = 0
    for _ in range(100):
        wanted = load.next_operation(0)
        if wanted.f == "read":
            load.record_answer(0, wanted, "seen")
        elif wanted.f == "cas":
            swaps += wanted.value[0] == "seen"
    assert swaps
