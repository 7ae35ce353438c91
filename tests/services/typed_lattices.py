"""The parts of `typed_services.py` for the kind "lattices": one table of a composed lattice.

In a part, M is a value of that lattice which follows from the call.
"""

OWN_LATTICE = """\
class Span(Lattice):
    carrier = (int, int)
    bottom = (2**63 - 1, -(2**63))

    def merge(a, b):
        return min(a[0], b[0]), max(a[1], b[1])

    @morphism
    def is_wide(a) -> bool:
        return a[0] < 1


"""

# A lattice: how to make values of it, and conditions on its value `m`.
LATTICES = {
    "Pair(Max(int), SetUnion({value}))": (
        ["(size(vs), {V})", "(size(ks), {VALUE})"],
        ["(m.first() > 1)", "m.second().contains(V)"],
    ),
    "Lex(Max(int), SetUnion({value}))": (
        ["(size(vs), {V})", "(1, {V})"],
        ["(m.version() > 1)", "m.value().contains(V)"],
    ),
    "Antichain(SetUnion(int), {value})": (
        ["({size(vs)}, V)", "({size(vs), size(ks)}, V)"],
        ["(m.size() > 1)", "m.values().contains(V)"],
    ),
    "VectorClock": (
        ['{"a": size(vs)}', '{"a": 1, "b": size(ks)}'],
        ['m.dominates({"a": 1})', '(m.at("b") > 0)'],
    ),
    "LWWRegister({value})": (
        ['((size(vs) * 1.0, "a"), V)', '((1.0, "b"), V)'],
        ["(m.value() == V)", '(m.stamp() > (1.0, "a"))'],
    ),
    "MVRegister({value})": (
        ['({"a": size(vs)}, V)', '({"b": size(ks)}, V)'],
        ["(m.size() > 1)", '(m.clock().at("a") > 1)'],
    ),
    "GCounter": (['{"a": size(vs)}', '{"b": size(ks)}'], ["(m.value() > 2)"]),
    "PNCounter": (
        ['({"a": size(vs)}, {"a": 1})', '({"b": 1}, {"b": size(ks)})'],
        ["(m.value() < 0)", "(m.increments().size() > 1)"],
    ),
    "ORSet({value})": (
        ['({(V, ("a", size(vs)))}, {(V, ("a", 0))})', '({(V, ("b", 1))}, {(V, ("a", size(ks)))})'],
        ["m.contains(V)", "(m.size() > 1)"],
    ),
    "Span": (["(size(vs), size(vs))", "(0, size(ks))"], ["m.is_wide()"]),
}
WRITES = [
    "merged(K, M) <+ @",
    "merged(K, M) <+ @",
    "merged(K, M) <+- @",
    "merged(K) <- @",
    "merged(K, m) <+ @ & merged(j, m)",
    "merged(K, m | n) <+- @ & merged(k, m) & merged(j, n)",
]
TESTS = [
    "merged(K, m) & CONDITION",
    "merged(K, m) & not_(CONDITION)",
    "merged(K, m) & either((k == j) & (size(vs) > 0), CONDITION)",
]
ANSWERS = [
    "(K, m) <= @ & merged(K, m)",
    "(k, M) <= @",
    "(k, m | n) <= @ & merged(k, m) & merged(j, n)",
]


class Parts:
    """The lattice of one service."""

    def __init__(self, chance, seed):
        self.chance, self.type = chance, list(LATTICES)[seed % len(LATTICES)]
        self.table = f'table(k=Key({{key}}), m=Renamed({self.type}, "former"))'
        self.writes = [self.filled(one) for one in (WRITES[0], *chance.sample(WRITES, 2))]
        self.tests = [self.filled(one) for one in TESTS]
        self.answers = (f"k={{key}}, m={self.type}", [self.filled(one) for one in ANSWERS])
        self.violation = self.filled("broken(k) <= merged(k, m) & CONDITION").replace("V", "VALUE")

    def filled(self, text):
        values, conditions = map(self.chance.choice, LATTICES[self.type])
        return text.replace("M", values).replace("CONDITION", conditions)
