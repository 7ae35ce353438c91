"""The senders' half of a log: rows for a log's role become commands of its log.

Clients send `write(replica, name, value) <~ put(name, value) & replicas(replica)`.  Two clients
write to one register, and each replica receives the two rows in an order of its own.  So a client
submits a command to the log instead, and the log delivers all commands in one order.

- A rule that sends to every replica submits one command for all.
- Any other rule may send to only some replicas.  Its rows are collected by destination, and the
  command names the nodes that it is for.
- Rows from outside the cluster come by an input, a timer, or a channel on which no role sends.  The
  node that they reach submits them.
- A node that tells the other replicas of a row needs no second command: see `forwarded_rows.py`.
- If each node has a queue of its own, the senders stay as they are.  The node submits what arrives.

The inserted rules are those of `templates/log.py`.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace

from bloomish import ir
from bloomish.analysis.coordination.editing.program_editing import (
    embed_module,
    replace_rules,
    role_of,
    row_label,
    with_function,
)
from bloomish.analysis.coordination.editing.template_instantiation import (
    insert_rules,
    instantiate_template,
    template_columns,
    unused_variables,
)
from bloomish.analysis.coordination.order.forwarded_rows import (
    ForwardingRule,
    keeps_its_key,
    match_forwarding_rule,
    may_fail_alone,
    may_overtake,
)
from bloomish.analysis.coordination.order.log_kinds import LogImplementation
from bloomish.analysis.coordination.templates import log as templates
from bloomish.checks.ephemeral_collections import is_ephemeral
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import variables_of
from bloomish.notation.cluster import CompiledCluster
from bloomish.notation.program import Program

SHARD_OF = "bloomish.programs.sharding:shard_of"
FOR_SOME = "@"
"""Ends the label of a command that is for only some nodes.  The command's last item lists them."""


@dataclass(frozen=True, slots=True)
class LogEntrySource:
    """A collection whose rows go through the log, with its name in the analyser's graph."""

    node: str
    collection: ir.Collection
    from_outside: bool
    """Whether the rows come from outside the cluster, because no role sends them."""
    key: tuple[int, ...] = ()
    """The columns whose values say which of several logs a row belongs to."""
    is_spread: bool = False
    """Whether one row may go to several nodes that are not copies of each other."""

    @property
    def command_labels(self) -> Mapping[str, ir.Expr]:
        """The labels of this entry's commands, which replace "entry" and "entry@" in templates."""
        label = row_label(self.collection)
        return {"entry": ir.Const(label), "entry@": ir.Const(label + FOR_SOME)}

    def delivered_collection(self, path: str) -> str:
        """Return the name of the collection that holds this entry's rows as a log delivers them."""
        return delivered_collection_name(path, self.collection.name)


def delivered_collection_name(path: str, name: str) -> str:
    """Return the name of the collection that holds the delivered rows of an entry."""
    return f"{path}.ordered_{name.replace('.', '_')}"


@dataclass(slots=True)
class RewrittenSenders:
    """The deployment after its senders were changed, and what the log has to deliver now."""

    deployed: CompiledCluster
    keeper: str
    """The module with which the log's role keeps the log."""
    stamped: bool = False
    """Whether each command ends with its sender's clock and a seed: see
    `agreed_time_and_random.py`."""
    submitters: list[str] = field(default_factory=list)
    """The roles that submit commands.  The log's role itself needs no outbox, because its log's
    module has one."""
    forms: dict[str, set[str]] = field(default_factory=dict)
    """Maps each entry to the forms of its commands: "" if a command is for all replicas, and
    `FOR_SOME` if it names its receivers."""
    forwarded: list[tuple[LogEntrySource, LogEntrySource, ForwardingRule]] = field(
        default_factory=list
    )
    """Triples `(entry, trigger, rule)`.  `rule` used to send the rows of `entry`.  The replicas now
    derive these rows from the commands of the entry `trigger`."""


def send_to_logs(
    deployed: CompiledCluster,
    ordered: str,
    paths: Sequence[str],
    entries: Sequence[LogEntrySource],
    log: LogImplementation,
    origin: str,
    stamped: bool,
) -> RewrittenSenders:
    """Turn all rules that send to these entries of the role `ordered` into submissions.

    `paths` say where the log is embedded, or each of several logs that share the work.
    """
    sending = RewrittenSenders(deployed, f"{log.module}:{log.keeper}", stamped)
    roles = [
        _SubmitterRewriter(sending, role.name, ordered, tuple(paths), log, origin)
        for role in deployed.deployment.roles
    ]
    unicast_entries = [
        entry
        for entry in entries
        if entry.collection.kind == "input"
        or (entry.collection.kind == "channel" and not entry.from_outside)
        and not any(role.sends_to_all(entry) for role in roles)
    ]
    for role in roles:
        role.submit(entries, unicast_entries)
    return sending


