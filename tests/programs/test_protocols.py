"""The protocols that stores hold are apart from the examples, and keep their stored names."""

import ast
import re

import pytest

from bloomish import Program, compile, ir, use
from bloomish.earlier_releases.function_paths import MOVED_FUNCTIONS
from bloomish.ir.json import serialize_program
from bloomish.ir.stored_names import present_path
from bloomish.programs.protocols.failure_detector import FailureDetector
from bloomish.programs.protocols.sharding import shard_of
from bloomish.targets.python_reference_lookup import find_external
from tests.test_import_contract import ROOT, sources

PROTOCOL_FOLDERS = ("log", "protocols", "serving", "state")
SHOWS_EXAMPLES = (
    "bloomish/cli/book/",
    "bloomish/cli/demo/",
    # Lists the functions of release 0.1.0 by the paths that they had then.
    "bloomish/earlier_releases/token_digests.py",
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
    modules = {present_path(match[0])[0] for match in matches if match}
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


def test_programs_name_the_protocols_as_stores_do():
    class Watcher(Program):
        detector = use(FailureDetector)

    text = serialize_program(compile(Watcher).program)
    assert "bloomish.programs.failure_detector:FailureDetector" in text
    assert "programs.protocols" not in text
    assert shard_of._decl.path == "bloomish.programs.sharding:shard_of"


@pytest.mark.parametrize("stored", [*MOVED_FUNCTIONS, "bloomish.programs.draws:agreed_draw"])
def test_a_stored_path_leads_to_its_function(stored):
    function = find_external(ir.FunctionDecl("any", stored, (), ir.Plain("int")))
    assert function.__name__ == stored.partition(":")[2]
