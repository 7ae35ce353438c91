"""Composes ordinary programs for `coordinate`: roles, messages between them, and their effects.

There are no templates of whole programs.  A program grows step by step.  Each step takes an event
that some role has already, and sends it on, filters it, stores it or hands it out.  Whether a role
ends up as shards, replicas or both follows from the routes that were drawn.

A reply is an event, too, so a client may store it or send a new request at once.  An outbox table
and a timer each give a new event.  Any message may pass a gateway, so two may take two routes.
A write may test the row's own values, and stand beside a counter.  An output may be final.
A debit may say when it is refused, and a transaction may be one for each key.
A request may be a list, which replaces another, or is added up.
A batch may end in a checkout, which waits for all rows and is then charged.
A table may forget its rows, and a reply may be bounded.

Every event has the same columns: `who` is the node at which the request began, `id` names the
request, and `key` and `n` are its values.
"""

import random
from dataclasses import dataclass, field

HEAD = """from bloomish import *
from bloomish import _

to, who, i, k, n, m, p, t = variables("to who i k n m p t")
"""
KINDS = {"plain": "", "durable": ", durable=True", "fifo": ", fifo=True"}
PATHS = ("order", "turn", "commit", "seal", "whole", "voice_alpha", "stream_keys", "ordered_shop")
"""Names for a module of the user that look like those of inserted modules."""
LARGE = 2**53
"""From here on, two ints may be one float."""
MOST_RULES = 11
"""How many rules a small program has at most, apart from facts, places and gateways.  Larger ones
take three times as long to plan, and most of their plans are not green."""
ATTEMPTS = 200
"""How often a large program is drawn again."""


@dataclass
class Event:
    """A collection whose rows last for one tick.  `atom` binds `who`, `i`, `k` and `n`."""

    role: Role
    atom: str
    depth: int = 0
    is_used: bool = False


@dataclass
class Table:
    """`atom` binds `k` and `m`.  `of_key` asks for any row with the key `k`."""

    name: str
    atom: str
    of_key: str
    is_keyed: bool = False
    is_own: bool = False
    """Whether its rows depend on the node."""
    counter: str = ""
    """A table that numbers its rows, and so has the same intent."""


@dataclass(eq=False)
class Role:
    name: str
    size: int
    lines: list[str] = field(default_factory=list)
    rules: list[str] = field(default_factory=list)
    tables: list[Table] = field(default_factory=list)
    unread: list[Table] = field(default_factory=list)
    """The tables that no later rule may read."""
    routes: set[str] = field(default_factory=set)
    """How rows come to the role's nodes."""
    sent: list[str] = field(default_factory=list)
    pairs: list[tuple[str, str]] = field(default_factory=list)

    def declare(self, line):
        if line not in self.lines:
            self.lines.append(line)


@dataclass
class Generated:
    """The text of a program, the options of `coordinate`, and the features that were drawn."""

    text: str
    mechanism: str
    shards: int
    features: frozenset[str]
    keys: tuple[int, ...]
    """The keys that clients should use."""


def generated(seed, basic=False):
    """Return the program of a seed.  A `basic` one has only requests, relays and shown replies.

    A large program is drawn again, unless its seed ends with the digit 2.  The new one keeps the
    features that need many rules, or these would be rare.
    """
    has_list = not basic and seed % 10 == 6
    asks_for_less = not basic and seed > 2_000 and seed % 10 in (1, 9)  # no test pins these
    composer = _Composer(seed, basic, has_list, asks_for_less)
    first = composer.compose()
    if basic or seed % 10 == 2 or composer.count_rules() <= MOST_RULES:
        return first
    kept = first.features & {"together", "two_routes", "gateway", "timer"}
    for attempt in range(1, ATTEMPTS):
        composer = _Composer(f"{seed}/{attempt}", basic, has_list, asks_for_less)
        program = composer.compose()
        if kept <= program.features and composer.count_rules() <= MOST_RULES:
            return program
    return first


