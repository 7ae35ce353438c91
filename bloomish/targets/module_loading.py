"""Program files as Python modules, and what is wrong with those that do not load."""

import ast
import importlib
import keyword
import linecache
import os
import re
import sys
import traceback
import types
import zlib
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import NoReturn

from bloomish import ir
from bloomish.ir.errors import BloomishError, ProgramError
from bloomish.ir.limits import EXPRESSION
from bloomish.notation.source_locations import statement_of_frame, with_function_mark
from bloomish.notation.terms import Term
from bloomish.readers.text_decoding import read_text
from bloomish.targets.multiple_error_reporting import collect_further_errors

_RELATIVE = re.compile(r"^\s*from\s+\.", re.MULTILINE)


def run_file(path: Path) -> types.ModuleType:
    """Run a program file as a module.

    As with `python file.py`, modules in the same folder can be imported.
    """
    text = read_text(path)
    folder = str(path.resolve().parent)
    if folder not in sys.path:
        sys.path.insert(0, folder)
    if _RELATIVE.search(text) and (path.parent / "__init__.py").exists():
        return import_module(_importable_module_name(path))
    name = path.stem
    known = sys.modules.get(name)
    known_file = getattr(known, "__file__", None)
    if known is not None and (known_file is None or Path(known_file).resolve() != path.resolve()):
        name = f"{name}_at_{zlib.crc32(bytes(path.resolve())):x}"
    # Rules quote their source, and linecache cannot decode every file that `read_text` can.
    stat = path.stat()
    source = [f"{line}\n" for line in text.removesuffix("\n").split("\n")]
    module = types.ModuleType(name)
    # Messages name the file as the user did.  `__file__` must also hold in another working folder.
    module.__file__ = str(path.absolute())
    for file in (str(path), module.__file__):
        linecache.cache[file] = (stat.st_size, stat.st_mtime, source, file)
    sys.modules[name] = module
    try:
        exec(compile(text, str(path), "exec", dont_inherit=True), module.__dict__)
    except SyntaxError as error:
        _raise_syntax_error(error)
    except ProgramError as error:
        error.more = tuple(collect_further_errors(error, str(path), text, module.__dict__))
        raise
    except BloomishError:
        raise
    except (Exception, SystemExit) as error:
        _raise_load_error(error, str(path))
    return module


@contextmanager
def modules_beside(file: Path) -> Iterator[None]:
    """Let imports find the modules beside a file, in place of loaded ones with the same names.

    Two versions of a project have such modules.
    """
    file = file.resolve()
    roots = [file.parent]
    if (file.parent / "__init__.py").exists():
        roots += [next(one for one in file.parents if not (one / "__init__.py").exists())]
    hidden: dict[str, types.ModuleType] = {}
    for top in {name.partition(".")[0] for name in [*sys.modules]}:
        places = (root / name for root in roots for name in (f"{top}.py", top))
        own = next((place for place in places if place.exists()), file)
        if own != file and _shadows(own, top):
            names = [name for name in [*sys.modules] if name.partition(".")[0] == top]
            hidden |= {name: sys.modules.pop(name) for name in names}
            if own.is_dir() and not (own / "__init__.py").exists():
                # Python would prefer a folder with that file, or merge those of both versions.
                sys.modules[top] = types.ModuleType(top)
                sys.modules[top].__path__ = [str(own)]
    sys.path[:0] = map(str, roots)
    try:
        yield
    finally:
        for root in roots:
            sys.path.remove(str(root))
        sys.modules.update(hidden)


def _shadows(own: Path, name: str) -> bool:
    """Return whether a file or a folder is another version of a loaded module."""
    module = sys.modules.get(name)
    places = getattr(module, "__path__", None) or [getattr(module, "__file__", None) or own]
    loaded = Path(next(iter(places))).resolve()
    if name in ("bloomish", "__main__", *sys.stdlib_module_names) or loaded == own.resolve():
        return False
    if own.suffix == ".py" or (own / "__init__.py").exists():
        return True
    return loaded.parent.name not in ("site-packages", "dist-packages") and any(own.rglob("*.py"))


def is_module_of(file: str, module: types.ModuleType | None) -> bool:
    """Return whether a module comes from a file, such as the file that a span names."""
    own = getattr(module, "__file__", None)
    return own is not None and own in (file, str(Path(file).absolute()))


def _importable_module_name(path: Path) -> str:
    """Return the module name of a file in a package, and make the package importable."""
    parts = [path.stem]
    folder = path.resolve().parent
    while (folder / "__init__.py").exists():
        parts.insert(0, folder.name)
        folder = folder.parent
    if str(folder) not in sys.path:
        sys.path.insert(0, str(folder))
    return ".".join(parts)


def import_module(name: str) -> types.ModuleType:
    """Import a module by its name, also from the current folder."""
    if not all(part.isidentifier() for part in name.split(".")):
        raise BloomishError(
            f"{name!r}: there is no such file, and this cannot be the name of a module"
        )
    here = os.getcwd()
    if here not in sys.path:
        sys.path.insert(0, here)
    try:
        return importlib.import_module(name)
    except ModuleNotFoundError as error:
        if error.name is not None and (name == error.name or name.startswith(f"{error.name}.")):
            raise BloomishError(
                f"{name}: there is no such module, and no file {name.replace('.', '/')}.py",
                fix="write path/to/file.py or package.module",
            ) from None
        _raise_load_error(error, "")
    except SyntaxError as error:
        _raise_syntax_error(error)
    except BloomishError:
        raise
    except (Exception, SystemExit) as error:
        _raise_load_error(error, "")


