"""The Python behind a program that arrived as data."""

import importlib
import sys
from typing import Any

from bloomish import ir
from bloomish.ir.python_references import Externals
from bloomish.ir.stored_names import present_path


def find_externals(program: ir.Program) -> Externals | None:
    """Find the functions and lattices of a program by their module paths.

    Return None if one cannot be reached that way, such as a function inside another function.
    """
    try:
        functions = {decl.name: find_external(decl) for decl in program.functions}
        lattices = {decl.name: find_external(decl) for decl in program.lattices}
    except AttributeError, ImportError:
        return None
    return Externals(functions, lattices)


def find_external(decl: ir.FunctionDecl | ir.LatticeDecl) -> Any:
    """Return the function or class that `module:Outer.inner` names."""
    module, name = present_path(decl.path)
    value: Any = sys.modules.get(module) or importlib.import_module(module)
    for part in name.split("."):
        value = getattr(value, part)
    return value.__wrapped__ if isinstance(decl, ir.FunctionDecl) else value
