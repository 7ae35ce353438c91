"""Makes docs/reference/inference.md from the docstrings of the inference rules.

    python -m tests.inference_page

A test holds the page to this, and the examples in the docstrings to their modes.
"""

from __future__ import annotations

import inspect
import re
from collections.abc import Callable, Iterator
from pathlib import Path

from bloomish.analysis.modes import MEANING
from bloomish.analysis.rules import REFINEMENTS, TRANSFER

PAGE = Path(__file__).parent.parent / "docs" / "reference" / "inference.md"
InferenceRule = Callable[..., None]
RULE_NAME = re.compile(r"`([tr]\d+_\w+)`")

SHOP = """\
from bloomish import *
from bloomish import _

item, n, to, x = variables("item n to x")


class Shop(Program):
    order = channel(to=Address, item=str, n=int)     # Event: messages
    cancel = channel(to=Address, item=str, n=int)    # Event
    orders = table(item=str, n=int)                  # Grow: all orders that have arrived
    cancels = table(item=str, n=int)                 # Grow
    most = table(item=Key(str), n=Max(int))          # Grow: the largest order of each item
    pending = scratch(item=str, n=int)               # Flux: orders that are not cancelled
    price = const(item=str, n=int)                   # Const
    shops = roster("shop")                           # Const
    timer = periodic(1.0)

    view = scratch(item=str, n=int)                  # the examples fill these
    late = scratch(item=str, at=float)
    kept = table(item=str, n=int)
    stock = table(item=Key(str), n=int)
    sent = channel(to=Address, item=str, n=int)
    best = channel(to=Key(Address), item=Key(str), n=Max(int))

    price <= [("apple", 1), ("pear", 2)]
    orders(item, n) <= order(_, item, n)
    cancels(item, n) <= cancel(_, item, n)
    most(item, n) <= order(_, item, n)
    pending(item, n) <= orders(item, n) & notin(cancels(item, n))
"""

HEAD = """\
# Inference rules

<!-- made by `python -m tests.inference_page` from the docstrings in analysis/rules/ -->

`bloomish check` says which collections of a program need coordination ([verdicts](verdicts.md)).
A green verdict comes from a [proof](../explanation/proofs.md), never from the rules on this page.
These rules explain the other verdicts: they find the points of order, their paths and their fixes.
`bloomish check TARGET --explain` prints the inference rules that it applied to each rule of your
program, under the names used here: `T8`, `R4`.

## Modes

Messages may arrive in any order, more than once, and alone or together in one tick. One such course
of events is a *schedule*. A *mode* says what a collection has in common over all schedules of the
same messages.

| mode | the collection |
|---|---|
{modes}

For lattice values, "only grows" means that the value only rises, and "rows are missing" that it may
be too low.

The mode of a collection follows in three steps.

1. **Start.** Constants, rosters and the facts of a program are `Const`. Inputs and channels are
   `Event`.
2. **Rules.** Each rule of the program gives its rows a mode. The *transfer rules* below derive it:
   first from the body (what is joined, negated and aggregated), then from the head (whether the
   result is only shown, or stored, sent or deleted). Before that, a few *refinements* say what is
   no point of order, such as a threshold. For all else, a proof withdraws the point of order
   ([T15](#t15-proved)).
3. **Union.** A collection that several rules fill gets the best mode that all of them satisfy.
   `Const` is the best and `Nondet` the worst. `Event` or `Part` together with `Flux` is `Nondet`.

Rules that depend on each other are judged again until no mode changes.

## From modes to verdicts

A mode only proposes a word, which `check` then tries to prove.

| mode | proposed word |
|---|---|
| `Const`, `Grow`, `Event` | `monotone` |
| `Part` | `snapshot` |
| `Flux` | `eventual` |
| `Seq` | `ordered` |
| `Det` | `local` |
| `Nondet` | `needs coordination`, or `protocol` if the program declares what guards the order |

The rule of the program that first turned a good mode into `Nondet` is the *point of order*, which
`check` prints. `--format json` also names the inference rule that found it.

## What the inference leaves out

It judges schedules, not crashes: a row that is sent only once is lost if its sender dies too early.
A program that gets `Nondet` may still have a proof, and is then green. A program that gets another
mode may have none. Its points of order are then the rules at which the proof fails.

## The program in the examples

The examples add rules to this program. The comment behind a rule is the mode that the rule gets.

```python
{shop}```
"""


def page() -> str:
    """Return the whole page."""
    modes = "\n".join(f"| `{mode.word}` | {meaning} |" for mode, meaning in MEANING.items())
    return (
        HEAD.format(modes=modes, shop=SHOP)
        + "\n## Transfer rules\n"
        + "".join(entry(rule) for rule in in_order(TRANSFER, "t"))
        + "\n## Refinements\n"
        + "".join(entry(rule) for rule in in_order((*REFINEMENTS, *TRANSFER), "r"))
    )


def in_order(rules: tuple[InferenceRule, ...], letter: str) -> list[InferenceRule]:
    """Return the rules whose names start with a letter, by their number."""
    chosen = [rule for rule in rules if rule.__name__.startswith(letter)]
    return sorted(chosen, key=lambda rule: int(label(rule)[1:]))


def label(rule: InferenceRule) -> str:
    """Return the name of a rule in reports, such as `T8`."""
    return rule.__name__.partition("_")[0].upper()


def entry(rule: InferenceRule) -> str:
    """Return the entry of one rule: its docstring, with the example as code."""
    _, _, title = rule.__name__.partition("_")
    text = inspect.getdoc(rule) or ""
    code = re.sub(
        r"(?:^    .*\n?)+",
        lambda block: f"```py\n{inspect.cleandoc(block[0])}\n```\n",
        text,
        flags=re.MULTILINE,
    )
    return f"\n### {label(rule)}: {title.replace('_', ' ')}\n\n{RULE_NAME.sub(link, code)}\n"


def link(name: re.Match[str]) -> str:
    """Return a link to the entry of a rule instead of the name of its function."""
    number, _, title = name[1].partition("_")
    return f"[{number.upper()}](#{number}-{title.replace('_', '-')})"


def examples(rule: InferenceRule) -> Iterator[str]:
    """Yield the lines of a rule's example."""
    for line in (inspect.getdoc(rule) or "").splitlines():
        if line.startswith("    "):
            yield line[4:]


def main() -> None:
    PAGE.write_text(page())


if __name__ == "__main__":
    main()
