"""The digest of a function depends on what it does, and on nothing else."""

import os
import subprocess
import sys

import pytest

from bloomish.earlier_releases.token_digests import OUR_FUNCTIONS, matches_legacy_digest
from bloomish.programs.log.rounds import batched
from bloomish.runtime.node.replica.code_digests import code_digest, known_digests
from bloomish.targets.module_loading import run_file

SOURCE = """
WRITES = frozenset({"put", "cas", "delete", "append"})
NESTED = (1, frozenset({"a", "b"}))
WIDTH = 8

def padded(text):
    return f"{text!r:>{WIDTH}} {{é}} " f'{text=}'

def kind(command: str) -> str:
    inner = [padded(one) for one in command if one in NESTED]
    return f"write {inner}" if command in WRITES else padded("other")
"""
DIGEST = "ast:550789ce7ef1"
TOKEN_DIGESTS = ("a4fbed8c4f47", "3ba299eaf405", "e1a54f2647e8")
"""What release 0.1.0 has made of it with Python 3.11, under three hash seeds."""


def loaded(tmp_path, source=SOURCE):
    path = tmp_path / f"digested_{len(list(tmp_path.iterdir()))}.py"
    path.write_text(source)
    module = run_file(path)
    return getattr(module, "kind", None) or module.sort


@pytest.mark.parametrize("seed", ["1", "2"])
def test_a_digest_is_the_same_under_each_hash_seed_and_python(tmp_path, seed):
    (tmp_path / "kinds.py").write_text(SOURCE)
    code = f"import kinds, {code_digest.__module__} as m; print(m.code_digest(kinds.kind))"
    environment = {**os.environ, "PYTHONHASHSEED": seed}
    printed = subprocess.check_output([sys.executable, "-c", code], cwd=tmp_path, env=environment)
    assert printed.decode().strip() == DIGEST


@pytest.mark.parametrize(
    ("old", "new", "same"),
    [
        ('"other"', "('other')", True),
        ("def kind(command: str)", "def sort(\n    command: 'str',\n)", True),
        ('"put", "cas"', '"cas", "put"', True),
        ('"put", "cas"', '"get", "cas"', False),
        ('"a", "b"', '"a", "c"', False),
        ("WIDTH = 8", "WIDTH = 8.0", False),
        ("!r", "!s", False),
        ("write {", "Write {", False),
    ],
)
def test_only_a_change_of_meaning_changes_a_digest(tmp_path, old, new, same):
    assert (code_digest(loaded(tmp_path, SOURCE.replace(old, new))) == DIGEST) == same


DIGEST_OF_0_9_0 = "ast:52c589f800b6"
PROJECT = {
    "main": """
import re, rates
from rates import *
from rates import fee as extra
WORD = re.compile("[a-z]+")
BASE = 2
TABLE = {"a": BASE}
TABLE["b"] = 3
TABLE.update(c=4)
PAIR = (1, [5])
CACHE = {}
UNUSED = {"a": 6}
word = object()

def kind(text):
    CACHE[text] = [TABLE[word] for word in WORD.findall(text)]
    return CACHE[text], PAIR, extra(), rates.vat(), rates.LIMITS, STARRED
""",
    "rates": """
LIMITS = [7]
STARRED = {8}
HALF = 0.5
def fee(): return 9
def vat(): return HALF
def other(): return 10
""",
}


@pytest.mark.parametrize(
    ("old", "new", "same"),
    [
        *(
            (text, f"{text}1", False)
            for text in ("z]+", "BASE = 2", "= 3", "c=4", "[5", "[7", "{8")
        ),
        *((text, f"{text}1", False) for text in ("return 9", "0.5")),
        *((text, f"{text}1", True) for text in ('"a": 6', "return 10")),
        ("word = object()", "word = [11]", True),
        ("[7]", "[\n    7,  # a comment\n]", True),
    ],
)
def test_a_digest_covers_the_globals_and_modules_that_a_function_uses(tmp_path, old, new, same):
    def digests(old="", new=""):
        (folder := tmp_path / str(len([*tmp_path.iterdir()]))).mkdir()
        (folder / "rates.py").write_text(PROJECT["rates"].replace(old, new))
        sys.modules.pop("rates", None)
        function = loaded(folder, PROJECT["main"].replace(old, new))
        found = [*known_digests(function)]
        function("a")
        assert [*known_digests(function)] == found, "a cache has changed the digest"
        return found

    before, after = digests(), digests(old, new)
    assert (before[0] == after[0]) == same
    assert before[1] == after[1] == DIGEST_OF_0_9_0


@pytest.mark.parametrize("stored", TOKEN_DIGESTS)
def test_a_digest_of_the_first_release_is_recognised(tmp_path, stored):
    assert matches_legacy_digest(loaded(tmp_path), stored)
    assert not matches_legacy_digest(loaded(tmp_path, SOURCE.replace("write {", "Write {")), stored)
    assert not matches_legacy_digest(loaded(tmp_path, SOURCE.replace('"put"', '"get"')), stored)


def test_a_set_with_too_many_orders_does_not_lock_a_store(tmp_path, caplog):
    large = SOURCE.replace('"append"}', '"append", *"abcdefgh"}')
    assert matches_legacy_digest(loaded(tmp_path, large), TOKEN_DIGESTS[0])
    assert "kind is taken as unchanged" in caplog.text


def test_the_digest_of_one_of_our_functions_does_not_depend_on_the_rest_of_bloomish():
    path = "bloomish.programs.turns:batched"
    assert code_digest(batched.__wrapped__) == OUR_FUNCTIONS[path]
