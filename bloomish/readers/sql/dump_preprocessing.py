"""Turns a script for a database's own client into statements that end with semicolons.

Dumps and migrations contain commands for psql, mysql, sqlcmd and SQL*Plus, data, and stored
routines with semicolons of their own. These become blanks, so that all lines keep their numbers.

Each kind of dump has its own parts:

- Of pg_dump, these are read: keys from ALTER TABLE and unique indexes; materialized views.  These
  are ignored: psql's commands, the data of COPY, functions, owners, grants.
- Of mysqldump, these are read: code in `/*!50001 ... */`; `DELIMITER`.  These are ignored:
  placeholders of views, routines, triggers, data.
- Of SQL Server, these are read: batches that end with `GO`; views inside `sp_executesql`; each
  branch of `IF`.  These are ignored: options for storage, procedures, extended properties.
- Of Oracle, these are read: statements that end with `/`; `ROWNUM`, which gets the verdict "depends
  on chance".  These are ignored: commands of SQL*Plus, options for storage, PL/SQL.
"""

import re

from bloomish.readers.sql.literal_and_comment_scanning import non_code_pattern, replace_with_blanks

_SIGNS = {
    "mysql": r"^-- (?:MySQL|MariaDB) dump|^/\*M?!\d{5}|^DELIMITER\s"
    r"|\)\s*ENGINE\s*=\s*(?:InnoDB|MyISAM)",
    "postgres": r"^-- PostgreSQL database dump",
    "tsql": r"^GO[ \t]*$|\[dbo\]\.",
    "oracle": r"\bVARCHAR2\b|\bEDITIONABLE\b",
}  # fmt: skip
"""Patterns that reveal which database a script is written for."""
_FLAGS = re.I | re.M
_VERSIONED = r"/\*M?!\d*+(?P<code>(?>(?:'(?>(?:[^'\\]++|\\.)*)'|(?!\*/)(?s:.))*))\*/"
_UNDO = re.compile(
    r"^--\s*(?:\+goose down|\+migrate down|migrate:down|//@UNDO)\b(?s:.*)", _FLAGS
)  # the down half of a migration
_RETURN = re.compile(r'^CREATE RULE "_RETURN" AS(\s+)ON SELECT TO (\S+) DO INSTEAD', re.M)
"""How older versions of pg_dump turn a table into a view."""
_GO = r"^[ \t]*GO(?:[ \t]+\d+)?[ \t]*;?[ \t]*(?:--[^\n]*)?$"
_SLASH = r"^[ \t]*/[ \t]*$"
_SPACE = re.compile(r"(?>(?:\s++|(?:--|\#)[^\n]*+|/\*(?s:.*?)(?:\*/|\Z))*)")
_INCLUDE = re.compile(
    r"(?:\\(?:ir?|include\w*|\.)[ \t]|@@?|:r[ \t]|\.read[ \t]|source[ \t]).*", re.I
)
_COMMAND = re.compile(
    r"(?:\\|:(?:setvar|on|connect)\b|\.[a-z]|DELIMITER[ \t]+(?P<delimiter>\S+)"
    r"|(?:PROMPT|REM|REMARK|SPOOL|WHENEVER|CONN|CONNECT|DEFINE|EXIT|QUIT|SHOW[ \t]+ERRORS)\b"
    r"|SET[ \t]+\w+(?:[ \t]*,[ \t]*\w+)*[ \t]+(?:[^\s=]+[ \t]+)?(?:ON|OFF|\d+)\b(?![^\n]*;)"
    r"|(?:USE|PRINT)\b(?![^\n]*;)).*",
    re.I,
)
"""A line for the client, or a statement that needs no semicolon."""
_ROUTINE = re.compile(
    r"(?:CREATE|ALTER)\s+(?:(?:OR\s+\w+|DEFINER\s*=\s*\S+|(?:NON)?EDITIONABLE|TEMP\w*)\s+)*"
    r"(?:FUNCTION|PROC|PROCEDURE|TRIGGER|PACKAGE|TYPE\s+BODY|EVENT|RULE)\b",
    re.I,
)
_BLOCK = re.compile(r"DECLARE\b|BEGIN\s+(?!TRAN|WORK|STATEMENT)\w", re.I)
_CONTROL = re.compile(r"IF\b|ELSE\b|END\b|BEGIN\b(?!\s+TRAN)", re.I)
_NEXT = (
    r"(?:CREATE|(?:ALTER|DROP)\s+(?:TABLE|VIEW)|EXEC|EXECUTE|PRINT"
    r"|SET\s+(?:IDENTITY_INSERT|NOCOUNT|ANSI_\w+|QUOTED_IDENTIFIER))\b"
)
"""Words that begin a statement in SQL Server, even if the previous statement has no semicolon."""
_WITH_INSERT = re.compile(r"(?:WITH|MERGE|GRANT|DENY|REVOKE)\b", re.I)
_ANY_NEXT = rf"\b(?:{_NEXT}|(?:INSERT|UPDATE|DELETE|MERGE|TRUNCATE|SELECT|DROP|SET|WITH)\b)"
_EXECUTED = re.compile(
    r"EXEC(?:UTE)?\s*(?:\(|[\w.\[\]]*sp_executesql\]?\s+(?:@\w+\s*=\s*)?)\s*N?'"
    r"(?P<code>(?>(?:[^']++|'')*))'\s*\)?\s*$",
    re.I,
)
_STDIN = re.compile(r"COPY\b[^;]*\bFROM\s+STDIN\b", re.I)
_DATA_END = re.compile(r"^\\\.[ \t]*$|\Z", re.M)
_ROWS = re.compile(
    r"INSERT\s+(?:IGNORE\s+)?(?:INTO\s+)?[^\s(]++\s*+(?:\([^()]*+\)\s*)?VALUES\b", re.I
)
_DEFINES = re.compile(r"\bCREATE\s+(?:\w+\s+){0,4}VIEW\b", re.I)


