"""Small dbt projects for tests."""

from pathlib import Path

from bloomish.analysis.sql.input_files import read_sql_files
from bloomish.analysis.sql.verdicts import SqlVerdict, check_sql_texts


def write(folder: Path, files: dict[str, str]) -> Path:
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
    return folder


def judged(*targets: Path, dialect: str = "") -> dict[str, SqlVerdict]:
    report = check_sql_texts(read_sql_files([*map(str, targets)]), dialect)
    return {one.name: one for one in report.verdicts}


def worst(verdict: SqlVerdict) -> str:
    """Return the kind of the worst reason, "" if there is none, or why there is no verdict."""
    if verdict.gaps:
        return f"not analysed: {verdict.gaps[0].what}"
    return verdict.reasons[0].kind if verdict.reasons else ""