def _raise_syntax_error(error: SyntaxError) -> NoReturn:
    text = (error.text or "").strip()
    span = ir.Span(error.filename or "", error.lineno or 0, error.offset or 0, text)
    assigned = re.match(r"(\w+)\s*=[^=]", text)
    if assigned and keyword.iskeyword(assigned[1]):
        name = assigned[1]
        raise ProgramError(
            span,
            f"`{name}` cannot name a collection: it is a Python keyword",
            f"use another name, such as `{name}_`",
            code="DEC03",
        ) from None
    column = re.search(r"[(,]\s*(\w+)\s*=[^=]", text)
    if column and keyword.iskeyword(column[1]):
        raise ProgramError(
            span,
            f"`{column[1]}` cannot name a column: it is a Python keyword",
            f"use another name, such as `{column[1]}_`",
            code="COL06",
        ) from None
    fix = ""
    if "'=='" in (error.msg or ""):
        fix = "write rules with `<=`, `head(x) <= body(x)`, and equations with `==`, `(z == x + y)`"
    elif re.search(r"[<+\-~=&|]\s*not\b", text):
        fix = (
            "for the absence of a row write `notin(link(x, y))`, for the opposite of a condition "
            "`not_(x < y)`"
        )
    elif _is_broken_at_ampersand(error):
        fix = "a body of several lines needs parentheses around it: `head <= (first & ...)`"
    raise ProgramError(span, f"this is not valid Python: {error.msg}", fix, code="PYT16") from None


def _is_broken_at_ampersand(error: SyntaxError) -> bool:
    """Return whether Python stopped at a line break before or after `&`."""
    line = error.text or ""
    position = max((error.offset or 1) - 1, 0)
    before = line[:position].strip()
    after = line[position:].strip()
    begins_line = not before and after.startswith("&")
    ends_line = before.endswith("&") and (not after or after.startswith("#"))
    return begins_line or ends_line


_HINTS = (
    (
        re.compile("object has no attribute '(refuse|answer|due)'$"),
        "PYT17",
        "a rule is stated with `<=`, not with `=`: `pay.refuse(reason) <= body`",
    ),
    (
        re.compile("maximum recursion depth exceeded"),
        "PYT17",
        f"unless a function calls itself without end, an expression is nested deeper than the "
        f"limit of {EXPRESSION} operators",
    ),
    (
        re.compile(r"bad operand type for unary [+\-~]: '(list|tuple|set|dict|str)'"),
        "FAC09",
        "facts take only `<=`: `link <= [...]`; to add rows later write a rule",
    ),
    (
        re.compile(r"'<=?' not supported between instances of '(list|tuple|set)' and"),
        "RUL05",
        "write the collection on the left: `link <= [...]`",
    ),
    (
        re.compile(r"unhashable type: '(dict|set)'"),
        "TYP16",
        "Python has no sets of sets or maps: write `(version, value)` without braces for an "
        "Antichain or MVRegister, and `frozenset({x})` for a set of sets",
    ),
)


def _raise_load_error(error: BaseException, file: str) -> NoReturn:
    """Refuse a program file that raised an exception, at its innermost line in that file."""
    frames = traceback.extract_tb(error.__traceback__)
    ours = os.path.dirname(os.path.abspath(__file__))
    mine = [frame for frame in frames if frame.filename == file] or [
        frame
        for frame in frames
        if not frame.filename.startswith("<frozen") and os.path.dirname(frame.filename) != ours
    ]
    span = ir.Span(file)
    if mine:
        span = ir.Span(mine[-1].filename, mine[-1].lineno or 0, 0, mine[-1].line or "")
    code = "PYT17"
    if isinstance(error, SystemExit):
        what = "the file ends the process while it is loaded"
        fix = 'put the code that runs the program under `if __name__ == "__main__":`'
    else:
        # Python wraps this message in another one.
        text = re.sub(r"^cannot use .* \((unhashable type: .*)\)$", r"\1", str(error))
        what = f"{type(error).__name__}: {text}"
        fix = ""
        if isinstance(error, KeyError) and isinstance(next(iter(error.args), None), Term):
            fix = (
                "a variable is no key of a dict; look it up in a function with the mark `@function`"
            )
        for pattern, known, hint in _HINTS:
            if pattern.search(str(error)):
                code = known
                fix = hint
        stack = [frame for frame, _ in traceback.walk_tb(error.__traceback__)]
        if code == "FAC09" and _has_tuple_of_literals(stack[-1]):
            code, what = "RUL02", "a body is not a tuple, list or set"
            fix = "join its literals with `&`, not with a comma"
        fix = with_function_mark(reversed(stack), fix)
    raise ProgramError(span, what, fix, code=code) from error


def _has_tuple_of_literals(frame: types.FrameType) -> bool:
    """Return whether a frame's statement has a body such as `-(first(x), second(x))`."""
    statement = statement_of_frame(frame)
    return statement is not None and any(
        isinstance(node, ast.UnaryOp)
        and isinstance(node.operand, ast.Tuple | ast.List)
        and any(isinstance(item, ast.Call) for item in node.operand.elts)
        for node in ast.walk(statement)
    )
