"""The original of a coordinated program, and how each of its roles was changed.

The changes are found by comparing the two programs.  A shadow needs to know only which collection
the user's rules read in place of each channel, input and timer.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence, Set
from dataclasses import replace
from functools import cached_property, partial
from operator import attrgetter
from typing import NamedTuple

from bloomish import ir
from bloomish.checks.ephemeral_collections import (
    SOURCES,
    ephemeral_collections,
    is_volatile,
)
from bloomish.ir.memoization import once_per_key
from bloomish.ir.python_references import Externals
from bloomish.ir.walk import atoms_of, mentions
from bloomish.notation.cluster import CompiledCluster
from bloomish.programs.log.interface import DELIVER, DUE
from bloomish.runtime.node.replica.log_discovery import log_prefixes
from bloomish.runtime.node.replica.sender_sessions import sender_prefixes
from bloomish.runtime.simulation.coordinated.judge.author_intent import AuthorIntent
from bloomish.runtime.simulation.coordinated.judge.observations import has_lattice, wire_name

DECLINED = "declined"
"""Only a module for transactions has a collection of this name."""


class PromisedVerdict(NamedTuple):
    """The verdict on a collection of the coordinated program."""

    word: str
    per_node: bool


Promises = Mapping[str, Mapping[str, PromisedVerdict]]
"""The verdicts, by role and collection."""


class OriginalCluster:
    """A cluster before its coordination was inserted."""

    def __init__(
        self,
        before: CompiledCluster,
        after: CompiledCluster,
        promises: Promises,
        intent: AuthorIntent,
    ) -> None:
        self.intent = intent
        changed = {role.name: role.program for role in after.deployment.roles}
        self.roles = {
            role.name: ChangedRole(
                role.name,
                role.program,
                changed[role.name],
                before.externals[role.name],
                after.externals[role.name],
                promises.get(role.name, {}),
            )
            for role in before.deployment.roles
        }
        roles = self.roles.values()
        self.is_changed = any(role.before != role.after for role in roles)
        self.has_seals = any(role.sealed_collections for role in roles)
        self.wires = {wire_name(channel) for role in roles for channel, _ in role.sending_rules()}
        """The channels on which some role sends.  The rows of all other channels come from
        outside."""

    def wires_stated(self, kind: str) -> set[str]:
        """Return the channels and inputs that some role states to be "together", or "apart"."""
        return {
            wire_name(role.declared[name])
            for role in self.roles.values()
            for line in role.before.intents
            for name in line.collections
            if line.kind == kind
        }


class ChangedRole:
    """The program of one role, before and after the insertion."""

    def __init__(
        self,
        name: str,
        before: ir.Program,
        after: ir.Program,
        externals: Externals,
        externals_after: Externals,
        promises: Mapping[str, PromisedVerdict],
    ) -> None:
        self.name = name
        self.before = before
        self.after = after
        self.externals = externals
        self.externals_after = externals_after
        self.declared = {collection.name: collection for collection in before.collections}
        self.declared_after = self.declared | {
            collection.name: collection for collection in after.collections
        }
        """The collections after the insertion, plus the original channels that it has removed."""
        self.promises = {
            name: promise for name, promise in promises.items() if name in self.declared
        }
        self._guards = [guard for guard in after.guards if guard not in before.guards]
        self.has_own_log = bool(log_prefixes(before) or sender_prefixes(before))
        """Whether the original program embeds a log. A bare evaluator cannot run such a program."""

    # ------------------------------------------------------------------ what was inserted

    def _inserted_modules(self, *names: str) -> list[str]:
        """Return the prefixes of the inserted modules that have collections with these names."""
        prefixes = {f"{guard.scope}." for guard in self._guards}
        known = self.declared_after
        return sorted(
            prefix for prefix in prefixes if all(prefix + name in known for name in names)
        )

    @cached_property
    def logs(self) -> list[str]:
        """The name prefixes of the inserted modules that order commands, shared or local."""
        return self._inserted_modules(DUE, DELIVER)

    @cached_property
    def shared_logs(self) -> list[str]:
        """The logs that all nodes of the role share, because these nodes know each other."""
        rosters = [
            name for name, collection in self.declared_after.items() if collection.kind == "roster"
        ]
        return [log for log in self.logs if any(name.startswith(log) for name in rosters)]

    # ------------------------------------------------------------------ what the rules read

    @cached_property
    def _rule_pairs(self) -> list[tuple[ir.Rule, ir.Rule]]:
        """Pairs of an original rule and a rule that was made from it, possibly renamed."""
        names = {rule.name for rule in self.before.rules}
        made: dict[object, list[ir.Rule]] = defaultdict(list)
        for rule in self.after.rules:
            made[rule.name if rule.name in names else replace(rule.span, text="")].append(rule)
        return [
            (old, new)
            for old in self.before.rules
            for span in (replace(old.span, text=""),)
            for new in (*made[old.name], *made[span])
            if new in made[old.name] or not made[old.name] or new.origin == "coordination: seal"
            if new.name == old.name or self._is_derived_from(old, new)
        ]

    def originals_of(self, rules: Set[str]) -> set[str]:
        """Return the names of the original rules from which some rules were made."""
        return {old.name for old, new in self._rule_pairs if new.name in rules}

    def _atoms(self, rule: ir.Rule) -> list[ir.Atom]:
        """Return the atoms of a rule, except for rosters.

        A broadcast loses its roster atom when it is redirected to a log.
        """
        kinds = self.declared_after
        return [atom for atom in atoms_of(rule) if kinds[atom.collection].kind != "roster"]

    def _is_derived_from(self, old: ir.Rule, new: ir.Rule) -> bool:
        olds = self._atoms(old)
        news = self._atoms(new)
        return (
            new.span.text in ("", old.span.text)
            and len(olds) <= len(news)
            and all(
                atom.collection == other.collection or other.collection not in self.declared
                for atom, other in zip(olds, news, strict=False)
            )
        )

    @cached_property
    def _replacements(self) -> Mapping[str, set[str]]:
        """Map each channel, input and timer to the collections that replace it in the rules."""
        found = {name: set[str]() for rule in self.before.rules for name in _collections_read(rule)}
        for old, new in self._rule_pairs:
            for atom, other in zip(self._atoms(old), self._atoms(new), strict=False):
                found[atom.collection].add(other.collection)
        return {
            name: others - {name}
            for name, others in found.items()
            if self.declared[name].kind in SOURCES
        }

    @cached_property
    def stand_ins(self) -> Mapping[str, str]:
        """Map each channel, input and timer that a rule reads to its *stand-in*.

        The stand-in is the collection of the coordinated program that holds its rows in a tick.

        A sealed channel has no stand-in.
        """
        found = {}
        for name, others in self._replacements.items():
            width = len(self.declared[name].columns)
            # The log may forward the rows itself.  Then no rule is left that reads them, so look
            # for the log's own collection, too.
            unread = {f"{log}ordered_{name.replace('.', '_')}" for log in self.logs}
            others = others | (unread & self.declared_after.keys())
            alike = (
                collection.name
                for collection in map(self.declared_after.__getitem__, sorted(others))
                if collection.kind == "scratch" and len(collection.columns) == width
            )
            if name not in self.sealed_collections:
                found[name] = next(alike, name)
            elif self.declared[name].kind != "channel":
                found[name] = name
        return found

    @cached_property
    def redirected_collections(self) -> Set[str]:
        """The collections whose rows pass through a log, a local order or a commit."""
        return {name for name, stand_in in self.stand_ins.items() if name != stand_in}

    @cached_property
    def coordinated_collections(self) -> Set[str]:
        """The redirected collections, and the channels that have become durable, FIFO or lossy."""
        delivery = attrgetter("durable", "fifo", "loss")
        return self.redirected_collections | {
            name
            for name in self.stand_ins
            if delivery(self.declared[name]) != delivery(self.declared_after[name])
        }

    def delivered_by(self, modules: Iterable[str]) -> set[str]:
        """Return the collections whose rows some of these modules deliver."""
        heads = frozenset(prefix + DELIVER for prefix in modules)
        find = partial(_downstream, self.after, heads, "<=")
        delivered = once_per_key(self.after, ("delivered by", heads), find)
        return {name for name in self.redirected_collections if self.stand_ins[name] in delivered}

    @cached_property
    def log_stand_ins(self) -> Mapping[str, str]:
        """The entries of `stand_ins` whose rows are delivered by a log or a local order."""
        return {name: self.stand_ins[name] for name in sorted(self.delivered_by(self.logs))}

    @cached_property
    def stand_ins_by_wire(self) -> Mapping[str, ir.Collection]:
        """The channels and inputs that are keys of `stand_ins`, by wire name."""
        return {wire_name(self.declared[name]): self.declared[name] for name in self.stand_ins}

    @cached_property
    def transactional_collections(self) -> Set[str]:
        """The collections whose rows are parts of transactions."""
        modules = tuple(self._inserted_modules(DELIVER, DECLINED))
        return {
            name for name in self.redirected_collections if self.stand_ins[name].startswith(modules)
        }

    @cached_property
    def transactional_wires(self) -> Set[str]:
        return {wire_name(self.declared[name]) for name in self.transactional_collections}

    @cached_property
    def admission_tables(self) -> Mapping[str, str]:
        """The inserted tables that decide which commands count, in the form of `stand_ins`."""
        read = (
            collection.name
            for collection in self.decoder_program.collections
            if collection.kind == "input"
        )
        return {name: name for name in read if self.declared_after[name].kind == "table"}

    @cached_property
    def reliable_channels(self) -> Set[str]:
        """The channels that are durable, or whose senders submit their rows as transactions."""
        travelling = set[str]().union(*map(_collections_read, self.after.rules))
        channels = (
            name
            for name, collection in self.declared.items()
            if collection.kind == "channel" and self.declared_after[name].loss != "lossy"
        )
        return {name for name in channels if self.is_durable(name)} | (
            self.transactional_collections - travelling
        )

    # ------------------------------------------------------------------ seals

    @cached_property
    def _seals(self) -> Mapping[str, str]:
        """Maps each inserted collection of sealed rows to the collection of its complete parts."""
        return {rows: complete for guard in self._guards for rows, complete in guard.sealed}

    @cached_property
    def sealed_collections(self) -> Set[str]:
        """The channels and inputs that rules read from a seal."""
        modules = tuple(self._inserted_modules("item") + self._inserted_modules("give"))
        return {
            name
            for name, others in self._replacements.items()
            if any(other.startswith(modules) for other in others)
        }

    @cached_property
    def end_inputs(self) -> Mapping[str, str]:
        """Maps the name of each end-of-input collection to itself, in the form of `stand_ins`."""
        return {
            assumption.collection: assumption.collection
            for assumption in self.after.assumptions
            if assumption.kind == "ends"
        }

    @cached_property
    def gets_all_sealed_rows(self) -> bool:
        """Whether the role requests lost rows again, on each of its sealed channels."""
        return all(
            self._replacements[name] & self._seals.keys() for name in self.sealed_collections
        )

    @cached_property
    def seal_dependents(self) -> Set[str]:
        """The collections that depend on sealed rows.

        A channel is included if the rows that this role sends on it depend on sealed rows.
        """
        reading = (
            rule for rule in self.before.rules if _collections_read(rule) & self.sealed_collections
        )
        return _downstream(self.before, {rule.head for rule in reading})

    @cached_property
    def waiting_collections(self) -> Set[str]:
        """The collections that depend on a rule which waits until a part is complete."""
        complete = set(self._seals.values())
        return _downstream(
            self.before, {a.head for a, b in self._rule_pairs if _collections_read(b) & complete}
        )

    # ------------------------------------------------------------------ time and chance

    @cached_property
    def _agreed_time_rules(self) -> list[tuple[ir.Rule, ir.Rule]]:
        """The rules that read the first agreed time.  A log and a queue may each have one."""
        timed = [
            (old, new)
            for old, new in self._rule_pairs
            if mentions(old, ir.Now) and not mentions(new, ir.Now) and not mentions(old, ir.Random)
        ]
        clocks = [self._atoms(new)[-1].collection for _, new in timed]
        return [pair for pair, clock in zip(timed, clocks, strict=True) if clock == clocks[0]]

    @cached_property
    def agreed_time(self) -> str:
        """The collection that rules read in place of `now()`, or ""."""
        return next((self._atoms(new)[-1].collection for _, new in self._agreed_time_rules), "")

    @cached_property
    def nondeterministic_collections(self) -> Set[str]:
        """The collections that may get other rows in a second evaluation, as with `random()`."""
        agreed = {old.name for old, _ in self._agreed_time_rules}
        rules = self.before.rules
        heads = {rule.head for rule in rules if mentions(rule, ir.Random, ir.TickNumber)}
        if agreed:  # a tick has only one time
            heads |= {rule.head for rule in rules if is_volatile(rule) and rule.name not in agreed}
        timers = {
            name for name, collection in self.declared.items() if collection.kind == "periodic"
        }
        timed = {
            rule.head
            for rule in rules
            if is_volatile(rule) or _collections_read(rule) & (timers | self.redirected_collections)
        }
        heads |= self.seal_dependents & _downstream(self.before, timed)
        return _downstream(self.before, heads)

    # ------------------------------------------------------------------ the original's rules

    @cached_property
    def left_out(self) -> Set[str]:
        """The collections that cannot be compared tick by tick."""
        return self.seal_dependents | self.nondeterministic_collections

    @cached_property
    def lockstep_program(self) -> ir.Program:
        """The original program, without the rules that derive the collections in `left_out`.

        It has the durable tables of the real node.

        So a table that is durable only in the coordinated program survives a crash here, too.  The
        original allows that outcome, because its node might only have paused.
        """
        collections = (
            replace(collection, durable=True) if name in self.durable_tables else collection
            for name, collection in self.declared.items()
        )
        rules = (rule for rule in self.before.rules if rule.head not in self.left_out)
        return replace(self.before, collections=tuple(collections), rules=tuple(rules))

    @cached_property
    def hidden_collections(self) -> Set[str]:
        """The collections whose single rows no shadow sees: left out, sealed or merged ones."""
        merging = (
            name
            for name, collection in self.declared.items()
            if collection.kind == "channel"
            if has_lattice(collection) or has_lattice(self.declared_after[name])
        )
        return {*self.left_out, *(self.sealed_collections - self.stand_ins.keys()), *merging}

    def intent_of(self, table: str) -> str:
        """Return "copies" or "varies", or "" if the author has not said which a table is."""
        lines = (intent for intent in self.before.intents if intent.kind in ("copies", "varies"))
        return next((intent.kind for intent in lines if table in intent.collections), "")

    @cached_property
    def sealed_batch_program(self) -> ir.Program:
        """The original program, with only the rules that are needed to compute sealed results."""
        needed = _upstream(self.before, self.seal_dependents - self.nondeterministic_collections)
        return replace(
            self.before, rules=tuple(rule for rule in self.before.rules if rule.head in needed)
        )

    @cached_property
    def decoder_program(self) -> ir.Program:
        """A program with only the inserted rules that turn delivered commands into rows.

        The collections that these rules read from the rest of the program become inputs.
        """
        delivered = {log + DELIVER for log in self.logs}
        stand_ins = set(self.log_stand_ins.values())
        between = _downstream(self.after, delivered, "<=") - delivered
        rules = [rule for rule in self.after.rules if rule.head in between]
        needed = _upstream(replace(self.after, rules=tuple(rules)), stand_ins)
        rules = [rule for rule in rules if rule.head in needed]
        collections = tuple(
            collection
            if collection.name in between or collection.kind in ("roster", "const")
            else ir.Collection(collection.name, "input", collection.columns)
            for collection in self.after.collections
            if collection.name in needed | delivered or collection.kind == "roster"
        )
        kept = {collection.name for collection in collections if collection.kind == "const"}
        return replace(
            self.after,
            collections=collections,
            rules=tuple(rules),
            facts=tuple(facts for facts in self.after.facts if facts.collection in kept),
            guards=(),
            assumptions=(),
        )

    @cached_property
    def durable_tables(self) -> Set[str]:
        """The user's tables that are durable in one of the two programs."""
        return {name for name in self.tables if self.is_durable(name)}

    def is_durable(self, name: str) -> bool:
        return self.declared[name].durable or self.declared_after[name].durable

    @cached_property
    def tables(self) -> Sequence[str]:
        return [name for name, collection in self.declared.items() if collection.kind == "table"]

    @cached_property
    def event_outputs(self) -> Set[str]:
        """The outputs that have events in both programs.  An agreed time can make one a view."""
        both = ephemeral_collections(self.before) & ephemeral_collections(self.after)
        return {name for name in both if self.declared[name].kind == "output"}

    @cached_property
    def state_collections(self) -> Sequence[str]:
        """The tables and the live views."""
        outputs = (
            name for name, collection in self.declared.items() if collection.kind == "output"
        )
        return [*self.tables, *(name for name in outputs if name not in self.event_outputs)]

    @cached_property
    def reads_own_clock(self) -> bool:
        return not self.agreed_time and any(map(is_volatile, self.lockstep_program.rules))

    def sending_rules(self) -> Iterator[tuple[ir.Collection, ir.Rule]]:
        """Yield each rule that sends, with its channel."""
        return ((self.declared[rule.head], rule) for rule in self.before.rules if rule.op == "<~")

    def sources_of(self, name: str) -> set[str]:
        """Return the collections of this node on which a collection depends, itself included."""
        heads = _upstream(self.before, {name})
        return heads.union(
            *(_collections_read(rule) for rule in self.before.rules if rule.head in heads)
        )


