"""The parts that all SARIF logs share: the envelope of one run, and the names of files.

Source: OASIS, Static Analysis Results Interchange Format 2.1.0.
"""

from pathlib import Path
from typing import Any
from urllib.parse import quote

from bloomish.version import __version__

SCHEMA = "https://json.schemastore.org/sarif-2.1.0.json"


def make_sarif_log(
    rules: list[dict[str, Any]], results: list[dict[str, Any]], verdicts: dict[str, str]
) -> dict[str, Any]:
    """Return a log with one run, whose properties are the verdicts by name."""
    driver = {"name": "bloomish", "version": __version__, "rules": rules}
    return {
        "$schema": SCHEMA,
        "version": "2.1.0",
        "runs": [
            {
                "tool": {"driver": driver},
                "columnKind": "unicodeCodePoints",
                "results": results,
                "properties": {"verdicts": verdicts},
            }
        ],
    }


def file_uri(file: str) -> str:
    """Return a file's URI, relative to the current folder if possible, as review tools expect."""
    path = Path(file)
    if not path.is_absolute():
        return quote(path.as_posix())
    try:
        return quote(path.relative_to(Path.cwd()).as_posix())
    except ValueError:
        return path.as_uri()
