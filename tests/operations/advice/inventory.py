"""Finds each advice that names a command, in the syntax trees of the product."""

import ast
import re
from functools import cache
from pathlib import Path
from typing import NamedTuple

from bloomish.cli.main import ADVISING

ROOT = Path(__file__).parents[3]
FOLDERS = [f"runtime/{name}" for name in "node store network operate".split()]
FOLDERS += ["bloomish/earlier_releases"]
LEFT_OUT = ("runtime/operate/edits", "runtime/operate/export", "runtime/operate/pipes")
"""These belong to `load`, `exec`, `export`, `source` and `sink`, which tend no broken cluster."""
COMMANDS = (*ADVISING, "certificates", "upgrade-check", "operator-timeout")
COMMAND = re.compile(r"`bloomish [^`]*`")
HOLE = "{}"
SEE_STATUS = "`bloomish status`"
"""Many errors only point to `status`.  They count as one advice."""


class Advice(NamedTuple):
    """One command of a text.  `HOLE` stands for each part that is computed."""

    text: str
    start: int
    command: str

    def is_in(self, said):
        return re.search(".*".join(map(re.escape, self.text.split(HOLE))), said) is not None


def _paths():
    paths = [path for folder in FOLDERS for path in (ROOT / folder).rglob("*.py")]
    paths = [path for path in paths if not str(path.relative_to(ROOT)).startswith(LEFT_OUT)]
    return [*paths, *(ROOT / f"bloomish/cli/{name.replace('-', '_')}.py" for name in COMMANDS)]


def _is_text(node):
    is_string = isinstance(node, ast.Constant) and isinstance(node.value, str)
    return is_string or isinstance(node, ast.JoinedStr)


def _named_texts(trees):
    """Return the constants that are a text, and the functions that only return one."""
    named = {}
    for statement in (statement for tree in trees for statement in tree.body):
        match statement:
            case ast.Assign(targets=[ast.Name(name)], value=value) if _is_text(value):
                named[name] = value
            case ast.FunctionDef(name=name, body=[*_, ast.Return(value)]) if _is_text(value):
                named[name] = value
    return named


def _template(node, named):
    """Return a text, with the advice that it takes from a constant or a function."""
    match node:
        case ast.Constant(str(text)):
            return text
        case ast.JoinedStr(parts):
            return "".join(_template(part, named) for part in parts)
        case ast.FormattedValue(ast.Name(name) | ast.Call(ast.Name(name))) if name in named:
            text = _template(named[name], named)
            return text if COMMAND.search(text) else HOLE
    return HOLE


def _what_of(node):
    """Return the part of a statement or a call that says what is wrong, if it has one."""
    match node:
        case ast.Call(ast.Name(name), [what, *_]) if name.endswith("Error"):
            return what
        case ast.Assign([ast.Name("what")], what):
            return what
    return None


def _texts(node, named, is_what=False):
    """Yield each text but docstrings, the help of options, and the part that says what is wrong."""
    if _is_text(node):
        text = _template(node, named)
        yield text.partition("help: ")[2].strip() if is_what or "help: " in text else text
    elif isinstance(node, ast.Expr) and _is_text(node.value):
        return
    elif not (isinstance(node, ast.keyword) and node.arg == "help"):
        for child in ast.iter_child_nodes(node):
            yield from _texts(child, named, child is _what_of(node))


@cache
def inventory():
    """Return each advice, with the file that has it."""
    sources = {path: path.read_text() for path in _paths()}
    trees = {}
    marks = ["`bloomish "]
    while fresh := [
        path
        for path, source in sources.items()
        if path not in trees and any(mark in source for mark in marks)
    ]:  # a file may also take its advice from another one
        trees |= {path: ast.parse(sources[path]) for path in fresh}
        named = _named_texts(trees.values())
        marks = [name for name, text in named.items() if COMMAND.search(_template(text, named))]
    found = {Advice(SEE_STATUS, 0, SEE_STATUS): "several files"}
    for path, tree in trees.items():
        for text in _texts(tree, named):
            for command in COMMAND.finditer(text):
                if command[0] != SEE_STATUS:
                    found[Advice(text, command.start(), command[0])] = str(path.relative_to(ROOT))
    return found


def phrase_pattern(phrase):
    """Return a pattern that ends where the command of a phrase begins."""
    before, mark, command = phrase.rpartition("`bloomish ")

    def loosely(text):
        return ".*?".join(map(re.escape, text.split(" ... ")))

    command = loosely(command).replace("`", "[^`]*`", 1)  # the command may have got `--cluster`
    return re.compile(f"{loosely(before)}(?={re.escape(mark)}{command})")


def advice_of(phrase):
    """Return the shortest advice that has a phrase, or None."""
    pattern = phrase_pattern(phrase)
    if phrase.endswith("`bloomish status"):
        return Advice(SEE_STATUS, 0, SEE_STATUS)
    fitting = (
        advice
        for advice in inventory()
        if any(found.end() == advice.start for found in pattern.finditer(advice.text))
    )
    return min(fitting, key=lambda advice: len(advice.text), default=None)


def is_part_of(part, whole):
    """Return whether an advice is the same as another one, or has been inserted into it."""
    return whole.text.startswith(part.text, max(whole.start - part.start, 0)) and (
        part.command == whole.command
    )
