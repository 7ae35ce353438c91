"""Old spellings do what they did, and warn with the new one."""

import asyncio
import importlib
import importlib.util
import json
import sys

import pytest

import bloomish
from bloomish import Program, ir, output, table, variables
from bloomish.analysis.audit.required_guarantees import Need
from bloomish.cli.main import run
from bloomish.deprecated.renamed_modules import RENAMED
from bloomish.ir.diagnostics import Diagnostic
from bloomish.runtime.evaluate.evaluators import make_evaluator
from bloomish.runtime.network.tls import Credentials
from tests.releases.scenarios import PROGRAMS

x, y = variables("x y")


def deprecated(new):
    return pytest.warns(DeprecationWarning, match=f"help: .*{new}")


@pytest.mark.parametrize(
    ("module", "old", "new"),
    [
        ("runtime.cluster", "launch", "launch"),
        ("runtime.cluster", "StartFailed", "StartFailed"),
        ("runtime.host", "connect", "connect"),
        ("runtime.host", "RowsSetAside", "RowsRejected"),
        ("runtime.host", "NodeGone", "NodeUnavailable"),
        ("runtime.host", "HostFault", "RequestFailed"),
        ("runtime.sim.testing", "simulate", "simulate"),
    ],
)
@pytest.mark.filterwarnings("ignore:`bloomish.runtime.cluster` is deprecated")
def test_an_old_import_warns_at_its_own_line(module, old, new, monkeypatch):
    if module != "runtime.cluster":
        monkeypatch.delitem(sys.modules, f"bloomish.{module}", raising=False)
    found = {"__name__": "user"}
    with deprecated(new) as caught:
        exec(compile(f"from bloomish.{module} import {old}", "user.py", "exec"), found)
    assert found[old] is getattr(bloomish, new)
    assert {one.filename for one in caught} == {"user.py"}


@pytest.mark.filterwarnings("ignore::DeprecationWarning")
def test_histories_traces_and_questions(tmp_path):
    history, trace, queries = (
        importlib.import_module(f"bloomish.runtime.{name}")
        for name in ("history", "trace", "queries")
    )
    with history.HistoryFile.at(tmp_path / "history") as file:
        file.write(history.Event(1, 0, "invoke", "read"))
        file.write(history.Event(2, 0, "ok", "read", value=7))
    assert [one.answer for one in history.read(tmp_path / "history").operations] == [7]
    record = trace.Happening("start", "a", 1.0)
    assert [one.node for one in trace.read([trace.to_line(record)])] == ["a"]
    assert queries.ask("+ link('a', 'b')", "link('a', Y)", which="reference") == {("b",)}


@pytest.mark.parametrize(
    ("old", "present"),
    [("evaluators", "evaluate.evaluators"), ("cluster.cluster", "operate.cluster.cluster")],
)
def test_a_module_in_another_folder_keeps_its_old_name(old, present, monkeypatch):
    monkeypatch.delitem(sys.modules, f"bloomish.runtime.{old}", raising=False)
    with pytest.warns(DeprecationWarning, match="use `bloomish.runtime.(evaluate|operate)"):
        found = importlib.import_module(f"bloomish.runtime.{old}")
    assert found is importlib.import_module(f"bloomish.runtime.{present}")


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore::DeprecationWarning")
def test_a_moved_module_with_a_new_name_keeps_its_old_name():
    for old, present in RENAMED.items():
        if present.endswith("ray_launcher"):  # importing it needs Ray
            assert importlib.util.find_spec(f"bloomish.runtime.{old}").loader_state.endswith(
                present
            )
        else:
            found = importlib.import_module(f"bloomish.runtime.{old}")
            assert found.__name__ == f"bloomish.runtime.{present}"


@pytest.mark.slow
def test_fixes_were_mends(capsys):
    (point, *_) = bloomish.analysis.check(str(PROGRAMS / "lock.py")).points
    with deprecated("fixes"):
        assert point.mends == point.fixes != ()
    with deprecated("Fix"):
        assert isinstance(point.fixes[0], bloomish.analysis.Mend)
    with deprecated("fix="):
        error = bloomish.ProgramError(ir.Span(), "wrong", mend="right")
    with deprecated("fix"):
        assert error.mend == error.fix == "right"
    with deprecated("fix"):
        assert run(["ask", str(PROGRAMS / "lock.py"), "mend(P, 1, Cost, _)"]) == 0
    assert point.fixes[0].cost in capsys.readouterr().out
    with pytest.raises(TypeError, match="only one"):
        bloomish.ProgramError(ir.Span(), "wrong", mend="a", fix="b")


