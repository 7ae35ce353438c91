"""Turns the programs of a cluster into one Dedalus program over all nodes, for fault injection.

- Every collection gets a new first column, the node that holds the row.  Every rule fires at the
  node in that column.
- A table becomes a rule that copies its rows to the next tick, unless they are deleted:
  `t(X)@next :- t(X), notin deleted(X);`
- A send becomes an `@async` rule.  Its aggregates are computed by a rule of their own.
- Timers fire at every tick.  Clients insert their rows at the first tick.
- An input `crash(node, time)` gets a row for each node that has crashed.

Lineage can be followed only through rules with plain columns.  Programs with lattices, functions,
`each` or FIFO channels are refused, and the error names the place.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field, replace

from bloomish import ir
from bloomish.ir.errors import ProgramError
from bloomish.runtime.simulation.world.property_collections import POST, PRE
from bloomish.runtime.simulation.world.simulated_cluster import ClusterMember, SimulatedCluster
from bloomish.runtime.simulation.world.workload import Insert

_HERE = ir.Var("here@")
_AGGREGATES = ("count", "sum", "min", "max", "avg")
_FIRST = ir.Column("node", ir.Plain("Address"))


class LineageUnsupported(ProgramError):
    """The program has something that lineage cannot be followed through."""


def global_program(cluster: SimulatedCluster, inserts: Sequence[Insert], eot: int) -> ir.Program:
    """Return the program over all nodes; raise LineageUnsupported if we cannot follow it."""
    roles: dict[int, list[ClusterMember]] = {}
    for member in cluster.members:
        roles.setdefault(id(member.program), []).append(member)
    builder = _GlobalProgramBuilder(cluster, eot)
    for number, members in enumerate(roles.values()):
        builder.add_role(f"role{number}", members)
    builder.add_inserts(inserts)
    first = cluster.members[0].program
    return ir.Program(
        cluster.target,
        tuple(builder.collections.values()),
        tuple(builder.rules),
        tuple(builder.facts),
        notation="dedalus",
        span=first.span,
    )


@dataclass
class _GlobalProgramBuilder:
    cluster: SimulatedCluster
    eot: int
    collections: dict[str, ir.Collection] = field(default_factory=dict)
    rules: list[ir.Rule] = field(default_factory=list)
    facts: list[ir.Facts] = field(default_factory=list)
    names: dict[tuple[str, str], str] = field(default_factory=dict)
    """The new name of each node's collection."""

    # ------------------------------------------------------------ collections

    def add_role(self, role: str, members: Sequence[ClusterMember]) -> None:
        """Add the collections, facts and rules of the nodes that run one program."""
        program = members[0].program
        nodes = [member.node for member in members]
        self.add_permanent_facts(f"@{role}", [(node,) for node in nodes], (_FIRST,))
        named: dict[str, str] = {}
        for collection in program.collections:
            named[collection.name] = self.declare_collection(role, collection, nodes)
        for node in nodes:
            self.names |= {(node, name): known for name, known in named.items()}
        for facts in program.facts:
            rows = [(node, *row) for node in nodes for row in facts.rows]
            if _kind_of(program, facts.collection) == "const":
                self.add_permanent_facts(named[facts.collection], rows)
            else:
                self.add_facts(named[facts.collection], rows, facts.at or 1)
        translator = _RuleLocalizer(role, program, named, self.cluster)
        for rule in program.rules:
            self.add_rule(translator.translate_rule(rule))
        for collection in program.collections:
            if collection.kind == "table":
                self.add_persistence_rule(role, collection, named[collection.name], program)

    def declare_collection(self, role: str, collection: ir.Collection, nodes: Sequence[str]) -> str:
        """Declare a collection; return its new name."""
        for column in collection.columns:
            if isinstance(column.type, ir.Lattice):
                raise _unsupported_error(
                    collection.span, f"the lattice column {collection.name}.{column.name}"
                )
        if collection.fifo:
            raise _unsupported_error(collection.span, f"the FIFO channel {collection.name}")
        name = collection.name
        if collection.kind == "channel":
            name = f"channel {collection.wire or name}"
        elif name not in (PRE, POST) and (name, collection.kind) != (ir.CRASH, "input"):
            name = f"{role}.{name}"
        kind: ir.Kind = "const" if name == ir.CRASH else "scratch"
        known = self.collections.get(name)
        columns = (_FIRST, *collection.columns)
        if known is not None and len(known.columns) != len(columns):
            raise ProgramError(
                collection.span,
                f"`{collection.name}` has different columns in different roles",
                "give it the same columns everywhere",
            )
        self.collections[name] = ir.Collection(name, kind, columns, span=collection.span)
        if collection.kind == "roster":
            others = self.cluster.rosters[collection.role]
            self.add_permanent_facts(name, [(node, other) for node in nodes for other in others])
        elif collection.kind == "periodic":
            for time in range(1, self.eot + 1):
                self.add_facts(name, [(node, time) for node in nodes], time)
        return name

    def add_rule(self, rule: ir.Rule) -> None:
        """Add a rule.  A send with aggregates becomes two rules.

        Dedalus would aggregate over all senders together, but each node aggregates its own rows.
        """
        if rule.op != "<~" or not any(isinstance(arg, ir.Aggregate) for arg in rule.args):
            self.rules.append(rule)
            return
        self.helper_collection(rule.head, rule.name)
        totals = f"{rule.head}@{rule.name}"
        row = tuple(ir.Var(column.name) for column in self.collections[totals].columns[1:])
        body = (ir.Atom(totals, (_HERE, *row), span=rule.span),)
        self.rules.append(replace(rule, head=totals, args=(_HERE, *rule.args[1:]), op="<="))
        self.rules.append(replace(rule, name=f"{rule.name} sent", args=(row[0], *row), body=body))

    def add_persistence_rule(
        self, role: str, table: ir.Collection, name: str, program: ir.Program
    ) -> None:
        """Add the rule that keeps a table's rows, unless they are deleted or replaced."""
        operators = {rule.op for rule in program.rules if rule.head == table.name}
        row = (_HERE, *(ir.Var(column.name) for column in table.columns))
        # All roles share `pre` and `post`, but only some roles may declare them as tables.
        in_role = ir.Atom(f"@{role}", (_HERE,), span=table.span)
        body: list[ir.Literal] = [in_role, ir.Atom(name, row, span=table.span)]
        if "<-" in operators:
            body.append(ir.Atom(f"{name}@delete", row, negated=True, span=table.span))
            self.helper_collection(name, "delete")
        if "<+-" in operators:
            keys = (
                _HERE,
                *(ir.Var(column.name) if column.key else ir.Wild() for column in table.columns),
            )
            body.append(ir.Atom(f"{name}@replace", keys, negated=True, span=table.span))
            self.helper_collection(name, "replace")
            put = ir.Atom(f"{name}@replace", row, span=table.span)
            self.rules.append(ir.Rule(f"{name} replaced", name, row, "<+", (put,), span=table.span))
        span = replace(table.span, text=f"{table.name} stays")
        self.rules.append(ir.Rule(f"{name} stays", name, row, "<+", tuple(body), span=span))

    def helper_collection(self, name: str, purpose: str) -> None:
        """Declare a scratch for the rows that are to be deleted, replaced or sent."""
        helper = f"{name}@{purpose}"
        self.collections[helper] = replace(self.collections[name], name=helper)

    # ------------------------------------------------------------------ facts

    def add_facts(self, name: str, rows: Iterable[tuple[object, ...]], at: int) -> None:
        """Add facts for one tick."""
        self.facts.append(ir.Facts(name, tuple(rows), at))

    def add_permanent_facts(
        self,
        name: str,
        rows: Sequence[tuple[object, ...]],
        columns: tuple[ir.Column, ...] = (),
    ) -> None:
        """Add the same facts for every tick."""
        if columns:
            self.collections[name] = ir.Collection(name, "scratch", columns)
        for time in range(1, self.eot + 1):
            self.add_facts(name, rows, time)

    def add_inserts(self, inserts: Sequence[Insert]) -> None:
        """Add the rows that clients insert, at the first tick."""
        for insert in inserts:
            if insert.collection != ir.CRASH:
                rows = [(insert.node, *row) for row in insert.rows]
                self.add_facts(self.names[insert.node, insert.collection], rows, 1)


