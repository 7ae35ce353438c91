"""A `refuse` rule may name an HTTP status, which stays with its refusal."""

import asyncio
import json
import pickle
from dataclasses import replace
from http import HTTPStatus

import pytest

from bloomish import (
    Cluster,
    Key,
    ProgramError,
    Refused,
    Service,
    _,
    asgi,
    compile,
    formatted,
    invariant,
    notin,
    operation,
    partition,
    query,
    simulate,
    table,
    variables,
)
from bloomish.ir.json import from_json, to_json
from bloomish.ir.text import rule_text
from bloomish.runtime.simulation.services.call_history import RecordedAnswer
from bloomish.runtime.simulation.services.reference_machine import CallOutcome
from tests.runtime.web.api.test_asgi import request
from tests.services.test_history import bank_of
from tests.services.test_rollbacks import ask

box, n, other = variables("box n other")


class Boxes(Service):
    boxes = table(box=Key(str), n=int)
    labels = table(box=str, n=int)
    unlucky = invariant(n=int)
    put = operation(box=str, n=int)
    label = operation(box=str, n=int)
    move = operation(box=str, other=str)
    inside = query(box=str).returns(n=int)

    unlucky(n) <= boxes(_, n) & (n == 404)
    put.refuse("no") <= put(_, n) & (n == -1)
    put.refuse("no", status=422) <= put(_, n) & (n < 0)
    put.refuse("no", status=HTTPStatus.FORBIDDEN) <= put(_, n) & ((n < 0) | (n > 1000))
    put.refuse("prime", status=400) <= put(_, n) & (77 // (n + 1) == 11)  # a stage of its own
    boxes(box, n) < +-put(box, n)
    label.refuse("negative", status=422) <= label(_, n) & (n < 0)
    labels(box, n) < +label(box, n)
    move.refuse("taken", status=412) <= move(_, other) & boxes(other, _)
    boxes(other, n) < +move(box, other) & boxes(box, n)
    inside.refuse(formatted("no box {}", box), status=404) <= inside(box) & notin(boxes(box, _))
    inside.answer(n) <= inside(box) & boxes(box, n)


class Split(Boxes):
    partition(by="box", groups=2)


REFUSALS = [
    (("put", "a", -1), ("no", 409, [])),
    (("put", "a", -2), ("no", 422, [])),
    (("put", "a", 1001), ("no", 403, [])),
    (("put", "a", 6), ("prime", 400, [])),
    (("put", "a", 404), ("unlucky", 409, [(404,)])),
    (("label", "a", -1), ("negative", 422, [])),
    *((("move", name, "full"), ("taken", 412, [])) for name in "abcd"),
    (("inside", "a"), ("no box a", 404, [])),
]


def refusal_of(call, *arguments, **options):
    with pytest.raises(Refused) as refusal:
        call(*arguments, **options)
    return refusal.value.reason, refusal.value.status, refusal.value.rows


@pytest.mark.slow
@pytest.mark.sample("Boxes-reference", "Split-engine")
@pytest.mark.parametrize("evaluator", ["engine", "reference"])
@pytest.mark.parametrize("service", [Boxes, Split])
def test_the_first_rule_that_matches_gives_the_status(service, evaluator):
    @simulate(Cluster(app=service * 1), seeds=1, faults="none", evaluator=evaluator)
    def refuse(run):
        run.ask(run.nodes[0], "put", "full", 1)
        for call, expected in REFUSALS:
            assert refusal_of(run.ask, run.nodes[0], *call) == expected

    refuse()


@pytest.mark.slow
@simulate(Cluster(app=Boxes * 3), seeds=3, faults="loss=0.1,restart=1")
def test_a_repeated_key_gets_its_status_at_any_replica(run):
    run.invent()
    run.quiet()
    run.ask("app-0", "put", "a full box", 1)
    for node in run.nodes:
        refusal = refusal_of(run.ask, node, "move", "a", "a full box", idempotency_key="key")
        assert refusal == ("taken", 412, [])


def test_the_judge_objects_to_another_status():
    outcome = CallOutcome("refused", None, reason="no", status=403)
    answer = RecordedAnswer("refused", reason="no", status=403)
    assert answer.is_explained_by(outcome) and str(answer) == "refused (no, status 403)"
    assert not replace(answer, status=409).is_explained_by(outcome)


def test_the_status_is_printed_stored_and_pickled():
    program = compile(Boxes).program
    default, named = [rule for rule in program.rules if rule.head == "put.refuse"][:2]
    assert rule_text(named).startswith('put.refuse("no", status=422) <= put(_, n)')
    assert "status" not in rule_text(default) + to_json(default, spans=False)
    assert from_json(to_json(named)) == named != replace(named, status=403)
    assert pickle.loads(pickle.dumps(Refused("no", status=403))).status == 403


@pytest.mark.parametrize("status", [200, 399, 500, 408, 429, "403", 403.0, True, None, n], ids=repr)
def test_a_status_is_a_constant_that_clients_do_not_retry(status):
    with pytest.raises(ProgramError) as mistake:

        class Wrong(Service):
            post = operation(n=int)
            post.refuse("no", status=status) <= post(n) & (n < 0)

    assert mistake.value.code == "SRV24"


@pytest.mark.slow
def test_the_api_answers_with_the_status_and_describes_it():
    async def call():
        app = asgi(f"{__file__}:Boxes", timeout=60)
        async with app.lifespan():
            return [
                await request(app, "/put", {"box": "a", "n": -1}),
                await request(app, "/put", {"box": "a", "n": 1001}),
                await request(app, "/inside?box=a"),
                await request(app, "/inside/watch?box=a"),
                await request(app, "/openapi.json"),
            ]

    *refusals, description = asyncio.run(call())
    assert [(response.status, json.loads(response.text)) for response in refusals] == [
        (status, {"error": "refused", "reason": reason, "rows": []})
        for status, reason in [(409, "no"), (403, "no"), (404, "no box a"), (404, "no box a")]
    ]
    paths = json.loads(description.text)["paths"]
    move = paths["/move"]["post"]["responses"]
    assert move["412"]["description"].endswith('"taken".') and "$ref" in move["409"]
    assert "412" not in paths["/put"]["post"]["responses"]
    missing = paths["/inside/watch"]["get"]["responses"]["404"]["description"]
    assert "`not_found`" in missing and "`refused`" in missing


LIMITED = """
from bloomish import *
ref, n = variables("ref n")
class Bank(Service):
    paid = table(ref=Key(str), cents=int)
    pay = operation(ref=str, cents=int, ordered=True)
    pay.refuse("too much", status=STATUS) <= pay(_, n) & (n > 100)
    paid(ref, n) <+- pay(ref, n)
"""


@pytest.mark.slow
def test_a_remembered_refusal_keeps_its_status_over_upgrades(tmp_path):
    statuses = [409, 403, 402, 409]
    with bank_of(tmp_path, LIMITED.replace("STATUS", "409")) as bank:
        for version, status in enumerate(statuses):
            bank.install(LIMITED.replace("STATUS", str(status)))
            for key, remembered in enumerate(statuses[: version + 1]):
                refusal = refusal_of(ask, bank, "pay", "tea", 101, idempotency_key=str(key))
                assert refusal == ("too much", remembered, [])
