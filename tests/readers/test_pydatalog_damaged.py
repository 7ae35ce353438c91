"""Any text of Python's grammar gives a program or an error for users."""

import re
from contextlib import suppress
from random import Random

import pytest

from bloomish.ir.errors import BloomishError
from bloomish.readers.pydatalog import read
from tests.readers.pydatalog_cases import CASES

WORD = re.compile(r"'[^']*'|[\w.]+|[=!<>]=|\S")
PARTS = """
X _ a 0 -1 1e999 2**70 None True b'x' () [] (X,) ((X,Y),1) f[X] f[()] f[X][0] X[:] X[f[X]] p() p(X)
~p(X) (X==Y) (p(X)&p(Y)) *X len_(X) sum_(X,for_each=()) rank_(order_by=1) range_(X) format_(X) ...
running_sum_(X,group_by=(),order_by=X) query_1 needs_f print(X) pyDatalog.ask('') é ª if def 1j
""".split()
SIGNS = "== != <= < + - * ** % & , = in".split()


def damaged(random: Random) -> str:
    """Return a case in which a few words are replaced by others that fit Python's grammar."""
    _, program, query = random.choice(CASES)
    text = f"{program}\n{query}"
    for _ in range(random.randint(1, 3)):
        word = random.choice([one for one in WORD.finditer(text) if one[0] not in "()[]"][-30:])
        new = random.choice(SIGNS if word[0] in SIGNS else PARTS)
        text = f"{text[: word.start()]}{f' {new} ' * (word.start() > 0)}{text[word.end() :]}"
    return text.replace("\n ", "\n")


@pytest.mark.parametrize("texts", [600, pytest.param(20_000, marks=pytest.mark.campaign)])
def test_damaged_programs(texts: int) -> None:
    accepted = 0
    for seed in range(texts):
        with suppress(BloomishError):
            accepted += bool(read(damaged(Random(seed))))
    assert accepted > texts // 20
