"""Writes random small services, and finds by brute force which of their operations are free.

python -m tests.services.random_services 17            prints the service of a seed
python -m tests.services.random_services 17 escrow     the same with a counter that has escrow
python -m tests.services.random_services 17 groups     a partitioned service
python -m tests.services.random_services 17 columns    writes of some columns, and references
python -m tests.services.random_services 17 prefixes   keys of a text and an id
python -m tests.services.random_services 17 refusals   a guard, and writes with `or_refuse`
python -m tests.services.random_services 17 offline    the word on the class, or on some calls
"""

import builtins
import itertools
import linecache
import random
import re
import sys
import warnings
import zlib

from bloomish import compile
from bloomish.runtime.simulation.services.commutativity_tests import CallPairTester
from bloomish.runtime.simulation.services.reference_machine import Machine, MachineCall

HEAD = """\
from bloomish import *

k, v, j, n, t, x = variables("k v j n t x")


def work(key: str, k: int) -> int:
    return k


class Random(Service):
"""
KEYS = (0, 1)

# A table: its declaration, what a call may test, how it may write, and its rows as (j, n).
TABLES = {
    "a": (
        "table(k=int)",
        ["a(k)", "notin(a(k))", "a(v)", "a(_)", "notin(a(_))"],
        ["a(k) <+ @", "a(k) <+ @", "a(k) <- @", "a(v) <+ @", "a(j) <- @ & a(j)"],
        "a(j) & (n == 1)",
    ),
    "b": (
        "table(k=int)",
        ["b(k)", "notin(b(k))", "notin(b(v))"],
        ["b(k) <+ @", "b(k) <+ @", "b(k) <- @"],
        "b(j) & (n == 0)",
    ),
    "m": (
        "table(k=Key(int), v=int)",
        ["m(k, _)", "notin(m(k, _))", "m(k, v)", "notin(m(_, v))", "m(k, x) & (x < v)"],
        [
            "m(k, v) <+ @",
            "m(k, v) <+- @",
            "m(k, 1) <+- @",
            "m(k, v) <- @",
            "m(k, n) <- @ & m(k, n)",
            "m(k, 1 - n) <+- @ & m(k, n)",
        ],
        "m(j, n)",
    ),
    "c": (
        "counter(k=int)",
        ["c(k, _)", "notin(c(k, _))", "c(k, x) & (x > 0)", "c(k, x) & (x < v)"],
        [
            "c.add(k, 1) <+ @",
            "c.add(k, v) <+ @",
            "c.add(k, -1) <+ @",
            "c.add(v, 1) <+ @",
            "c(k, n) <- @ & c(k, n)",
        ],
        "c(j, n)",
    ),
    "h": (
        "table(k=Key(int), v=Max(int))",
        ["h(k, _)", "h(k, x) & (x >= 1)", "h(k, x) & (x < v)"],
        ["h(k, v) <+ @", "h(k, v) <+ @", "h(k, v) <+- @", "h(k, n) <- @ & h(k, n)"],
        "h(j, t) & (n == t + 0)",
    ),
    "p": (
        "table(id=Key(str), k=int, at=float)",
        ["p(_, k, _)", "notin(p(_, k, _))"],
        [
            "p(t, k, now()) <+ @ & $.id(t)",
            "p(t, v, now()) <+ @ & $.id(t)",
            "p(t, k, n) <- @ & p(t, k, n)",
        ],
        "p(_, j, _) & (n == 1)",
    ),
    "s": (
        "table(k=Key(int), v=SetUnion(int))",
        ["s(k, x) & x.contains(v)", "s(k, x) & (size(x) > 1)", "notin(s(k, _))"],
        ["s(k, {v}) <+ @", "s(k, {k, v}) <+ @", "s(k, {v}) <+- @", "s(k, n) <- @ & s(k, n)"],
        "s(j, t) & each(n, t)",
    ),
    "z": (
        "counter()",
        ["z(x) & (x > 1)", "notin(z(_))", "z(v)"],
        [
            "z.add(1) <+ @",
            "z.add(k - v) <+ @",
            "z.add(j) <+ @ & each(j, (k, v))",
            "z(n) <- @ & z(n)",
        ],
        "z(n) & (j == 0)",
    ),
    "r": (  # its rows are the paths of a graph
        "table(k=int, v=int)",
        ["rows_r(v, k)", "notin(rows_r(k, v))", "r(k, _)", "rows_r(x, x)"],
        ["r(k, v) <+ @", "r(k, v) <+ @", "r(k, v) <- @", "r(k, n) <- @ & r(k, n)"],
        "r(j, n); rows_r(j, n) <= rows_r(j, t) & r(t, n)",
    ),
    "d": (  # its rows cannot always be computed
        "table(k=Key(int), v=int)",
        ["rows_d(k, x) & (x > 1)", "notin(rows_d(k, _))", "d(k, v)"],
        ["d(k, v) <+- @", "d(k, v + 1) <+ @", "d(k, n) <- @ & d(k, n)"],
        "d(j, t) & (n == 2 // t)",
    ),
    "q": (  # its rows are the least of each group
        "table(k=int, v=int)",
        ["rows_q(k, v)", "notin(rows_q(_, v))", "rows_q(k, x) & (x < v)"],
        ["q(k, v) <+ @", "q(k, n) <- @ & rows_q(k, n)", "q(v, max_(n)) <+ @ & q(_, n)"],
        "least(j, n); least(j, min_(n)) <= q(j, n)",
    ),
}


