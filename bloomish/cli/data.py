"""`bloomish data`: the durable tables of a stopped node as text, and back."""

import json
from collections.abc import Iterable, Iterator, Sequence, Set
from contextlib import closing, contextmanager, suppress
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory, mkdtemp

import click

from bloomish.analysis.coordination.plan.stored_plan import StoredPlan
from bloomish.analysis.load_with_coordination import CannotBeCoordinated, split_faults
from bloomish.cli.options import DRY_RUN, REPORT_FORMAT
from bloomish.cli.printing import print_warning, report, wants_json
from bloomish.cli.terminal_escaping import write_data
from bloomish.ir.control_characters import escape_control_characters
from bloomish.ir.errors import BloomishError, pluralize
from bloomish.output_files import resolve_links
from bloomish.readers.text_decoding import input_lines
from bloomish.runtime.earlier_releases.export_plans import choices_for_import
from bloomish.runtime.input.record_splitting import json_records
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.network.node_directory import role_name
from bloomish.runtime.node.group.standalone_store import (
    is_member_store,
    read_survivor,
    survivor_text,
    write_hosted_state,
)
from bloomish.runtime.node.replica.adopted_plan import node_version
from bloomish.runtime.node.replica.component_choice import ONE_PLAN, component_choice
from bloomish.runtime.node.replica.inserted_mechanisms import seal_wiring
from bloomish.runtime.node.replica.program_versions import Version, version_adoption_row_rewrites
from bloomish.runtime.node.replica.recorded_choices import (
    choices_note,
    load_if_choices_differ,
)
from bloomish.runtime.node.startup import load_node_program
from bloomish.runtime.node.step.durable_delivery import TABLES
from bloomish.runtime.operate.backup_files import copy_store, is_backup, suppress_marker_warning
from bloomish.runtime.operate.cluster_choices import add_choices, export_choices
from bloomish.runtime.operate.import_checks import SpooledLines, add_replica_name, require_own_rows
from bloomish.runtime.operate.migration.seal_conversion import with_converted_seals
from bloomish.runtime.operate.overwrite_guard import require_replaceable
from bloomish.runtime.store.errors import StoreError, StoreInUse
from bloomish.runtime.store.export_import import export_rows, import_rows
from bloomish.runtime.store.missing_commits import (
    accept_missing_commits,
    incompleteness_reason,
    missing_file_suffixes,
)
from bloomish.runtime.store.upgrade import CHOICES, is_format_2, saved_note, saved_program
from bloomish.targets.roles_and_nodes import target_roles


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
            version = _version_for_import(file, store, lines)
            require_own_rows(lines, store, version.program, allow_empty)
            count = import_rows(
                store,
                version.program,
                TABLES,
                with_converted_seals(lines, version.program, print_warning),
                version_adoption_row_rewrites(version),
                allow_empty,
                new_notes={CHOICES: json.dumps(note)} if (note := choices_note(version)) else {},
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


def _version_for_import(file: ClusterFile, store: Path, lines: Iterable[str]) -> Version:
    """Return the program that takes the lines of an export.

    An export may have the tables of a log that a new cluster would not get.  The node keeps it.
    A store that runs its own rules goes on with them, as its peers do.
    """
    node = store.stem

    def planned(
        file: ClusterFile, exported: Set[str] = frozenset(), is_one_plan: bool = False
    ) -> Version:
        version = load_node_program(file, node, exported=exported, is_one_plan=is_one_plan)[1]
        return version.hosted or version  # the first store of a group is that of a single node

    if file.spec.coordinate and (saved := saved_program(store)) and seal_wiring(saved):
        with suppress(BloomishError):  # the import may be what makes the store fit
            if (running := load_node_program(file, node, store.parent)[1]).has_own_rules:
                return running.hosted or running
    if not file.spec.coordinate or file.spec.mechanism:
        return planned(file)
    records = (value for _, value, _ in json_records(enumerate(lines, 1)))
    named = {
        (str(record.get("table")), "row" in record)
        for record in records
        if isinstance(record, dict)
    }
    tables = {table for table, has_rows in named if has_rows}
    names = {table for table, _ in named}
    choices = choices_for_import(export_choices(lines, file), names, tables, file, store)
    is_one_plan = choices.is_one_plan
    if choices != ONE_PLAN and (target := load_if_choices_differ(file.spec, choices)):
        version = node_version(target_roles(target, tuple(file.nodes)), node)
        splits = bool(split_faults(target))
        kept = StoredPlan(seals_reads=choices.seals_reads, splits_messages=splits)
        return replace(version, kept=kept | component_choice(file.spec, target, is_one_plan))
    version = planned(file, names, is_one_plan)
    if lacking := tables - {
        collection.name for collection in (*version.program.collections, *TABLES)
    }:
        with suppress(CannotBeCoordinated):
            with_log = replace(file, spec=replace(file.spec, mechanism="paxos"))
            logged = planned(with_log)
            if lacking <= {collection.name for collection in logged.program.collections}:
                return logged
    return version
