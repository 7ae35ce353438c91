"""Adds the rules with which a node controls how a waiting rule closes its windows.

`window_remedy.py` fills the inputs of these rules.  Under the path of each waiting rule:

    hold           in this tick, no window closes
    list           fills `pending` with the windows that would close
    stop           a bound at which the closing pauses for a tick, on its way to the watermark

For each rule that computes the results, or a view on the way to them:

    list_N         fills `groups_N` with the groups that the rule may have in the closing windows
    try_N          computes only these groups, into `trial_N`
    skip_N         leaves a group out, until its window has closed

A *group* of a rule with an aggregate is an aggregate group.  A group of any other rule is the
matches that agree in the variables of its head.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from bloomish import ir
from bloomish.analysis.streams.closing_window_filters import COPY, original_views
from bloomish.analysis.streams.wait_insertion import BOOL, WILD, YES, make_atom, make_comparison
from bloomish.checks.rule_types import RuleChecker
from bloomish.ir.inserted_waits import MODULES, is_inserted, outermost_path
from bloomish.ir.variable_binding import generated_variables, is_positive, possible_assignments
from bloomish.ir.walk import atoms_of, group_by_columns, mentions, variables_of
from bloomish.runtime.evaluate.error_tolerant_rules import LENIENT
from bloomish.runtime.node.recovery.rule_builder import RuleBuilder
from bloomish.runtime.node.replica.log_discovery import log_prefixes

ANY = ir.Plain("Any")
BOUND = ir.Var("-bound")


@dataclass(frozen=True)
class GroupedRule:
    """A rule that computes the closing windows, and whose groups can be skipped."""

    rule: ir.Rule
    number: int
    collection: str
    """The user's name for the head."""
    group: tuple[ir.Expr, ...]
    """The values that name a group.  The first is a constant, because a row needs a column."""

    def name(self, word: str) -> str:
        """Return the name of one of the added collections."""
        return f"{outermost_path(self.rule.head)}.-{word}_{self.number}"


@dataclass(frozen=True)
class WindowedRuleControl:
    """The inserted collections and rules of one rule that waits for a watermark."""

    path: str
    head: ir.Collection
    """The collection that the user's rule derives."""
    rules: tuple[GroupedRule, ...]

    def name(self, word: str) -> str:
        """Return the name of one of the added collections."""
        return f"{self.path}.-{word}"

    @property
    def result(self) -> str:
        """The view with the results of the closing windows."""
        return f"{self.path}.result"


def find_waiting_rules(program: ir.Program) -> list[WindowedRuleControl]:
    """Return the rules that wait for a watermark.

    All nodes close an iteration round together, and the replicas of a log must tick alike.  So
    such programs have none.
    """
    sources = {module.source for module in program.modules}
    paths = [module.path for module in program.modules if module.source == f"{MODULES}:Spans"]
    if not paths or sources & {f"{MODULES}:Rounds", f"{MODULES}:Resting"} or log_prefixes(program):
        return []
    declared = {collection.name: collection for collection in program.collections}
    heads = {
        outermost_path(read.collection): rule.head
        for rule in program.rules
        if not is_inserted(program, rule.head)
        for read in atoms_of(rule)
        if read.collection.endswith((".result", ".kept"))
    }
    views = original_views(program)
    waiting = []
    for path in filter(heads.__contains__, paths):
        own = (f"{path}.result", f"{path}.{COPY}")
        rules = (
            GroupedRule(rule, number, views.get(rule.head, heads[path]), _group_of(rule))
            for number, rule in enumerate(program.rules)
            if rule.head.startswith(own)
        )
        waiting.append(WindowedRuleControl(path, declared[heads[path]], tuple(rules)))
    return waiting


def _group_of(rule: ir.Rule) -> tuple[ir.Expr, ...]:
    if mentions(rule, ir.Aggregate):
        return (YES, *(rule.args[place] for place in group_by_columns(rule.args)))  # type: ignore[arg-type]
    generated = _generated_variables(rule)
    names = _with_their_inputs(rule, {name for arg in rule.args for name in variables_of(arg)})
    return (YES, *map(ir.Var, sorted(names & generated)))


def _generated_variables(rule: ir.Rule) -> set[str]:
    return {name for literal in rule.body for name in generated_variables(literal)}


def _with_their_inputs(rule: ir.Rule, names: set[str]) -> set[str]:
    """Return some variables, and those from which equalities or `each` compute them."""
    while True:
        needed = {name for literal in _computing(rule, names) for name in variables_of(literal)}
        if needed <= names:
            return names
        names = names | needed


def _computing(rule: ir.Rule, names: set[str]) -> Iterator[ir.Literal]:
    """Yield the literals other than atoms that give these variables their values."""
    computed = names - _generated_variables(rule)
    for literal in rule.body:
        if isinstance(literal, ir.Each) and generated_variables(literal) & names:
            yield literal
        elif (
            isinstance(literal, ir.Condition)
            and computed & dict(possible_assignments(literal.test)).keys()
        ):
            yield literal


