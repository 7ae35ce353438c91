"""An error carries its fix as a field, and only `Message.of` takes a text apart."""

import ast
import pickle
from pathlib import Path

import pytest

from bloomish import ir
from bloomish.analysis.streams.window_analysis import (
    CannotWait,
    MixesWindows,
    NoTime,
    _most_specific_reason,
)
from bloomish.ir.errors import BloomishError, Message, ProgramError
from bloomish.runtime.client.errors import RequestFailed, TimedOut
from bloomish.runtime.store.errors import StoreDamaged
from bloomish.runtime.store.schema_compatibility import UpgradeRefused
from bloomish.runtime.web.api.error_responses import Problem

ROOT = Path(__file__).parent.parent
QUOTING = "the value 'a\n  help: b' is too long"
"""A user's value that looks like the start of a fix."""
SEARCHES = {"partition", "rpartition", "split", "rsplit", "find", "index", "startswith", "endswith"}


@pytest.mark.parametrize("kind", [BloomishError, TimedOut, UpgradeRefused])
def test_the_fields_do_not_depend_on_the_text(kind):
    made = kind(QUOTING, fix="shorten it")
    for error in (made, pickle.loads(pickle.dumps(made))):
        assert (error.what, error.fix) == (QUOTING, "shorten it")
        assert str(error) == f"{QUOTING}\n  help: shorten it"


def test_errors_with_more_fields_have_a_cure_too():
    assert ProgramError(ir.Span(), "no such table", "declare it").fix == "declare it"
    damaged = StoreDamaged(Path("a.sqlite"), "a page is missing", fix="use a backup")
    assert str(damaged) == Message(damaged.what, "use a backup")


def test_a_text_from_another_process_gets_its_fields():
    error = RequestFailed("the disk is full\n  help: make room")
    assert (error.what, error.fix) == ("the disk is full", "make room")
    assert (RequestFailed("no").fix, RequestFailed().what) == ("", "RequestFailed")
    assert Message.of(TimeoutError()) == "no answer in time"


def test_http_answers_with_the_fields():
    body = Problem.from_exception(RequestFailed(QUOTING, fix="shorten it")).body
    assert (body["reason"], body["help"]) == (QUOTING, "shorten it")


def test_a_reason_is_ranked_by_its_kind():
    reasons = [NoTime("a"), MixesWindows("b"), CannotWait("there is no time in this one")]
    assert _most_specific_reason(reasons) is reasons[2]
    assert _most_specific_reason(reasons[:2]) is reasons[1]


def searches_for_a_cure(source):
    """Yield the lines in which code looks for `help:` in a text."""
    for node in ast.walk(ast.parse(source)):
        match node:
            case ast.Call(ast.Attribute(attr=method), [sought, *_]) if method in SEARCHES:
                pass
            case ast.Compare(sought, [ast.In() | ast.NotIn()]):
                pass
            case _:
                continue
        if "help:" in ast.unparse(sought) or ast.unparse(sought) == "HELP":
            yield node.lineno


@pytest.mark.slow
def test_one_place_splits_a_text():
    assert [*searches_for_a_cure('a = "help:" in b\nc = b.split(HELP)')] == [1, 2]
    found = [
        file.relative_to(ROOT).as_posix()
        for folder in ("analysis", "bloomish", "programs", "runtime")
        for file in (ROOT / folder).rglob("*.py")
        if "help" in (source := file.read_text()).lower()
        for _ in searches_for_a_cure(source)
    ]
    assert found == ["bloomish/ir/errors.py"]