def restrict_to_shard(rule: ir.Rule, key: Sequence[ir.Expr], number: int, shards: int) -> ir.Rule:
    """Restrict a rule to the keys that belong to one of several logs."""
    if shards == 1:
        return rule
    log = ir.Call("shard_of", (ir.TupleExpr(tuple(key)), ir.Const(shards)))
    test = ir.Condition(ir.Binary("==", log, ir.Const(number)))
    return replace(rule, body=(*rule.body, test))


def broadcast_roster_atom(program: ir.Program, rule: ir.Rule, role: str) -> ir.Atom | None:
    """Return the roster literal through which a rule sends to every node of a role, if it does.

    The address must be a variable of that literal and of nothing else.
    """
    to = rule.args[0]
    if not isinstance(to, ir.Var) or any(isinstance(arg, ir.Aggregate) for arg in rule.args):
        return None
    declared = {collection.name: collection for collection in program.collections}
    rosters = [
        part
        for part in rule.body
        if is_positive(part)
        and declared[part.collection].kind == "roster"
        and declared[part.collection].role == role
        and part.args == (to,)
    ]
    rest = [part for part in rule.body if part not in rosters]
    alone = not any(to.name in variables_of(part) for part in (*rule.args[1:], *rest))
    positive = any(is_positive(part) for part in rest)
    return rosters[0] if len(rosters) == 1 and alone and positive else None


def send_as_view_rule(program: ir.Program, rule: ir.Rule, role: str) -> tuple[ir.Rule, bool]:
    """Return a sending rule as the rule of a view, and whether it sends to every node of a role.

    If it does, the view has no address.  The caller gives the rule its new head.  All rules that
    send on one channel to only some nodes must share that view: two of them may send one row to two
    copies, and that row must be one command for both.
    """
    roster = broadcast_roster_atom(program, rule, role)
    if roster is None:
        return replace(rule, op="<="), False
    body = tuple(part for part in rule.body if part is not roster)
    return replace(rule, op="<=", args=rule.args[1:], body=body), True


