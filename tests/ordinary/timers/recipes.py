"""Cooks edit recipes. Each edit brings its vector clock, and all shelves merge the versions.

Expected (model-labelled): a queue at each cook, but no seal. An edit reaches the shelves although
more edits may follow.
"""
from bloomish import (
    Address, Cluster, Key, MVRegister, Program, SetUnion, VectorClock, _, channel, each,
    function, here, index, input, output, roster, scratch, size, table, variables,
)

acked, clock, cook, dish, id, shelf, step, text, versions = variables(
    "acked clock cook dish id shelf step text versions"
)


@function
def position(dish: str) -> int:
    return sum(dish.encode())


class Wire(Program):
    write = channel(to=Address, cook=Address, edit=int, dish=str, versions=MVRegister(str))
    written = channel(to=Address, shelf=Address, edit=int)


class Cook(Wire):
    shelves = roster("shelf")
    edit = input(id=int, dish=str, text=str, clock=VectorClock)
    ring = scratch(place=Key(int), shelf=Address)
    acks = table(id=Key(int), shelves=SetUnion(Address))
    saved = output(id=int)

    ring(index(shelf), shelf) <= shelves(shelf)
    Wire.write(shelf, here, id, dish, (clock, text)) <~ (
        edit(id, dish, text, clock) & each(step, (0, 1))
        & ring((position(dish) + step) % size(shelves), shelf)
    )
    acks(id, {shelf}) <= Wire.written(_, shelf, id)
    saved(id) <= acks(id, acked) & (size(acked) >= 2)


class Shelf(Wire):
    recipes = table(dish=Key(str), versions=MVRegister(str), durable=True)

    recipes(dish, versions) <= Wire.write(_, _, _, dish, versions)
    Wire.written(cook, here, id) <~ Wire.write(_, cook, id, _, _)


cluster = Cluster(cook=Cook * 2, shelf=Shelf * 2)
ORDERS = {"cook": "queue"}


def play(run):
    run.insert("cook-0", "edit", (1, "soup", "salt", {"cook-0": 1}))
    run.insert("cook-1", "edit", (1, "soup", "pepper", {"cook-1": 1}))
    run.go(1)
    run.insert("cook-0", "edit", (2, "soup", "more salt", {"cook-0": 2}))
    run.quiet()
    for shelf in ("shelf-0", "shelf-1"):
        ((_, versions),) = run.rows(shelf, "recipes")
        assert sorted(text for _, text in versions) == ["more salt", "pepper"]
