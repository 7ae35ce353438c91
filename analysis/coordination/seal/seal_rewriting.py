"""The change to a program that seals its streams.

Take a reducer that counts the words that mappers send, job by job:

- The mappers' rule sends its words through a module, which counts them.
- A module at the reducer keeps the words, and knows when all words of a job have arrived.
- The rule for the total reads the kept words, and has one more condition: `complete(job)`.
- If an event asks for the total, its row is kept until the answer is there.
- Any other rule that reads the words keeps its own channel.

`programs/protocols/sealing.py` has the modules, and `templates/seal.py` has the rules that connect
them to the user's program.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from bloomish import ir
from bloomish.analysis.coordination.editing.program_editing import (
    added_rule_names,
    instantiate_module,
    load_protocol_module,
    replace_rules,
    role_of,
    unused_module_path,
    with_role,
)
from bloomish.analysis.coordination.editing.template_instantiation import (
    insert_rules,
    instantiate_template,
    substitute_variable,
)
from bloomish.analysis.coordination.seal.other_readers import rules_with_all_rows
from bloomish.analysis.coordination.seal.seal_granularity import (
    WHOLE,
    ending_columns,
    is_unpartitioned,
)
from bloomish.analysis.coordination.seal.stream_producers import (
    EndCondition,
    Stream,
    StreamAnalysis,
    WaitingRule,
)
from bloomish.analysis.coordination.templates import seal as templates
from bloomish.analysis.coordination.templates.common import Kept, Nodes
from bloomish.analysis.dependency_graph_queries import BodyAtom, CollectionNode, RuleNode
from bloomish.ir.embedding import Columns, merge_programs, rename_clashing_columns
from bloomish.ir.expression_rewriting import with_renamed_reads
from bloomish.ir.rule_origins import SEAL
from bloomish.notation.cluster import CompiledCluster
from bloomish.notation.program import Program

MODULE = "bloomish.programs.sealing"
ORIGIN = SEAL
YES = ir.Const(True)


@dataclass(frozen=True, slots=True)
class SealedStream:
    """A stream, and the module that it goes through."""

    stream: Stream
    is_channel: bool
    path: str
    part: tuple[ir.Column, ...]
    """The module's columns that divide the stream into parts."""
    row: tuple[ir.Column, ...]
    """The module's other columns."""
    order: tuple[int, ...]
    """For each column of `part` and `row`, its index in the stream.  The column `WHOLE` is left
    out."""

    @property
    def rows(self) -> str:
        """Return the collection with the stream's rows, which the waiting rules read."""
        return f"{self.path}.{'arrived' if self.is_channel else 'kept'}"

    @property
    def complete_collection(self) -> str:
        """Return the collection that lists the complete parts."""
        return f"{self.path}.{'complete' if self.is_channel else 'closed'}"

    def in_module_column_order(self, args: Sequence[ir.HeadArg]) -> tuple[ir.HeadArg, ...]:
        """Return a stream's arguments in the order of the module's columns."""
        default_part: tuple[ir.HeadArg, ...] = () if self.stream.part else (YES,)
        return (*default_part, *(args[at] for at in self.order))


