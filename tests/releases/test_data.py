"""What a release has stored opens, whole, and takes more writes."""

import asyncio
import json
from contextlib import AsyncExitStack

import pytest

from benchmarks.embedded import free_port
from bloomish import BloomishError, join, launch
from bloomish.analysis.load_with_coordination import CannotBeCoordinated
from tests.archives import unpack
from tests.releases.record import HERE, RELEASES
from tests.releases.scenarios import ENDS, PROGRAMS, SCENARIOS, numbers_of

LATER = 1000
"""The number of a write that no release has made."""


def unpacked(release, name, tmp_path):
    unpack(release / "data.tar.xz", tmp_path, name)
    return tmp_path / name


def cluster_file(scenario, folder):
    lines = [f"program = {json.dumps(str(scenario.target))}"]
    lines += [f"coordinate = {json.dumps(scenario.coordinate)}", f"shards = {scenario.shards}"]
    lines.append("[nodes]")
    lines += (f'{name} = "127.0.0.1:{free_port()}"' for name in sorted(scenario.nodes))
    (folder / "cluster.toml").write_text("\n".join(lines))
    return folder / "cluster.toml"


async def eventually(check, seconds=30):
    """Repeat a check while replicas catch up."""
    end = asyncio.get_running_loop().time() + seconds
    while True:
        try:
            return await check()
        except AssertionError:
            if asyncio.get_running_loop().time() > end:
                raise
        await asyncio.sleep(0.1)


async def run_newest(nodes):
    for node in nodes.values():
        assert all(log["version"] == log["newest"] for log in (await node.status())["logs"])


async def open_and_write(scenario, folder, acknowledged, sent):
    """Run the nodes on a data folder.  They must hold what was acknowledged, and take more."""
    file = cluster_file(scenario, folder)
    async with AsyncExitStack() as stack:
        nodes = {
            name: await stack.enter_async_context(join(file, name=name, data=folder))
            for name in scenario.nodes
        }
        await eventually(lambda: run_newest(nodes))
        running = scenario(nodes)
        stack.push_async_callback(running.close)
        new = {LATER, LATER + 1}
        async with asyncio.timeout(40):
            await asyncio.gather(*map(running.write, new))

        async def whole():
            found = await running.found()
            assert {*acknowledged, *new} <= found <= {*sent, *new}
            return found

        found = await eventually(whole)
        if hasattr(running, "finish"):
            await asyncio.wait_for(running.finish(found), 40)


def is_telling(release, name, end):
    """Choose three scenarios of each release, and the first and the last record of each other one.

    A service takes seconds to open, so only one more of its records is chosen.  A store that was
    killed has all that a stopped one has, and a journal.
    """
    first = HERE / SCENARIOS[name].since
    is_chosen = release in (first, RELEASES[-1]) or name in ("one_desk", "transfers")
    is_chosen |= name == "kiosk" and release.name == "0.6.0"
    return name == "tables" or (end == "killed" and is_chosen)


@pytest.mark.slow(quick=["0.6.0-tables-killed", "0.6.0-kiosk-killed"])
@pytest.mark.parametrize(
    ("release", "name", "end"),
    [
        pytest.param(
            release,
            name,
            end,
            id=f"{release.name}-{name}-{end}",
            marks=[] if is_telling(release, name, end) else [pytest.mark.campaign],
        )
        for release in RELEASES
        for name, scenario in SCENARIOS.items()
        for end in ENDS
        if numbers_of(scenario.since) <= numbers_of(release.name)
    ],
)
def test_a_data_folder_opens_and_takes_writes(release, name, end, tmp_path):
    folder = unpacked(release, f"{name}-{end}", tmp_path)
    writes = json.loads((folder / "writes.json").read_text())
    assert writes["acknowledged"]
    asyncio.run(open_and_write(SCENARIOS[name], folder, **writes))


