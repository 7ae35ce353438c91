"""Reads the statements of a text in the order in which pyDatalog executes them."""

import ast
from dataclasses import dataclass, field
from difflib import get_close_matches

from bloomish import ir
from bloomish.ir.variable_binding import is_positive
from bloomish.ir.walk import variables_of, walk_expressions
from bloomish.readers.pydatalog.aggregates import aggregate_name, aggregate_rules
from bloomish.readers.pydatalog.literals import BodyTranslator, is_function, is_query, is_variable
from bloomish.readers.pydatalog.parsing import ParsedText
from bloomish.readers.source_positions import pydatalog_refusal as refusal

_SETUP = ("create_terms", "create_atoms", "create_symbols", "variables")
"""Calls that only declare names."""


@dataclass
class StatementReader:
    """The rules of a text, and the facts that hold after its last statement."""

    text: ParsedText
    rules: list[ir.Rule] = field(default_factory=list)
    facts: dict[object, ir.Facts] = field(default_factory=dict)
    """The facts, keyed so that a fact replaces an equal row, or a function's row with the same
    key."""
    constants: dict[str, ir.Const] = field(default_factory=dict)
    queries: int = 0
    late: list[tuple[str, int, ast.stmt]] = field(default_factory=list)
    """Statements that change a relation after queries: the relation, the number of earlier queries,
    and the statement."""
    defined: set[str] = field(default_factory=set)
    """The relations that pyDatalog knows: those that occur in a fact, in a head, or in a body
    without negation."""

    def read_statement(self, node: ast.stmt) -> None:
        """Read one statement."""
        queries = self.queries
        rules = len(self.rules)
        body = BodyTranslator(node, self.text, self.constants)
        match node:
            case ast.Import(names=[ast.alias(name="pyDatalog")]) | ast.Pass():
                return
            case ast.ImportFrom(module="pyDatalog") | ast.Expr(ast.Constant(str())):
                return
            case ast.Expr(ast.Call(func=function)) | ast.Assign(value=ast.Call(func=function)) if (
                getattr(function, "attr", getattr(function, "id", "")) in _SETUP
            ):
                return
            case ast.Expr(ast.Call(func=ast.Attribute(attr="clear"))):
                self.rules = []
                self.facts = {}
                self.queries = 0
                self.late = []
                self.defined = set()
                return
            case ast.Assign(targets=[ast.Name(id=name)], value=value):
                self.constants[name] = self._require_constant(body.translate_term(value), node)
            case ast.Assign(targets=[ast.Subscript() as function], value=value):
                self._add_assertion(
                    body.function_atom(function, body.translate_term(value)), node, body
                )
            case ast.Delete(targets=[ast.Subscript() as function]):
                self._retract_replaced_fact(body.function_atom(function, ir.Const(None)), node)
            case ast.Expr(ast.UnaryOp(op=ast.UAdd(), operand=fact)):
                self._add_assertion(self._head_atom(fact, body), node, body)
            case ast.Expr(ast.UnaryOp(op=ast.USub(), operand=fact)):
                self._retract_replaced_fact(self._head_atom(fact, body), node)
            case ast.Expr(
                ast.Compare(ast.Call() | ast.Compare() as head, [ast.LtE()], [condition])
            ):
                self._read_clause(head, condition, body)
            case ast.Expr(ast.Call(func=ast.Name(id="print" | "ask"), args=[query])):
                if not isinstance(query, ast.Constant):  # a heading
                    self.read_statement(ast.copy_location(ast.Expr(query), node))
                return
            case ast.Expr(
                ast.Call(func=ast.Attribute(attr="ask"), args=[ast.Constant(str(asked))])
            ):
                text = ParsedText(asked.strip(), "query")
                for statement in text.statements:
                    self._add_query(statement, BodyTranslator(statement, text, self.constants))
            case _:
                self._add_query(node, body)
        if queries == self.queries:
            self.late += [(rule.head, queries, node) for rule in self.rules[rules:]]

    def check_statement_order(self) -> None:
        """Reject statements that change the answer of a query above them."""
        reads: dict[str, set[str]] = {}
        for rule in self.rules:
            atoms = (part for part in rule.body if isinstance(part, ir.Atom))
            reads.setdefault(rule.head, set()).update(atom.collection for atom in atoms)
        first: dict[str, int] = {}  # by relation: the number of the first query that reads it
        for number, query in enumerate(filter(is_query, reads), 1):
            pending = [query]
            while pending:
                if (name := pending.pop()) not in first:
                    first[name] = number
                    pending += reads.get(name, ())
        for changed, queries, node in self.late:
            if first.get(changed, queries + 1) <= queries:
                what = "this line follows a query, but the query would already use it"
                raise refusal(self.text.node_span(node), what, "move the queries to the end")

    def check_names_are_defined(self) -> None:
        """Reject a negation or a query of something that nothing defines, as pyDatalog does."""
        known = self.defined | {rule.head for rule in self.rules}
        for rule in self.rules:
            for atom in rule.body:
                if not isinstance(atom, ir.Atom):
                    continue
                if atom.collection not in known:
                    alike = get_close_matches(atom.collection, sorted(self.defined), 1)
                    fix = "state a fact of it, which you may remove again: `+p(1)`, then `-p(1)`"
                    what = f"no fact or clause defines `{atom.collection}`"
                    raise refusal(atom.span, what, f"did you mean `{alike[0]}`?" if alike else fix)

    def _head_atom(self, node: ast.expr, body: BodyTranslator) -> ir.Atom:
        atom = body.as_atom(node)
        if atom is None:
            raise self.text.unsupported_syntax_error(node)
        return atom

    def _require_constant(self, value: ir.Expr, node: ast.stmt) -> ir.Const:
        if not isinstance(value, ir.Const):
            raise refusal(self.text.node_span(node), "a fact can only contain constants")
        return value

    def _retract_replaced_fact(self, atom: ir.Atom, node: ast.stmt) -> tuple[object, ...]:
        """Remove the fact that a new one would replace, and return the new row."""
        row = tuple(self._require_constant(arg, node).value for arg in atom.args)
        self.facts.pop(_fact_key(atom.collection, row), None)
        self.late.append((atom.collection, self.queries, node))
        return row

    def _add_assertion(self, atom: ir.Atom, node: ast.stmt, body: BodyTranslator) -> None:
        """Add `+p(1)` and `f['a'] = 1` as facts, and `f[X] = X + 1` as a rule."""
        self._record_defined_names(atom, body)
        if variables_of(atom):
            self._add_rule(atom, body)
            return
        row = self._retract_replaced_fact(atom, node)
        fact = ir.Facts(atom.collection, (row,), span=self.text.node_span(node))
        self.facts[_fact_key(atom.collection, row)] = fact

    def _record_defined_names(self, head: ir.Atom, body: BodyTranslator) -> None:
        self.defined |= {
            head.collection,
            *(literal.collection for literal in body.literals if is_positive(literal)),
        }

    def _add_rule(self, atom: ir.Atom, body: BodyTranslator) -> None:
        """Add a rule.

        Refuse a negation of unbound variables, which means something else in pyDatalog.
        """
        keys = atom.args[:-1] if is_function(atom.collection) else ()
        known = frozenset().union(*map(variables_of, keys))
        for literal in body.literals:
            if isinstance(literal, ir.Atom) and literal.negated:
                for name in sorted(variables_of(literal) - known):
                    what = f"`{name}` has no value yet, so this negation would test for any value"
                    fix = f"move the literal that gives `{name}` a value to the left"
                    raise refusal(literal.span, what, fix)
            known |= variables_of(literal)
        rule = ir.Rule("", atom.collection, atom.args, "<=", tuple(body.literals), span=atom.span)
        self.rules += [rule, *body.helpers]

    def _read_clause(self, head: ast.expr, condition: ast.expr, body: BodyTranslator) -> None:
        match head:
            case ast.Compare(left=ast.Subscript() as function, comparators=[ast.Call() as value]):
                if aggregate_name(value):
                    atom = body.function_atom(function, ir.Wild())
                    body.read(condition)
                    self._record_defined_names(atom, body)
                    self.rules += [*aggregate_rules(atom, value, body), *body.helpers]
                    return
        atom = self._head_atom(head, body)
        body.read(condition)
        self._record_defined_names(atom, body)
        self._add_rule(atom, body)

    def _add_query(self, node: ast.stmt, body: BodyTranslator) -> None:
        """Add a rule for a query.  The rule's columns are the variables that the query binds."""
        if not isinstance(node, ast.Expr):
            raise body.text.unsupported_syntax_error(node)
        body.read(node.value)
        told = (literal for literal in body.literals if not getattr(literal, "negated", False))
        names = (
            part.name
            for literal in told
            for part in walk_expressions(literal)
            if isinstance(part, ir.Var)
        )
        row = tuple(ir.Var(name) for name in dict.fromkeys(names) if is_variable(name))
        self.queries += 1
        head = f"query_{self.queries}/?/{len(row)}"
        self._add_rule(
            ir.Atom(head, row or (ir.Const(True),), span=body.text.node_span(node)), body
        )


def _fact_key(collection: str, row: tuple[object, ...]) -> object:
    return collection, row[:-1] if is_function(collection) else row
