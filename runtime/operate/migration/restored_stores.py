"""Migrates the stores of a restore, if the cluster file states another mode than the backup has."""

from collections.abc import Callable
from pathlib import Path

from bloomish.analysis.load_with_coordination import load_target
from bloomish.ir.errors import BloomishError
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.node.replica.log_discovery import log_prefixes
from bloomish.runtime.operate.cluster_choices import mode_of_backup
from bloomish.runtime.operate.migration.held_rows import mechanism_tables
from bloomish.runtime.operate.migration.migrate import Migration
from bloomish.runtime.store.errors import OTHER_PLAN
from bloomish.targets.program_loading import load
from bloomish.targets.roles_and_nodes import target_roles
from bloomish.targets.target_spec import TargetSpec


def other_mode(spec: TargetSpec, backup: Path) -> TargetSpec | None:
    """Return the spec with which a backup was written, if its rows need a migration to `spec`."""
    if spec.coordinate is None or (old := mode_of_backup(spec, backup)) in (None, spec):
        return None
    plain = load(spec.text)
    if any(one.program.service or log_prefixes(one.program) for one in plain.programs):
        return None  # that log is no part of a plan
    if old and not old.coordinate:  # without a mechanism, a start gives the stores their plan
        sources = target_roles(plain).roles
        roles = zip(target_roles(load_target(spec)).roles, sources, strict=True)
        if not any(mechanism_tables(new.program, source.program) for new, source in roles):
            return None
    return old


def migrate_restored(
    file: ClusterFile, old: TargetSpec, data: Path, timeout: float, warn: Callable[[str], None]
) -> Path:
    """Migrate the restored stores in a folder, and return the folder with the new ones.

    Where `bloomish migrate` needs a choice of the owner, this refuses.
    """
    absent = [name for name in file.nodes if not (data / f"{name}.sqlite").exists()]
    to = data.with_name(f"{data.name}-migrated")
    try:
        Migration(file, data, to, (), absent, timeout, warn, drops_messages=False).run()
    except BloomishError as fault:
        mode = " ".join(old.options) or "--no-coordinate"
        raise BloomishError(
            f"the backup has the mode `{mode}`, and its migration fails: {fault.what}",
            fix=OTHER_PLAN,
        ) from fault
    return to