@pytest.mark.slow
def test_replicas_of_format_2_number_no_reply_until_all_have_started(tmp_path):
    """The replicas have stopped at different slots, so their numbers would differ."""
    folder = unpacked(HERE / "0.1.0-format2", "seats-killed", tmp_path)
    scenario = SCENARIOS["seats"]
    file = cluster_file(scenario, folder)

    async def sell_without_one_replica():
        async with AsyncExitStack() as stack:
            nodes = {
                name: await stack.enter_async_context(join(file, name=name, data=folder))
                for name in ("desk-0", "desk-1", "client-0")
            }
            running = scenario(nodes)
            stack.push_async_callback(running.close)
            await asyncio.wait_for(running.write(LATER - 1), 40)
            assert not await nodes["desk-0"].contents("voice_desk.next")

    asyncio.run(sell_without_one_replica())
    writes = json.loads((folder / "writes.json").read_text())
    writes = {kind: [*numbers, LATER - 1] for kind, numbers in writes.items()}
    asyncio.run(open_and_write(scenario, folder, **writes))


@pytest.mark.slow
@pytest.mark.parametrize("release", ["0.7.0", "0.1.0-format3"])
def test_a_store_keeps_its_log_through_a_change_of_the_rules(release, tmp_path, caplog):
    """A new cluster with one desk gets a queue instead."""
    folder = unpacked(HERE / release, "one_desk-killed", tmp_path)
    writes = json.loads((folder / "writes.json").read_text())
    changed = tmp_path / f"seats_{len(release)}.py"
    added = "    buyers = table(buyer=int, durable=True)\n    buyers(buyer) <= sold(_, buyer, _)\n"
    text = (PROGRAMS / "seats.py").read_text()
    changed.write_text(text.replace("    first_free <=", f"{added}    first_free <="))
    scenario = type("Changed", (SCENARIOS["one_desk"],), {"target": f"{changed}:one_desk"})
    asyncio.run(open_and_write(scenario, folder, **writes))
    assert "desk-0 keeps the coordination that its data was written with (order" in caplog.text


@pytest.mark.slow
def test_a_store_keeps_coordination_that_no_plan_has(tmp_path, monkeypatch, caplog):
    """This release plays one that can no longer plan the log."""
    monkeypatch.setattr(
        "bloomish.runtime.node.replica.stored_plan.load_with_stored_plan", lambda *_: None
    )
    folder = unpacked(HERE / "0.1.0-format3", "one_desk-killed", tmp_path)
    writes = json.loads((folder / "writes.json").read_text())
    asyncio.run(open_and_write(SCENARIOS["one_desk"], folder, **writes))
    assert caplog.text.count("keeps the coordination") == 2
    for old, new in [("(0, 0)", "(0, 1)"), ("free + taken", "free"), ("    sold(", "    # ")]:
        changed = tmp_path / f"seats_{len(new)}.py"
        changed.write_text((PROGRAMS / "seats.py").read_text().replace(old, new))
        scenario = type("Changed", (SCENARIOS["one_desk"],), {"target": f"{changed}:one_desk"})
        with pytest.raises(BloomishError, match="cannot take edited rules"):
            asyncio.run(open_and_write(scenario, folder, **writes))


@pytest.mark.slow
def test_a_store_keeps_coordination_that_is_now_refused(tmp_path, monkeypatch):
    def refuse(spec):
        raise CannotBeCoordinated("a log would silence a rule")

    monkeypatch.setattr("bloomish.runtime.node.replica.node_plan.load_target", refuse)
    folder = unpacked(HERE / "0.2.0", "one_desk-killed", tmp_path)
    writes = json.loads((folder / "writes.json").read_text())
    asyncio.run(open_and_write(SCENARIOS["one_desk"], folder, **writes))
    with pytest.raises(CannotBeCoordinated):
        asyncio.run(open_and_write(SCENARIOS["one_desk"], tmp_path, [], []))


@pytest.mark.slow
def test_a_launch_goes_on_with_coordination_that_is_now_refused(tmp_path, monkeypatch):
    def refuse(spec, plain):
        raise CannotBeCoordinated("no vote can try a rule")

    async def started(folder):
        async with launch(scenario.target, coordinate=True, data=folder) as cluster:
            running = scenario({name: await cluster.connect(name) for name in scenario.nodes})
            await asyncio.wait_for(running.write(LATER), 40)
            await running.close()

    monkeypatch.setattr("bloomish.runtime.operate.cluster.cluster.load_target", refuse)
    scenario = SCENARIOS["transfers"]
    with pytest.raises(CannotBeCoordinated):
        asyncio.run(started(tmp_path))
    asyncio.run(started(unpacked(HERE / "0.6.0", "transfers-killed", tmp_path)))