def add_window_rules(program: ir.Program, waiting: Sequence[WindowedRuleControl]) -> ir.Program:
    """Return a program with these rules.  Its views must be suspendable already."""
    if not waiting:
        return program
    builder = _WindowRuleBuilder(program)
    for waiting_rule in waiting:
        builder.add_stops(waiting_rule)
        builder.add_pending_windows(waiting_rule)
        for grouped in waiting_rule.rules:
            builder.add_skipping(waiting_rule, grouped)
    return builder.program()


class _WindowRuleBuilder(RuleBuilder):
    def __init__(self, program: ir.Program) -> None:
        super().__init__(program)
        self._checker = RuleChecker(program)

    def add_stops(self, waiting: WindowedRuleControl) -> None:
        """Let the bound rise only up to the next stop, and not at all while it is held."""
        hold, stop, stops, reached, bounds, goal = map(
            waiting.name, ("hold", "stop", "stops", "reached", "bounds", "goal")
        )
        self._declare(hold, "input", BOOL)
        self._declare(stop, "input", ANY)
        self._declare(stops, "table", ANY)
        for name in (reached, bounds, goal):
            self._declare(name, "scratch", ANY)
        old = ir.Var("-old")
        passed = make_atom(f"{waiting.path}.passed", WILD, old)
        self._add(stops, [BOUND], make_atom(stop, BOUND))
        self._add(
            reached, [BOUND], make_atom(stops, BOUND), passed, make_comparison(BOUND, "<=", old)
        )
        self._add(stops, [BOUND], make_atom(reached, BOUND), op="<-")
        self._add(bounds, [BOUND], make_atom(stops, BOUND), make_atom(reached, BOUND, negated=True))
        greatest = self._only_rule(f"{waiting.path}.greatest")
        self._add(bounds, greatest.args, *greatest.body)
        self._add(goal, [ir.Aggregate("min", BOUND)], make_atom(bounds, BOUND))
        body = make_atom(goal, BOUND), make_atom(hold, WILD, negated=True)
        self.rules[greatest.name] = replace(greatest, args=(BOUND,), body=body)

    def add_pending_windows(self, waiting: WindowedRuleControl) -> None:
        """List the windows below the goal, by a copy of each rule that finds closing ones."""
        listing, pending = map(waiting.name, ("list", "pending"))
        self._declare(listing, "input", BOOL)
        self._declare(pending, "scratch", ANY)
        for rule in self._program.rules:
            span, *others = rule.body or (None,)
            if not (isinstance(span, ir.Atom) and span.collection == f"{waiting.path}.span"):
                continue
            is_first, _, new = span.args
            body = [literal for literal in others if variables_of(is_first) - variables_of(literal)]
            for literal in body:
                match literal:
                    case ir.Condition(ir.Binary("<", window, bound)) if variables_of(
                        bound
                    ) == variables_of(new):
                        start = make_atom(listing, WILD), make_atom(waiting.name("goal"), new)
                        self._add(pending, [window], *start, *body, prefix=LENIENT)

    def add_skipping(self, waiting: WindowedRuleControl, grouped: GroupedRule) -> None:
        """Let the groups of a rule be listed, tried alone, and skipped."""
        listing, groups, try_, trial, skip, skipped = map(
            grouped.name, ("list", "groups", "try", "trial", "skip", "skipped")
        )
        rule = self.rules[grouped.rule.name]
        group = grouped.group
        variables = self._checker.infer_variable_types(grouped.rule)
        types = [self._checker.type_of(value, variables) for value in group]
        self._declare(listing, "input", BOOL)
        if any(isinstance(type_, ir.Lattice) for type_ in types):  # such rows would merge
            self._declare(groups, "scratch", BOOL)
            return
        self._declare(groups, "scratch", *types)
        self._declare(try_, "input", *types)
        self._declare(skip, "input", *types)
        self._declare(skipped, "table", *types)
        self._add(groups, group, make_atom(listing, WILD), *_group_binders(grouped), prefix=LENIENT)

        self.collections.append(replace(self._declared[rule.head], name=trial))
        body = make_atom(try_, *group), *grouped.rule.body
        self.rules[trial] = replace(grouped.rule, name=trial, head=trial, body=body)

        row = [ir.Var(f"-cell_{place}") for place in range(len(group))]
        closing = self._only_rule(f"{waiting.path}.passed")
        self._add(skipped, row, make_atom(skip, *row))
        self._add(skipped, row, make_atom(skipped, *row), *closing.body, op="<-")
        is_wanted = make_atom(skipped, *group, negated=True)
        self.rules[rule.name] = replace(rule, body=(is_wanted, *rule.body))


def _group_binders(grouped: GroupedRule) -> list[ir.Literal]:
    """Return few literals that give all groups of a rule, and perhaps more.

    They leave out each join that they can, because the join may be what is too large.
    """
    rule = grouped.rule
    names = _with_their_inputs(
        rule, {name for cell in grouped.group for name in variables_of(cell)}
    )
    needed = {*map(ir.Var, names)}
    binders = [*_computing(rule, names)]
    missing = set(names)
    for literal in filter(is_positive, rule.body):
        if generated_variables(literal) & missing:
            missing -= generated_variables(literal)
            args = tuple(arg if arg in needed else WILD for arg in literal.args)
            binders.append(replace(literal, args=args))
    return binders