def _keyed(parts):
    return [one for one in parts if not re.search(r"\b(rows_)?[abmchsdq]\([_jx]", one)]


KEYED = {
    name: (declaration, _keyed(tests), _keyed(writes), rows)
    for name, (declaration, tests, writes, rows) in TABLES.items()
    if name != "r"
}
"""What a partitioned service may use: the key of each row follows from the arguments."""
COLUMNS = {
    "u": (
        "table(k=Key(int), v=int, w=Default(int, 0))",
        ["u(k=k)", "notin(u(k=v))", "u(k, v, _)", "u(k=k, w=1)", "notin(u(w=v))"],
        [
            *["u(k).set(v=1) <+ @", "u(k).set(w=1) <+ @"] * 5,
            "u(k).set(v=v) <+ @",
            "u(k).set(w=v) <+ @",
            "u(v).set(w=0) <+ @",
            "u(k).set(v=1, w=0) <+ @",
            "u(k).set(w=n) <+ @ & u(k, n, _)",
            "u(j).set(v=1) <+ @ & each(j, (k, v))",
            "u(0).set(v=j) <+ @ & each(j, (k, v))",
            "u(k).set(w=max_(n)) <+ @ & u(v=n)",
            "u(k, v) <+ @",
            "u(k=k, v=v) <+- @",
            "u(k) <- @",
            "u(k, v, _) <- @",
        ],
        "u(j, t, x) & (n == t + x)",
    ),
    "a": TABLES["a"],
}
"""Writes that name only some columns.  An invariant over `rows_u` spans two columns."""
PREFIXED = {
    "p": (
        TABLES["p"][0],
        ["(k > 0)", "(k != v)", "(v == 0)", "notin(p(_, k, _))"],
        [
            f"p({key}, {value}, now()) <+ @ & $.id(t)"
            for key in (
                *['formatted("p{}", t)', '"p" + t'] * 4,
                'formatted("q{}", t)',
                'formatted("p{}", k)',
                'formatted("p{:.0}", t)',
            )
            for value in "kv"
        ],
        TABLES["p"][3],
    )
}
"""Keys with a prefix.  The last three are near misses: another prefix, no id, and a cut id."""
ROWS = {
    "u": [[None, *((k, v, w) for v in (0, 1) for w in (0, 1))] for k in KEYS],
    "a": [[None, (k,)] for k in KEYS],
    "b": [[None, (k,)] for k in KEYS],
    "m": [[None, (k, 0), (k, 1)] for k in KEYS],
    "c": [[None, *((k, n) for n in (-1, 0, 1, 2))] for k in KEYS],
    "h": [[None, (k, 0), (k, 1)] for k in KEYS],
    "p": [[None, (f"old {k}", k, 0.0)] for k in KEYS],
    "s": [[None, (k, {0}), (k, {1}), (k, {0, 1})] for k in KEYS],
    "z": [[None, *((n,) for n in (-1, 0, 1, 2))]],
    "r": [[None, (k, v)] for k in KEYS for v in KEYS],
    "d": [[None, (k, 0), (k, 1), (k, 2)] for k in KEYS],
    "q": [[None, (k, v)] for k in KEYS for v in KEYS],
    "w": [[None, *((k, n) for n in (0, 1, 2))] for k in KEYS],
}
"""For each key of a table, the rows that brute force tries."""


