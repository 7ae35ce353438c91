"""What rendering finds out about a template."""

from dataclasses import dataclass, field


@dataclass
class Materialization:
    """How dbt stores the rows of a model.

    `strategy` is an incremental strategy or `snapshot`; it is empty if each run replaces all rows.
    `key` has the expressions by which a run replaces rows: a `unique_key`, or partitions.
    """

    strategy: str = ""
    key: list[str] = field(default_factory=list)
    coarse: bool = False
    """Whether a partition holds several values of its column, such as all times of a day."""
    some_columns: bool = False
    """Whether a merge updates only some columns."""
    some_rows: bool = False
    """Whether predicates limit the stored rows that a run replaces."""


@dataclass
class DbtModel:
    """The SQL of a template, or why there is none."""

    file: str
    name: str
    sql: str = ""
    lines: list[int] = field(default_factory=list)
    """For each line of the SQL: the line of the template that it comes from."""
    dialect: str = ""
    enabled: bool = True
    in_project: bool = False
    """Whether the file is a model of a dbt project, and so must be one query."""
    storage: Materialization = field(default_factory=Materialization)
    keys: dict[str, list[list[str]]] = field(default_factory=dict)
    """Maps each table to the lists of columns that tests declare unique."""
    sources: list[str] = field(default_factory=list)
    needs: list[str] = field(default_factory=list)
    """Files of models that this one reads, and that nobody has asked for yet."""
    error: str = ""
    fix: str = ""
    error_line: int = 1


class UnreadableTemplate(Exception):
    """A template gives no SQL that a verdict could rest on."""

    def __init__(self, what: str, fix: str = "") -> None:
        super().__init__(what)
        self.fix = fix
