"""Finds the other mistakes of a program file, after Python has stopped at the first.

The wrong statement is left out, and its class runs again.  Any statement that uses a name which was
left out is left out too, because its errors would only follow from the first.  Of the rest of the
file, only declarations run, so that nothing starts with half a program.
"""

import ast
import warnings
from typing import Any

from bloomish.ir.errors import ProgramError

MOST = 20
"""How many mistakes one load reports."""
_DEFINITIONS = (ast.ClassDef, ast.FunctionDef, ast.AsyncFunctionDef)


def collect_further_errors(
    first: ProgramError, file: str, text: str, names: dict[str, Any]
) -> list[ProgramError]:
    """Return the further mistakes of a file, whose globals are `names`, in the order of lines."""
    found = [first]
    statements = ast.parse(text).body
    wrong = _statement_at_error(statements, first, file)
    if not isinstance(wrong, ast.ClassDef):
        return []
    missing: set[str] = set()
    error: ProgramError | None = first
    for statement in statements[statements.index(wrong) :]:
        if not _is_pure_declaration(statement):
            missing |= _assigned_names(statement)
            continue
        while len(found) < MOST:
            if error is not None and not _remove_failing_statement(statement, error, file, missing):
                missing |= _assigned_names(statement)
                break
            if (error := _run_statement(statement, file, names, missing)) is None:
                break
            found.append(error)
        error = None
    return sorted(found[1:], key=lambda mistake: mistake.span.line)


def _run_statement(
    statement: ast.stmt, file: str, names: dict[str, Any], missing: set[str]
) -> ProgramError | None:
    """Run a statement without the parts that need a missing name, and return its error, if any."""
    if isinstance(statement, ast.ClassDef):
        for part in list(statement.body):
            if _used_names(part) & missing:
                statement.body.remove(part)
                missing |= _assigned_names(part)
        statement.body = statement.body or [ast.copy_location(ast.Pass(), statement)]
    if _used_names(statement) & missing:
        missing |= _assigned_names(statement)
        return None
    try:
        code = compile(ast.Module([statement], []), file, "exec", dont_inherit=True)
        with warnings.catch_warnings(action="ignore"):
            exec(code, names)
    except ProgramError as error:
        return error
    except Exception:  # perhaps caused by what was left out; if not, the next load reports it
        missing |= _assigned_names(statement)
    return None


def _remove_failing_statement(
    statement: ast.stmt, error: ProgramError, file: str, missing: set[str]
) -> bool:
    """Take the wrong part out of a class; return whether there is such a part."""
    if not isinstance(statement, ast.ClassDef):
        return False
    wrong = _statement_at_error(statement.body, error, file)
    if wrong is not None:
        statement.body.remove(wrong)
        missing |= _assigned_names(wrong)
    return wrong is not None


def _statement_at_error(
    statements: list[ast.stmt], error: ProgramError, file: str
) -> ast.stmt | None:
    if error.span.file != file:
        return None
    line = error.span.line
    return next(
        (
            statement
            for statement in statements
            if statement.lineno <= line <= (statement.end_lineno or 0)
        ),
        None,
    )


def _is_pure_declaration(statement: ast.stmt) -> bool:
    """Return whether a statement only defines names, and calls nothing but `variables`."""
    if isinstance(statement, (*_DEFINITIONS, ast.Import, ast.ImportFrom)):
        return True
    calls = (part for part in ast.walk(statement) if isinstance(part, ast.Call))
    is_assignment = isinstance(statement, (ast.Assign, ast.AnnAssign))
    return is_assignment and all(ast.unparse(call.func) == "variables" for call in calls)


def _used_names(statement: ast.stmt) -> set[str]:
    parts = ast.walk(statement)
    return {
        part.id if isinstance(part, ast.Name) else part.attr
        for part in parts
        if isinstance(part, (ast.Name, ast.Attribute)) and isinstance(part.ctx, ast.Load)
    }


def _assigned_names(statement: ast.stmt) -> set[str]:
    if isinstance(statement, _DEFINITIONS):
        return {statement.name}
    names = (part for part in ast.walk(statement) if isinstance(part, ast.Name))
    return {name.id for name in names if isinstance(name.ctx, ast.Store)}
