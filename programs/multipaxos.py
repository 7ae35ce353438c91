"""A key-value store on the replicated log of `log/paxos.py`, with linearizable reads.

It is safe if messages are lost, repeated, reordered or delayed, and if nodes crash and restart. It
makes progress while a majority is up and connected.

Source: Ongaro, "Consensus: Bridging Theory and Practice" (2014), section 6.3, for client sessions.
"""

from typing import NamedTuple

from bloomish import (
    Address, Any, Cluster, Key, Max, Program, _, as_record, channel, collect, count, each, function,
    here, input, min_, notin, output, protocol, roster, scratch, table, variables,
)
from bloomish.programs.log.membership import Epochs, Watching
from bloomish.programs.log.paxos import Log, Reads

a, b, client, command, done, key, leader, number, ok, op = variables(
    "a b client command done key leader number ok op"
)
every, least, parts, question, replica, row, sender, session, value = variables(
    "every least parts question replica row sender session value"
)

SESSIONS = 10_000
"""How many sessions of a client the replicas remember: those with the greatest numbers."""
SWEEP = 256
"""Every this many rounds, the replicas look for sessions that expire."""


class Command(NamedTuple):
    """A call that changes the store."""

    client: Address
    session: int
    number: int
    op: str
    key: str
    a: str
    b: str


class Question(NamedTuple):
    """A read, with the node that gets its answer."""

    sender: Address
    client: Address
    session: int
    number: int
    key: str


class SavedValue(NamedTuple):
    """A row of `store` in a snapshot."""

    table: str
    key: str
    value: str


class SavedSession(NamedTuple):
    """A row of `sessions` in a snapshot. A `first_session` row has only the first three fields."""

    table: str
    client: Address
    session: int
    number: int
    ok: bool
    value: str


called = as_record(command, Command)
saved_value, saved_session = as_record(row, SavedValue), as_record(row, SavedSession)


@function
def first_kept(sessions: Any) -> int:
    """Return the least of a client's sessions that stays."""
    return int(sessions[-SESSIONS])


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
    too_old = channel(to=Address, session=int, number=int)