@pytest.mark.slow
def test_simulate_takes_a_cluster_and_options_in_its_target():
    got = []

    def test(run):
        run.insert("client-0", "want", (7,))
        run.quiet()
        with deprecated("outputs"):
            got.extend(run.shown("client-0", "got"))
        assert run.rows("desk-0", "turn.applied")

    with deprecated("target="), deprecated("coordinate=True"):
        target = f"{PROGRAMS}/seats.py:one_desk --coordinate"
        bloomish.simulate(cluster=target, seeds=1, faults="none")(test)()
    assert got == [(7, 0)]


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore::DeprecationWarning")
def test_launch_and_connect_with_a_directory_and_the_certificate_of_a_host(tmp_path):
    tls, directory = tmp_path / "certificates", tmp_path / "nodes.json"
    assert run(["certificates", str(tls), "desk-0", "client-0"]) == 0
    for suffix in ("pem", "key"):
        (tls / f"client.{suffix}").rename(tls / f"host.{suffix}")
    with deprecated("client.pem"):
        assert Credentials.from_folder(tls, "client").key.endswith("host.key")
    seen = set()

    async def main():
        async with bloomish.launch(
            f"{PROGRAMS}/seats.py:one_desk --coordinate --with paxos",
            directory=directory,
            tls=tls,
            host="127.0.0.2",
            resend=(0.1, 1.0),
            seen=lambda node, nodes: seen.add(node) or nodes,
        ):
            nodes = json.loads(directory.read_text())["nodes"]
            assert {address.partition(":")[0] for address in nodes.values()} == {"127.0.0.2"}
            async with bloomish.connect("client-0", directory=directory, tls=tls) as node:
                got = node.watch("got")
                await node.insert("want", [(7,)])
                assert await got.take(1) == [(7, 0)]
                assert await node.set_aside() == []
                assert not await node._session.request("set_aside", 0)
                status = await node.status()
                assert status["quiet"] == status["idle_seconds"]

    asyncio.run(main())
    assert seen == {"desk-0", "client-0"} and not directory.exists()


def test_run_writes_a_directory(tmp_path, monkeypatch):
    written = []
    monkeypatch.setattr("pathlib.Path.unlink", lambda path, **_: written.append(path.read_text()))
    with deprecated("--cluster"):
        words = ["--directory", str(tmp_path / "nodes.json"), "--until-quiet"]
        assert run(["run", str(PROGRAMS / "tables.py"), *words]) == 0
    assert len(json.loads(written[-1])["nodes"]) == 1


def test_old_arguments_of_the_language():
    with deprecated("sealed="):

        class Sealed(Program):
            rows = table(x=int, y=int)
            complete = table(x=int)
            bloomish.protocol("counts", (), {rows: complete})

    assert Sealed.ir.guards[0].sealed == (("rows", "complete"),)
    with deprecated("method_or_result="):
        assert bloomish.monotone(given=bloomish.Max(int))(lambda value: value)


@pytest.mark.parametrize("which", ["auto", "reference"])
def test_an_output_may_mix_events_and_state(which):
    with deprecated("one output for events"):

        class Mixed(Program):
            order = bloomish.input(x=int)
            stock = table(x=int)
            answer = output(x=int)
            stock <= [(1,)]
            answer(x) <= stock(x)
            answer(x) <= order(x)

    evaluator = make_evaluator(Mixed.ir, bloomish.compile(Mixed).externals, which=which)
    evaluator.insert("order", [(2,)])
    tick = evaluator.tick()
    assert (list(tick.added["answer"]), list(tick.events["answer"])) == ([(1,)], [(2,)])


@pytest.mark.slow
def test_a_program_that_embeds_the_first_log():
    def test(run):
        run.go(1.0)
        run.insert("replica-0", "write", ("b",), ("a",))
        run.go(1.0)
        assert run.rows("replica-2", "entries") == [(1, "a"), (2, "b")]
        assert len(run.rows("replica-2", "writers")) == 3

    with deprecated(r"propose\(command, \(\)\)"), deprecated("Log.replicas"):
        bloomish.simulate(str(PROGRAMS / "old_log.py"), seeds=1, faults="none")(test)()


def test_a_fix_is_still_known_as_cure():
    error = bloomish.BloomishError("it is wrong", cure="do this")
    assert error.cure == error.fix == "do this" and str(error).endswith("help: do this")
    error.cure = "do more"
    assert error.cure == error.fix == "do more"
    assert bloomish.ProgramError(ir.Span(), "it is wrong", "do that").cure == "do that"
    assert Diagnostic("unused", ir.Span(), "it is odd", "remove it").cure == "remove it"
    assert Need("once", "a row must arrive once", ir.Span(), "add an id").cure == "add an id"
