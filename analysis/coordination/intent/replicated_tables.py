"""Which tables are copies, and which arrivals must therefore share a log.

A table may have copies if one input row can write one key at two nodes.  Whether these nodes must
agree is the author's intent.  Without a line, the guess is yes, except in these cases:

- The order of the writes changes nothing, and the table gives no unsigned answer.
- All writes to a key pass one node, the *lead*.  The others can then follow its order.  But a whole
  roster still counts as copies if its nodes answer a client as one, or if their own clocks would
  make them differ.
- The author reconciles the nodes: each stores its own rows first, and peers merge them, or keep the
  greater one.
- `check` proves that the table and all that depends on it need no coordination, and no invariant
  reads the table.

A table may also have copies if each node decides it by its own timer: see
`uncoordinated_timers.py`.
"""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from functools import cache
from itertools import combinations, combinations_with_replacement
from typing import Literal as OneOf

from bloomish import ir
from bloomish.analysis.coordination.facts.message_paths.effects_at_node import TableAccess, Visit
from bloomish.analysis.coordination.facts.message_paths.path_tracing import MessagePaths
from bloomish.analysis.coordination.facts.message_paths.symbolic_terms import RowTerm
from bloomish.analysis.coordination.facts.uncoordinated_timers import Rivalry, find_table_rivalry
from bloomish.analysis.coordination.intent.declared_intent import DeclaredIntent
from bloomish.analysis.dependency_graph_queries import RuleNode
from bloomish.checks.ephemeral_collections import is_volatile
from bloomish.ir.walk import conjuncts, variables_of

RouteHop = tuple[str, RowTerm]
"""A node on the way of a row: its role, and its address as a function of a table's key."""
Write = tuple[Visit, TableAccess]
REPLICAS = ("replicas", "replicas and shards")
"""The layouts that need a log."""
RECONCILED = "your own rules reconcile the nodes"
CALM = "`check` proves that it needs no coordination"
ACCEPTED = "you accept the races that it leads to"


@dataclass(frozen=True, slots=True)
class RoleLayout:
    """Whether the nodes of a role hold the same rows or different ones, and why."""

    kind: OneOf["one node", "shards", "followers", "independent", "replicas", "replicas and shards"]
    why: str = ""
    sender: str = ""
    """The single-node role that sends all rows which change the role's tables, or ""."""


@dataclass(frozen=True, slots=True)
class TableReplication:
    """What is known of one table whose writes or answers depend on an order."""

    id: str
    role: str
    spread: str
    """How one input row may write a key at two nodes, or "" if none can."""
    lead: str
    """The role of the node that all those writes pass, or ""."""
    can_follow: bool
    """Whether the lead's order makes copies equal.  Copies at a whole roster still get a log, which
    can restore a lost disk."""
    guess: OneOf["copies", "varies"]
    reason: str
    stated: str
    rivalry: Rivalry | None = None
    """How several nodes decide the table by their own timers, if nothing else makes it copies."""

    @property
    def has_guessed_rivals(self) -> bool:
        """Whether only the timers, and no line of the author, say that the nodes should agree."""
        return self.rivalry is not None and not (self.stated or self.rivalry.why_varies)

    @property
    def has_copies(self) -> bool:
        return (self.stated or self.guess) == "copies"

    @property
    def needs_log(self) -> bool:
        return self.has_copies and not self.can_follow


