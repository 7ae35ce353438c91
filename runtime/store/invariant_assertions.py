"""Checks the invariants of the code that moves users' rows.

A broken invariant is a bug in bloomish.  Each check comes before the write that it protects, so the
files keep their last commit.  The checks are not `assert` statements, because `python -O` drops
those.  Most checks compare a few numbers or lists of columns, and read no rows.

These steps have checks.  If one fails, the node stops, unless the list says otherwise.

- A commit: nothing that depends on it leaves before it is on disk; waiting messages keep their
  order; no commit follows a failed one.
- Writing a journal: its commits have no gap; it is switched, erased or lent to the engine only
  between two commits.
- A durable channel: numbers rise; a message is sent, and acknowledged, only after its commit; what
  was taken stays taken.
- A commit of a `replicated` node: one commit is under way at a time; no other primary has committed
  in this term.  Otherwise the member stops.
- Following a change feed: the cursor passes each change once.  Otherwise the client raises an
  error.
- Hiding and restoring columns: each old column is kept, or hidden with a default; types fit; hidden
  data replaces nothing.
- Handing rows to the engine of a new version: only known tables and columns; the store needs
  nothing from the old engine.
- Writing new tables: no table is missing or dropped; rows have the right width; the commit number
  rises.  Otherwise the node or the restore stops.
- Storing the position of a source: no partition is missing, or has read fewer records than before.
  Otherwise the source stops.
- Moving a journal to SQLite: a journal is cleared only if SQLite has all its commits.
- Giving a snapshot as rows: it has as many rows as it announces.  Otherwise the donor stops.
- Installing a snapshot file: the replica keeps its own promises, and undoes no command.  Otherwise
  the replica asks for another snapshot.
- Handing results to a sink: their numbers follow the sink's cursor without a gap.  Otherwise the
  sink gets no result.

The checks take under 1 % of the nodes' processor time, as
`python -m tests.runtime.store.cost_of_call_invariants` measures.
"""

from bloomish.runtime.store.errors import StoreError


class BrokenInvariant(StoreError):
    """A step that moves rows has stopped before it wrote anything, because of a bug in bloomish."""


def require_invariant(holds: object, invariant: str, subject: object) -> None:
    """Raise BrokenInvariant unless an invariant `holds` for the `subject`, a table or a file."""
    if not holds:
        raise BrokenInvariant(
            f"{subject}: this step writes nothing, because an invariant is broken: {invariant}",
            fix="this is a bug in bloomish. Keep the files, and report this text",
        )