class _Composer:
    def __init__(self, seed, basic, has_list, asks_for_less):
        # Each later feature has a source of its own, so that a seed keeps its other features.
        chance, self.style, rows, self.keys = (
            random.Random(f"{name}/{seed}") for name in ("coordinated", "intent", "rows", "keys")
        )
        self.chance, self.count = chance, 0
        self.has_spares = self.style.random() < 0.4
        """Whether each key is at two of three nodes."""
        self.forgets = rows.random() < 0.25
        """Whether servers pass on only the key, so that different requests send equal rows."""
        self.channels, self.events, self.features = [], [], set()
        self.client = Role("client", chance.choice((1, 2)))
        names = ("alpha", "beta")[: chance.choice((1, 1, 2))]
        self.servers = [Role(name, chance.choice((1, 2, 3, 3, 3))) for name in names]
        # Each program favours one route and one kind of channel, or else nearly all were mixed.
        self.usual_route = chance.choice(("all", "all", "all", "by key", "by key", "pair"))
        self.usual_kind = chance.choice(("plain", "plain", "durable", "durable", "fifo"))
        self.is_batch = chance.random() < 0.15
        """Whether the program collects rows and asks for totals, as seals need it."""
        self.flow = random.Random(f"flow/{seed}")
        self.is_basic = basic or self.is_batch
        self.gateway = Role("gateway", self.flow.choice((1, 1, 2)))
        self.detours = 0 if self.is_basic else self.flow.choice((0, 0, 0, 0.4))
        """The share of messages that pass the gateway."""
        self.twists = random.Random(f"twist/{seed}")
        self.votes = random.Random(f"votes/{seed}")
        self.has_list = has_list
        self.asks_for_less = asks_for_less
        """Whether the program has the lines that give up a guarantee or a proof."""
        self.has_checkout = not basic and random.Random(f"checkout/{seed}").random() < 0.3

    def has_twist(self, feature, share):
        """Draw whether a part gets a form that a planner easily overlooks."""
        is_drawn = not self.is_basic and self.twists.random() < share
        self.features.update([feature] * is_drawn)
        return is_drawn

    def count_rules(self):
        rules = (rule for role in (*self.servers, self.client) for rule in role.rules)
        uncounted = ("<= [", "index(", ".refuse", "Wire.listed", "Wire.paid", "Wire.billed")
        return sum(not any(text in rule for text in uncounted) for rule in rules)

    def pick(self, **weights):
        (name,) = self.chance.choices([*weights], [*weights.values()])
        self.features.add(name)
        return name

    def maybe(self, share):
        return self.chance.random() < share

    def name(self, stem):
        self.count += 1
        return f"{stem}{self.count}"

    def compose(self):
        chance = self.chance
        # The time of the planner grows fast with the size, so further steps replace basic ones.
        further = 0 if self.is_basic else self.flow.choice((0, 1, 1, 1, 1, 2, 2))
        for _ in range(1 if further else chance.choice((1, 1, 2))):
            self.send(self.input(self.client), self.servers[0])
        if self.maybe(0.12):
            self.features.add("local input")
            self.input(self.servers[0])
            self.servers[0].routes.add("local input")
        for _ in range(chance.randint(0, 1) if further else chance.randint(1, 4)):
            self.step(chance.choice([one for one in self.events if one.role is not self.client]))
        for _ in range(further):
            self.further_step(self.flow.choice([*self.events, *self.events[1:]]))
        for server in self.servers[1:]:
            if not any(one.role is server for one in self.events):
                self.send(chance.choice([one for one in self.events if one.depth < 2]), server)
        for role in self.servers:
            if role.tables and not self.is_batch and self.maybe(0.1 if further else 0.2):
                getattr(self, self.pick(publish=2, sweep=1))(role, chance.choice(role.tables))
        while unused := [one for one in self.events if not one.is_used]:
            (self.show if unused[0].role is self.client else self.store)(unused[0])
        for role in self.servers:
            if role.tables and (self.is_batch or self.maybe(0.25)):
                self.view(role, chance.choice(role.tables))
            if role.tables and self.has_twist("final lookup", 0.05):
                self.final_lookup(role, self.twists.choice(role.tables))
            if role.tables and self.has_twist("timed final", 0.03):
                self.timed_final(role, self.twists.choice(role.tables))
        if self.has_list and not self.is_batch:
            self.send_list(self.servers[0])
        if self.is_batch and self.has_checkout and self.servers[0].tables:
            self.checkout(self.servers[0])
        mechanism = "" if self.is_batch else chance.choice(("",) * 8 + ("paxos", "2pc"))
        shards = 2 if self.maybe(0.2) else 1
        if not mechanism and "all" in self.features and self.client.size == 1 and self.maybe(0.3):
            mechanism = "fifo"
        for role in self.roles():
            if not self.is_basic and self.flow.random() < 0.2:
                self.features.add("unstated")
                continue
            self.state_tables(role)
            self.state_messages(role)
        if self.asks_for_less:
            self.state_less()
        if "together" in self.features and mechanism != "2pc" and not self.is_basic:
            mechanism = ""  # any other option is refused
        keys = (LARGE, LARGE + 1, 1) if "float key" in self.features else (0, 1, 2)
        return Generated(self.text(), mechanism, shards, frozenset(self.features), keys)

    def roles(self):
        return [*self.servers, self.client, *[self.gateway] * bool(self.gateway.rules)]

    def state_tables(self, role):
        """Say of each table whether it has copies, which needs rows that go to all its nodes."""
        is_replicated = role.routes in ({"all"}, {"two"}) and self.style.random() < 0.75
        for table in (*role.tables, *role.unread):
            is_copy = (
                is_replicated and not table.is_own and (table.is_keyed or "all" in role.routes)
            )
            kind = "copies" if is_copy else "varies"
            self.features.add("some copies" if is_copy and "two" in role.routes else kind)
            for name in filter(None, (table.name, table.counter)):
                role.declare(f'assume("{kind}", {name})')

    def state_messages(self, role):
        """Say of each channel whether it carries transactions.  A FIFO channel cannot."""
        apart = role.sent
        for pair in role.pairs:
            declared = (one for one in self.channels if f"Wire.{one.split()[0]}" in pair)
            if not any("fifo" in one for one in declared) and self.style.random() < 0.8:
                self.features.add("together")
                per = ', per="key"' * (not self.is_basic and self.votes.random() < 0.2)
                self.features.update(["per"] * bool(per))
                role.declare(f'assume("together", {", ".join(pair)}{per})')
                apart = [one for one in apart if one not in pair]
        if apart:
            self.features.add("apart")
            role.declare(f'assume("apart", {", ".join(apart)})')

    def state_less(self):
        """Let the tables without `durable=True` forget, and bound the replies that are shown."""
        self.features.add("without_proof")
        for role in self.roles():
            for line in [*role.lines]:
                is_copy = f'assume("copies", {line.split()[0]})' in role.lines  # a log keeps it
                if " = table(" in line and "durable" not in line and not is_copy:
                    self.features.add("forgets")
                    role.declare(f'assume("forgets", {line.split()[0]})')
        for line in self.channels:
            channel = f"Wire.{line.split()[0]}"
            uses = [rule for rule in self.client.rules if f"{channel}(" in rule]
            if uses and "fifo" not in line and all(rule.startswith("shown") for rule in uses):
                self.features.add("bounded")
                self.client.declare(f'assume("bounded", {channel})')

    def text(self):
        roles = self.roles()
        classes = [("Wire(Program)", self.channels)]
        classes += [(f"{one.name.title()}(Wire)", [*one.lines, "", *one.rules]) for one in roles]
        outer = ""
        if self.style.random() < 0.2:
            self.features.add("renamed")
            outer, path = "Outer", self.style.choice(PATHS)
            names = (one.name.title() for one in roles)
            classes += [(f"Outer{name}(Program)", [f"{path} = use({name})"]) for name in names]
        parts = [
            f"class {head}:\n" + "".join(f"    {line}".rstrip() + "\n" for line in lines)
            for head, lines in classes
        ]
        sizes = ", ".join(f"{one.name}={outer}{one.name.title()} * {one.size}" for one in roles)
        accepted = '.without_proof("the judge tests it")' * self.asks_for_less
        return "\n\n".join([HEAD, *parts, f"cluster = Cluster({sizes}){accepted}\n"])

    # ------------------------------------------------------------------ events

    def event(self, role, atom, depth=0):
        self.events.append(Event(role, atom, depth))
        return self.events[-1]

    def input(self, role):
        name = self.name("ask")
        role.declare(f"{name} = input(id=int, key=int, n=int)")
        return self.event(role, f"{name}(i, k, n)")

    def body(self, event, guarded=0.0):
        """Return a body that reads an event, and perhaps tests the state of its node."""
        event.is_used = True
        if not (event.role.tables and self.maybe(guarded)) or self.is_batch:
            return event.atom
        table = self.chance.choice(event.role.tables)
        tests = (f"notin({table.of_key})", table.of_key, f"{table.atom} & (m <= n)")
        return f"{event.atom} & {self.chance.choice(tests)}"

    @staticmethod
    def who(event):
        return "who" if "who" in event.atom else "here"

    def step(self, event):
        deep, plain = event.depth >= 2, not self.is_batch
        step = self.pick(
            store=5, show=2 * plain, answer=2 * plain, filter=plain, send=0 if deep else 2
        )
        if step == "send":
            self.send(event, self.chance.choice(self.servers[self.servers.index(event.role) :]))
        else:
            getattr(self, step)(event)

    def further_step(self, event):
        """Go on from any event, also from one of the client."""
        if event.role is self.client:
            step = self.pick(use=2, outbox=2, two_routes=1)
        else:
            step = self.pick(reply=6, outbox=1.5, two_routes=1, timer=2)
        getattr(self, step)(event)

    def target_after(self, role):
        """Return a server that comes after a role, or the role itself if there is none."""
        start = self.servers.index(role) + 1 if role in self.servers else 0
        return self.flow.choice(self.servers[start:] or [role])

    def use(self, event):
        """Store an event or send it on.  At a client, a reply so causes a new request at once."""
        role = event.role
        way = self.flow.choice(("store", "send", "both"))
        if way != "send":
            self.features.add("client state" if role is self.client else "store")
            self.store(event)
        if way != "store" and role is not self.client and self.flow.random() < 0.5:
            self.reply(event)
        elif way != "store":
            self.features.update(["reaction"] * (role is self.client and event.depth > 0))
            self.send(event, self.target_after(role))

    def reply(self, event):
        if not event.role.tables:
            self.store(event)
        is_signed = self.flow.random() < 0.15
        self.answer(event, is_signed)
        answered = self.events[-1]
        if is_signed and self.has_twist("tested signer", 0.6):
            signers = self.nodes(self.client, event.role)
            first = f"{self.place(self.client, event.role)}(0, who)"
            answered.atom += f" & {self.twists.choice((f'{signers}(who)', first))}"
        self.use(answered)

    def two_routes(self, event):
        """Let an event reach one role both directly and through the gateway."""
        target = self.target_after(event.role)
        usual = self.detours
        for self.detours in (0, 1):
            self.send(event, target)
        self.detours = usual

    def outbox(self, event):
        """Store an event.  A timer flushes the table, or its rows are sent until acknowledged."""
        role = event.role
        rows = self.name("outbox")
        role.declare(f"{rows} = table(who=Address, id=int, key=int, n=int, durable=True)")
        role.unread.append(Table(rows, "", ""))
        held = f"{rows}(who, i, k, n)"
        role.rules.append(f"{rows}({self.who(event)}, i, k, n) <+ {self.body(event, 0.3)}")
        how = self.pick(flushed=2, retried=1, standing=1)
        body = held if how == "standing" else f"{self.periodic(role)}(_) & {held}"
        if how == "flushed":
            role.rules.append(f"{held} <- {body}")
            return self.send(self.event(role, body, event.depth), self.target_after(role))
        target = self.target_after(role)
        channel = self.channel(role)
        to = self.address("all" if self.usual_route == "all" else "by key", role, target)
        target.routes.add("all" if self.usual_route == "all" else "by key")
        role.rules.append(f"{channel}(to, here, i, k, n) <~ {body} & {to}")
        arrived = self.event(target, f"{channel}(_, who, i, k, n)", event.depth + 1)
        acknowledged = self.channel(target)
        target.rules.append(f"{acknowledged}(who, who, i, k, n) <~ {arrived.atom}")
        role.rules.append(f"{held} <- {acknowledged}(_, _, i, k, n) & {held}")
        return self.store(arrived)

    def send_list(self, server):
        """Let one request send two rows, which their receiver needs together."""
        route = "all" if server.routes == {"all"} else "by key"
        server.routes.add(route)
        self.channels.append("listed = channel(to=Address, id=int, key=int, n=int)")
        self.client.declare("ask_list = input(id=int, key=int, n=int)")
        to = self.address(route, self.client, server)
        self.client.rules.append(
            f"Wire.listed(to, i, k, m) <~ ask_list(i, k, n) & each(m, (n, n + 2)) & {to}"
        )
        server.unread.append(Table("members", "", "", is_keyed=True))
        server.declare("members = table(key=int, n=int, durable=True)")
        server.rules.append("members(k, m) <- Wire.listed(_, _, k, _) & members(k, m)")
        added = "sum_(n)" if self.pick(replaced_list=1, summed_list=1) == "summed_list" else "n"
        server.rules.append(f"members(k, {added}) <+ Wire.listed(_, _, k, n)")

    def checkout(self, server):
        """Let a request ask which values have no successor.  The client adds up the answers."""
        self.features.add("checkout")
        client, table = self.client, server.tables[0]
        columns = "to=Address, who=Address, id=int, key=int, n=int"
        self.channels += (f"{name} = channel({columns})" for name in ("paid", "billed"))
        inputs = [line.split()[0] for line in client.lines if "= input(" in line]
        client.declare(f'assume("finite", {", ".join(inputs)})')
        client.declare("ask_bill = input(id=int, key=int, n=int)")
        client.declare("bills = table(key=Key(int), n=int, durable=True)")
        client.unread.append(Table("bills", "", ""))
        to = self.address("by key", client, server)
        client.rules += [
            f"Wire.paid(to, here, i, k, n) <~ ask_bill(i, k, n) & {to}",
            "bills(k, m + n) <+- Wire.billed(_, _, _, k, n) & bills(k, m)",
            "bills(k, n) <+ Wire.billed(_, _, _, k, n) & notin(bills(k, _))",
        ]
        successor = table.atom.replace("m)", "m + 1)")
        server.rules.append(
            f"Wire.billed(who, who, i, k, m) <~ Wire.paid(_, who, i, k, _) & {table.atom} "
            f"& notin({successor})"
        )

    def periodic(self, role):
        name = self.name("timer")
        role.declare(f"{name} = periodic(0.7)")
        return name

    def timer(self, event):
        """Let a timer raise the small values of a table.  Each such change is an event."""
        role = event.role
        rows = self.keyed(role)
        due = self.name("due")
        number = "t" if self.pick(any_firing=3, numbered_firing=1) == "numbered_firing" else "0"
        firing = f"{self.periodic(role)}({number.replace('0', '_')})"
        role.declare(f"{due} = scratch(id=int, key=int, n=int)")
        role.rules += [
            f"{due}({number}, k, m + 2) <= {firing} & {rows}(k, m) & (m < 5)",
            f"{rows}(k, n) <+- {due}(_, k, n)",
        ]
        self.change(event, self.flow.choice(("overwrite", "debit")), rows)
        if self.flow.random() < 0.6:
            raised = self.event(role, f"{due}(i, k, n)", event.depth)
            self.send(raised, self.target_after(role))

    def filter(self, event):
        role, name = event.role, self.name("step")
        role.declare(f"{name} = scratch(who=Address, id=int, key=int, n=int)")
        op = "<+" if self.pick(at_once=3, next_tick=1) == "next_tick" else "<="
        role.rules.append(f"{name}({self.who(event)}, i, k, n) {op} {self.body(event, 0.9)}")
        self.event(role, f"{name}(who, i, k, n)", event.depth)

    def show(self, event):
        role, name = event.role, self.name("shown")
        role.declare(f"{name} = output(id=int, n=int)")
        body = self.body(event, 0.7)
        role.rules.append(f"{name}(i, {'m' if 'm <= n' in body else 'n'}) <= {body}")

    # ------------------------------------------------------------------ messages

    def channel(self, sender):
        name = self.name("say")
        sender.sent.append(f"Wire.{name}")
        kind = self.usual_kind if self.maybe(0.7) else self.chance.choice([*KINDS])
        self.features.add(kind)
        columns = "to=Address, who=Address, id=int, key=int, n=int"
        if self.keys.random() < 0.1:  # no two rows conflict, because all columns are the key
            self.features.add("keyed channel")
            columns = "to=Address, who=Key(Address), id=Key(int), key=Key(int), n=Key(int)"
        self.channels.append(f"{name} = channel({columns}{KINDS[kind]})")
        return f"Wire.{name}"

    @staticmethod
    def nodes(role, of):
        role.declare(f'{of.name}s = roster("{of.name}")')
        return f"{of.name}s"

    def place(self, role, of):
        name, nodes = f"{of.name}_place", self.nodes(role, of)
        role.declare(f"{name} = scratch(place=Key(int), node=Address)")
        if (rule := f"{name}(index(to), to) <= {nodes}(to)") not in role.rules:
            role.rules.append(rule)
        return name

    def address(self, route, role, target):
        """Return the literals that bind `to` to some nodes of the target."""
        if route in ("all", "others"):
            return f"{self.nodes(role, target)}(to)" + " & (to != here)" * (route == "others")
        place = self.place(role, target)
        if route == "next":
            return f"{place}(p, here) & {place}(p + 1, to)"
        number = {"by key": f"k % {target.size}", "by value": f"n % {target.size}", "first": "0"}
        number["spare"] = f"(k + 1) % {target.size}"
        return f"{place}({number[route]}, to)"

    def send(self, event, target):
        role = event.role
        if role is target:
            route = self.chance.choice(("others", "others", "next", "first"))
        elif self.maybe(0.75):
            route = self.usual_route
        else:
            route = self.chance.choice(("all", "by key", "by value", "first", "pair"))
        if route == "pair" and self.is_batch:
            route = "by key"
        self.features.add(route)
        has_spare = route == "by key" and self.has_spares and target.size == 3
        target.routes.add("two" if has_spare else route)
        row = "0, k, 2" if self.forgets and event.depth else "i, k, n"
        self.features.update(["relay"] * bool(event.depth), ["equal rows"] * (row != "i, k, n"))
        body = self.body(event, 0.4)
        for one in ("by key", "by value") if route == "pair" else (route,):
            channel = self.channel(role)
            sender = role
            head = f"(to, {self.who(event)}, {row}) <~ {body}"
            if role is not target and self.flow.random() < self.detours:
                self.features.add("gateway")
                to = self.address(self.flow.choice(("first", "by key")), role, self.gateway)
                role.rules.append(f"{channel}{head} & {to}")
                sender = self.gateway
                head = f"(to, who, i, k, n) <~ {channel}(_, who, i, k, n)"
                channel = self.channel(sender)
            for to in (self.address(way, sender, target) for way in (one, *["spare"] * has_spare)):
                sender.rules.append(f"{channel}{head} & {to}")
            arrived = self.event(target, f"{channel}(_, who, i, k, n)", event.depth + 1)
            if route == "pair":
                self.change(arrived, "debit" if one == "by key" else self.pick(add=3, debit=1))
        if route == "pair":
            role.pairs.append(tuple(role.sent[-2:]))

    def answer(self, event, is_signed=True):
        """Send a value to the clients, or back to the node at which the request began."""
        role, channel, body = event.role, self.channel(event.role), self.body(event, 0.8)
        value = "m" if "m <= n" in body else "n"
        name = "here" if is_signed else "who" if "who" in event.atom else "to"
        if "who" in event.atom and self.maybe(0.7):
            role.rules.append(f"{channel}(who, {name}, i, k, {value}) <~ {body}")
        else:
            to = self.address("all", role, self.client)
            role.rules.append(f"{channel}(to, {name}, i, k, {value}) <~ {body} & {to}")
        self.event(self.client, f"{channel}(_, who, i, k, n)", event.depth + 1)

    # ------------------------------------------------------------------ tables

    def table(self, role, columns, atom, of_key, is_keyed=False):
        name = self.name("rows")
        is_durable = self.pick(durable_table=4, volatile_table=1) == "durable_table"
        role.declare(f"{name} = table({columns}{', durable=True' * is_durable})")
        role.tables.append(Table(name, f"{name}({atom})", f"{name}({of_key})", is_keyed))
        return name

    def keyed(self, role):
        """Return a table with one number for each key: mostly one that other rules write, too."""
        known = [one.name for one in role.tables if one.is_keyed]
        if known and self.maybe(0.7):
            return self.chance.choice(known)
        name = self.table(role, "key=Key(int), n=int", "k, m", "k, _", is_keyed=True)
        if "pair" in self.features or self.maybe(0.3):
            role.rules.append(f"{name} <= [(0, 6), (1, 6), (2, 6)]")
        return name

    def store(self, event):
        if self.is_batch:
            return self.collect(event)
        how = self.pick(
            overwrite=4, first_wins=4, add=2, debit=1, delete=1, collect=2, greatest=1, receipt=1,
            journal=1, lease=1.5, draw=0.4, divide=0.6, signed=0.7, chosen=0.5, float_key=0.5,
        )  # fmt: skip
        if how in ("overwrite", "first_wins", "add", "debit", "delete", "divide"):
            return self.change(event, how)
        return getattr(self, how)(event)

    def change(self, event, how, rows=""):
        rows = rows or self.keyed(event.role)
        body = self.body(event)
        is_part = "pair" in self.features
        if self.has_twist("value test", 0.2 if is_part else 0.04):
            body += " & (n < 4)"
        if self.has_twist("counter", 0.15 if is_part else 0.03):
            self.counter(event)
        if how == "debit" and event.atom.startswith("Wire.") and "&" not in event.atom:
            if not self.is_basic and self.votes.random() < 0.5:
                return self.refusable_debit(event, rows, body)
        event.role.rules += {
            "overwrite": [f"{rows}(k, n) <+- {body}"],
            "first_wins": [f"{rows}(k, n) <+ {body} & notin({rows}(k, _))"],
            "add": [
                f"{rows}(k, m + n) <+- {body} & {rows}(k, m)",
                f"{rows}(k, n) <+ {body} & notin({rows}(k, _))",
            ],
            "debit": [f"{rows}(k, m - n) <+- {body} & {rows}(k, m) & (m >= n)"],
            "delete": [f"{rows}(k, m) <- {body} & {rows}(k, m)"],
            "divide": [f"{rows}(k, 12 // (n - 1)) <+- {body}"],
        }[how]
        if how == "add" and "pair" in self.features and self.maybe(0.3):
            self.features.add("receipt")
            self.receipt(event)

    def refusable_debit(self, event, rows, body):
        """Say with `refuse` when a debit fails.  A case may be left out, and a guard left in."""
        self.features.add("refuse")
        role, channel = event.role, event.atom.partition("(")[0]
        cases = {"unknown": f"notin({rows}(k, _))", "too little": f"{rows}(k, m) & (m < n)"}
        cases |= {"too much": "(n >= 4)"} if body != event.atom else {}
        guard = " & (m >= n)" * (self.votes.random() < 0.3)
        role.rules += (
            f'{channel}.refuse("{reason}") <= {event.atom} & {test}'
            for reason, test in cases.items()
            if self.votes.random() < 0.9
        )
        role.rules.append(f"{rows}(k, m - n) <+- {event.atom} & {rows}(k, m){guard}")
        if self.votes.random() < 0.5:
            self.features.add("refused")
            role.declare("declined = output(id=int, reason=str)")
            role.rules.append(f"declined(i, t) <= {channel}.refused(_, _, i, _, _, t)")

    def counter(self, event):
        """Count all rows of an event, whatever else becomes of them."""
        role = event.role
        rows = self.name("tries")
        role.declare(f"{rows} = table(one=Key(int), n=int, durable=True)")
        role.unread.append(Table(rows, "", ""))
        role.rules += [
            f"{rows} <= [(0, 0)]",
            f"{rows}(0, p + 1) <+- {event.atom} & {rows}(0, p)",
        ]

    def collect(self, event):
        body = self.body(event, 0.3)
        rows = self.table(event.role, "key=int, id=int, n=int", "k, _, m", "k, _, _")
        event.role.rules.append(f"{rows}(k, i, n) <= {body}")

    def greatest(self, event):
        body = self.body(event, 0.3)
        rows = self.table(event.role, "key=Key(int), n=Max(int)", "k, m", "k, _")
        event.role.rules.append(f"{rows}(k, n) <= {body}")

    def receipt(self, event):
        """Store a row whose key conflicts if a client uses an id twice."""
        rows = self.table(event.role, "id=Key(int), key=int, n=int", "_, k, m", "_, k, _")
        event.role.rules.append(f"{rows}(i, k, n) <= {self.body(event)}")

    def journal(self, event):
        role, last, body = event.role, self.name("last"), self.body(event)
        rows = self.table(role, "place=Key(int), key=int, n=int", "_, k, m", "_, k, _")
        role.tables[-1].counter = last
        role.declare(f"{last} = table(one=Key(int), place=int, durable=True)")
        role.rules += [
            f"{last} <= [(0, 0)]",
            f"{last}(0, p + 1) <+- {body} & {last}(0, p)",
            f"{rows}(p, k, n) <+ {body} & {last}(0, p)",
        ]

    def lease(self, event):
        role = event.role
        rows = self.table(role, "key=Key(int), n=int, until=float", "k, m, _", "k, _, _")
        role.rules.append(f"{rows}(k, n, now() + 1) <+ {self.body(event)} & notin({rows}(k, _, _))")
        if self.maybe(0.6):
            role.rules.append(f"{rows}(k, m, t) <- {rows}(k, m, t) & (t < now())")

    def draw(self, event):
        rows = self.table(event.role, "key=Key(int), n=int, lot=float", "k, m, _", "k, _, _")
        event.role.rules.append(f"{rows}(k, n, random()) <+- {self.body(event)}")

    def signed(self, event):
        rows = self.table(event.role, "key=Key(int), n=int, node=Address", "k, m, _", "k, _, _")
        event.role.tables[-1].is_own = True
        event.role.rules.append(f"{rows}(k, n, here) <+- {self.body(event)}")

    def chosen(self, event):
        """Let `choose` pick a stored value, in a view that also has the node's address."""
        role, view = event.role, self.name("picked")
        self.collect(event)
        offers = role.tables[-1].atom
        rows = self.table(role, "key=Key(int), n=int", "k, m", "k, _")
        role.tables[-1].is_own = True
        role.declare(f"{view} = scratch(node=Address, key=int, n=int)")
        read = event.atom.replace("(_, ", "(to, ")
        node = "to" if "(to, " in read else "here"
        role.rules += [
            f"{view}({node}, k, choose(m)) <= {read} & {offers}",
            f"{rows}(k, m) <+- {view}(_, k, m)",
        ]

    def float_key(self, event):
        role, view = event.role, self.name("asked")
        self.features.add("float key")
        rows = self.name("owners")
        role.declare(f"{rows} = table(key=float, n=int, durable=True)")
        role.declare(f"{view} = scratch(key=float, n=int)")
        role.unread.append(Table(rows, "", ""))
        role.rules += [
            f"{view}(k, n) <= {self.body(event)}",
            f"{rows}(t, n) <+ {view}(t, n) & notin({rows}(t, _))",
        ]

    def publish(self, role, table):
        """Send the rows of a table for as long as they are there."""
        later = self.servers[self.servers.index(role) + 1 :]
        target, channel = self.chance.choice([*later, self.client]), self.channel(role)
        target.routes.add("published")
        to = self.address(self.chance.choice(("all", "first")), role, target)
        role.rules.append(f"{channel}(to, here, 0, k, m) <~ {table.atom} & {to}")
        self.collect(self.event(target, f"{channel}(_, who, i, k, n)", 2))

    def sweep(self, role, table):
        """Let a timer delete the large values of a table."""
        if table.is_keyed:
            timer = self.name("timer")
            role.declare(f"{timer} = periodic(1.1)")
            role.rules.append(f"{table.atom} <- {timer}(_) & {table.atom} & (m > 3)")

    def final_lookup(self, role, table):
        """Let a final output show what an event finds, at its own key or at the next one."""
        event = self.twists.choice([one for one in self.events if one.role is role])
        name = self.name("found")
        lookup = table.atom.replace("k,", self.twists.choice(("k,", "k + 1,")))
        role.declare(f"{name} = output(id=int, n=int, final=True)")
        role.rules.append(f"{name}(i, p) <= {event.atom} & {lookup.replace(' m', ' p')}")

    def timed_final(self, role, table):
        """Let a timer show a final count."""
        name = self.name("counted")
        role.declare(f"{name} = output(n=int, final=True)")
        role.rules.append(f"{name}(count()) <= {self.periodic(role)}(_) & {table.atom}")

    def view(self, role, table):
        """Show a table or its totals, or send the totals to the clients."""
        name = self.name("view")
        if self.is_batch:
            how = self.pick(final=3, sent_total=2)
        else:
            how = self.pick(rows=3, total=2, failing_view=1)
        total = self.chance.choice(("count()", "sum_(m)", "max_(m)"))
        if how == "sent_total":
            channel, to = self.channel(role), self.address("first", role, self.client)
            role.declare(f"{name} = scratch(key=Key(int), n=int)")
            role.rules += [
                f"{name}(k, {total}) <= {table.atom}",
                f"{channel}(to, here, 0, k, n) <~ {name}(k, n) & {to}",
            ]
            self.collect(self.event(self.client, f"{channel}(_, who, i, k, n)"))
        else:
            value = {"rows": "m", "failing_view": "12 // (m - 2)"}.get(how, total)
            role.declare(f"{name} = output(key=int, n=int{', final=True' * (how == 'final')})")
            role.rules.append(f"{name}(k, {value}) <= {table.atom}")
