"""A key-value store on the replicated log of `log/paxos.py`, with linearizable reads.

It is safe if messages are lost, repeated, reordered or delayed, and if nodes crash and restart. It
makes progress while a majority is up and connected.

Source: Ongaro, "Consensus: Bridging Theory and Practice" (2014), section 6.3, for client sessions.
"""

from bloomish import (
    Address, Any, Cluster, Key, Program, _, channel, each, field, here, input, min_, notin, output,
    protocol, roster, scratch, table, variables,
)
from bloomish.programs.log.membership import Epochs, Watching
from bloomish.programs.log.paxos import Log, Reads

# Programs and stores of earlier releases look for these here.
from bloomish.programs.log.paxos import (  # noqa: F401
    AT_ONCE, NEVER, NO_OP, WINDOW, Ballot, Batch, MultiPaxos, Vote, Votes, above, after, gaps,
)

a, b, client, command, done, key, leader, number, ok, op = variables(
    "a b client command done key leader number ok op"
)
parts, question, replica, row, sender, session, value = variables(
    "parts question replica row sender session value"
)


class Store(Program):
    """The messages between clients and replicas.

    The operations on a key, whose first value is "", are `get`, `put` a, `append` a, and `cas` from
    a to b. `cas` also makes a lock: `cas` from "" to your name takes it, and back to "" releases
    it.
    """

    request = channel(
        to=Address, client=Address, session=int, number=int, op=str, key=str, a=str, b=str,
        sender=Address,
    )
    reply = channel(
        to=Address, client=Address, session=int, number=int, ok=bool, value=str,
    )


class Replica(Reads, Store):
    """Executes every command of a session once.

    A command may be sent several times, and may be in the log twice. The commands of a session have
    ascending numbers, and one of them is sent at a time. A read is not a command: the leader
    answers it as often as it is sent.
    """

    protocol(by=("the log", "one turn per tick", "numbers of sessions"))

    clients = roster("client")
    Epochs.told(client) <= clients(client)

    store = table(key=Key(str), value=str, durable=True)
    sessions = table(
        client=Key(Address), session=Key(int), number=int, ok=bool, value=str, durable=True
    )
    known = scratch(client=Address, session=int, number=int)
    executed = scratch(command=Any)
    call = scratch(client=Address, session=int, number=int, op=str, key=str, a=str, b=str)
    old = scratch(key=Key(str), value=str)
    new = scratch(key=Key(str), value=str)
    result = scratch(client=Address, session=int, number=int, ok=bool, value=str)
    read = scratch(sender=Address, client=Address, session=int, number=int, key=str)

    # --- into the log, at the leader. Repeat an answer that was lost.

    known(client, session, number) <= (
        Store.request(_, client, session, number, _, _, _, _, _)
        & sessions(client, session, done, _, _) & (done >= number)
    )
    # A command changes a value, and the last answer of its session.
    Log.propose((client, session, number, op, key, a, b), (key, (client, session))) <= (
        Store.request(_, client, session, number, op, key, a, b, _)
        & notin(known(client, session, number)) & (op != "get")
    )
    Store.request(leader, client, session, number, op, key, a, b, here) <~ (
        Store.request(_, client, session, number, op, key, a, b, client)
        & Log.detector.leader(leader) & (leader != here)
    )
    Store.reply(client, client, session, number, ok, value) <~ (
        Store.request(_, client, session, number, _, _, _, _, _)
        & sessions(client, session, number, ok, value)
    )

    # --- reads, at the leader. The answer goes back the way on which the question has come.

    Reads.ask((sender, client, session, number, key)) <= (
        Store.request(_, client, session, number, "get", key, _, _, sender)
    )
    read(
        field(question, 0, Address), field(question, 1, Address), field(question, 2, int),
        field(question, 3, int), field(question, 4, str),
    ) <= Reads.granted(question)
    Store.reply(sender, client, session, number, True, value) <~ (
        read(sender, client, session, number, key) & store(key, value)
    )
    Store.reply(sender, client, session, number, True, "") <~ (
        read(sender, client, session, number, key) & notin(store(key, _))
    )
    Store.reply(client, client, session, number, ok, value) <~ (
        Store.reply(_, client, session, number, ok, value)
    )

    # --- out of the log

    executed(command) <= (
        Log.apply(_, command)
        & sessions(field(command, 0, Address), field(command, 1, int), done, _, _)
        & (done >= field(command, 2, int))
    )
    call(
        field(command, 0, Address), field(command, 1, int), field(command, 2, int),
        field(command, 3, str), field(command, 4, str), field(command, 5, str),
        field(command, 6, str),
    ) <= Log.apply(_, command) & notin(executed(command))
    old(key, value) <= call(_, _, _, op, key, _, _) & (op != "put") & store(key, value)
    old(key, "") <= call(_, _, _, op, key, _, _) & (op != "put") & notin(store(key, _))

    new(key, a) <= call(_, _, _, "put", key, a, _)
    new(key, value + a) <= call(_, _, _, "append", key, a, _) & old(key, value)
    new(key, b) <= call(_, _, _, "cas", key, a, b) & old(key, a)
    store(key, value) <+- new(key, value)

    result(client, session, number, True, value) <= (
        call(client, session, number, _, key, _, _) & new(key, value)
    )
    result(client, session, number, False, value) <= (
        call(client, session, number, _, key, _, _) & old(key, value) & notin(new(key, _))
    )
    sessions(client, session, number, ok, value) <+- result(client, session, number, ok, value)
    Store.reply(client, client, session, number, ok, value) <~ (
        result(client, session, number, ok, value) & Log.detector.leader(here)
    )

    # --- images

    Log.part(("store", key, value)) <= Log.imaged(_) & store(key, value)
    Log.part(("sessions", client, session, number, ok, value)) <= (
        Log.imaged(_) & sessions(client, session, number, ok, value)
    )
    store(key, value) <- Log.installed(_, _) & store(key, value)
    sessions(client, session, number, ok, value) <- (
        Log.installed(_, _) & sessions(client, session, number, ok, value)
    )
    store(field(row, 1, str), field(row, 2, str)) <+ (
        Log.installed(_, parts) & each(row, parts) & (field(row, 0, str) == "store")
    )
    sessions(
        field(row, 1, Address), field(row, 2, int), field(row, 3, int), field(row, 4, bool),
        field(row, 5, str),
    ) <+ Log.installed(_, parts) & each(row, parts) & (field(row, 0, str) == "sessions")


class Client(Store, Watching):
    """Sends the first unanswered call of each session, until the answer arrives."""

    protocol(by=("the replicas' log", "one answer per number"))

    invoke = input(session=int, number=int, op=str, key=str, a=str, b=str)
    answer = output(session=int, number=int, ok=bool, value=str)
    waiting = table(session=Key(int), number=Key(int), op=str, key=str, a=str, b=str)
    turn = scratch(session=Key(int), number=int)

    waiting(session, number, op, key, a, b) <= invoke(session, number, op, key, a, b)
    turn(session, min_(number)) <= waiting(session, number, _, _, _, _)
    Store.request(replica, here, session, number, op, key, a, b, here) <~ (
        turn(session, number) & waiting(session, number, op, key, a, b)
        & Watching.detector.leader(replica)
    )
    answer(session, number, ok, value) <= (
        Store.reply(_, _, session, number, ok, value) & waiting(session, number, _, _, _, _)
    )
    waiting(session, number, op, key, a, b) <- (
        Store.reply(_, _, session, number, _, _) & waiting(session, number, op, key, a, b)
    )


cluster = Cluster(replica=Replica * 3, client=Client)
