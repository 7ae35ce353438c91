"""From a program to its plan: which relations there are, and which rules fill them in what order.

Each collection becomes one or more relations, and each relation is of one kind:

- `base`: filled from outside the rules (arrivals, facts, rows of the last tick);
- `table`: rows that `<=` derives stay;
- `view`: follows its rules from tick to tick;
- `event`: empty at the start of each tick.

If both ephemeral and other rules feed a collection, it becomes an event relation into which a view
is copied at each tick.  A rule with aggregates fills a relation of its own, and a second rule
copies that to the head.  Rows for the next tick (`<+`, `<-`, `<+-`) and rows to be sent (`<~`) have
relations of their own too.  So the engine maintains all of them like any view, and their changes
say what the next tick has to do.
"""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import replace

from bloomish import ir
from bloomish.checks.ephemeral_collections import ephemeral_collections, is_ephemeral
from bloomish.checks.rule_types import RuleChecker
from bloomish.ir.declaration_lookup import Schema
from bloomish.ir.graph_searches import strongly_connected_components
from bloomish.ir.python_references import Externals
from bloomish.ir.walk import atoms_of
from bloomish.lattices.values import Values
from bloomish.runtime.evaluate.call_budget import service_call_budget
from bloomish.runtime.evaluate.error_tolerant_rules import lenient_rules
from bloomish.runtime.evaluate.plan.aggregate_inlining import (
    before_the_call,
    inline_match_scratches,
)
from bloomish.runtime.evaluate.plan.aggregate_planning import (
    add_missing_group_columns,
    aggregate_plan,
    plan_grouping,
)
from bloomish.runtime.evaluate.plan.join_splitting import split_chain
from bloomish.runtime.evaluate.plan.maintained_totals import TOTALS_OF, totals_rules
from bloomish.runtime.evaluate.plan.plan_types import (
    NO_RELATION,
    ArrivalPlan,
    BudgetPlan,
    CutPlan,
    FactsPlan,
    OutputPlan,
    Plan,
    RelationPlan,
    RelationRule,
    RulePlan,
    SendPlan,
    StagedPlan,
    StratumPlan,
    TablePlan,
    TotalsPlan,
)
from bloomish.runtime.evaluate.plan.python_callbacks import CallbackTable
from bloomish.runtime.evaluate.plan.rule_plan_cache import RulePlans
from bloomish.runtime.evaluate.plan.top_k import top_k_limits
from bloomish.runtime.evaluate.plan.type_encoding import type_data
from bloomish.runtime.evaluate.reference.relation import CollectionSchema

ARRIVING = ("channel", "input", "periodic")
SHOWN = ("output", "invariant")


def plan_program(
    program: ir.Program,
    externals: Externals,
    rosters: Mapping[str, Sequence[str]],
    node: str = "node-0",
    seed: int = 0,
) -> tuple[Plan, CallbackTable]:
    """Return the plan of a program for one node, and the Python functions that the plan calls.

    `rosters` has the addresses of each role.
    """
    callbacks = CallbackTable(program, externals, rosters, node, seed)
    return _Planner(program, callbacks.values, callbacks, rosters).run(), callbacks


