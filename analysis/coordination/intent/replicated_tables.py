"""Which tables are copies, and which arrivals must therefore share a log.

A table may have copies if one input row can write one key at two nodes, or if each node decides it
by its own timer: see `uncoordinated_timers.py`.  Whether these nodes must agree is the author's
intent.  It follows from the rules in three cases:

- Each row that can change the table goes to all nodes of its role, and no timer, clock, `here` or
  chance feeds the table.  It has copies.
- All writes to a key pass one node, the *lead*, and go on to only some nodes.  These follow the
  lead's order, so both answers give the same plan.
- `check` proves that the table and all that depends on it need no coordination, and no invariant
  reads the table.

In any other case the plan asks: see `copy_questions.py`.
"""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from functools import cache
from itertools import combinations
from typing import Literal as OneOf

from bloomish import ir
from bloomish.analysis.coordination.facts.message_paths.effects_at_node import TableAccess, Visit
from bloomish.analysis.coordination.facts.message_paths.path_tracing import MessagePaths
from bloomish.analysis.coordination.facts.message_paths.symbolic_terms import RowTerm
from bloomish.analysis.coordination.intent.declared_intent import DeclaredIntent
from bloomish.analysis.coordination.intent.uncoordinated_timers import Rivalry, find_table_rivalry
from bloomish.analysis.dependency_graph_queries import SOURCES, RuleNode
from bloomish.checks.ephemeral_collections import is_volatile
from bloomish.ir.walk import mentions

RouteHop = tuple[str, RowTerm]
"""A node on the way of a row: its role, and its address as a function of a table's key."""
Write = tuple[Visit, TableAccess]
REPLICAS = ("replicas", "replicas and shards")
"""The layouts that need a log."""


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
    stated: str
    inferred: OneOf["copies", "varies", ""]
    """What follows from the rules, or "" if only the author can say it."""
    rivalry: Rivalry | None = None
    """How several nodes decide the table by their own timers."""
    is_in_stored_log: bool = False

    @property
    def is_open(self) -> bool:
        return not (self.stated or self.inferred)

    @property
    def has_copies(self) -> bool:
        """While the question is open, the table varies, unless a store has it behind a log."""
        kind = self.stated or self.inferred
        return kind == "copies" if kind else self.is_in_stored_log

    @property
    def needs_log(self) -> bool:
        return self.has_copies and not self.can_follow


class ReplicationAnalysis:
    """Answers for each table whether its nodes must agree on one order.

    The tables `calm` lead only to proved or accepted verdicts.  A store has the tables `stored`
    behind a log.
    """

    def __init__(
        self,
        message_paths: MessagePaths,
        stated: DeclaredIntent,
        calm: Collection[str] = (),
        stored: Collection[str] = (),
    ) -> None:
        self._calm = calm
        self.ways = message_paths
        self.system = message_paths.system
        self.stated = stated
        self._stored = stored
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

    def soft_tables(self, role: str) -> frozenset[str]:
        """Return the tables without copies that stay beside a role's log: no command writes them.

        A table that no line calls `varies` counts only while its question is open.
        """
        logged = self.logged(role)
        own = (id for id in self.ways.touches if logged and self.system.nodes[id].role == role)
        return frozenset(
            id
            for id in own
            if self.stated.declared_kind(id) == "varies"
            or (id in self.tables and self.tables[id].is_open)
            if id not in self._stored
            for writers in [{visit.arrival for visit, one in self.ways.touches[id] if one.writes}]
            if writers and logged.isdisjoint(writers)
        )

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
        kinds = {touch.how for touch in touches}
        only_merges = kinds <= {"merge", "signed answer"} and table not in self._timed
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
        rivalry = find_table_rivalry(self.ways, self.stated, id)
        inferred: OneOf["copies", "varies", ""] = ""
        if not (rivalry and rivalry.may_agree):
            if not shared or can_follow or (id in self._calm and id not in self._watched):
                inferred = "varies"
            elif self._is_fed_alike(id):
                inferred = "copies"
        stated = self.stated.declared_kind(id)
        led_by = lead.role if lead else ""
        return TableReplication(
            id, role, spread, led_by, can_follow, stated, inferred, rivalry, id in self._stored
        )

    def _is_fed_alike(self, table: str) -> bool:
        """Return whether all nodes get each row that can change a table, and treat it alike."""
        nodes = self.system.nodes
        sources = {
            *self.system.upstream_collections([table], lambda id: nodes[id].kind not in SOURCES)
        }
        arrivals = {id for id in sources if nodes[id].kind in SOURCES}
        rules = (unit.rule for id in sources - arrivals for unit in self.system.producers[id])
        visits = self.ways.visits_at_role(nodes[table].role, arrivals)
        # A log for the table would also take the rows whose writes it decides.
        visits += (visit for visit, touch in self.ways.touches[table] if touch.how == "decide")
        return (
            table not in self._timed
            and not any(mentions(rule, ir.Here) for rule in rules)
            and all(self.stated.declared_kind(id) != "varies" for id in sources)
            and all(_reaches_all_nodes(one) and not self.starts_at_a_timer(one) for one in visits)
        )

    def starts_at_a_timer(self, visit: Visit) -> bool:
        return self.system.nodes[visit.path_from_input[0].arrival].kind == "periodic"

    def _is_timed(self, writes: Sequence[Write]) -> bool:
        """Return whether a timer, the clock or chance decides some of these writes."""
        return any(
            self.system.nodes[visit.arrival].kind == "periodic" or touch.table in self._timed
            for visit, touch in writes
        )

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


def _reaches_all_nodes(visit: Visit) -> bool:
    """Return whether a row goes to a whole roster.  With `node != here`, it misses one node."""
    sender = visit.sender
    tests = sender.conditions if sender and sender.role == visit.role else ()
    return visit.at.kind == "every" and not any(mentions(test, ir.Here) for test in tests)
