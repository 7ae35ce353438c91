"""`caller()` is a value in rules, which only a connection or the web server's function names."""

import asyncio
import json
import shlex
from contextlib import AsyncExitStack

import pytest

from benchmarks.embedded import free_ports
from bloomish import (
    NodeUnavailable,
    Refused,
    RequestFailed,
    Service,
    _,
    asgi,
    caller,
    compile,
    join,
    notin,
    operation,
    query,
    scratch,
    simulate,
    table,
    variables,
)  # fmt: skip
from bloomish.cli.main import run as main
from bloomish.runtime.client.python_codegen import generate_python_client
from bloomish.runtime.simulation.services.reference_machine import MachineCall
from tests.runtime.node.support import async_test
from tests.runtime.web.api.test_asgi import FAR, request
from tests.services.programs import club
from tests.services.random_services import machine_of

p, user = variables("p user")


def cluster_file(folder, nodes=1):
    lines = [f'program = "{club.__name__}"', "[nodes]"]
    lines += [f'club-{n} = "127.0.0.1:{port}"' for n, port in enumerate(free_ports(nodes))]
    (folder / "cluster.toml").write_text("\n".join(lines))
    return folder / "cluster.toml"


class Nested(Service):
    owners = table(project=str, user=str)
    log = table(project=str, user=str)
    owned = scratch(project=str)
    foreign = scratch(project=str)
    wanted = scratch(project=str)
    own = operation(project=str, caller=int)
    touch = operation(project=str)
    poke = operation(project=str)
    others = query().returns(project=str)
    anybody = query().returns(project=str)

    owned(p) <= owners(p, caller())
    foreign(p) <= owners(p, _) & notin(owned(p))
    owners(p, caller()) < +own(p, _)
    wanted(p) <= touch(p)
    wanted(p) <= poke(p)
    log(p, caller()) < +wanted(p) & owned(p)
    others.answer(p) <= foreign(p)
    anybody.answer(p) <= owners(p, _)


def test_scratches_that_read_the_caller_serve_each_operation_that_reads_them():
    machine = machine_of(Nested)
    state = machine.run(machine.first, MachineCall("own", ("x", 0, "ada"))).state
    state = machine.run(state, MachineCall("own", ("y", 0, "bo"))).state
    assert machine.run(state, MachineCall("others", ("ada",))).rows == (("y",),)
    assert machine.run(state, MachineCall("anybody", ())).rows == (("x",), ("y",))
    for name in ("touch", "poke"):
        assert machine.view(machine.run(state, MachineCall(name, ("x", "ada"))).state, "log") == [
            ("x", "ada")
        ]
        assert machine.run(state, MachineCall(name, ("x", "bo"))).state == state
        assert machine.run(state, MachineCall(name, ("x", ""))).reason == "no caller"


@pytest.mark.slow
def test_a_key_belongs_to_its_caller():
    @simulate(club.cluster, seeds=1, faults="none")
    def story(run):
        ada, bo = run.acting_as("ada"), run.acting_as("bo")
        assert ada.ask("club-0", "count_members", idempotency_key="k").rows == []
        for name in ("ada", "bo"):
            run.ask("club-0", "admit", name)
        assert bo.ask("club-0", "count_members", idempotency_key="k").rows == [(2,)]
        assert ada.ask("club-0", "count_members", idempotency_key="k").rows == []
        ids = [one.ask("club-1", "post", 1, "hi", idempotency_key="k").id for one in (ada, bo, ada)]
        assert ids[0] == ids[2] != ids[1]
        assert "ada" in run.why("club-1", 'post(1, "hi", "ada")')

    story()


@pytest.mark.slow
@async_test
async def test_a_connection_acts_as_a_user_and_a_watch_ends_with_the_permission(tmp_path, capsys):
    file = cluster_file(tmp_path)
    async with join(file, name="club-0", data=tmp_path) as node:
        await node.ask("admit", "ada")
        with pytest.raises(Refused, match="no caller"):
            await node.ask("post", 1, "hi")
        for wrong in ({"caller": "ada"}, {"caller__": "ada"}):
            with pytest.raises(RequestFailed, match="post takes n, text"):
                await node.ask("post", 1, "hi", **wrong)
        with pytest.raises(RequestFailed, match="name a caller"):
            node.acting_as("")
        watch = aiter(node.acting_as("ada").watch("feed"))
        assert (await anext(watch)).rows == []
        words = ["call", "--cluster", str(file), "post", "1", "hi"]
        assert await asyncio.to_thread(main, [*words, "--caller", "ada"]) == 0
        assert [row.user for row in (await anext(watch)).rows] == ["ada"]
        assert await asyncio.to_thread(main, [*words, "--caller", "bo"]) == 1
        advice = shlex.split(capsys.readouterr().err.split("`")[-2])
        assert advice == ["bloomish", "why", 'post(1, "hi", "bo")', "--cluster", str(file)]
        assert await asyncio.to_thread(main, advice[1:]) == 0
        await node.ask("expel", "ada")
        with pytest.raises(Refused, match="forbidden"):
            await anext(watch)


@pytest.mark.slow
@async_test
async def test_a_watch_raises_when_its_replica_has_no_majority_beyond_the_bound(tmp_path):
    file = cluster_file(tmp_path, 2)
    async with AsyncExitStack() as stack, asyncio.timeout(30):
        opening = (join(file, name=f"club-{n}", data=tmp_path) for n in (0, 1))
        node, other = await asyncio.gather(*map(stack.enter_async_context, opening))
        await node.ask("admit", "ada", timeout=30)
        watch = aiter(node.acting_as("ada").watch("feed"))
        await anext(watch)
        await other.close()
        with pytest.raises(NodeUnavailable, match="stale tables"):
            await anext(watch)


@async_test
async def test_over_http_only_the_function_names_the_caller(tmp_path):
    async def identify(request):
        return request.headers.get("user")

    note, ada = {"n": 1, "text": "hi"}, {"user": "ada"}
    async with join(cluster_file(tmp_path), name="club-0", in_memory=True) as node:
        await node.ask("admit", "ada")
        app, open_app = (
            asgi(node, caller=identify),
            asgi(node, caller=identify, authorize=lambda _: True),
        )
        assert (await request(app, "/post", note)).status == 403
        assert "no caller" in (await request(open_app, "/post", note)).text
        for name in ("caller", "caller()", "caller__"):
            assert (await request(open_app, "/post", note | {name: "ada"})).status == 422
            assert (await request(open_app, f"/feed?{name}=ada")).status == 422
        assert (await request(app, "/post", note, ada, **FAR)).status == 403
        assert (await request(app, "/post", note, ada, scheme="https", **FAR)).status == 200
        assert (await request(asgi(node, caller=lambda _: 7), "/post", note)).status == 403
        assert "caller" not in json.dumps(
            json.loads((await request(app, "/openapi.json", None, ada)).text)["paths"]
        )

        await request(app, "/post", note | {"text": "zz"}, ada)
        texts, url = [], "/mine?cursor=own"
        while url:
            page = json.loads((await request(app, url, None, ada)).text)
            texts += [row["text"] for row in page["rows"]]
            url = page["cursor"] and f"/mine?cursor=own&cursor_={page['cursor']}"
        assert texts == ["hi", "zz"]
        assert (await request(app, "/feed?cursor=AAAA", None, ada)).status == 422

        client = {}
        exec(generate_python_client(compile(club.Club).program, "club", blocking=False), client)
        typed = client["Club"](node.acting_as("ada"))
        await typed.post(2, "more")
        assert (await typed.feed(cursor=(await typed.feed()).cursor)).rows == []
