"""The file `NAME.plan.json`, which has the plans of the services and the programs in `NAME.py`."""

import json
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

from bloomish.ir.errors import BloomishError
from bloomish.output_files import WriteFailed, replace_file

FORMAT = 1
SERVICES, PROGRAMS = "services", "programs"
"""The sections of the file.  Each has an entry for each name."""
Section = dict[str, dict[str, Any]]


def read_section(file: Path, section: str) -> Section:
    """Return the entries of a file, which may be missing.  Raise ValueError if it is damaged."""
    try:
        data = json.loads(file.read_bytes())
    except FileNotFoundError:
        return {}
    except (OSError, ValueError, RecursionError) as error:
        raise ValueError(f"cannot be read: {error}") from None
    match data:
        case {"format": 1, "services": dict()} if isinstance(found := data.get(section, {}), dict):
            if all(isinstance(entry, dict) for entry in found.values()):
                return found
    raise ValueError(f"is damaged, or does not have format {FORMAT}")


def save_entry(file: Path, section: str, name: str, entry: dict[str, Any]) -> None:
    """Replace one entry of a file.  The others stay, as far as they can be read."""
    sections: dict[str, Section] = {SERVICES: {}, PROGRAMS: {}}
    for other in sections:
        with suppress(ValueError):
            sections[other] = read_section(file, other)
    sections[section][name] = entry
    try:
        replace_file(file, plan_file_text(sections).encode())
    except WriteFailed as error:
        raise BloomishError(error.what, fix=error.fix) from None


def plan_file_text(sections: Mapping[str, Section]) -> str:
    """Return the text of a file.  Each step of a program has one line, for easy review."""
    data: dict[str, Any] = {"format": FORMAT, SERVICES: {}}
    data |= {name: dict(sorted(entries.items())) for name, entries in sections.items() if entries}
    return _json_text(data, "", False) + "\n"


def _json_text(value: Any, margin: str, is_in_list: bool) -> str:
    inner = f"{margin}  "
    if is_in_list or not value or not isinstance(value, (dict, list)):
        return json.dumps(value, ensure_ascii=False)
    if isinstance(value, list):
        lines = ",\n".join(inner + _json_text(item, inner, True) for item in value)
        return f"[\n{lines}\n{margin}]"
    lines = ",\n".join(
        f"{inner}{json.dumps(name, ensure_ascii=False)}: {_json_text(item, inner, False)}"
        for name, item in value.items()
    )
    return f"{{\n{lines}\n{margin}}}"
