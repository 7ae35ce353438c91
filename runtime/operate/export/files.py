"""Collects the files that a node needs on another machine."""

from __future__ import annotations

import sys
from pathlib import Path

from bloomish.analysis.services.plan import shipped_plans
from bloomish.ir.errors import BloomishError
from bloomish.runtime.network.tls import Credentials
from bloomish.targets.load import load


def program_files(target: str) -> tuple[str, dict[str, str]]:
    """Return how another machine names a target that is loaded here, and the text of its files.

    These are the program and the modules beside it that it has imported, and the plans of its
    services. A module that is installed keeps its name and needs no files.
    """
    path, colon, name = target.rpartition(":") if ":" in target else (target, "", "")
    program = Path(path)
    if not program.is_file():
        return target, {}
    folder = program.resolve().parent
    found = {program.resolve()}
    for module in list(sys.modules.values()):
        file = Path(getattr(module, "__file__", None) or "/").resolve()
        if file.is_relative_to(folder) and "site-packages" not in file.parts:
            found.add(file)
    if inner := sorted(file for file in found if file.parent != folder):
        raise BloomishError(
            f"{program.name} imports {inner[0]}, and only files beside it are copied\n"
            "  help: install your package everywhere, and name the program as a module of it"
        )
    texts = {file.name: file.read_text("utf-8") for file in sorted(found)}
    for file, text in shipped_plans(load(target).programs).items():
        if file.resolve().parent == folder:
            texts[file.name] = text
    return f"{program.name}{colon}{name}", texts


def certificate_files(folder: str, *names: str) -> dict[str, str]:
    """Return the certificates and keys of these nodes, but not the key of the authority."""
    files = {}
    for name in names:
        one = Credentials.of(folder, name)
        for path in map(Path, (one.authority, one.certificate, one.key)):
            files[f"certificates/{path.name}"] = path.read_text("utf-8")
    return files
