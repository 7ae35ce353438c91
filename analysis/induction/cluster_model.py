"""A cluster and its claims before translation: the collections of each role, and their readers."""

from collections.abc import Iterable, Mapping, Set
from dataclasses import replace

import networkx as nx

from bloomish import ir
from bloomish.analysis.induction.sort_inference import Form, InferredSorts, Layout
from bloomish.analysis.sets_in_any_columns import set_flattening_sends
from bloomish.ir.walk import atoms_of
from bloomish.notation.claims import CompiledClaims, ObservedCollection
from bloomish.notation.cluster import CompiledCluster
from bloomish.notation.elaborate import Compiled


class ProgramModel:
    """The program of one role, or that of the claims.

    `observed` has the collections of a role that the claims look at.  The prover ignores the rules
    of those in `arbitrary`.
    """

    def __init__(
        self,
        name: str,
        source: Compiled,
        sorts: InferredSorts,
        observed: Mapping[str, ObservedCollection],
        arbitrary: Set[str] = frozenset(),
    ) -> None:
        self.name = name
        self.source = source
        self.observed = observed
        self.arbitrary = arbitrary
        self.collections = {
            collection.name: collection for collection in source.program.collections
        }
        self._sorts = sorts
        self._reads = nx.DiGraph()
        """An edge leads from a collection to each one that its `<=` rules read."""
        self._reads.add_nodes_from(self.collections)
        now = [rule for rule in source.program.rules if rule.op == "<="]
        self._reads.add_edges_from(
            (rule.head, atom.collection) for rule in now for atom in atoms_of(rule)
        )
        self.recursive = {
            rule.name
            for rule in now
            if rule.head in self.same_tick_dependencies(atom.collection for atom in atoms_of(rule))
        }
        """The names of the recursive rules."""
        self.remote = {name for name in self.collections if self._is_remote(name)}
        """The views that read tables which the claims do not mention, such as the views of a
        failure detector."""
        self.flattening = set_flattening_sends(source.program)
        """The names of the rules whose messages may arrive with a tuple in place of a set."""

    def same_tick_dependencies(self, names: Iterable[str]) -> set[str]:
        """Return these collections, and the collections that feed them within one tick."""
        return {reached for name in names for reached in (name, *nx.descendants(self._reads, name))}

    def _is_remote(self, name: str) -> bool:
        sources = self.same_tick_dependencies([name])
        has_table = any(self.collections[source].kind == "table" for source in sources)
        return bool(self.observed) and has_table and sources.isdisjoint(self.observed)

    def rules(self, head: str, *operators: ir.Operator) -> list[ir.Rule]:
        """Return the rules for a collection that have one of these operators."""
        rules = self.source.program.rules
        return [rule for rule in rules if rule.head == head and rule.op in operators]

    def exposes_staged_rows(self, name: str) -> bool:
        """Return whether the claims show the rows that `<+` leaves in a scratch."""
        return name in self.observed and self.observed[name].view == "staged"

    def read_by_proofs(self) -> set[str]:
        """Return the collections whose rules a proof may depend on."""
        found = list(self.observed)
        for head in found:
            is_observed = head in self.observed
            rules = (
                rule
                for rule in self.source.program.rules
                if rule.head == head and (is_observed or rule.op == "<=")
            )
            read = dict.fromkeys(atom.collection for rule in rules for atom in atoms_of(rule))
            found += [name for name in read if name not in found and name not in self.arbitrary]
        return set(found)

    def rules_read_by_proofs(self) -> list[ir.Rule]:
        """Return the rules that a proof may depend on.  Any other rule may be wrong unnoticed."""
        read = self.read_by_proofs()
        return [
            rule
            for rule in self.source.program.rules
            if rule.head in read and (rule.op == "<=" or rule.head in self.observed)
        ]

    def can_change_in_tick(self, name: str) -> bool:
        """Return whether a tick can change a table."""
        program = self.source.program
        timed = (facts.collection for facts in program.facts if facts.at is not None)
        return name in timed or any(rule.head == name for rule in program.rules)

    def column_layout(self, name: str) -> Layout:
        """Return the columns of a collection.

        Roles that share a collection agree on its columns.
        """
        collection = self.collections[name]
        owner = (self.name, name)
        if collection.kind == "channel":
            owner = ("channel", collection.wire)
        elif name in self.observed:
            owner = ("observed", self.observed[name].name)
        return tuple(
            self._sorts.column_encoding((*owner, column.name), column)
            for column in collection.columns
        )

    def event_layout(self, name: str) -> Layout:
        """Return the columns of a collection, for a history in which rows do not merge.

        Messages may merge on their way.  The merged value is one of the sent values only if the
        collection has a single chain column.  A single container is shown as it was sent, and is
        merged when it arrives.
        """
        layout = self.column_layout(name)
        lattices = [column.form for column in layout if column.form != "plain"]
        form: Form = "plain" if lattices in (["chain"], ["container"]) else "hidden"
        return tuple(
            column if column.form == "plain" else replace(column, form=form) for column in layout
        )


class ClusterModel:
    """The roles of a cluster, and the claims about them."""

    def __init__(self, cluster: CompiledCluster, claims: CompiledClaims) -> None:
        self.claims = claims
        self.sorts = InferredSorts(claims.guidance.opaque)
        self.judge = ProgramModel("", claims.source, self.sorts, {})
        """The program of the claims."""
        self.roles = {
            role.name: ProgramModel(
                f"role {role.name}",
                Compiled(role.program, cluster.externals[role.name]),
                self.sorts,
                {
                    observed.sources[role.name]: observed
                    for observed in claims.observed
                    if role.name in observed.sources and not observed.is_second_view
                },
                claims.guidance.arbitrary[role.name],
            )
            for role in cluster.deployment.roles
        }
        self.wires = {
            part.collections[rule.head].wire
            for part in self.roles.values()
            for rule in part.source.program.rules
            if rule.op == "<~"
        }
        """The channels on which nodes send.  The rows of any other channel come from outside."""
        for part in self.roles.values():
            for name in filter(lambda name: self.is_input(part, name), part.collections):
                for column in part.column_layout(name):
                    if column.form in ("chain", "container"):
                        self.sorts.hide_column(column)

    def is_input(self, part: ProgramModel, name: str) -> bool:
        """Return whether the rows of a collection come from outside the cluster."""
        collection = part.collections[name]
        if collection.kind == "channel":
            return collection.wire not in self.wires
        return collection.kind in ("input", "periodic")

    def rules_outside_claims(self) -> list[ir.Span]:
        """Return the nodes' rules on which no claim depends, in any role."""
        parts = self.roles.values()
        read = {_source_line(rule) for part in parts for rule in part.rules_read_by_proofs()}
        spans = {
            _source_line(rule): rule.span for part in parts for rule in part.source.program.rules
        }
        return [span for line, span in spans.items() if line not in read]

    def rules_affecting_claim(self, role: str, claim: ir.Span) -> list[ir.Span]:
        """Return a role's rules that change a collection which the rule at `claim` reads."""
        part = self.roles[role]
        rules = self.judge.source.program.rules
        atoms = (atom for rule in rules if rule.span == claim for atom in atoms_of(rule))
        read = self.judge.same_tick_dependencies(atom.collection for atom in atoms)
        heads = {
            observed.sources.get(role) for observed in self.claims.observed if observed.name in read
        }
        return [rule.span for rule in part.source.program.rules if rule.head in heads]


def _source_line(rule: ir.Rule) -> tuple[str, int]:
    return rule.span.file, rule.span.line
