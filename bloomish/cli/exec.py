"""`bloomish exec`: shows the rows that a statement would change, and then changes them."""

import asyncio
import re
import sys
from collections.abc import Sequence

import click

from bloomish.cli.load_and_exec_errors import TIMEOUT_OPTION, edit_failure_text
from bloomish.cli.options import DRY_RUN, REPORT_FORMAT
from bloomish.cli.printing import print_warning, report, wants_json
from bloomish.cli.result_formatting import AlignedTable
from bloomish.cli.row_source_options import CLUSTER, NODE, PROGRAM, ReadTarget
from bloomish.ir.errors import BloomishError
from bloomish.runtime.client.errors import OutcomeUnknown, RequestFailed
from bloomish.runtime.client.service.call_results import Refused
from bloomish.runtime.input.row_reader import row_json
from bloomish.runtime.inspect.query.prepared_query import SECONDS, SQL, QueryResult
from bloomish.runtime.operate.edits.edit_draft import EditDraft, Pair, change_summary
from bloomish.runtime.operate.edits.edit_sender import Editor, audit_note


@click.command("exec")
@click.argument("texts", metavar="STATEMENT...", nargs=-1, required=True)
@CLUSTER
@NODE
@PROGRAM
@click.option("--yes", is_flag=True, help="Change the rows. Without it, they are only shown.")
@click.option(
    "--expect",
    default="",
    metavar="FINGERPRINT",
    help="Change nothing unless the rows are the same as in the preview that printed this "
    "fingerprint.",
)
@TIMEOUT_OPTION
@DRY_RUN
@REPORT_FORMAT
def exec(
    texts: Sequence[str],
    cluster_file: str | None,
    node: str,
    program: str | None,
    yes: bool,
    expect: str,
    timeout: float,
    dry_run: bool,
) -> int:
    """Change rows of a running service, with SQL or with a rule.

    \b
    Examples:
        bloomish exec "UPDATE rooms SET rate = 90 WHERE room = 12" --cluster cluster.toml
        bloomish exec 'guests(g) <- guests(g, _, "")' --cluster cluster.toml --yes

    STATEMENT is an INSERT, UPDATE or DELETE in the SQL of SQLite, or a rule that writes a table.
    The command shows the rows that would change, and whether keys and invariants allow that. With
    --yes, exactly the rows that it has shown change, or none. Several statements take effect
    together. With groups, --node names the group.

    Exit status: 0 if the change is made or would be, 1 if it is refused or the log was not reached.
    """
    place = ReadTarget(cluster_file, node, None, program)

    async def run() -> int:
        async with place.open() as source:
            editor = await Editor.for_node(source, timeout)
            try:
                return await _preview_and_apply(editor, texts, yes and not dry_run, expect)
            except Refused as refusal:
                problem = f"nothing is changed: {editor.explain_refusal(refusal)}"
            except OutcomeUnknown as fault:
                problem = edit_failure_text(fault)
            except RequestFailed as fault:
                problem = f"nothing is changed: {edit_failure_text(fault)}"
        click.echo(f"bloomish: {problem}", err=True)
        return 1

    return asyncio.run(run())


async def _preview_and_apply(editor: Editor, texts: Sequence[str], yes: bool, expect: str) -> int:
    await editor.catch_up()
    draft = await _draft_edit(editor, texts)
    for warning in dict.fromkeys(draft.warnings):
        print_warning(warning)
    pairs = draft.old_and_new_rows()
    fingerprint = draft.fingerprint()
    for table, changes in pairs.items():
        if wants_json():
            for old, new in changes:
                report("", table=table, old=old and row_json(old), new=new and row_json(new))
        else:
            click.echo(f"{table}:")
            _print_row_diff(editor, table, changes)
    if expect and expect != fingerprint:
        raise Refused(
            f"these are other rows than those with the fingerprint {expect}. Check that this "
            f"change is not made already; if it is still due, expect {fingerprint}"
        )
    if not pairs:
        report("no row changes", done=False, fingerprint=fingerprint)
        return 0
    done = "; ".join(change_summary(table, changes) for table, changes in pairs.items())
    if yes:
        await editor.write(draft.changes_for_log(), audit_note(f"changed {done}", "; ".join(texts)))
        report(f"done: {done}", done=True, fingerprint=fingerprint)
    else:
        await editor.dry_run(draft.changes_for_log())
        text = f"nothing is changed yet; with `--yes --expect {fingerprint}`: {done}"
        report(text, done=False, fingerprint=fingerprint)
    return 0


async def _draft_edit(editor: Editor, texts: Sequence[str]) -> EditDraft:
    draft = EditDraft(editor, SECONDS)
    in_sql = [bool(SQL.match(text) or re.match(r"(?i)\s*replace\s+into", text)) for text in texts]
    if all(in_sql):
        from bloomish.runtime.operate.edits.sql_statements import (
            run_statements,  # sqlglot is slow to import
        )

        for text in texts:
            await run_statements(draft, text)
    elif any(in_sql):
        raise BloomishError("some statements are SQL, and others are not", fix="use one of them")
    else:
        from bloomish.runtime.operate.edits.rule_statements import run_rules

        await run_rules(draft, texts)
    return draft


def _print_row_diff(editor: Editor, table: str, pairs: Sequence[Pair]) -> None:
    """Print each old row with a `-`, and then the new row of its key with a `+`."""
    signed = [(sign, row) for pair in pairs for sign, row in zip("-+", pair, strict=True) if row]
    answer = QueryResult.from_rows(
        editor.service.collections[table].columns, [row for _, row in signed]
    )
    lines = AlignedTable(answer).lines(answer.rows, heading=True)
    for sign, line in zip((" ", " ", *(sign for sign, _ in signed)), lines, strict=True):
        print(sign, line)
    sys.stdout.flush()