def _kind_of(program: ir.Program, collection: str) -> str:
    return next(
        declaration.kind for declaration in program.collections if declaration.name == collection
    )


@dataclass
class _RuleLocalizer:
    """Adds the node to the rules of one role."""

    role: str
    program: ir.Program
    named: dict[str, str]
    cluster: SimulatedCluster

    def translate_rule(self, rule: ir.Rule) -> ir.Rule:
        """Return the rule over all nodes of the role."""
        span = rule.span
        body: list[ir.Literal] = [ir.Atom(f"@{self.role}", (_HERE,), span=span)]
        body += (self.translate_literal(literal, span) for literal in rule.body)
        args = tuple(self.translate_head(arg, span) for arg in rule.args)
        head = self.named[rule.head]
        operator: ir.Operator = rule.op
        node: ir.HeadArg = _HERE
        if rule.op == "<~":
            node = args[0]
        elif rule.op == "<-":
            head = f"{head}@delete"
            operator = "<="
        elif rule.op == "<+-":
            head = f"{head}@replace"
            operator = "<="
        name = f"{self.role}.{rule.name}"
        return ir.Rule(name, head, (node, *args), operator, tuple(body), span=span)

    def translate_literal(self, literal: ir.Literal, span: ir.Span) -> ir.Literal:
        if isinstance(literal, ir.Atom):
            args = tuple(self.translate_expression(arg, span) for arg in literal.args)
            name = self.named[literal.collection]
            return ir.Atom(name, (_HERE, *args), literal.negated, literal.at, literal.span)
        if isinstance(literal, ir.Condition):
            return ir.Condition(self.translate_expression(literal.test, span), literal.span)
        raise _unsupported_error(span, "`each`")

    def translate_head(self, arg: ir.HeadArg, span: ir.Span) -> ir.HeadArg:
        if not isinstance(arg, ir.Aggregate):
            return self.translate_expression(arg, span)
        if arg.name not in _AGGREGATES:
            raise _unsupported_error(span, f"the aggregate {arg.name}")
        value = None if arg.value is None else self.translate_expression(arg.value, span)
        return ir.Aggregate(arg.name, value)

    def translate_expression(self, expression: ir.Expr, span: ir.Span) -> ir.Expr:
        if isinstance(expression, ir.Var | ir.Wild | ir.Const):
            return expression
        if isinstance(expression, ir.Here):
            return _HERE
        if isinstance(expression, ir.Unary):
            return ir.Unary(expression.op, self.translate_expression(expression.operand, span))
        if isinstance(expression, ir.Binary) and expression.op != "|":
            left = self.translate_expression(expression.left, span)
            return ir.Binary(expression.op, left, self.translate_expression(expression.right, span))
        if isinstance(expression, ir.Size) and isinstance(expression.of, str):
            roster = next(
                collection
                for collection in self.program.collections
                if collection.name == expression.of
            )
            return ir.Const(len(self.cluster.rosters[roster.role]))
        raise _unsupported_error(span, f"{type(expression).__name__.lower()} expressions")


def _unsupported_error(span: ir.Span, what: str) -> LineageUnsupported:
    return LineageUnsupported(
        span,
        f"fault injection cannot follow {what}",
        "use plain columns, or test the program with `bloomish sim` or `bloomish explore`",
    )