class Replica(Reads, Store):
    """Executes every command of a session once.

    A command may be sent several times, and may be in the log twice. The commands of a session have
    ascending numbers, and one of them is sent at a time. A read is not a command: the leader
    answers it as often as it is sent.

    If a client has more than `SESSIONS` sessions, those with the least numbers expire. No command
    of these is executed again, so a client gives new sessions greater numbers.
    """

    protocol(by=("the log", "one round per tick", "numbers of sessions"))

    clients = roster("client")
    Epochs.told(client) <= clients(client)

    store = table(key=Key(str), value=str, durable=True)
    sessions = table(
        client=Key(Address), session=Key(int), number=int, ok=bool, value=str, durable=True
    )
    first_session = table(client=Key(Address), session=Max(int), durable=True)
    known = scratch(client=Address, session=int, number=int)
    executed = scratch(command=Any)
    call = scratch(client=Address, session=int, number=int, op=str, key=str, a=str, b=str)
    key_to_read = scratch(key=str)
    old = scratch(key=Key(str), value=str)
    new = scratch(key=Key(str), value=str)
    result = scratch(client=Address, session=int, number=int, ok=bool, value=str)
    read = scratch(sender=Address, client=Address, session=int, number=int, key=str)
    remote_leader = scratch(replica=Address)

    # --- into the log, at the leader. Repeat an answer that was lost.

    known(client, session, number) <= (
        Store.request(_, client, session, number, _, _, _, _, _)
        & sessions(client, session, done, _, _) & (done >= number)
    )
    # A command changes the value of its key, and the last answer of its session. So these two are
    # its keys in the log.
    Log.propose(Command(client, session, number, op, key, a, b), (key, (client, session))) <= (
        Store.request(_, client, session, number, op, key, a, b, _)
        & notin(known(client, session, number)) & (op != "get")
    )
    remote_leader(leader) <= Log.detector.leader(leader) & (leader != here)
    Store.request(leader, client, session, number, op, key, a, b, here) <~ (
        Store.request(_, client, session, number, op, key, a, b, client) & remote_leader(leader)
    )
    Store.reply(client, client, session, number, ok, value) <~ (
        known(client, session, number) & sessions(client, session, number, ok, value)
    )

    # --- reads, at the leader. The answer goes back through the replica that forwarded the question

    Reads.ask(Question(sender, client, session, number, key)) <= (
        Store.request(_, client, session, number, "get", key, _, _, sender)
    )
    read(sender, client, session, number, key) <= (
        Reads.granted(Question(sender, client, session, number, key))
    )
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
        Log.apply(_, command) & sessions(called.client, called.session, done, _, _)
        & (done >= called.number)
    )
    call(
        called.client, called.session, called.number, called.op, called.key, called.a, called.b
    ) <= Log.apply(_, command) & notin(executed(command))
    key_to_read(key) <= call(_, _, _, op, key, _, _) & (op != "put")
    old(key, value) <= key_to_read(key) & store(key, value)
    old(key, "") <= key_to_read(key) & notin(store(key, _))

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

    # --- sessions expire in a round of the log, and so at the same place at every replica

    sweeping = scratch(yes=bool)
    sessions_of = scratch(client=Address, count=int)
    crowded_client = scratch(client=Address)    # a client with more than `SESSIONS` sessions
    too_many = scratch(client=Address, sessions=Any)
    swept = scratch(client=Address, session=int)
    refused_call = scratch(client=Address, session=int, number=int)

    sweeping(True) <= Log.current_round(number, every) & (number % SWEEP == 0) & (every != ())
    sessions_of(client, count()) <= sweeping(_) & sessions(client, _, _, _, _)
    crowded_client(client) <= sessions_of(client, number) & (number > SESSIONS)
    # As long as no client is crowded, this rule does not run, and `sessions` needs no index.
    too_many(client, collect(session)) <= (
        crowded_client(client) & sessions(client, session, _, _, _)
    )
    swept(client, first_kept(every)) <= too_many(client, every)
    first_session(client, least) <+ swept(client, least)
    sessions(client, session, number, ok, value) <- (
        swept(client, least) & sessions(client, session, number, ok, value) & (session < least)
    )
    executed(command) <= (
        first_session(client, least) & Log.apply(_, command) & (called.client == client)
        & (called.session < least)
    )
    refused_call(client, session, number) <= (
        first_session(client, least) & Store.request(_, client, session, number, op, _, _, _, _)
        & (session < least) & (op != "get")
    )
    known(client, session, number) <= refused_call(client, session, number)
    Store.too_old(client, session, number) <~ refused_call(client, session, number)

    # --- snapshots

    Log.part(SavedValue("store", key, value)) <= Log.copying(_) & store(key, value)
    Log.part(SavedSession("sessions", client, session, number, ok, value)) <= (
        Log.copying(_) & sessions(client, session, number, ok, value)
    )
    Log.part(("first_session", client, least)) <= Log.copying(_) & first_session(client, least)
    store(key, value) <- Log.installed(_, _) & store(key, value)
    sessions(client, session, number, ok, value) <- (
        Log.installed(_, _) & sessions(client, session, number, ok, value)
    )
    store(saved_value.key, saved_value.value) <+ (
        Log.installed(_, parts) & each(row, parts) & (saved_value.table == "store")
    )
    sessions(
        saved_session.client, saved_session.session, saved_session.number, saved_session.ok,
        saved_session.value,
    ) <+ Log.installed(_, parts) & each(row, parts) & (saved_session.table == "sessions")
    first_session(saved_session.client, saved_session.session) <+ (
        Log.installed(_, parts) & each(row, parts) & (saved_session.table == "first_session")
    )


class Client(Store, Watching):
    """Sends the first unanswered call of each session, until the answer arrives.

    A call in `session_expired` may have been executed earlier, and will not be from now on.
    """

    protocol(by=("the replicas' log", "one answer per number"))

    invoke = input(session=int, number=int, op=str, key=str, a=str, b=str)
    answer = output(session=int, number=int, ok=bool, value=str)
    session_expired = output(session=int, number=int)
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
    session_expired(session, number) <= (
        Store.too_old(_, session, number) & waiting(session, number, _, _, _, _)
    )
    waiting(session, number, op, key, a, b) <- (
        Store.too_old(_, session, number) & waiting(session, number, op, key, a, b)
    )


cluster = Cluster(replica=Replica * 3, client=Client).as_written()