LOWERING = [
    "w.add(k, -v) <+ @",
    "w.add(k, -1) <+ @",
    "w.add(j, -1) <+ @ & each(j, (k, v))",
    "w.add(k, -2) <+ @; w.add(v, 1) <+ @",
    "w.add(k, -3) <+ @; w.add(k, 1) <+ @",
]


def source(seed, kind=""):
    """Return the text of a random service.  The top of this file lists the kinds."""
    if kind.startswith("refusals"):
        return _with_refusals(source(seed, kind.partition("-")[2] or ("columns", "")[seed % 2]))
    if kind == "offline":
        return _with_offline(source(seed), seed)
    chance = random.Random(f"service/{seed}")
    tables = {"groups": KEYED, "columns": COLUMNS, "prefixes": PREFIXED}.get(kind, TABLES)
    if kind == "columns":
        names = chance.choice((["u"], ["u"], ["a", "u"]))
        if seed % 3:  # most puts and drops order all other writes
            declaration, tests, writes, rows = tables["u"]
            tables = tables | {"u": (declaration, tests, [w for w in writes if ".set" in w], rows)}
    elif kind == "prefixes":
        names = ["p"]
    else:
        names = sorted(chance.sample(sorted(tables), chance.choice((1, 2, 2, 3))))
    lines = ["remember(hours=1 / 3600)"] * (seed % 2)
    if kind == "groups":
        names = sorted({*names, chance.choice("acm")})  # one table at least must be split
        lines.append(f'partition(by="k", groups={chance.choice((2, 2, 3))})')
    lines += [f"{name} = {tables[name][0]}" for name in names]
    lines += [f"change_feed({', '.join(names)})"] * (seed % 3 != 0)
    lines += ["u <= [(0, 0, 0), (1, 0, 0)]"] * ("u" in names)
    if names == ["a", "u"] and seed % 4 < 2:
        lines.append(f'of_u = reference(a, "k", to=u, cascade={seed % 4 == 0})')
        lines += ["erase = operation(k=int, late=True)", "u(k) <- erase(k) & (k > 0)"]
    lines += [f"rows_{name} = scratch(j=int, n=int)" for name in names]
    lines += ["least = scratch(j=Key(int), n=int)"] * ("q" in names)
    for name in names:
        lines += f"rows_{name}(j, n) <= {tables[name][3]}".split("; ")
    lines += _invariant(chance, names, kind) if chance.random() < 0.4 else []
    for name in ("f", "g", "e")[: chance.choice((2, 3))]:
        lines += ["", *_operation(chance, name, names, tables)]
    lines += ["", *_timer(chance, names)] if chance.random() < 0.2 else []
    lines += ["", *(_keyed_queries(names) if kind == "groups" else _queries(names))]
    lines += ["", *_escrow(chance, names)] if kind == "escrow" else []
    lines += ["", *_task(chance, names)] if seed % 4 == 3 else []
    lines += ["cells = query().returns(k=int, v=int, w=int)", "cells.answer <= u"] * ("u" in names)
    lines += ["stamps = query().returns(id=str, at=float)"] * ("p" in names)
    lines += ["stamps.answer(x, t) <= p(x, _, t)"] * ("p" in names)
    return HEAD + "".join(f"    {line}\n" if line else "\n" for line in lines)


def _with_offline(text, seed):
    """Write the word.  An operation that has it and is not free must wait for the log."""
    if seed % 3 == 0:
        return text.replace("(Service)", "(Service, offline=True)")
    text = re.sub(r"(\b[fe] = operation\(k=int, v=int)", r"\1, offline=True", text)
    return (
        text.replace("everything = query(", "everything = query(offline=True") if seed % 2 else text
    )