def guess_dialect(text: str) -> str:
    """Return the dialect of a dump, or "" if nothing shows it."""
    return next((name for name, sign in _SIGNS.items() if re.search(sign, text, _FLAGS)), "")


def keep_only_statements(text: str, dialect: str, with_rows: bool) -> str:
    """Return a script with only its statements. Unless `with_rows`, leave out its data too."""
    text = _UNDO.sub("", text)
    text = _RETURN.sub(
        lambda found: f"CREATE OR REPLACE VIEW {found[2]} AS{replace_with_blanks(found[1])}", text
    )
    if dialect == "mysql":
        text = re.sub(f"{_VERSIONED}|{non_code_pattern(dialect)}", _mysql_comment_code, text)
    return _StatementSplitter(text, dialect, with_rows).run()


def _mysql_comment_code(found: re.Match[str]) -> str:
    """Return the code in `/*!50001 ... */`, which MySQL executes."""
    if found["code"] is None or found["code"].startswith("\\"):
        return found[0]
    return " " * (found.start("code") - found.start()) + found["code"] + "  "


class _StatementSplitter:
    """Goes through a script, one statement at a time."""

    def __init__(self, text: str, dialect: str, with_rows: bool) -> None:
        self.text = text
        self.dialect = dialect
        self.with_rows = with_rows
        self.at = 0
        self.parts: list[str] = []
        self.delimiter = ";"
        self.filled: set[str] = set()
        self.batches = dialect in ("tsql", "fabric") or bool(re.search(_GO, text, _FLAGS))
        self.slashes = dialect == "oracle"

    def run(self) -> str:
        """Return the text with a semicolon after each statement."""
        text = self.text
        while True:
            space = _SPACE.match(text, self.at)
            assert space is not None
            self._emit(space[0], space.end())
            if self.at >= len(text):
                return "".join(self.parts)
            if found := _INCLUDE.match(text, self.at):  # it stays, to be reported as not analysed
                self._emit("INCLUDE " + re.sub(r"[^\w. ]", " ", found[0]) + ";", found.end())
            elif found := _COMMAND.match(text, self.at):
                self.delimiter = found["delimiter"] or self.delimiter
                self._emit("", found.end())
            else:
                self._consume_statement()

    def _emit(self, text: str, end: int) -> None:
        self.parts.append(text)
        self.at = end

    def _consume_statement(self) -> None:
        text = self.text
        start = self.at
        routine = _ROUTINE.match(text, start)
        block = self.slashes and _BLOCK.match(text, start)
        if self.batches and (control := _CONTROL.match(text, start)):
            end = self._find_statement_end(control.end(), False, _ANY_NEXT)[
                0
            ]  # each branch counts as taken
            self._emit(replace_with_blanks(text[start:end]), end)
            return
        inserts = "" if _WITH_INSERT.match(text, start) else r"|INSERT\b"
        end, following = self._find_statement_end(
            start, bool(routine or block), rf"^[ \t]*(?:{_NEXT}{inserts})"
        )
        body = text[start:end]
        # The statement is blanked, but a remark before it still needs a statement to belong to.
        if routine or block or self._is_data(body):
            hides = _DEFINES.search(
                body if block else re.sub(non_code_pattern(self.dialect), "", body)
            )
            body = ("BLOCK WITH_VIEWS" if hides else "COMMIT") + "\n" * body.count("\n")
        elif executed := _EXECUTED.match(body):
            code = keep_only_statements(executed["code"].replace("''", "'"), self.dialect, True)
            body = (
                replace_with_blanks(body[: executed.start("code")])
                + code
                + replace_with_blanks(body[executed.end("code") :])
            )
        closed = ";" if end < len(text) else ""
        self._emit(body + closed + replace_with_blanks(text[end:following])[1:], following)
        if _STDIN.match(body) and (data := _DATA_END.search(text, following)):
            self._emit("\n" * text.count("\n", following, data.end()), data.end())

    def _is_data(self, body: str) -> bool:
        """Return whether a statement is bulk data, which no check needs.

        That is a long INSERT, or a further INSERT into a table that already has one.
        """
        if self.with_rows or not (head := _ROWS.match(body)):
            return False
        if len(body) < 2000 and head[0] not in self.filled:
            self.filled.add(head[0])
            return False
        return not re.search(
            r"\b(SELECT|ON)\b", re.sub(non_code_pattern(self.dialect), "", body), re.I
        )

    def _find_statement_end(self, start: int, routine: bool, following: str) -> tuple[int, int]:
        """Return where a statement ends, and where the text after its delimiter begins."""
        own = self.delimiter != ";"
        is_single_statement = routine and (self.batches or self.slashes)
        ends = [] if is_single_statement else [re.escape(self.delimiter)]
        ends += [_GO] * self.batches + [_SLASH] * self.slashes
        parts = [f"(?P<end>{'|'.join(ends)})", non_code_pattern(self.dialect)]
        if self.batches and not routine:
            parts += [f"(?P<next>{following})", r"(?P<open>\()", r"(?P<close>\))"]
        elif routine and not is_single_statement and not own:
            parts += [r"\bEND\s+(?:IF|LOOP|WHILE|REPEAT)\b", r"(?P<open>\b(?:BEGIN|CASE)\b|\()"]
            parts += [r"(?P<close>\bEND(?:\s+CASE)?\b|\))"]
        depth = 0
        first = None
        for found in re.compile("|".join(parts), _FLAGS).finditer(self.text, start):
            kind = found.lastgroup
            depth += (kind == "open") - (kind == "close")
            if kind == "end":
                first = first or found.span()
                if depth <= 0 or not routine:
                    return found.span()
            elif kind == "next" and depth <= 0 and found.start() > self.at:
                return found.start(), found.start()
        return first if first and depth > 0 else (len(self.text), len(self.text))
