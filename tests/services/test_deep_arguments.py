"""The log wraps an argument in many tuples.  The deepest one that a client sends must still fit."""

from functools import reduce

import pytest

from bloomish import (
    Any,
    Cluster,
    Key,
    RequestFailed,
    Service,
    _,
    change_feed,
    operation,
    partition,
    query,
    simulate,
    table,
    variables,
)
from bloomish.ir.limits import ARGUMENT

j, k, x = variables("j k x")
DEEPEST = reduce(lambda inner, _: (inner,), range(ARGUMENT), 1)


class Boxes(Service):
    boxes = table(k=Key(int), x=Any)
    seen = table(k=int, x=Any)
    change_feed(boxes)
    put = operation(k=int, j=int, x=Any).returns(x=Any)
    see = operation(k=int, x=Any).returns(x=Any)
    get = query(k=int).returns(x=Any)

    boxes(k, x) < +-put(k, _, x)
    boxes(j, x) < +-put(_, j, x)
    put.answer(x) <= put(_, _, x)
    seen(k, x) < +see(k, x)
    see.answer(x) <= see(_, x)
    get.answer(x) <= get(k) & boxes(k, x)


class SplitBoxes(Boxes):
    partition(by="k", groups=2)


@pytest.mark.slow
@pytest.mark.sample("Boxes")
@pytest.mark.parametrize("service", [Boxes, SplitBoxes])
def test_the_deepest_argument_survives_faults_and_a_deeper_one_is_not_sent(service):
    @simulate(Cluster(box=service * 3), seeds=2)
    def calls(run):
        for number in range(12):
            node = run.nodes[number % len(run.nodes)]
            run.call(node, "put", number, number + 1, DEEPEST)
            run.call(node, "see", number, DEEPEST)
            run.go(0.5)
        run.quiet()
        assert run.ask(run.nodes[0], "put", 0, 1, DEEPEST).rows == [(DEEPEST,)]
        assert run.ask(run.nodes[0], "get", 1).rows == [(DEEPEST,)]
        with pytest.raises(RequestFailed, match="`x`: it is nested deeper than 48 levels"):
            run.ask(run.nodes[0], "see", 0, (DEEPEST,))

    calls()
