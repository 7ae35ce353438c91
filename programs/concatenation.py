"""Two speakers write on the walls of three rooms.

One speaker says "Hello ", the other one "World!". Every room appends what it receives, and rooms
receive messages in different orders. So one wall reads "Hello World!" and another one "World!Hello
", forever.

Source: Takada, "Distributed Systems for fun and profit" (2013), chapter 5: replicas that
concatenate strings need the same order everywhere.
"""

from bloomish import (
    Address, Any, Cluster, Key, Program, _, assume, channel, collect, function, here, input, output,
    roster, scratch, table, variables,
)

before, heard, line, number, room, speaker, text = variables(
    "before heard line number room speaker text"
)


@function
def joined(heard: Any) -> str:
    """Join the messages of one tick, ordered by speaker and number."""
    return "".join(text for _, _, text in heard)


class Talk(Program):
    """The messages from speakers to rooms."""

    say = channel(to=Address, speaker=Address, number=int, text=str)


class Room(Talk):
    """Appends every message to the text on the wall."""

    wall = table(line=Key(int), text=str, durable=True)
    assume("copies", wall)
    batch = scratch(line=Key(int), heard=Any)
    reads = output(text=str)

    wall <= [(0, "")]
    batch(0, collect((speaker, number, text))) <= Talk.say(_, speaker, number, text)
    wall(line, before + joined(heard)) <+- batch(line, heard) & wall(line, before)
    reads(text) <= wall(_, text)


class Speaker(Talk):
    """Sends what its client says to every room."""

    rooms = roster("room")
    speak = input(number=int, text=str)

    Talk.say(room, here, number, text) <~ speak(number, text) & rooms(room)


# No rule here coordinates. `bloomish check` flags the rule that appends, and the plan puts
# a log before it.
cluster = Cluster(room=Room * 3, speaker=Speaker * 2)
