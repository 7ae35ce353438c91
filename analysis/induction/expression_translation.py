"""The expressions of rules as terms.

The translation need not say when an expression fails, because a tick that fails changes nothing.
"""

from collections.abc import Mapping, Sequence
from copy import copy

from bloomish import ir
from bloomish.analysis.induction.cardinalities import SymbolicCardinalities
from bloomish.analysis.induction.function_contracts import ContractedFunctions
from bloomish.analysis.induction.function_inlining import function_as_expression
from bloomish.analysis.induction.quantifiers import existential_formula, universal_formula
from bloomish.analysis.induction.sort_inference import Shape, Untranslatable
from bloomish.analysis.induction.value_translation import (
    Constant,
    MapLiteral,
    SetLiteral,
    SymbolicSet,
    UntranslatedValue,
    Value,
    ValueOperations,
    encode_constant,
    flatten_terms,
    nest_terms,
    untranslatable_error,
)
from bloomish.analysis.logic.smt_formulas import (
    Term,
    and_,
    apply_symbol,
    compare,
    implies,
    not_,
    numeral,
    or_,
)
from bloomish.checks.rule_types import RuleChecker
from bloomish.ir.text import expr_text, type_text
from bloomish.lattices.builtin_lattice_types import has_any
from bloomish.notation.elaborate import Compiled

Bindings = Mapping[str, Value]
COMPARING_METHODS = {"gt": ">", "gt_eq": ">=", "lt": "<", "lt_eq": "<="}
UNCONVERTED = ("int", "str", "Address", "bool", "Any")
"""The types to which no value of another type is converted."""
EXACT = 2**50
"""Each proof assumes that the ints which are divided with `/` are below this bound."""


