"""Random rules for one role: a chain of stages, each of which reads the one before.

Every stage has the columns `k` and `v`.  `$in` is the atom before it, `$other` any earlier one,
`$drop` a second kind of event, and `$own` a table of rows that only this node has.
"""

from string import Template

KEYED, PLAIN = "k=Key(int), v=int", "k=int, v=int"
KEEPING = (
    f"$t = table({PLAIN}); $t(k, v) $add $in",
    f"$t = table({PLAIN}); $t(k, v) $add $in & notin($t(k, _))",
    f"$t = table({KEYED}); $t(k, v) $add $in",
    f"$t = table({KEYED}); $t(k, min_(v)) <+ $in & notin($t(k, _))",
    f"$t = table({KEYED}); $t(k, $pick) <+- $in",
    f"$t = table({KEYED}); $t(0, max_(v)) <+- $in",
    f"$t = table({PLAIN}); $t(k, v) $add $in; $t(k, v) <- $t(k, v) & $drop",
    "$t = table($columns); $t(k, v) <+ $in; $t(k, v) <- $t(k, v)",
    "$t = table($columns); $t(k, v) <= $in; $t(k, v) <+ $in; $t(k, v) <- $t(k, v)",
    f"$t = table({KEYED}); $t <= [(0, 0), (1, 0)]; $t(k, sum_(v + n)) <+- $in & $t(k, n)",
    f"$t = table({KEYED}); $t(k, argmin(v, by=random())) <+ $in & notin($t(k, _))",
)
PASSING = (
    "$t = scratch($columns); $t(k, v) <+ $in",
    "$t = scratch($columns); $t(k, v) <= $in",
    f"$t = scratch({PLAIN}); $t(k, v) <= $in & notin($other)",
    f"$t = scratch({PLAIN}); $t(k, v) <= $in & $other",
    f"$t = scratch({KEYED}); $t(k, count(v)) <= $in",
    f"$t = scratch({PLAIN}); $t(k, v) <= $in & $local",
    f"$t = scratch(at=Address, {PLAIN}); $t(here, k, v) <= $in;"
    f"${{t}}b = scratch({PLAIN}); ${{t}}b(k, v) <= $t($at, k, v)",
)
FILLINGS = {
    "add": ("<=", "<+"),
    "pick": ("v", "max_(v)"),
    "columns": (KEYED, PLAIN),
    "local": ("notin($own(k, _))", "$own(k, _)", '(here != "server-1")', "(v > 0)"),
    "at": ("_", "_", "here", '"server-0"'),
}


def filled(text, rng, **names):
    """Return a text with a random filling in each slot."""
    names |= {slot: rng.choice(fillings) for slot, fillings in FILLINGS.items()}
    while "$" in text:
        text = Template(text).substitute(names)
    return text


def chain(rng, first, drop, own, prefix=""):
    """Return the lines of one to three stages, and of the collections that show them.

    `first` and `drop` are atoms, and `own` is the name of a table.
    """
    lines, names, atom = [], [], first
    kinds = [rng.choice((KEEPING, PASSING)) for _ in range(rng.randrange(3))]
    for number, kind in enumerate((*kinds, KEEPING)):
        name, other = f"{prefix}t{number}", rng.choice([f"{x}(k, _)" for x in names] or [drop])
        stage = rng.choice(kind)
        lines += filled(stage, rng, t=name, other=other, drop=drop, own=own, **{"in": atom}).split(
            ";"
        )
        names.append(name + "b" * ("{t}b" in stage))
        atom = f"{names[-1]}(k, v)"
    lines += [f"shown = output({PLAIN})", f"shown(k, v) <= {atom}"]
    lines += [f"every = table({PLAIN})", f"every(k, v) <= {first}"]
    return [line.strip() for line in lines]