def _with_refusals(text):
    """Add a guard above all calls.  Add `or_refuse` to the writes whose key the call gives."""
    chance = random.Random(text)
    write = r"(?m)^(    [^q]\([kv](?:, \w+)*\)(?:\.set\(.*?\))?)(?<=\)) (<- |<\+ )(?=[fge]\(k, v\))"

    def asking(found):
        if found[2] == "<+ " and ".set" not in found[1]:
            return found[0]
        options = chance.choice(("", '"gone"', '"gone", status=404'))
        return f"{found[1]}.or_refuse({options}) {found[2]}"

    table = re.search(r"rows_\w", text)[0]
    unguarded = re.findall(r"(\w+) = (?:query\(\)|operation\(k=int, late)", text)
    guard = (
        "    guard = every_call()\n"
        f'    guard.refuse("closed", status=403) <= guard(k=k) & {table}(k, n) & (n > 1)\n'
    )
    text = re.sub(write, asking, text).replace("\n    f = operation", f"\n{guard}    f = operation")
    exempt = ", ".join([*unguarded, *["g"] * (chance.random() < 0.5)])
    return f"from bloomish import every_call\n{text}    guard.exempt({exempt})\n"


def _queries(names):
    lines = ["everything = query().returns(table=str, j=int, n=int)"]
    lines += [f'everything.answer("{name}", j, n) <= rows_{name}(j, n)' for name in names]
    lines += ['top = query(k=int).returns(j=int, n=int).first(1, by="-n")']
    lines += [f"top.answer(j, n) <= top(k) & rows_{names[0]}(j, n) & (j >= k)"]
    return lines


def _keyed_queries(names):
    lines = [
        "one = query(k=int).returns(n=int)",
        f"one.answer(n) <= one(k) & rows_{names[0]}(k, n)",
    ]
    lines += ["two = query(k=int, v=int).returns(table=str, j=int, n=int)"]
    for name, key in itertools.product(names, "kv"):
        lines += [f'two.answer("{name}", {key}, n) <= two(k, v) & rows_{name}({key}, n)']
    return lines


def _invariant(chance, names, kind):
    one, other = chance.choice(names), chance.choice(names)
    aggregate = chance.choice(("sum_(n)", "count()", "max_(n)"))
    choices = [
        [f"bad(j) <= rows_{one}(j, n) & (n < 0)"],
        [f"bad(j) <= rows_{one}(j, n) & (n > 1)"],
        [f"bad(j) <= rows_{one}(j, _) & notin(rows_{other}(j, _))"],
        [f"bad(j) <= rows_{one}(j, _) & rows_{other}(1 - j, _)"],
        [
            "total = scratch(n=int)",
            f"total({aggregate}) <= rows_{one}(_, n)",
            f"bad(n) <= total(n) & (n {chance.choice(('> 1', '< 0'))})",
        ],
    ]
    return ["bad = invariant(j=int)", *chance.choice(choices[:2] if kind == "groups" else choices)]


def _operation(chance, name, names, tables):
    def body(chance_of_test):
        tested = chance.random() < chance_of_test
        return call + (f" & {chance.choice(tables[chance.choice(names)][1])}" * tested)

    late = ", late=True" * (chance.random() < 0.3)
    answers = chance.random() < 0.3
    lines = [f"{name} = operation(k=int, v=int{late})" + ".returns(n=int)" * answers]
    call = f"{name}(k, v)"
    if chance.random() < 0.2:  # the rules read the call through a scratch, in one or two rows
        call = f"{name}_rows(k, v)"
        lines += [f"{name}_rows = scratch(k=int, v=int)", f"{call} <= {name}(k, v)"]
        lines.append(f"{call} <= {name}(v, k) & {chance.choice(tables[names[0]][1])}")
    for reason in ("no", "never")[: chance.choice((0, 0, 1, 1, 2))]:
        status = ", status=404" * (reason == "never")
        lines.append(f'{name}.refuse("{reason}"{status}) <= {body(1)}')
    for _ in range(chance.choice((1, 1, 2))):
        write = chance.choice(tables[chance.choice(names)][2])
        lines.append(write.replace("@", body(0.2)).replace("$", name))
    if answers:
        read = f"rows_{chance.choice(names)}"
        answer = ["(2 // v) <= @", "(k) <= @", f"(n) <= @ & {read}(k, n)"]
        answer.append(f"(count()) <= @ & {read}({'_' if tables is TABLES else 'v'}, _)")
        lines.append(f"{name}.answer" + chance.choice(answer).replace("@", body(0.2)))
    return lines