def _collections_read(rule: ir.Rule) -> set[str]:
    return {atom.collection for atom in atoms_of(rule)}


def _downstream(program: ir.Program, heads: Set[str], op: str = "") -> set[str]:
    """Return `heads`, and all collections that the node derives from them, directly or not.

    With `op`, follow only the rules that have this operator.
    """
    channels = {
        collection.name for collection in program.collections if collection.kind == "channel"
    }
    readers: dict[str, set[str]] = defaultdict(set)
    for rule in program.rules:
        if op in ("", rule.op):
            for name in _collections_read(rule) - channels:
                readers[name].add(rule.head)
    return _closure(heads, readers)


def _upstream(program: ir.Program, heads: Set[str]) -> set[str]:
    """Return `heads`, and all collections that they depend on at this node, except channels."""
    channels = {
        collection.name for collection in program.collections if collection.kind == "channel"
    }
    reads: dict[str, set[str]] = defaultdict(set)
    for rule in program.rules:
        reads[rule.head] |= _collections_read(rule) - channels
    return _closure(heads, reads)


def _closure(names: Set[str], edges: Mapping[str, set[str]]) -> set[str]:
    found = set(names)
    work = list(names)
    while work:
        new = edges.get(work.pop(), set()) - found
        found |= new
        work += new
    return found