class _SubmitterRewriter:
    """Rewrites one role that submits commands.

    The role sends to the log's role, or gets rows from outside the cluster.
    """

    def __init__(
        self,
        sending: RewrittenSenders,
        name: str,
        ordered: str,
        paths: tuple[str, ...],
        log: LogImplementation,
        origin: str,
    ) -> None:
        self.sending = sending
        self.name = name
        self.ordered = ordered
        self.paths = paths
        self.log = log
        self.origin = origin
        self.program = role_of(sending.deployed, name).program
        self.collections: list[ir.Collection] = []
        self.rules: list[ir.Rule] = []
        self.changed: dict[str, list[ir.Rule]] = {}
        self.unicast_entries: Sequence[LogEntrySource] = ()
        self._for_some: dict[tuple[str, str], str] = {}
        """For an entry and a box: the stem of the view that has its rows for some replicas."""

    def sends_to_all(self, entry: LogEntrySource) -> bool:
        """Return whether some rule of this role sends an entry's rows to every replica."""
        return any(
            broadcast_roster_atom(self.program, rule, self.ordered) is not None
            for rule in self._sending_rules(entry)
        )

    def submit(
        self, entries: Sequence[LogEntrySource], unicast_entries: Sequence[LogEntrySource]
    ) -> None:
        """Submit this role's rows of the entries.

        Rows of the entries in `unicast_entries` go to single replicas.
        """
        self.unicast_entries = unicast_entries
        replaced = []
        for entry in entries:
            if entry.collection.kind == "channel" and not entry.from_outside and self.log.outbox:
                for rule in self._sending_rules(entry):
                    self._replace_send_by_submit(entry, rule)
                    replaced.append(entry.collection)
            elif self.name == self.ordered:
                self._submit_external_rows(entry)
        sending = self.sending
        sending.deployed = replace_rules(sending.deployed, self.name, self.changed)
        if not self.rules:
            return
        if self.name != self.ordered:
            outbox = self.log.submitter_module(replaced, False)
            roles = {"replica": self.ordered}
            for path in self.paths:
                sending.deployed = embed_module(
                    sending.deployed, self.name, path, outbox, roles, self.origin
                )
        elif self.log.outbox:
            sending.keeper = self.log.submitter_module(replaced, True)
        if len(self.paths) > 1:
            sending.deployed = with_function(sending.deployed, self.name, SHARD_OF)
        sending.deployed = insert_rules(
            sending.deployed, self.name, self.collections, self.rules, self.origin
        )
        sending.submitters.append(self.name)

    def _submit_external_rows(self, entry: LogEntrySource) -> None:
        """Submit the rows that come from outside the cluster.

        A row of an input becomes a command for this node only.  Any other row becomes a command for
        all nodes.

        When a timer fires at one node, all replicas act on it.  If each used its own timer, they
        would act at different positions of the log.  If each node has a queue of its own, all rows
        are treated alike.
        """
        alone = entry.collection.kind == "input" and bool(self.log.outbox)
        template = templates.ArrivedForOne if alone else templates.Arrived
        self._add_template_per_log(template, entry, "submit", {"entry": entry.collection.name})

    def _sending_rules(self, entry: LogEntrySource) -> Iterable[ir.Rule]:
        """Return the rules of this role that send rows of an entry."""
        wire = entry.collection.wire
        own = {
            collection.name
            for collection in self.program.collections
            if collection.kind == "channel" and collection.wire == wire
        }
        return (rule for rule in self.program.rules if rule.op == "<~" and rule.head in own)

    def _replace_send_by_submit(self, entry: LogEntrySource, rule: ir.Rule) -> None:
        """Submit a rule's rows to the log.  Keep the rule only if another role reads them too."""
        self.changed[rule.name] = [rule] if self._is_read_by_other_role(entry) else []
        if self._is_forwarded(entry, rule):
            return
        box = "submit" if is_ephemeral(self.program, rule) else "keep"
        flat = entry.collection.name.replace(".", "_")
        if before := sum(
            other.head.startswith(f"{self.paths[0]}.sent_{flat}") for other in self.rules
        ):
            flat = f"{flat}_{before + 1}"
        moved, is_for_all = send_as_view_rule(self.program, rule, self.ordered)
        if not is_for_all:
            flat = self._for_some.setdefault((entry.node, box), flat)
        names = {"sent": f"{self.paths[0]}.sent_{flat}", "sent_to": f"{self.paths[0]}.nodes_{flat}"}
        self.rules.append(replace(moved, head=names["sent"]))
        template = templates.Submitted if is_for_all else templates.SubmittedForSome
        self._add_template_per_log(template, entry, box, names)

    def _add_template_per_log(
        self, template: type[Program], entry: LogEntrySource, box: str, names: Mapping[str, str]
    ) -> None:
        """Add a template's rules once for each log.

        `box` names the log's collection for commands.
        """
        for_some = template in (templates.ArrivedForOne, templates.SubmittedForSome)
        form = FOR_SOME if for_some else ""
        self.sending.forms.setdefault(entry.collection.name, set()).add(form)
        columns = template_columns(entry.collection)
        for number, path in enumerate(self.paths):
            submit = f"{path}.{box}"
            program = instantiate_template(
                template, path, {**names, "submit": submit}, columns, entry.command_labels
            )
            self.collections += program.collections
            for rule in program.rules:
                if rule.head == submit:
                    (command,) = rule.args
                    assert isinstance(command, ir.TupleExpr)
                    first = len(columns["to"]) - 1  # the label stands where the address was
                    key = [command.items[place - first] for place in entry.key]
                    rule = restrict_to_shard(rule, key, number, len(self.paths))
                    if self.sending.stamped:
                        rule = self._with_stamped_command(rule, command, path, box)
                self.rules.append(rule)

    def _with_stamped_command(
        self, rule: ir.Rule, command: ir.TupleExpr, path: str, box: str
    ) -> ir.Rule:
        """Return a rule that submits its command with a stamp."""
        if box == "submit":
            return replace(rule, args=(ir.TupleExpr((*command.items, ir.Now(), ir.Random())),))
        once = instantiate_template(templates.StampedOnce, path, {})
        self.collections += once.collections
        self.rules += (*once.rules, replace(rule, head=f"{path}.standing"))
        stamp = tuple(next(unused_variables(rule, stem)) for stem in ("time", "seed"))
        body = (*rule.body, ir.Atom(f"{path}.stamps", (command, *stamp)))
        return replace(rule, args=(ir.TupleExpr((*command.items, *stamp)),), body=body)

    def _is_forwarded(self, entry: LogEntrySource, rule: ir.Rule) -> bool:
        """Return whether the commands of another entry already bring the rows of this rule."""
        triggers = {
            shard_entry.collection.name: shard_entry
            for shard_entry in self.unicast_entries
            if self.name == self.ordered
        }
        forward = match_forwarding_rule(self.program, rule, self.ordered, triggers)
        if forward is None:
            return False
        trigger = triggers[forward.trigger.collection]
        if not keeps_its_key(forward, trigger.key, entry.key) or may_overtake(self.program, rule):
            return False
        # Derived from one command, the equal rows of two forwarding nodes would count only once.
        if trigger.is_spread and entry.collection.durable:
            return False
        if may_fail_alone(self.program, trigger.collection.name, entry.collection.name):
            return False
        self.sending.forwarded.append((entry, trigger, forward))
        return True

    def _is_read_by_other_role(self, entry: LogEntrySource) -> bool:
        """Return whether another role reads the channel too, so that its rows are still sent."""
        for role in self.sending.deployed.deployment.roles:
            if role.name == self.ordered:
                continue
            names = {
                collection.name
                for collection in role.program.collections
                if collection.wire == entry.collection.wire
            }
            if any(
                isinstance(part, ir.Atom) and part.collection in names
                for rule in role.program.rules
                for part in rule.body
            ):
                return True
        return False