def _escrow(chance, names):
    lines = ["w = counter(k=int, escrow=True)", "below = invariant(k=int)"]
    lines += ["below(k) <= w(k, n) & (n < 0)", 'everything.answer("w", j, n) <= w(j, n)']
    lines += ["fill = operation(k=int)", "w.add(k, 40) <+ fill(k)"]
    for name in ("sell", "lose")[: chance.choice((1, 2))]:
        option = chance.choice(("", "", "", ", late=True", ", ordered=True"))
        _, tests, writes, _ = TABLES[chance.choice(names)]
        rules = chance.choice(LOWERING).split("; ")
        rules += [chance.choice(writes)] * (chance.random() < 0.4)
        rules += [f'$.refuse("no") <= @ & {chance.choice(tests)}'] * (chance.random() < 0.2)
        lines.append(f"{name} = operation(k=int, v=int{option})")
        lines += [rule.replace("@", f"{name}(k, v)").replace("$", name) for rule in rules]
    lines += [chance.choice(LOWERING[:3]).replace("@", "f(k, v)")] * (chance.random() < 0.3)
    return lines


def _timer(chance, names):
    name = chance.choice(names)
    if name == "p":
        due, drop = "p(_, k, t) & (t + 0.5 <= now())", "p(x, k, t) <- tidy(k) & p(x, k, t)"
    elif name not in "abmch":
        return []
    elif name in "ab":
        due, drop = f"{name}(k) & (k == 0)", f"{name}(k) <- tidy(k)"
    else:
        due, drop = f"{name}(k, n) & (n > 0)", f"{name}(k, n) <- tidy(k) & {name}(k, n)"
    return ["tidy = timer(k=int)", f"tidy.due(k) <= {due}", drop]


def _task(chance, names):
    name = chance.choice(names)
    if name not in "abmch":
        return []
    row = f"{name}(k)" if name in "ab" else f"{name}(k, n)"
    lines = ["job = task(work, k=int).limits(seconds=1, attempts=2, concurrency=1)"]
    lines += [f"job.due(k) <= {row}", f"{row} <- job(k, _) & {row}"]
    write = chance.choice(KEYED[name][2])
    return [*lines, write.replace("@", "job.failed(k, _) & (v == k)")]


def service(seed, kind=""):
    """Return the class of a random service."""
    names = {"__name__": f"random_service_{seed}"}
    exec(source(seed, kind), names)
    return names["Random"]


def loaded(text, name):
    """Return the class of this name that a text defines.  Its rules know their lines."""
    file = f"<{name} {zlib.crc32(text.encode())}>"
    linecache.cache[file] = (len(text), None, text.splitlines(True), file)
    names = {"__name__": "generated_service"}
    with warnings.catch_warnings(action="ignore", category=UserWarning):  # of totals over lists
        exec(builtins.compile(text, file, "exec"), names)
    compile(names[name])
    return names[name]


def machine_of(cls):
    compiled = compile(cls)
    return Machine(compiled.program, compiled.externals)


def refutations(machine, names, most_states=10_000):
    """Return a state and two calls for each of these operations that is not free."""
    pairs = CallPairTester(machine)
    found = {}
    for state in _legal_states(machine, most_states):
        for name in [name for name in names if name not in found]:
            for f in _calls(machine, name, "first", 1.0):
                others = (
                    g for one in machine.operations for g in _calls(machine, one, "second", 2.0)
                )
                for g in others:
                    if why := pairs.find_refutation(state, f, g):
                        found.setdefault(name, f"with {state}, {why}")
    return found


def _legal_states(machine, most):
    keys = [(name, rows) for name in machine.collections_of_kind("table") for rows in ROWS[name]]
    choices = list(itertools.product(*(rows for _, rows in keys)))
    for choice in random.Random(0).sample(choices, min(most, len(choices))):
        rows = {}
        for (name, _), row in zip(keys, choice, strict=True):
            rows.setdefault(name, []).extend([row] if row else [])
        if not machine.violated_invariants(state := machine.state(rows)):
            yield state


def _calls(machine, name, id, time):
    if machine.operations[name].kind == "query":
        return []
    values = itertools.product(KEYS, repeat=len(machine.schemas[name].types))
    return [MachineCall(name, args, id, time) for args in values]


if __name__ == "__main__":
    print(source(int(sys.argv[1]), *sys.argv[2:]))
