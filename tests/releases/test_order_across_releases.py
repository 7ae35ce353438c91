"""Senders and receivers with and without a sender's order work together in a rolling change."""

import asyncio
from contextlib import AsyncExitStack

import pytest

from tests.analysis.coordination.test_sender_order import PROGRAMS
from tests.releases.test_data import eventually, run_newest
from tests.releases.test_stored_plans import PATIENCE, file_for, new_nodes, processes

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]

CLIENT, SERVER = "client-0", "server-0"
UNUSED = "unused = scratch(number=int)"


@pytest.mark.parametrize("first", [CLIENT, SERVER])
@pytest.mark.parametrize("kind", ["durable log", "commit"])
def test_each_row_takes_effect_once_and_the_new_ones_in_order(kind, first, nodes_of, tmp_path):
    asyncio.run(update(nodes_of("2dbb6fac"), kind, first, tmp_path))


async def update(released, kind, first, tmp_path):
    servers = [SERVER, "server-1"]
    source = PROGRAMS[kind].replace("Client * 2", "Client").replace("Server * 3", "Server * 2")
    file = file_for(source, [CLIENT, *servers], tmp_path)
    earlier, later = ([CLIENT], servers) if first == CLIENT else (servers, [CLIENT])

    async def say(nodes, words):
        for word in words:
            await nodes[CLIENT].insert("say", [(word,)])

    async def settle(nodes, words):
        async def registers():
            texts = {(await nodes[name].contents("register"))[0][1] for name in servers}
            assert [sorted(text) for text in texts] == [sorted(words)]
            return texts.pop()

        await eventually(registers, PATIENCE)
        return await registers()

    async with processes(file, [CLIENT, *servers], released) as old:
        await say(old, "ab")
        await settle(old, "ab")
    async with processes(file, [CLIENT], released) as old:
        await say(old, "c")  # this stays on its disk, so its next start leaves a gap after it
    async with AsyncExitStack() as stack:
        nodes = await new_nodes(stack, file, earlier)
        async with processes(file, later, released) as old:
            await say(nodes | old, "def")
            await settle(nodes | old, "abcdef")
        nodes |= await new_nodes(stack, file, later)
        await settle(nodes, "abcdef")
    async with AsyncExitStack() as stack:  # an edit brings today's plan
        async with AsyncExitStack() as unedited:
            nodes = await new_nodes(unedited, file, later)
            edited = source.replace("class Wire(Program):", "class Wire(Program):\n    " + UNUSED)
            (tmp_path / f"{tmp_path.name}.py").write_text(edited)
            nodes |= await new_nodes(stack, file, earlier)
            await say(nodes, "ghi")
            await settle(nodes, "abcdefghi")
        nodes |= await new_nodes(stack, file, later)
        await eventually(lambda: run_newest(nodes))
        await say(nodes, "zyx")
        assert (await settle(nodes, "abcdefghizyx")).endswith("zyx")
        assert "kept_plan" not in await nodes[SERVER].status()