class _Planner:
    def __init__(
        self,
        program: ir.Program,
        values: Values,
        callbacks: CallbackTable,
        rosters: Mapping[str, Sequence[str]],
    ) -> None:
        self._program = program
        self._values = values
        self._callbacks = callbacks
        self._rosters = rosters
        schema = Schema(program)
        self._collections = schema.collections
        self._types = RuleChecker(schema, values)
        self._schemas = {
            collection.name: CollectionSchema(collection, values)
            for collection in program.collections
        }
        ephemeral = ephemeral_collections(program)
        self._ephemeral = {
            rule.name for rule in program.rules if is_ephemeral(program, rule, ephemeral)
        }
        self._feeding: dict[str, list[ir.Rule]] = defaultdict(list)
        for rule in program.rules:
            self._feeding[rule.head].append(rule)
        self._with_facts = {facts.collection for facts in program.facts}
        self._places = {rule.name: place for place, rule in enumerate(program.rules)}
        self._cuts = top_k_limits(program, self._collections)
        self._visible: dict[str, int] = {}
        """The relation that rules see when they read a collection."""
        self._events: dict[str, int] = {}
        """The relation that a collection's ephemeral rules fill."""
        self._views: dict[str, int] = {}
        """The relation that a collection's other rules fill."""
        self._remembered: dict[tuple[str, int], int] = {}
        """By collection and tick number: the relation with the collection's rows at that tick."""
        self._rules: list[RelationRule] = []
        self._results: dict[int, tuple[int, list[int]]] = {}
        """For the relation of an aggregate: the head that gets its rows, and in which order."""
        self._totals: dict[int, tuple[int, list[RelationRule]]] = {}
        """For each rule that has totals: the number of the rule that keeps them, then the rule that
        reads them and those that find the matches which a call ends."""
        self._budget = service_call_budget(program)
        self._plan = Plan()

    def run(self) -> Plan:
        mirrors = self._table_copying_outputs()
        for collection in self._program.collections:
            if collection.name not in mirrors:
                self._declare_relation(collection)
        for name, (copy, table) in mirrors.items():
            self._plan.contents.append((name, self._visible[table]))
            self._plan.outputs.append(OutputPlan(name, view=self._visible[table], shares=copy))
        names = list(self._collections)
        self._plan.outputs.sort(key=lambda output: names.index(output.name))
        for name, at in self._absolute_tick_reads():
            self._add_history_relation(name, at)
        for facts in self._program.facts:
            self._add_facts(facts)
        for rule in self._program.rules:
            if rule.head not in mirrors:
                self._add_rule(rule)
        self._apply_budget()
        for relation_rule in self._rules:
            self._mark_tracked_relations(relation_rule)
        self._add_partial_joins()
        self._rules = inline_match_scratches(self._rules, self._plan.relations)
        self._add_totals()
        plans = RulePlans(self._program, self._plan.relations, self._callbacks)
        self._plan_strata(plans)
        self._plan_aggregate_helper_rules(plans)
        self._list_top_k_cuts()
        return self._plan

    # ------------------------------------------------------------ relations

    def _add_relation(self, relation: RelationPlan) -> int:
        self._plan.relations.append(relation)
        return len(self._plan.relations) - 1

    def _add_collection_relation(
        self, collection: ir.Collection, kind: str, *, as_set: bool = False, ephemeral: bool = False
    ) -> int:
        """Add a relation with a collection's columns.

        Its key is the collection's.  With `as_set`, all columns are the key and nothing merges.
        """
        schema = self._schemas[collection.name]
        as_set = as_set or _has_scattered_key(schema)  # then `_add_key_check` enforces the key
        merged = dict(schema.merged)
        types = [type_data(self._values, type_) for type_ in schema.types]
        return self._add_relation(
            RelationPlan(
                name=collection.name,
                arity=len(types),
                key=len(types) if as_set else len(schema.key_places),
                kind=kind,
                types=types,
                merges=[]
                if as_set
                else [
                    (place, types[place])
                    for place, type_ in enumerate(schema.types)
                    if isinstance(type_, ir.Lattice) and place in merged
                ],
                plain=[] if as_set else list(schema.plain_places),
                ephemeral=ephemeral or kind == "event",
                sourced=bool(schema.plain_places),
            )
        )

    def _declare_relation(self, c: ir.Collection) -> None:
        """Add the relation that rules see when they read a collection."""
        match c.kind:
            case "channel" | "input" | "periodic":
                relation = self._add_collection_relation(c, "base", ephemeral=True)
                wire = (c.wire or c.name) if c.kind == "channel" else None
                self._plan.arrivals.append(ArrivalPlan(c.name, relation, wire))
            case "table":
                relation = self._add_collection_relation(c, "table")
                self._plan.tables.append(TablePlan(relation, c.name, c.durable))
            case "roster":
                relation = self._add_collection_relation(c, "base")
                addresses = dict.fromkeys(self._rosters.get(c.role, ()))
                rows: list[tuple[object, ...]] = [(address,) for address in addresses]
                self._plan.facts.append(FactsPlan(relation, rows, roster=True))
            case "const":
                relation = self._add_collection_relation(c, "base")
            case _:
                relation = self._declare_view(c)
        self._visible[c.name] = relation
        self._plan.contents.append((c.name, relation))
        if _has_scattered_key(self._schemas[c.name]):
            self._add_key_check(c)

    def _add_key_check(self, c: ir.Collection) -> None:
        """Copy a collection into a relation whose key comes first, so that a conflict fails."""
        schema = self._schemas[c.name]
        order = (*schema.key_places, *schema.plain_places)
        types = [type_data(self._values, schema.types[place]) for place in order]
        width = len(schema.key_places)
        check = RelationPlan(
            name=c.name,
            arity=len(order),
            key=width,
            kind="event",
            types=types,
            merges=[],
            plain=list(range(width, len(order))),
            ephemeral=True,
            sourced=True,
        )
        columns = _column_variables(len(order))
        self._rules.append(
            RelationRule(
                ", ".join(rule.name for rule in self._feeding[c.name] if rule.op != "<-"),
                self._add_relation(check),
                tuple(columns[place] for place in order),
                ((ir.Atom(c.name, columns), self._visible[c.name]),),
                _column_types(c),
                each_tick=True,
                raw=True,
            )
        )

    def _table_copying_outputs(self) -> dict[str, tuple[str, str]]:
        """Return the outputs that only copy a table, each with its rule and that table.

        They need no relation of their own.
        """
        read = {atom.collection for rule in self._program.rules for atom in atoms_of(rule)}
        read.update(facts.collection for facts in self._program.facts)
        found = {}
        for name, rules in self._feeding.items():
            match self._collections[name], rules:
                case ir.Collection(kind="output") as c, [
                    ir.Rule(op="<=", body=(ir.Atom(negated=False, at=None) as atom,)) as rule
                ] if name not in read and rule.args == atom.args:
                    table = self._collections[atom.collection]
                    if (
                        table.kind == "table"
                        and len({arg for arg in atom.args if isinstance(arg, ir.Var)})
                        == len(atom.args)
                        and _column_types(c) == _column_types(table)
                        and not (self._schemas[name].merged or self._schemas[name].plain_places)
                    ):
                        found[name] = rule.name, table.name
        return found

    def _apply_budget(self) -> None:
        if (budget := self._budget) is not None:
            for name in budget.metered:
                self._plan.relations[self._visible[name]].metered = True
            tables = [self._visible[name] for name in budget.tables]
            self._plan.budget = BudgetPlan(budget.values, tables, budget.message)
            for rule in self._rules:
                if rule.grouping is not None and rule.source and rule.source.head in budget.metered:
                    # The rule's matches count towards the budget.
                    self._plan.relations[rule.head].metered = True

    def _declare_view(self, c: ir.Collection) -> int:
        feeding = [rule for rule in self._feeding[c.name] if rule.op in ("<=", "<+")]
        events = any(rule.name in self._ephemeral for rule in feeding)
        facts = c.name in self._with_facts
        view = facts or any(rule.name not in self._ephemeral for rule in feeding)
        shown = c.kind in SHOWN
        if events and view:
            relation = self._add_collection_relation(c, "event")
            self._views[c.name] = self._add_collection_relation(c, "view")
            self._add_copy_rule(self._views[c.name], relation, c, each_tick=True)
            self._events[c.name] = self._add_collection_relation(c, "event") if shown else relation
            if shown:
                self._add_copy_rule(self._events[c.name], relation, c, each_tick=True)
        elif events:
            relation = self._events[c.name] = self._add_collection_relation(c, "event")
        else:
            relation = self._views[c.name] = self._add_collection_relation(c, "view")
        if shown:
            output = OutputPlan(c.name, self._events.get(c.name), self._views.get(c.name))
            self._plan.outputs.append(output)
        return relation

    def _add_copy_rule(
        self, source: int, head: int, c: ir.Collection, *, each_tick: bool, name: str = ""
    ) -> None:
        """Add a rule that copies one relation of a collection to another."""
        columns = _column_variables(len(c.columns))
        rules = [rule.name for rule in self._feeding[c.name]]
        self._rules.append(
            RelationRule(
                name or ", ".join(rules),
                head,
                columns,
                ((ir.Atom(c.name, columns), source),),
                _column_types(c),
                each_tick,
                raw=True,
                copy=True,
            )
        )

    def _absolute_tick_reads(self) -> list[tuple[str, int]]:
        """Return each (collection, tick number) that rules read."""
        program = self._program
        atoms = [lit for rule in program.rules for lit in rule.body if isinstance(lit, ir.Atom)]
        read = sorted({(atom.collection, atom.at) for atom in atoms if atom.at is not None})
        times = [at for _, at in read] + [
            facts.at for facts in program.facts if facts.at is not None
        ]
        self._plan.last_time = max(times, default=0)
        return read

    def _add_history_relation(self, name: str, at: int) -> None:
        """Add a relation that keeps the rows of a collection at one tick."""
        c = self._collections[name]
        relation = self._add_collection_relation(c, "table", as_set=True)
        self._remembered[name, at] = relation
        columns = _column_variables(len(c.columns))
        test = ir.Condition(ir.Binary("==", ir.TickNumber(), ir.Const(at)))
        body = ((test, NO_RELATION), (ir.Atom(name, columns), self._visible[name]))
        self._rules.append(
            RelationRule(name, relation, columns, body, _column_types(c), each_tick=True, raw=True)
        )

    def _add_facts(self, facts: ir.Facts) -> None:
        c = self._collections[facts.collection]
        rows = [self._schemas[c.name].row(row) for row in facts.rows]
        relation = self._visible[c.name]
        if c.kind == "table":
            spec = FactsPlan(relation, rows, facts.at, table=True, durable=c.durable)
        elif c.kind in ARRIVING or (c.kind in ("const", "roster") and facts.at is None):
            spec = FactsPlan(relation, rows, facts.at)
        else:
            base = self._add_collection_relation(c, "base")
            head = self._views.get(c.name, relation)
            self._add_copy_rule(base, head, c, each_tick=False, name="a fact")
            spec = FactsPlan(base, rows, facts.at)
        self._plan.facts.append(spec)

    # ---------------------------------------------------------------- rules

    def _add_rule(self, rule: ir.Rule) -> None:
        ephemeral = rule.name in self._ephemeral
        c = self._collections[rule.head]
        relation_rule = RelationRule(
            rule.name,
            self._head_relation(rule, c, ephemeral),
            rule.args,
            tuple((literal, self._relation_read(literal)) for literal in rule.body),
            self._types.infer_variable_types(rule),
            ephemeral,
            head_types=[column.type for column in c.columns],
            source=rule,
        )
        if any(isinstance(arg, ir.Aggregate) for arg in rule.args):
            self._add_aggregate_relation(relation_rule, c)
        else:
            self._rules.append(relation_rule)

    def _relation_read(self, literal: ir.Literal) -> int:
        """Return the relation that a literal reads."""
        if not isinstance(literal, ir.Atom):
            return NO_RELATION
        if literal.at is not None:
            return self._remembered[literal.collection, literal.at]
        return self._visible[literal.collection]

    def _add_aggregate_relation(self, rule: RelationRule, c: ir.Collection) -> None:
        """Add a relation for the rule's results, and a rule that copies them to the head."""
        completed_rule = add_missing_group_columns(rule)
        cut = None if rule.each_tick else self._cuts.get(c.name)
        grouping = plan_grouping(completed_rule)._replace(cut=cut)
        order = grouping.order
        arity = len(order) + grouping.running
        indexes = [list(range(grouping.group))] if grouping.ranks else []
        columns = [order.index(place) for place in range(len(rule.args))]
        head = self._plan.relations[rule.head]
        # The rows of a ranking with a cut need no conversion, so they may need no copy either.
        if cut and columns == list(range(arity)) and head.key == arity:
            relation = rule.head
            head.indexes = indexes
        else:
            relation = self._add_relation(
                RelationPlan(
                    name=c.name,
                    arity=arity,
                    key=len(order) if grouping.ranks else grouping.group,
                    kind="event" if rule.each_tick else "view",
                    types=[("any",)] * arity,
                    ephemeral=rule.each_tick,
                    indexes=indexes,
                )
            )
            self._callbacks.untyped.add(relation)
        args = tuple(completed_rule.args[place] for place in order)
        self._rules.append(
            replace(completed_rule, head=relation, args=args, grouping=grouping, raw=True)
        )
        self._results[relation] = rule.head, columns
        if relation == rule.head:
            return
        results = _column_variables(arity)
        read = tuple(
            variable if at in columns else ir.Wild() for at, variable in enumerate(results)
        )
        self._rules.append(
            RelationRule(
                rule.name,
                rule.head,
                tuple(results[at] for at in columns),
                ((ir.Atom(c.name, read), relation),),
                {},
                rule.each_tick,
                head_types=rule.head_types,
                source=rule.source,
            )
        )

    def _head_relation(self, rule: ir.Rule, c: ir.Collection, ephemeral: bool) -> int:
        """Return the relation that a rule fills, according to its operator."""
        kind = "event" if ephemeral else "view"
        if rule.op == "<=":
            part = self._events if ephemeral else self._views
            return part.get(c.name, self._visible[c.name])
        if rule.op == "<~":
            return self._sent_relation(c, ephemeral)
        if c.kind == "table":
            table = next(
                table_plan for table_plan in self._plan.tables if table_plan.name == c.name
            )
            return self._table_change_relation(rule.op, table, c, kind)
        plans = self._plan.staged
        staged = next(
            (staged_plan for staged_plan in plans if staged_plan.relation == self._visible[c.name]),
            None,
        )
        if staged is None:
            staged = StagedPlan(self._visible[c.name])
            plans.append(staged)
        pair = staged.events if ephemeral else staged.view
        if pair is None:
            base = self._add_collection_relation(c, "base", as_set=True, ephemeral=ephemeral)
            pair = (self._add_collection_relation(c, kind, as_set=True), base)
            part = self._events if ephemeral else self._views
            name = "<+ of the last tick"
            self._add_copy_rule(base, part[c.name], c, each_tick=ephemeral, name=name)
            if ephemeral:
                staged.events = pair
            else:
                staged.view = pair
        return pair[0]

    def _table_change_relation(
        self, op: ir.Operator, table: TablePlan, c: ir.Collection, kind: str
    ) -> int:
        """Return the relation with the rows that `op` adds to a table or deletes from it."""
        relations = self._plan.relations
        known = {
            "<-": table.minus,
            "<+-": table.replace,
            "<+": [relation for relation, _ in table.plus],
        }[op]
        for relation in known:
            if relations[relation].kind == kind:
                return relation
        relation = self._add_collection_relation(c, kind, as_set=op != "<+-")
        if op == "<-":
            table.minus.append(relation)
        elif op == "<+-":
            table.replace.append(relation)
        else:
            key = relations[table.relation].key
            by_key = key < relations[table.relation].arity
            index = relations[relation].ensure_index(list(range(key))) if by_key else None
            table.plus.append((relation, index))
        return relation

    def _sent_relation(self, c: ir.Collection, ephemeral: bool) -> int:
        """Return the relation with the rows that are sent on a channel."""
        wire = c.wire or c.name
        send = next((send_plan for send_plan in self._plan.sends if send_plan.wire == wire), None)
        if send is None:
            send = SendPlan(wire, self._visible[c.name], durable=c.durable)
            self._plan.sends.append(send)
        relation = send.events if ephemeral else send.standing
        if relation is None:
            # Several rows with the same key are all sent, but values of lattices merge.
            merges = bool(self._schemas[c.name].merged)
            relation = self._add_collection_relation(
                c, "event" if ephemeral else "view", as_set=not merges
            )
            if ephemeral:
                send.events = relation
            else:
                send.standing = relation
        return relation

    def _mark_tracked_relations(self, rule: RelationRule) -> None:
        """Mark the ephemeral relations whose changes a maintained rule follows."""
        if rule.each_tick:
            return
        for literal, relation in rule.body:
            if isinstance(literal, ir.Atom) and self._plan.relations[relation].ephemeral:
                self._plan.relations[relation].tracked = True

    # --------------------------------------------------------------- strata

    def _recursive_groups(self) -> list[list[int]]:
        """Return the groups of mutually dependent relations.

        A group comes after the groups that it reads.
        """
        reads: dict[int, list[int]] = {}
        for rule in self._rules:
            literals = (pair for variant in (rule, *(rule.more or ())) for pair in variant.body)
            sources = [relation for _, relation in literals if relation != NO_RELATION]
            reads.setdefault(rule.head, []).extend(sources)
        for number, (keeping, _) in self._totals.items():
            reads[self._rules[number].head].append(self._rules[keeping].head)
        return strongly_connected_components(range(len(self._plan.relations)), reads)

    def _add_partial_joins(self) -> None:
        """Add views for the partial results of long recursive joins."""
        group_of = {relation: group for group in self._recursive_groups() for relation in group}
        relations = self._plan.relations
        callbacks = self._callbacks
        rules = self._rules
        self._rules = []
        for rule in rules:
            self._rules += split_chain(rule, group_of[rule.head], relations, callbacks)

    def _add_totals(self) -> None:
        """Add the rules that keep totals for the aggregates over events."""
        recursive = {
            relation for group in self._recursive_groups() if len(group) > 1 for relation in group
        }
        for number, rule in enumerate(tuple(self._rules)):
            if rule.head in recursive or rule.name in lenient_rules(self._program):
                continue
            # The ranks of an event get a cut only together with totals.  But which rows of a
            # metered relation exist is for the budget to say.
            if rule.grouping and rule.source and not self._plan.relations[rule.head].metered:
                cut = self._cuts.get(rule.source.head)
                rule = replace(rule, grouping=rule.grouping._replace(cut=cut))
            elif rule.grouping and rule.source and self._budget:
                _, cut = self._budget.cuts.get(rule.source.head, (0, None))
                self._rules[number] = rule = replace(rule, grouping=rule.grouping._replace(cut=cut))
            completed_rule, ended = before_the_call(rule)
            if found := totals_rules(completed_rule, self._plan.relations, self._callbacks):
                self._rules[number] = rule
                self._totals[number] = len(self._rules), [found[1], *ended]
                self._rules.append(found[0])

    def _plan_aggregate_helper_rules(self, plans: RulePlans) -> None:
        """Plan the rules that only run on behalf of an aggregate."""
        rules = self._plan.rules

        def added(rule: RelationRule) -> int:
            rules.append(self._plan_rule(plans, rule, {rule.head}, is_alone=False))
            return len(rules) - 1

        for number, (keeping, helpers) in self._totals.items():
            reading, *ended = map(added, helpers)
            rules[keeping].is_optional = True
            kept = self._rules[keeping]
            has_user_code = self._callbacks.calls_user_function(
                *kept.args, *(literal for literal, _ in kept.body)
            )
            rules[number].totals = TotalsPlan(keeping, reading, ended, has_user_code)
        for rule, planned in zip(self._rules, rules, strict=False):
            for other in map(added, rule.more or ()):
                planned.more.append(other)
                planned.reads = [read for read in planned.reads if read in rules[other].reads]

    def _list_top_k_cuts(self) -> None:
        """Tell the engine which collections lack the ranks behind a cut."""
        for number, rule in enumerate(self._rules):
            if rule.grouping and rule.grouping.cut and rule.head in self._results:
                head, columns = self._results[rule.head]
                self._plan.cuts.append(CutPlan(head, number, columns))

    def _plan_strata(self, plans: RulePlans) -> None:
        """Plan each rule, and group the relations into strata."""
        relations = self._plan.relations
        groups = self._recursive_groups()
        stratum_of = {relation: set(group) for group in groups for relation in group}
        filling: dict[int, list[int]] = {}
        for number, rule in enumerate(self._rules):
            filling.setdefault(rule.head, []).append(number)
        for rule in self._rules:
            is_alone = len(filling[rule.head]) == len(stratum_of[rule.head]) == 1
            self._plan.rules.append(self._plan_rule(plans, rule, stratum_of[rule.head], is_alone))
        for group in groups:
            rules = sorted(number for head in group for number in filling.get(head, ()))
            if not rules:
                continue
            recursive = any(
                relation in group for number in rules for _, relation in self._rules[number].body
            )
            self._plan.strata.append(StratumPlan(group, rules, recursive))
            views = [relation for relation in group if relations[relation].kind == "view"]
            if recursive and len(views) > 1:
                for view in views:
                    relations[view].ranked = True

    def _plan_rule(
        self, plans: RulePlans, rule: RelationRule, stratum: set[int], is_alone: bool
    ) -> RulePlan:
        """Plan a rule.  `is_alone` says that its stratum has no other rule."""
        planned = plans.plan(rule, stratum, is_alone, rule.name in lenient_rules(self._program))
        if rule.grouping is not None:
            place = self._places[rule.name.removeprefix(TOTALS_OF)]
            planned.aggregate = aggregate_plan(rule, rule.grouping, place)
        return planned


def _has_scattered_key(schema: CollectionSchema) -> bool:
    """Return whether other columns stand before a key column, which the engine does not support.

    Only the results of an output with `upsert` can have such a key.
    """
    return not schema.merged and tuple(schema.key_places) != tuple(range(len(schema.key_places)))


def _column_variables(count: int) -> tuple[ir.Var, ...]:
    return tuple(ir.Var(f"c{place}") for place in range(count))


def _column_types(c: ir.Collection) -> dict[str, ir.Type]:
    return {f"c{place}": column.type for place, column in enumerate(c.columns)}
