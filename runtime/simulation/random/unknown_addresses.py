"""Words the messages of a simulated test that go to an address which no node has."""

from collections.abc import Container, Iterator

from bloomish.ir.text import row_text
from bloomish.runtime.network.framing import rows_in_frame
from bloomish.runtime.simulation.world.world import World

LONGEST = 200
"""A warning shows this many characters of a message."""


def unknown_address_warnings(world: World, outsiders: Container[str]) -> Iterator[tuple[str, str]]:
    """Yield each unknown address of a run, with a warning that shows the first message to it.

    `outsiders` are the senders that the test plays itself.  A reply to one is no mistake.
    """
    for address, (sender, frame) in world.unknown_addresses.items():
        if address in outsiders:
            continue
        program = world.cluster.member(sender).program
        names = {one.wire or one.name: one.name for one in program.collections}
        wire, rows = next(iter(rows_in_frame(frame).items()))
        message = row_text(names.get(wire, wire), rows[0])
        if len(message) > LONGEST:
            message = f"{message[:LONGEST]}...)"
        if nodes := world.cluster.rosters.get(address):
            fix = (
                f"{address!r} is a role, and its first node is {nodes[0]!r}. "
                f'Take the address from `roster("{address}")`'
            )
        else:
            fix = f"send it to one of {', '.join(world.cluster.nodes)}"
        what = f"{sender} sends {message}, which is lost: the cluster has no node {address!r}"
        yield address, f"{what}\n  help: {fix}"
