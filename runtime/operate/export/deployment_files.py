"""Collects the files that nodes and auxiliary pods need on another machine."""

import ast
import sys
import sysconfig
from collections.abc import Sequence
from pathlib import Path
from secrets import token_hex
from tempfile import TemporaryDirectory

from bloomish.analysis.coordination.plan.plan_file import shipped_plan_file
from bloomish.analysis.services.operation_classes import lock_files_of_services
from bloomish.ir.errors import BloomishError
from bloomish.readers.text_decoding import read_text
from bloomish.runtime.network.certificates import add_certificates
from bloomish.runtime.network.tls import Credentials
from bloomish.runtime.node.replica.project_modules import imported_sources, modules_of_file
from bloomish.runtime.node.replica.stored_function_source import named_files
from bloomish.targets.program_loading import load
from bloomish.targets.target_spec import TargetSpec


def program_files(target: str) -> tuple[str, dict[str, bytes]]:
    """Return a target's name on another machine, and the files to copy there, by name.

    The files are the program, the modules beside it that it imports, the files that these name,
    and the plans of its services or programs.  An installed module keeps its name and needs no
    files.
    """
    path, colon, name = target.rpartition(":") if ":" in target else (target, "", "")
    program = Path(path)
    if not program.is_file():
        return target, {}
    folder = program.resolve().parent
    found = {program.resolve()}
    for imported, module in list(sys.modules.items()):
        stated = Path(getattr(module, "__file__", None) or program)
        if not stated.is_absolute() and not stated.is_file():
            continue  # a module without a file, or a program from an earlier working directory
        file = stated.resolve()
        if file.is_relative_to(folder) and not _is_installed(imported, file, folder):
            found.add(file)
    loaded = [module for file in found for module in modules_of_file(str(file))]
    for imported, source in imported_sources(loaded).items():
        if imported not in sys.modules:  # a function imports it
            stem = folder.joinpath(*imported.split("."))
            found.add(stem / "__init__.py" if source.is_package else stem.with_suffix(".py"))
    if inner := sorted(file for file in found if file.parent != folder):
        raise BloomishError(
            f"{program.name} imports {inner[0]}, and only files beside it are copied",
            fix="install your package everywhere, and name the program as a module of it",
        )
    texts = {file.name: file.read_text("utf-8") for file in sorted(found)}
    named = {*named_files(folder, texts)} - {"cluster.toml"}  # another machine has its own
    texts |= shipped_plan_file(TargetSpec(target))
    for file, text in lock_files_of_services(load(target).programs).items():
        if file.resolve().parent == folder:
            texts[file.name] = text
    files = {file: text.encode() for file, text in texts.items()}
    files |= {file: (folder / file).read_bytes() for file in sorted(named - files.keys())}
    return f"{program.name}{colon}{name}", files


def _is_installed(module: str, file: Path, project: Path) -> bool:
    """Return whether a module belongs to Python's environment, which may be inside the project."""
    if "site-packages" in file.parts:
        return True
    places = (
        Path(sysconfig.get_path(path_name)).resolve()
        for path_name in ("stdlib", "purelib", "scripts")
    )
    is_ours = module.partition(".")[0] in ("bloomish", "__main__", "__mp_main__")
    return file.parent != project and (is_ours or any(map(file.is_relative_to, places)))


def add_function_files(function: str, folder: str, texts: dict[str, str]) -> str:
    """Add a function's files to `texts`.  Return its name on a machine that has them in `folder`.

    The files are found without running them, because they may need secrets that only that machine
    has.
    """
    where, _, name = function.rpartition(":")
    if not (where and name.isidentifier()) or (where.endswith(".py") and not Path(where).is_file()):
        raise BloomishError(
            f"{function}: there is no such function",
            fix="write path/to/file.py:function or package.module:function",
        )
    if not where.endswith(".py"):
        return function
    files = [Path(where)]
    for file in files:
        text = read_text(file)
        if texts.setdefault(file.name, text) != text:
            raise BloomishError(f"two different files are called {file.name}", fix="rename one")
        beside = (file.with_name(f"{module}.py") for module in _imported_modules(text, file))
        files += [path for path in beside if path.is_file() and path not in files]
    return f"{folder}/{files[0].name}:{name}"


def _imported_modules(text: str, file: Path) -> list[str]:
    try:
        nodes = list(ast.walk(ast.parse(text)))
    except SyntaxError as fault:
        raise BloomishError(f"{file}:{fault.lineno}: {fault.msg}") from None
    names = {alias.name for node in nodes if isinstance(node, ast.Import) for alias in node.names}
    names |= {node.module for node in nodes if isinstance(node, ast.ImportFrom) and node.module}
    return sorted(names)


def web_secrets(folder: Path, tokens: Sequence[str], host: str = "") -> dict[str, str]:
    """Return tokens, and the certificate of an API at `host`.

    Secrets that the folder already has are kept.
    """
    made = {f"{name}.token": token_hex(24) for name in tokens}
    contents = {name: read_text(folder / name) for name in made if (folder / name).is_file()}
    if not host:
        return made | contents
    names = {"api.pem": f"{host}.pem", "api.key": f"{host}.key", "api-ca.pem": "ca.pem"}
    if any((folder / name).exists() for name in names):
        return made | contents | {name: read_text(folder / name) for name in names}
    with TemporaryDirectory() as own:  # this authority's key is deleted afterwards
        add_certificates(Path(own), [host])
        return made | contents | {name: read_text(Path(own, file)) for name, file in names.items()}


def certificate_files(folder: str, *names: str) -> dict[str, str]:
    """Return the certificates and keys of these nodes, but not the key of the authority."""
    files = {}
    for name in names:
        credentials = Credentials.from_folder(folder, name)
        for path in map(Path, (credentials.authority, credentials.certificate, credentials.key)):
            files[f"certificates/{path.name}"] = path.read_text("utf-8")
    return files