class ExpressionTranslator:
    """Translates the expressions of one rule.  `here` is None in the rules of claims."""

    def __init__(
        self,
        values: ValueOperations,
        sizes: SymbolicCardinalities,
        calls: ContractedFunctions,
        source: Compiled,
        rule: ir.Rule,
        here: Term | None,
    ) -> None:
        self._values = values
        self._sizes = sizes
        self._calls = calls
        self.returned: list[Term] = []
        """One formula for each translated call of a function with a contract.  The formula says
        that the call raised no error.  Calls that a condition may skip are left out."""
        self._source = source
        self._rule = rule
        self._here = here
        self._is_python = False
        """Whether the expressions are the body of a function."""
        self._divisors: dict[Term, int] = {}
        """Maps each term `x / c` to its divisor `c`.  Sums that contain such a term are not
        listed."""

    def lazy_translator(self) -> ExpressionTranslator:
        """Return a translator for expressions that the evaluator may never compute."""
        other = copy(self)
        other.returned = []
        return other

    def translate_condition(self, expr: ir.Expr, bound: Bindings) -> Term:
        """Return a condition as a formula."""
        value = self.translate_value(expr, bound)
        if not (isinstance(value, Term) and value.sort == "Bool"):
            raise untranslatable_error(value)
        return value

    def translate_value(self, expr: ir.Expr, bound: Bindings) -> Value:
        """Return the value of an expression; raise Untranslatable."""
        match expr:
            case ir.Var(name):
                if isinstance(value := bound[name], UntranslatedValue):
                    raise untranslatable_error(value)
                return value
            case ir.Const(written):
                return encode_constant(written)
            case ir.Here() if self._here is not None:
                return self._here
            case ir.TupleExpr(items):
                return [self.translate_value(item, bound) for item in items]
            case ir.SetExpr(items):
                return SetLiteral([self.translate_value(item, bound) for item in items])
            case ir.MapExpr(pairs):
                return MapLiteral(
                    [
                        (
                            self.translate_value(key_expr, bound),
                            self.translate_value(value_expr, bound),
                        )
                        for key_expr, value_expr in pairs
                    ]
                )
            case ir.Field(of, place, type_):
                container = self._values.unpack_record(self.translate_value(of, bound))
                if self._values.is_any(container) and place >= 0 and not self._is_python:
                    assert isinstance(container, Term)
                    return self._read_as_type(
                        self._values.opaque.tuple_item(container, place), type_
                    )
                if isinstance(container, list) and 0 <= place < len(container):
                    return self._read_as_type(container[place], type_)
            case ir.Unary("not", operand):
                return not_(self.translate_condition(operand, bound))
            case ir.Unary(_, operand):
                return self._translate_binary(
                    "-", Constant(0), self.translate_value(operand, bound)
                )
            case ir.Binary("and" | "or" as op, left, right):
                connect = and_ if op == "and" else or_
                return connect(
                    self.translate_condition(left, bound),
                    self.lazy_translator().translate_condition(right, bound),
                )
            case ir.Binary(op, left, right):
                return self._translate_binary(
                    op, self.translate_value(left, bound), self.translate_value(right, bound)
                )
            case ir.When(test, then, otherwise):
                sides = (
                    self.lazy_translator().translate_value(then, bound),
                    self.lazy_translator().translate_value(otherwise, bound),
                )
                return self._values.if_then_else(self.translate_condition(test, bound), *sides)
            case ir.Size(str(roster)):
                collections = self._source.program.collections
                return self._sizes.role_size(
                    next(collection.role for collection in collections if collection.name == roster)
                )
            case ir.Size(of) if not isinstance(of, str):
                return self._translate_size(self.translate_value(of, bound))
            case ir.Method(_, receiver, args):
                arguments = [self.translate_value(arg, bound) for arg in args]
                return self._translate_method(
                    expr, self.translate_value(receiver, bound), arguments
                )
            case ir.Call(name, args):
                return self._translate_call(
                    name, [self.translate_value(arg, bound) for arg in args]
                )
        raise Untranslatable(f"`{expr_text(expr)}`")

    def _read_as_type(self, value: Value, type_: ir.Type) -> Value:
        """Return a value that is read as `type_`.

        Raise Untranslatable if the conversion may change the value, such as 1 to 1.0.
        """
        values = self._values
        if values.type_of(value) == type_:
            return value
        if isinstance(value, Term) and values.is_any(value) and type_ != ir.Plain("Any"):
            if isinstance(type_, ir.TupleOf):
                value = [
                    values.opaque.tuple_item(value, place) for place in range(len(type_.items))
                ]
            elif isinstance(type_, ir.Plain) and type_.name in UNCONVERTED:
                return values.opaque.cast_from_any(value, values.sorts.sort_inside_any(type_.name))
        if isinstance(type_, ir.TupleOf) and isinstance(value := values.unpack_record(value), list):
            if len(value) == len(type_.items):
                return [self._read_as_type(*pair) for pair in zip(value, type_.items, strict=True)]
        elif isinstance(type_, ir.Plain):
            if type_.name in UNCONVERTED or self._values.kind(value) == type_text(type_):
                return value
        raise Untranslatable(f"a conversion to {type_text(type_)}")

    def _translate_call(self, name: str, arguments: Sequence[Value]) -> Value:
        declared = next(
            function for function in self._source.program.functions if function.name == name
        )
        python = self._source.externals.functions[name]
        if (call := self._calls.translate_call(python, arguments)) is not None:
            self.returned.append(call.returned)
            return call.result
        parameters, body = function_as_expression(declared, python)
        inside = copy(self)
        inside._is_python = True
        result = inside.translate_value(body, dict(zip(parameters, arguments, strict=True)))
        return self._read_as_type(result, declared.result)

    def _translate_binary(self, op: str, left: Value, right: Value) -> Value:
        values = self._values
        if op == "|":
            return self._set_operation(
                "union", values.as_symbolic_set(left), values.as_symbolic_set(right)
            )
        if op not in ("==", "!=", "<", "<=", ">", ">="):
            return self._translate_arithmetic(op, left, right)
        quotients = sum(
            isinstance(operand, Term) and operand.sort == "Real" for operand in (left, right)
        )
        if quotients == 1:  # rounding could change how two quotients compare
            symbol = {"==": "=", "!=": "distinct"}.get(op, op)
            return compare(
                symbol, values.as_arithmetic_term(left), values.as_arithmetic_term(right)
            )
        is_loose = self._has_loose_equality(left) or self._has_loose_equality(right)
        if is_loose and op not in ("==", "!="):
            raise Untranslatable("the order of Any")
        if op in ("<", "<="):
            return values.less_than_formula(left, right, op == "<=")
        if op in (">", ">="):
            return values.less_than_formula(right, left, op == ">=")
        if is_loose and (self._is_python or all(map(self._may_be_number, (left, right)))):
            # 1 == 1.0 holds, but they are different values.
            raise Untranslatable("`==` on values of type Any")
        return (
            values.identity_formula(left, right)
            if op == "=="
            else not_(values.identity_formula(left, right))
        )

    def _may_be_number(self, value: Value) -> bool:
        value = self._values.unpack_record(value)
        return not isinstance(value, list) and self._values.kind(value) not in ("str", "bool")

    def _has_loose_equality(self, value: Value) -> bool:
        """Return whether `==` may hold between this value and a different one, as in `1 == 1.0`.

        Rules compare the items of tuples as values, but Python compares them with `==`.
        """
        if isinstance(value, list):
            return self._is_python and any(map(self._has_loose_equality, value))
        if (type_ := self._values.type_of(value)) is not None:
            return self._is_python and has_any(type_)
        return isinstance(value, Term) and "Any" in self._values.kind(value)

    def _may_round(self, quotient: Term, other: Value) -> bool:
        """Return whether rounding may change how the sum of a quotient and an int compares.

        Take `x / c + k`, with `x` and `k * c` below 2**50.  The result is either an int, and then
        exact, or at least `1 / c` away from each int.  Its two rounding errors together are less
        than half of that distance.
        """
        if quotient not in self._divisors or not isinstance(other, Constant):
            return True
        return bool(abs(other.value) * self._divisors[quotient] >= EXACT)

    def _translate_arithmetic(self, op: str, left: Value, right: Value) -> Value:
        """Translate `left op right` if it is linear arithmetic on ints.

        A small constant may also be added to a quotient.  Raise Untranslatable for anything else.
        """
        first, second = (
            self._values.as_arithmetic_term(left),
            self._values.as_arithmetic_term(right),
        )
        quotients = [term for term in (first, second) if term.sort == "Real"]
        if op in ("+", "-") and len(quotients) == 1:
            if self._may_round(quotients[0], right if first.sort == "Real" else left):
                raise Untranslatable(f"`{op}` on a quotient of `/`, which may round")
            return apply_symbol(op, _to_real(first), _to_real(second), sort="Real")
        if not quotients:
            if op in ("+", "-") or op == "*" and Constant in (type(left), type(right)):
                return apply_symbol(op, first, second, sort="Int")
            if isinstance(right, Constant) and right.value > 0:
                if op == "/":
                    quotient = apply_symbol("/", _to_real(first), numeral(right.value), sort="Real")
                    self._divisors[quotient] = right.value
                    return quotient
                if op in ("//", "%"):
                    return apply_symbol("div" if op == "//" else "mod", first, second, sort="Int")
        raise Untranslatable(f"`{op}` on these operands")

    def _translate_size(self, of: Value) -> Value:
        if isinstance(of, Term) and self._values.is_any(of):
            return self._values.opaque.size(of)
        if isinstance(of := self._values.as_symbolic_set(of), SymbolicSet) and of.size is not None:
            return of.size()
        raise Untranslatable("the size of a value that is no column of type SetUnion")

    def _translate_method(
        self, expr: ir.Method, receiver: Value, arguments: Sequence[Value]
    ) -> Value:
        checker = RuleChecker(self._source.program)
        type_ = checker.type_of(expr.receiver, checker.infer_variable_types(self._rule))
        # Python's sets treat 1 and 1.0 as equal.
        if has_any(type_) and expr.name not in ("value", "version"):
            raise Untranslatable(f"the method `{expr.name}` on values of type Any")
        receiver, *arguments = map(self._values.as_symbolic_set, (receiver, *arguments))
        match type_.name if isinstance(type_, ir.Lattice) else "", expr.name, arguments:
            case "Max" | "Min" | "Bool", "value" | "when_true", []:
                return receiver
            case "Max" | "Min", name, [limit] if name in COMPARING_METHODS:
                return self._translate_binary(COMPARING_METHODS[name], receiver, limit)
            case "Max" | "Min", "plus" | "minus" as name, [amount]:
                return self._translate_binary("+" if name == "plus" else "-", receiver, amount)
            case "Lex", "version" | "value" as name, [] if isinstance(receiver, list):
                return receiver[name == "value"]
            case "SetUnion", "size", []:
                return self._translate_size(receiver)
            case "SetUnion", "contains", [element]:
                return self._values.contains(receiver, element)
            case "SetUnion", "add", [element]:
                return self._set_operation("union", receiver, SetLiteral([element]))
            case "SetUnion", "union" | "intersect" | "difference" as name, [other]:
                return self._set_operation(name, receiver, other)
            case "SetUnion", "is_empty", []:
                element = self._values.fresh_value(_element_shape(receiver))
                return not_(
                    existential_formula(
                        flatten_terms(element), self._values.contains(receiver, element)
                    )
                )
            case "SetUnion", "contains_all", [other]:
                element = self._values.fresh_value(_element_shape(receiver, other))
                inside, outside = (
                    self._values.contains(operand, element) for operand in (other, receiver)
                )
                return universal_formula(flatten_terms(element), implies(inside, outside))
        raise Untranslatable(f"the method `{expr.name}`")

    def _set_operation(self, how: str, left: Value, right: Value) -> SymbolicSet:
        """Return the union, the intersection or the difference of two sets."""
        shape = _element_shape(left, right)

        def has(terms: Sequence[Term]) -> Term:
            element = nest_terms(shape, iter(terms))
            first, second = (self._values.contains(operand, element) for operand in (left, right))
            if how == "union":
                return or_(first, second)
            return and_(first, second if how == "intersect" else not_(second))

        # `has` runs lazily. Call it once, so that Untranslatable is raised here and not later.
        has(flatten_terms(self._values.fresh_value(shape)))
        return SymbolicSet(shape, has)


def _element_shape(*sets: Value) -> Shape:
    for set_value in sets:
        if isinstance(set_value, SymbolicSet):
            return set_value.shape
    raise untranslatable_error(*sets)


def _to_real(term: Term) -> Term:
    return term if term.sort == "Real" else apply_symbol("to_real", term, sort="Real")
