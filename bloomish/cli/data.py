"""`bloomish data`: the durable tables of a stopped node as text, and back."""

import json
from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing, contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory, mkdtemp

import click

from bloomish.cli.options import DRY_RUN, REPORT_FORMAT
from bloomish.cli.printing import print_warning, report, wants_json
from bloomish.cli.terminal_escaping import write_data
from bloomish.ir.control_characters import escape_control_characters
from bloomish.ir.errors import BloomishError, pluralize
from bloomish.output_files import resolve_links
from bloomish.readers.text_decoding import input_lines
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.network.node_directory import role_name
from bloomish.runtime.node.group.standalone_store import (
    is_member_store,
    read_survivor,
    survivor_text,
    write_hosted_state,
)
from bloomish.runtime.node.replica.node_plan import load_node_program
from bloomish.runtime.node.replica.plan_record import PLAN, plan_note
from bloomish.runtime.node.replica.program_versions import version_adoption_row_rewrites
from bloomish.runtime.node.replica.recorded_choices import (
    choices_note,
)
from bloomish.runtime.node.step.durable_delivery import TABLES
from bloomish.runtime.operate.backup_files import copy_store, is_backup, suppress_marker_warning
from bloomish.runtime.operate.cluster_choices import add_choices, version_for_import
from bloomish.runtime.operate.import_checks import (
    SpooledLines,
    add_replica_name,
    require_deliverable_messages,
    require_own_rows,
)
from bloomish.runtime.operate.migration.seal_conversion import with_converted_seals
from bloomish.runtime.operate.overwrite_guard import require_replaceable
from bloomish.runtime.store.errors import StoreError, StoreInUse
from bloomish.runtime.store.export_import import export_rows, import_rows
from bloomish.runtime.store.missing_commits import (
    accept_missing_commits,
    incompleteness_reason,
    missing_file_suffixes,
)
from bloomish.runtime.store.upgrade import CHOICES, is_format_2, saved_note


@click.command()
@click.argument("action", type=click.Choice(["export", "import"]), metavar="export|import")
@click.argument("store", type=click.Path(dir_okay=False, path_type=Path), metavar="STORE")
@click.option(
    "--cluster",
    "cluster_file",
    metavar="FILE",
    help="The cluster file, which names the node's program. `import` needs it, and `export` uses "
    "it for the column types of a store of format 2.",
)
@click.option(
    "--allow-empty",
    is_flag=True,
    help="Let `import` take an empty input, or one that lacks rows of the store's log.",
)
@click.option(
    "--accept-loss",
    is_flag=True,
    help="Let `export` read a store although files with its latest commits are missing.",
)
@DRY_RUN
@REPORT_FORMAT
def data(
    action: str,
    store: Path,
    cluster_file: str | None,
    allow_empty: bool,
    accept_loss: bool,
    dry_run: bool,
) -> int:
    """Write the durable tables of a stopped node as text, or read them back.

    \b
    Examples:
        bloomish data export state/replica-0.sqlite > rows.jsonl
        bloomish data import state/replica-0.sqlite --cluster cluster.toml < rows.jsonl

    STORE is the node's file in the folder of `--data`. Each row is a line of JSON. Use this when a
    new version of a program cannot take over the data by itself: export, change the lines with any
    tool, import. For a member of a group, `export` writes the rows of the replicated node.

    `export` and `--dry-run` leave the store as it is. They read a copy, which needs room in TMPDIR.

    A replica imports only its own latest rows. With older rows, or another replica's, it could vote
    twice. For a backup, use `bloomish backup` and `bloomish restore`.

    The replicas of a log must all be stopped at the same slot, and all get new data before one of
    them starts again.
    """
    store = resolve_links(store)  # the other files of a store lie beside it, not beside a link
    missing = missing_file_suffixes(store)
    try:
        if action == "import" and is_member_store(store):
            raise BloomishError(
                f"{store} is the store of a member of a group, whose rows only its log may change",
                fix="run `bloomish backup BACKUP`, stop all nodes, and run `bloomish restore "
                "BACKUP --data DIR`. DIR then has the store NODE.sqlite of each node. Import "
                "into that, and start all nodes with this folder, or with copies of it",
            )
        if action == "export":
            running = None
            if cluster_file is not None and is_format_2(store):
                file = ClusterFile.read(cluster_file)
                running = load_node_program(file, store.stem, store.parent)[1].program
            with _open_store_or_copy(store, missing, accept_loss) as source:
                rows = add_replica_name(export_rows(source, TABLES, running), source)
                _write_lines(map(escape_control_characters, add_choices(rows, source)))
            return 0
        if cluster_file is None:
            raise BloomishError("`import` needs the program", fix="add `--cluster cluster.toml`")
        if store.suffix != ".sqlite":
            raise BloomishError(
                f"{store} is no store of a node, so it is not replaced",
                fix=f"name the node's file, such as {store.with_suffix('.sqlite')}, and give "
                "the rows on standard input",
            )
        require_replaceable(store, "store of a node", _is_store)
        file = ClusterFile.read(cluster_file)
        with closing(SpooledLines(input_lines(), store.parent)) as lines:
            version = version_for_import(file, store, lines)
            require_own_rows(lines, store, version.program, allow_empty)
            require_deliverable_messages(lines, version.program, store.stem)
            count = import_rows(
                store,
                version.program,
                TABLES,
                with_converted_seals(lines, version.program, print_warning),
                version_adoption_row_rewrites(version),
                allow_empty,
                new_notes={CHOICES: json.dumps(choices_note(version)), PLAN: plan_note(version)},
                dry_run=dry_run,
            )
    except StoreInUse as fault:
        raise BloomishError(f"{store}: its node is running", fix="stop the node first") from fault
    except StoreError as fault:
        raise BloomishError(str(fault)) from fault
    if wants_json():
        report("", store=str(store), rows=count, dry_run=dry_run)
    else:
        click.echo(f"{store}: {'would get ' * dry_run}{pluralize(count, 'row')}", err=True)
    return 0


@contextmanager
def _open_store_or_copy(store: Path, missing: Sequence[str], accepts_loss: bool) -> Iterator[Path]:
    """Yield a store, or a copy if it may lack commits.  Once opened, it would look complete.

    For a member of a group, yield the store that the replicated node would have alone.
    """
    gap = incompleteness_reason(store, store, missing)
    if gap is None and not is_member_store(store):
        yield store
        return
    with TemporaryDirectory() as folder:
        copy = copy_store(store, Path(folder), store.stem)
        if gap is not None:
            accept_missing_commits(copy, gap, accepts_loss, TABLES, print_warning)
        with suppress_marker_warning():
            if is_member_store(copy):
                node = role_name(saved_note(copy, "node"))
                head, stored = read_survivor(copy)
                print_warning(survivor_text(store, node, head))
                copy = write_hosted_state(node, stored, Path(mkdtemp(dir=folder)))
            yield copy


def _write_lines(lines: Iterable[str]) -> None:
    """Print lines so that an interrupted export ends inside a line, which `import` refuses."""
    rest = ""
    for line in lines:
        write_data(rest + line[:-1])
        rest = f"{line[-1]}\n"
    write_data(rest)


def _is_store(path: Path) -> bool:
    """Return whether a file is a store.  It may be damaged, if its commit marker is there."""
    return path.with_suffix(".mark").exists() or is_backup(path) or is_format_2(path)
