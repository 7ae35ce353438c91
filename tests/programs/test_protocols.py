"""The protocols that stores hold are apart from the examples, and keep their stored names."""

import ast
import re
import warnings
from importlib import import_module

import pytest

from bloomish import Program, compile, use
from bloomish.deprecated import MODULES, STORED_MODULES
from bloomish.ir.json import serialize_program
from bloomish.programs.protocols.failure_detector import FailureDetector
from bloomish.programs.protocols.sharding import shard_of
from tests.test_import_contract import ROOT, sources

PROTOCOL_FOLDERS = ("log", "protocols", "serving", "state")
SHOWS_EXAMPLES = (
    "bloomish/cli/book/",
    "bloomish/cli/demo/",
    "bloomish/deprecated/",
    # Lists the functions of release 0.1.0 by the paths that they had then.
    "runtime/earlier_releases/token_digests.py",
)


def is_product(name):
    if name.startswith("programs/"):
        return name.split("/")[1] in PROTOCOL_FOLDERS
    return not name.startswith(SHOWS_EXAMPLES)


def examples_used(source):
    """Return the examples that a file imports, or names in a string that could be loaded."""
    names = []
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.ImportFrom):
            names += [f"{node.module}.{alias.name}" for alias in node.names]
        elif isinstance(node, ast.Import):
            names += [alias.name for alias in node.names]
        elif isinstance(node, ast.Constant) and isinstance(node.value, str):
            names.append(node.value)
    matches = (re.match(r"bloomish\.programs\.\w+", name) for name in names)
    modules = {MODULES.get(match[0], match[0]) for match in matches if match}
    return {module for module in modules if module.split(".")[2] not in PROTOCOL_FOLDERS}


@pytest.mark.slow
def test_the_product_depends_on_no_example():
    texts = {str(path.relative_to(ROOT)): path.read_text() for path in sources()}
    used = {
        name: examples_used(text)
        for name, text in texts.items()
        if is_product(name) and "bloomish.programs" in text
    }
    assert "programs/log/membership.py" in used
    assert not {name: examples for name, examples in used.items() if examples}


@pytest.mark.parametrize(
    "source",
    [
        "from bloomish.programs.paxos import Paxos",
        "from bloomish.programs import paxos",
        "import bloomish.programs.paxos",
        "MODULE = 'bloomish.programs.paxos:Paxos'",
    ],
)
def test_each_way_to_use_an_example_is_noticed(source):
    assert examples_used(source) == {"bloomish.programs.paxos"}


@pytest.mark.parametrize(("present", "stored"), STORED_MODULES.items())
def test_a_stored_name_imports_the_protocol_without_a_warning(present, stored):
    with warnings.catch_warnings(action="error"):
        assert import_module(stored) is import_module(present)


def test_programs_name_the_protocols_as_stores_do():
    class Watcher(Program):
        detector = use(FailureDetector)

    text = serialize_program(compile(Watcher).program)
    assert "bloomish.programs.failure_detector:FailureDetector" in text
    assert "programs.protocols" not in text
    assert shard_of._decl.path == "bloomish.programs.sharding:shard_of"