class ReplicationAnalysis:
    """Answers for each table whether its nodes must agree on one order.

    At the roles `own_timers`, no table is guessed to have copies only because timers decide it.
    A table in `calm` is guessed to vary, unless an invariant reads it or timers compete for it.
    """

    def __init__(
        self,
        message_paths: MessagePaths,
        stated: DeclaredIntent,
        own_timers: Collection[str] = (),
        calm: Collection[str] = (),
    ) -> None:
        self._calm = calm
        self.ways = message_paths
        self.system = message_paths.system
        self.stated = stated
        self._own_timers = own_timers
        invariants = (id for id, node in self.system.nodes.items() if node.kind == "invariant")
        self._watched = {
            table for id in invariants for table in message_paths.known.tables_behind(id)
        }
        volatile = (
            rule_node.head
            for rule_node in self.system.units
            if is_volatile(rule_node.rule) and rule_node.op != "<~"
        )
        self._timed = self.system.downstream_collections(
            volatile, lambda rule_node: rule_node.op != "<~"
        )
        self.tables = {
            id: self._classify_table(id)
            for id in message_paths.touches
            if self._depends_on_order(id)
        }
        self.logged = cache(self._arrivals_needing_log)

    def _arrivals_needing_log(self, role: str) -> frozenset[str]:
        """Return the arrivals that must share a log at a role.

        These are the arrivals that touch copies, and those that touch the other tables of such an
        arrival.  A timer that only reads is left out, and so is a table that is stated to vary.
        """
        tables = [
            table.id for table in self.tables.values() if table.role == role and table.needs_log
        ]
        arrivals: set[str] = set()
        for table in tables:  # the list grows while it is read
            for visit, touch in self.ways.touches[table]:
                is_timer = self.system.nodes[visit.arrival].kind == "periodic"
                if is_timer and "answer" in touch.how:
                    continue
                arrivals.add(visit.arrival)
                more = dict.fromkeys(
                    access.table for access in self.ways.conflicting_accesses(visit)
                )
                tables += (
                    candidate
                    for candidate in more
                    if candidate not in tables and self.stated.declared_kind(candidate) != "varies"
                )
        return frozenset(arrivals)

    def varying_tables_deciding_copies(self, role: str) -> Iterator[tuple[str, RuleNode]]:
        """Yield each table that is stated to vary, with a rule by which it decides about copies.

        The table may do so through views, and through other tables.
        """
        nodes = self.system.nodes
        copies = {table.id for table in self.tables.values() if table.needs_log}
        for varying in self.stated.tables:
            if nodes[varying].role != role or self.stated.declared_kind(varying) != "varies":
                continue
            derived = self.system.downstream_collections(
                [varying], lambda rule_node: rule_node.op != "<~" and rule_node.head not in copies
            )
            for collection in sorted({varying, *derived}):
                readers = self.system.readers[collection]
                yield from (
                    (varying, rule_node) for rule_node in readers if rule_node.head in copies
                )

    def touched_tables(self, role: str, entries: Collection[str]) -> list[TableReplication]:
        """Return the tables that rows of some entries touch at a role."""
        ids = (
            touch.table
            for visit in self.ways.visits_at_role(role, entries)
            for touch in visit.touches
        )
        return [self.tables[id] for id in dict.fromkeys(ids) if id in self.tables]

    def role_layout(self, role: str, entries: Sequence[str]) -> RoleLayout:
        """Describe the nodes of a role, as far as rows of these entries change them."""
        if self.system.sizes[role] == 1:
            return RoleLayout("one node")
        visits = self.ways.visits_at_role(role, entries)
        arrivals = [
            visit for visit in visits if self.system.nodes[visit.arrival].kind != "periodic"
        ]
        changing = [visit for visit in arrivals if any(visit.writes())] or arrivals
        spread: dict[str, str] = {}
        for visit in changing:
            reasons = (self.ways.why_written_at_two_nodes(visit, touch) for touch in visit.writes())
            spread[visit.arrival] = spread.get(visit.arrival) or next(filter(None, reasons), "")
        several = "; ".join(dict.fromkeys(filter(None, spread.values())))
        single = ", ".join(arrival for arrival, why in spread.items() if not why)
        single = single and f"each row of {single} goes to one node"
        why = "; ".join(filter(None, (several, single)))
        sender = self._only_sender(visits)
        if not self.logged(role).isdisjoint(entries):
            return RoleLayout(
                "replicas and shards" if several and single else "replicas", why, sender
            )
        if not several:
            is_single = not any(visit.at.is_multi_valued for visit in changing)
            return RoleLayout("shards", why) if is_single or single else RoleLayout("independent")
        leads = [table.lead for table in self.touched_tables(role, entries) if table.spread]
        has_leads = bool(leads) and all(leads)
        return RoleLayout("followers" if has_leads else "independent", why, sender)

    def _only_sender(self, visits: Sequence[Visit]) -> str:
        writing = [visit for visit in visits if any(visit.writes())] or visits
        senders = {visit.sender.role if visit.sender else "" for visit in writing}
        is_timed = any(self.system.nodes[visit.arrival].kind == "periodic" for visit in visits)
        sender = senders.pop() if len(senders) == 1 and not is_timed else ""
        return sender if self.system.sizes.get(sender) == 1 else ""

    # ------------------------------------------------------------------ one table

    def _depends_on_order(self, table: str) -> bool:
        touches = [touch for _, touch in self.ways.touches[table]]
        only_merges = all(touch.how == "merge" for touch in touches) and table not in self._timed
        # Even a merge can be rejected, if it causes a key conflict in a view of the table.
        is_stated = self.stated.declared_kind(table) == "copies"
        return any(touch.writes for touch in touches) and (is_stated or not only_merges)

    def _classify_table(self, id: str) -> TableReplication:
        role = self.system.nodes[id].role
        writes = [(visit, touch) for visit, touch in self.ways.touches[id] if touch.writes]
        reasons = [self.ways.why_written_at_two_nodes(*write) for write in writes]
        shared = [write for write, why in zip(writes, reasons, strict=True) if why]
        spread = next(filter(None, reasons), "")
        lead = self._leader_visit(shared) if shared else None
        can_follow = (
            lead is not None
            and len(shared) == len(writes)
            and not any(visit.at.kind == "every" for visit, _ in shared)
            and not self._is_timed(writes)
        )
        is_timed = self._is_timed(writes) and any(
            visit.at.kind == "every" and not visit.is_repeated for visit, _ in shared
        )
        why_not = "no row reaches two nodes" if not shared else ""
        why_not = why_not or ("" if is_timed else self._why_no_copies(id, shared, lead))
        reason = why_not or spread
        rivalry = None
        if why_not and why_not != RECONCILED:
            rivalry = find_table_rivalry(self.ways, self.stated, id)
        if rivalry:
            reason = rivalry.why_varies or rivalry.why
            why_not = reason if role in self._own_timers else rivalry.why_varies
        elif not why_not and self._is_calm(id):
            behind = self.system.downstream_collections([id])
            reason = why_not = CALM if behind.isdisjoint(self.system.accepting_lines) else ACCEPTED
        return TableReplication(
            id,
            role,
            spread,
            lead.role if lead else "",
            can_follow,
            "varies" if why_not else "copies",
            reason,
            self.stated.declared_kind(id),
            rivalry,
        )

    def _is_calm(self, table: str) -> bool:
        if table not in self._calm or table in self._watched:
            return False
        rivalry = find_table_rivalry(self.ways, self.stated, table)
        return rivalry is None or bool(rivalry.why_varies)

    def _is_timed(self, writes: Sequence[Write]) -> bool:
        """Return whether a timer, the clock or chance decides some of these writes."""
        return any(
            self.system.nodes[visit.arrival].kind == "periodic" or touch.table in self._timed
            for visit, touch in writes
        )

    def _why_no_copies(self, id: str, shared: Sequence[Write], lead: Visit | None) -> str:
        """Return why a table that one row writes at two nodes is guessed to vary, or ""."""
        if not self._is_contested(id, shared):
            return "the nodes only merge what they share, or each answers for itself"
        if id not in self._watched and self._is_reconciled(shared):
            return RECONCILED
        if lead is not None and not self._is_client(lead, shared):
            first = "the log" if self.ways.is_logged(lead) else "one node"
            return f"all writes to a key pass {first} of {lead.role}, whose order is kept"
        return ""

    def _is_contested(self, id: str, shared: Sequence[Write]) -> bool:
        """Return whether it can show that two nodes took the same rows in different orders."""
        visits = {visit for visit, _ in shared}
        touches = [
            touch
            for visit, touch in self.ways.touches[id]
            if visit in visits
            or visit.at.is_multi_valued
            or (touch.how == "decide" and id in self._watched)
        ]
        answers = any(touch.how == "answer" for _, touch in self.ways.touches[id])
        pairs = combinations_with_replacement(touches, 2)
        return answers or any(first.conflicts_with(second) for first, second in pairs)

    def _is_client(self, lead: Visit, shared: Sequence[Write]) -> bool:
        """Return whether a lead makes no order of its own, and gets unsigned answers from all."""
        answers = (
            effect for visit, _ in shared for effect in visit.effects if effect.role == lead.role
        )
        is_bare = not lead.causes and not any(access.how == "replace" for access in lead.touches)
        return is_bare and any(not visit.is_signed for visit in answers)

    def _leader_visit(self, writes: Sequence[Write]) -> Visit | None:
        """Return a visit at the node that all writes to one key pass, on paths that never cross."""
        common = set.intersection(*(set(touch.known_key_columns) for _, touch in writes))
        routes = [
            self._key_determined_route(
                visit, {place: touch.known_key_columns[place] for place in common}
            )
            for visit, touch in writes
        ]
        for stop, visit in reversed(routes[0]):
            stops = [[stop_role for stop_role, _ in route] for route in routes]
            if stop[1].is_multi_valued or not all(stop in route for route in stops):
                continue
            relays = [route[route.index(stop) : -1] for route in stops]
            if all(a[: len(b)] == b[: len(a)] for a, b in combinations(relays, 2)):
                return visit
        return None

    def _key_determined_route(
        self, last: Visit, key: dict[int, RowTerm]
    ) -> list[tuple[RouteHop, Visit]]:
        """Return the nodes that a row passes, as far back as its key alone decides which."""
        route: list[tuple[RouteHop, Visit]] = []
        way = last.path_from_input
        for visit, onward in zip(way, [*way[1:], None], strict=True):
            at = visit.at.as_function_of_key(key)
            if onward is None:
                is_fixed = (
                    at.is_multi_valued
                    or not at.contains_kind("origin", "column", "stored")
                    or bool(route)
                )
            else:
                speaks_alone = onward.is_signed and self.ways.is_logged(visit)
                is_fixed = not (
                    at.contains_kind("origin", "column", "stored") or at.is_multi_valued
                )
                is_fixed &= not speaks_alone
            route = [*route, ((visit.role, at), visit)] if is_fixed else []
        return route

    def _is_reconciled(self, shared: Sequence[Write]) -> bool:
        """Return whether peers get a table's rows from each other, and keep the best of them."""
        from_peers = list[Write]()
        first = list[Write]()
        for visit, touch in shared:
            earlier = (
                earlier_visit
                for earlier_visit in visit.predecessors()
                if earlier_visit.role == visit.role
            )
            is_passed_on = any(
                access.table == touch.table
                for earlier_visit in earlier
                for access in earlier_visit.touches
            )
            (from_peers if is_passed_on else first).append((visit, touch))
        if any(visit.at.is_multi_valued for visit, _ in first):
            return False
        kinds = {_kind_of_write(touch) for _, touch in from_peers}
        return kinds in ({"merge"}, {"better"}, {"better", "missing"})


def _kind_of_write(touch: TableAccess) -> str:
    """Return whether a write merges, replaces a worse row, adds a missing one, or is "blind"."""
    rule_node = touch.unit
    if touch.how == "merge":
        return "merge"
    if touch.how == "replace" and _compares_with_the_old_row(rule_node):
        return "better"
    is_missing = touch.how != "delete" and any(
        body_atom.node == rule_node.head for body_atom in rule_node.negatives
    )
    return "missing" if is_missing else "blind"


def _compares_with_the_old_row(rule_node: RuleNode) -> bool:
    """Return whether a rule replaces a row only by a greater one, or only by a smaller one."""
    read = (body_atom.atom for body_atom in rule_node.positives if body_atom.node == rule_node.head)
    new = {name for argument in rule_node.rule.args for name in variables_of(argument)}
    old = {name for atom in read for name in variables_of(atom)} - new
    for condition in rule_node.conditions:
        for test in conjuncts(condition.test):
            if isinstance(test, ir.Binary) and test.op in ("<", ">", "<=", ">="):
                left, right = variables_of(test.left), variables_of(test.right)
                if (
                    left
                    and right
                    and any(a <= old and b <= new for a, b in ((left, right), (right, left)))
                ):
                    return True
    return False