class SealRewriter:
    """Inserts the seals for all questions of one pass, which share streams and their ends."""

    def __init__(
        self,
        given: CompiledCluster,
        survey: StreamAnalysis,
        questions: Sequence[WaitingRule],
        beside: Sequence[str] = (),
    ) -> None:
        self.beside = beside
        """What stays for other rules: see `other_readers.py`."""
        self.copies: dict[str, str] = {}
        """Maps each view or table in `beside` to the name of the seal's own copy."""
        self.deployed = given
        self.survey = survey
        self.system = survey.system
        self.questions = questions
        self.inserted: list[str] = []
        self.path = unused_module_path(given, "seal")
        self.streams: dict[str, SealedStream] = {}
        self.collections: dict[str, list[ir.Collection]] = {}
        self.rules: dict[str, list[ir.Rule]] = {}
        """Maps each role to the new rules that connect its program with the seal modules."""
        self.signals: dict[str, str] = {}
        """Role -> the input that its clients use to end streams."""
        self.retained: dict[tuple[str, str], str] = {}
        """(role, collection in the graph) -> the table that keeps its rows."""

    def insert(self) -> CompiledCluster:
        """Return the deployment with the seals in it."""
        given = self.deployed
        for node, stream in self.survey.streams.items():
            self.streams[node] = self._make_sealed_stream(node, stream)
        for node in self.beside:
            if node not in self.streams:
                self._copy_collection(self.system.nodes[node])
        for role in self.system.roles:
            self._add_end_of_stream_input(role)
            self._add_end_of_stream_rules(role)
            self._buffer_trigger_events(role)
        for role in self.system.roles:
            self._rewrite_role_rules(role)
        for node, sealed in self.streams.items():
            self._embed_module(node, sealed)
        for role, rules in self.rules.items():
            collections = self.collections.get(role, ())
            self.deployed = insert_rules(self.deployed, role, collections, rules, ORIGIN)
        self._move_assumptions()
        self.inserted = added_rule_names(given, self.deployed)
        return self.deployed

    def _set_program(self, role: str, program: ir.Program) -> None:
        self.deployed = with_role(self.deployed, role, program, self.deployed.externals[role])

    def _add_template_rule(
        self,
        role: str,
        template: type[Program],
        path: str,
        names: Mapping[str, str],
        columns: Columns | None = None,
        roles: Mapping[str, str] | None = None,
    ) -> ir.Rule:
        """Add a template's rule to a role, and return it.

        If a stream ends as a whole, its only part is named `True`.
        """

        columns = columns or {}
        program = instantiate_template(template, path, names, columns, roles=roles)
        (rule,) = program.rules
        # Compare by identity, because a column of the user may be equal to `WHOLE`.
        if any(column is WHOLE for column in columns.get("part", ())):
            rule = substitute_variable(rule, WHOLE.name, YES)
        self.collections.setdefault(role, []).extend(program.collections)
        self.rules.setdefault(role, []).append(rule)
        return rule

    # ------------------------------------------------------------------ modules

    def _make_sealed_stream(self, node: str, stream: Stream) -> SealedStream:
        """Choose the path and the columns of a stream's module."""
        declared = self.system.nodes[node]
        channel = declared.kind == "channel"
        own = range(1 if channel else 0, len(declared.columns))
        order = (*stream.part, *(at for at in own if at not in stream.part))
        chosen = [declared.columns[at] for at in order]
        if not stream.part:
            chosen.insert(0, WHOLE)
        name = ("Terminating" if stream.is_cycle else "Both") if channel else "Keeper"
        width = len(stream.part) or 1
        # Rename a user's column that looks like `WHOLE`, so that later seals can tell them apart.
        if stream.part and is_unpartitioned(tuple(chosen[:width])):
            chosen[0] = replace(chosen[0], name=f"{WHOLE.name}_")
        columns = rename_clashing_columns(chosen, load_protocol_module(f"{MODULE}:{name}").program)
        name = declared.collection.name.replace(".", "_")
        path = unused_module_path(self.deployed, f"{self.path}_{name}")
        while any(other.path == path for other in self.streams.values()):
            path += "_"
        return SealedStream(
            stream,
            channel,
            path,
            columns[:width] if stream.part else (WHOLE,),
            columns[width:],
            order,
        )

    def _embed_module(self, node: str, sealed: SealedStream) -> None:
        """Embed a stream's module in all roles that have the stream."""
        if not sealed.is_channel:
            (end,) = sealed.stream.ends
            self._embed_module_in_role(end.role, sealed, "Keeper")
            return
        senders = list(dict.fromkeys(rule_node.role for rule_node in sealed.stream.senders))
        receivers = self.receiving_roles(node)
        for role in self.declaring_roles(node):
            sends = role in senders
            asks = role in receivers
            if sealed.stream.is_cycle:
                name = "Terminating"
                self._list_nodes_for_module(role, sealed, self.declaring_roles(node), "peers")
            else:
                names = {(True, True): "Both", (True, False): "Sender", (False, True): "Receiver"}
                name = names.get((sends, asks), "Sealing")
                if sends:
                    self._list_nodes_for_module(role, sealed, receivers, "consumers")
                if asks:
                    self._list_nodes_for_module(role, sealed, senders, "producers")
            self._embed_module_in_role(role, sealed, name)
            ends = [end for end in sealed.stream.ends if end.role == role]
            if (sends or sealed.stream.is_cycle) and all(end.is_ended_from_start for end in ends):
                known = "peers" if sealed.stream.is_cycle else "consumers"
                self._add_template_rule(
                    role, templates.EndsAtOnce, sealed.path, {"known": f"{sealed.path}.{known}"}
                )

    def _embed_module_in_role(self, role: str, sealed: SealedStream, name: str) -> None:
        columns = {"part": sealed.part, "row": sealed.row}
        inner = instantiate_module(sealed.path, f"{MODULE}:{name}", {}, columns, ORIGIN).program
        self._set_program(role, merge_programs(role_of(self.deployed, role).program, inner))

    def _list_nodes_for_module(
        self, role: str, sealed: SealedStream, roles: Iterable[str], known: str
    ) -> None:
        """Fill the module's collection `known` with all nodes of `roles`.

        It lists the senders, the receivers, or the peers of a stream.
        """
        for other in roles:
            names = {
                "nodes": f"{sealed.path}.{other}_nodes",
                "known": f"{sealed.path}.{known}",
            }
            self._add_template_rule(role, Nodes, sealed.path, names, roles={"role": other})

    def _wire_name(self, node: str) -> str:
        return self.system.nodes[node].collection.wire

    def _move_assumptions(self) -> None:
        """Move each `assume` about a sealed channel to the channel of its seal module."""
        for node, sealed in self.streams.items():
            if not sealed.is_channel:
                continue
            declared = self.system.nodes[node]
            columns = (*sealed.part, *sealed.row) if sealed.stream.part else sealed.row
            names = {
                declared.columns[at].name: column.name
                for at, column in zip(sealed.order, columns, strict=True)
            }
            for role in self.declaring_roles(node):
                program = role_of(self.deployed, role).program
                known = {collection.name for collection in program.collections}
                name = next(
                    collection.name
                    for collection in self.system.program(role).collections
                    if collection.kind == "channel" and collection.wire == self._wire_name(node)
                )
                old = [
                    assumption
                    for assumption in program.assumptions
                    if assumption.collection == name
                ]
                new = [
                    replace(
                        assume,
                        collection=f"{sealed.path}.{at}",
                        key=tuple(names.get(column, "to") for column in assume.key),
                        value=tuple(names.get(column, "to") for column in assume.value),
                    )
                    for assume in old
                    for at in ("item", "arrived")
                    if f"{sealed.path}.{at}" in known
                    and (at == "item" or {*assume.key, *assume.value} <= names.keys())
                ]
                retained = (
                    assumption
                    for assumption in program.assumptions
                    if assumption.collection != name or node in self.beside
                )
                self._set_program(role, replace(program, assumptions=(*new, *retained)))

    # --------------------------------------------------------------------- ends

    def _add_end_of_stream_input(self, role: str) -> None:
        """Give a role an input by which its clients end their streams, if one is needed."""
        parts = {
            ending_columns(sealed.stream, end)
            for sealed in self.streams.values()
            for end in sealed.stream.ends
            if end.role == role and end.inputs
        }
        if not parts:
            return
        (columns,) = parts
        declared = self._declared_end_input(role, columns)
        signal = f"{self.path}.end" if declared is None else declared.name
        self.signals[role] = signal
        part = columns or (WHOLE,)
        rule = self._add_template_rule(
            role, templates.Ended, self.path, {"end": signal}, {"part": part}
        )
        if declared is None:
            program = role_of(self.deployed, role).program
            assume = ir.Assume("ends", signal, tuple(column.name for column in columns))
            self._set_program(role, replace(program, assumptions=(assume, *program.assumptions)))
        signal_columns = declared.columns if declared else part
        own = [column.name for column in signal_columns]
        order = [own.index(column.name) for column in columns]
        self.rules[role][-1] = _with_rearranged_atoms(rule, signal, order, len(own))

    def _declared_end_input(
        self, role: str, columns: tuple[ir.Column, ...]
    ) -> ir.Collection | None:
        """Return the program's own input for the end of these parts, if it has one."""
        program = role_of(self.deployed, role).program
        names = {column.name for column in columns}
        for assumption in program.assumptions:
            if assumption.kind == "ends" and set(assumption.key) == names:
                return next(
                    collection
                    for collection in program.collections
                    if collection.name == assumption.collection
                )
        return None

    def _add_end_of_stream_rules(self, role: str) -> None:
        """Add the rules that end each stream which the role sends, or which its clients feed."""
        for node, sealed in self.streams.items():
            rules: list[ir.Rule] = []
            for end in sealed.stream.ends:
                if end.role != role:
                    continue
                columns = ending_columns(sealed.stream, end)
                for name, order in self._completeness_requirements(sealed.stream, end, columns):
                    names = {"complete": name}
                    part = {"part": columns or (WHOLE,)}
                    rule = self._add_template_rule(
                        role, templates.EndsAfter, sealed.path, names, part
                    )
                    rules.append(
                        _with_rearranged_atoms(rule, name, order, len(order)) if columns else rule
                    )
            if rules:  # merge them into one rule that needs all conditions
                body = dict.fromkeys(part for rule in rules for part in rule.body)
                self.rules[role][-len(rules) :] = [replace(rules[0], body=tuple(body))]
            if not sealed.is_channel and sealed.stream.ends[0].role == role:
                self._pass_input_to_module(role, node, sealed)

    def _completeness_requirements(
        self, stream: Stream, end: EndCondition, columns: Sequence[ir.Column]
    ) -> Iterator[tuple[str, Sequence[int]]]:
        """Yield the collections that must be complete before a sender has finished a part.

        Each collection comes with the indices that the part's columns have in it.
        """
        if end.inputs:
            yield f"{self.path}.over", range(len(columns))
        for channel in end.channels:
            behind = self.streams[channel]
            places = {at: column for node, column, at in end.copied if node == channel}
            yield (
                behind.complete_collection,
                [behind.stream.part.index(places[at]) for at in stream.part],
            )
        for rows in end.sealed:
            complete = self.system.nodes[self.survey.contracts.by_rows[rows].complete]
            names = [column.name for column in complete.columns]
            yield complete.collection.name, [names.index(column.name) for column in columns]

    def _pass_input_to_module(self, role: str, node: str, sealed: SealedStream) -> None:
        """Give the rows of an input to the module that keeps them."""
        own = self.system.nodes[node].collection
        columns = {"part": sealed.part, "row": sealed.row}
        rule = self._add_template_rule(
            role, templates.Given, sealed.path, {"entry": own.name}, columns
        )
        self.rules[role][-1] = _with_rearranged_atoms(
            rule, own.name, sealed.order, len(own.columns)
        )

    # --------------------------------------------------------------------- rules

    def _buffer_trigger_events(self, role: str) -> None:
        """Store the events that trigger a waiting rule, until that rule can answer them."""
        for question in self.questions:
            if question.unit.role != role:
                continue
            for body_atom in question.passing:
                if (
                    body_atom.node not in self.streams
                    and (role, body_atom.node) not in self.retained
                ):
                    self._buffer_rows(role, body_atom)

    def _buffer_rows(self, role: str, body_atom: BodyAtom) -> None:
        last = body_atom.atom.collection.rpartition(".")[2]
        name = f"{self.path}.{last}"
        number = 1
        while name in self.retained.values() or name in (f"{self.path}.end", f"{self.path}.over"):
            number += 1
            name = f"{self.path}.{last}_{number}"
        self.retained[role, body_atom.node] = name
        columns = self.system.nodes[body_atom.node].collection.columns
        columns = tuple(ir.Column(column.name, column.type) for column in columns)
        table = ir.Collection(name, "table", columns, durable=True)
        self.collections.setdefault(role, []).append(table)
        names = {"entry": body_atom.atom.collection, "kept": name}
        self._add_template_rule(role, Kept, self.path, names, {"row": columns})

    def _rewrite_role_rules(self, role: str) -> None:
        """Change a role's own rules that send, need or read rows of sealed streams."""
        asking = {
            question.unit.rule.name: question
            for question in self.questions
            if question.unit.role == role
        }
        needed: dict[str, set[str]] = {}
        for node in self.streams:
            for rule_node in self._rules_with_all_rows(node):
                if rule_node.role == role:
                    needed.setdefault(rule_node.rule.name, set()).add(node)
        nodes = self.system.nodes
        own = (id for id in self.copies if nodes[id].role == role)
        copies = {nodes[id].collection.name: self.copies[id] for id in own}
        changed: dict[str, tuple[ir.Rule, ...]] = {}
        counts: dict[str, int] = {}
        for rule in role_of(self.deployed, role).program.rules:
            head = self._id_of(role, rule.head)
            new = self._rewrite_reads(
                role, rule, needed.get(rule.name, set()), asking.get(rule.name)
            )
            if rule.name in needed or rule.name in asking:
                new = with_renamed_reads(new, copies)
            if head in self.copies:
                new = replace(new, name=f"{self.path}.copy_{rule.name}", head=self.copies[head])
            else:
                new = self._rewrite_send(role, new, counts)
            if new is not rule:
                new = replace(new, origin=ORIGIN, span=replace(new.span, text=""))
                changed[rule.name] = (rule, new) if head in self.beside else (new,)
        self.deployed = replace_rules(self.deployed, role, changed)

    def _id_of(self, role: str, name: str) -> str:
        """Return the id of a collection, or "" if it belongs to a wait.  The graph lacks these."""
        try:
            return self.system.collection_id(role, name)
        except KeyError:
            return ""

    def _rules_with_all_rows(self, node: str) -> Iterator[RuleNode]:
        return rules_with_all_rows(self.survey, self.questions, node)

    def _copy_collection(self, node: CollectionNode) -> None:
        """Give the seal its own view or table in place of one that other rules go on reading."""
        old = node.collection
        name = self.copies[node.id] = f"{self.path}.copy_{old.name.replace('.', '_')}"
        copy = ir.Collection(name, "table" if node.persisted else "scratch", old.columns)
        program = role_of(self.deployed, node.role).program
        facts = (
            replace(one, collection=name) for one in program.facts if one.collection == old.name
        )
        lines = (
            replace(line, collection=name)
            for line in program.assumptions
            if line.collection == old.name
        )
        self._set_program(
            node.role,
            replace(
                program,
                collections=(*program.collections, copy),
                facts=(*program.facts, *facts),
                assumptions=(*program.assumptions, *lines),
            ),
        )

    def _rewrite_reads(
        self, role: str, rule: ir.Rule, needed: set[str], question: WaitingRule | None
    ) -> ir.Rule:
        """Rewrite a rule to read the seal modules instead of the streams.

        With `question`, the rule also waits until the streams are complete.
        """
        body: list[ir.Literal] = []
        for part in rule.body:
            if isinstance(part, ir.Atom):
                body += self._replacement_literals(role, part, needed, question)
            else:
                body.append(part)
        if question is not None:
            body += self._completeness_conditions(question)
        return rule if tuple(body) == rule.body else replace(rule, body=tuple(body))

    def _replacement_literals(
        self, role: str, atom: ir.Atom, needed: set[str], question: WaitingRule | None
    ) -> list[ir.Literal]:
        """Return the literals that replace an atom in the rewritten rule."""
        node = self._id_of(role, atom.collection)
        sealed = self.streams.get(node)
        passing = question is not None and any(
            body_atom.node == node for body_atom in question.passing
        )
        if sealed is None:
            if passing and not atom.negated:
                return [replace(atom, collection=self.retained[role, node])]
            return [atom]
        args = tuple(
            arg
            for arg in sealed.in_module_column_order(atom.args)
            if not isinstance(arg, ir.Aggregate)
        )
        if node in needed:
            literals: list[ir.Literal] = [replace(atom, collection=sealed.rows, args=args)]
            if sealed.is_channel and not isinstance(atom.args[0], (ir.Wild, ir.Here)):
                literals.append(ir.Condition(ir.Binary("==", atom.args[0], ir.Here())))
            return literals
        if not sealed.is_channel or node in self.beside:
            return [atom]
        item = (atom.args[0], ir.Wild(), *args)
        return [replace(atom, collection=f"{sealed.path}.item", args=item)]

    def _completeness_conditions(self, question: WaitingRule) -> Iterator[ir.Literal]:
        """Yield the conditions that hold once all rows that a question needs have arrived."""
        for node, columns in question.streams.items():
            sealed = self.streams[node]
            part = tuple(columns[at] for at in sealed.stream.part) or (YES,)
            yield ir.Atom(sealed.complete_collection, part)
        for node, columns in question.sealed.items():
            contract = self.survey.contracts.by_rows[node]
            complete = self.system.nodes[contract.complete].collection.name
            yield ir.Atom(complete, tuple(columns[of] for _, of in contract.columns))

    def _rewrite_send(self, role: str, rule: ir.Rule, counts: dict[str, int]) -> ir.Rule:
        """Rewrite a rule that sends on a sealed channel, so that it sends through the module."""
        sealed = self.streams.get(self._id_of(role, rule.head))
        if sealed is None or not sealed.is_channel or rule.op != "<~":
            return rule
        head = f"{sealed.path}.send"
        counts[head] = counts.get(head, 0) + 1
        args = (rule.args[0], *sealed.in_module_column_order(rule.args))
        return replace(rule, name=f"{head}_{counts[head]}", head=head, args=args, op="<=")

    # --------------------------------------------------------------- who has it

    def declaring_roles(self, node: str) -> list[str]:
        """Return the roles that declare a channel."""
        wire = self._wire_name(node)
        return [
            name
            for name, role in self.system.roles.items()
            if any(
                collection.kind == "channel" and collection.wire == wire
                for collection in role.program.collections
            )
        ]

    def receiving_roles(self, node: str) -> list[str]:
        """Return the roles that need all rows of a channel."""
        rules = self._rules_with_all_rows(node)
        reading = (
            rule_node
            for rule_node in rules
            if any(body_atom.node == node for body_atom in rule_node.uses)
        )
        return list(dict.fromkeys(rule_node.role for rule_node in reading))


def _with_rearranged_atoms(rule: ir.Rule, name: str, order: Sequence[int], width: int) -> ir.Rule:
    """Return a rule whose atoms on `name` have their arguments rearranged into `width` columns.

    The last arguments of an atom move to the indices in `order`, and all other columns get `_`.
    The part of a stream that ends as a whole is dropped.
    """
    body: list[ir.Literal] = []
    for part in rule.body:
        if isinstance(part, ir.Atom) and part.collection == name:
            args: list[ir.Expr] = [ir.Wild()] * width
            for arg, at in zip(part.args[len(part.args) - len(order) :], order, strict=True):
                args[at] = arg
            part = replace(part, args=tuple(args))
        body.append(part)
    return replace(rule, body=tuple(body))
