"""The saved plans of the programs in `NAME.py`.  They share `NAME.plan.json` with its services."""

import shlex
from pathlib import Path

from bloomish.analysis.coordination.plan.saved_plan import SavedPlan
from bloomish.analysis.plan_file_format import (
    PROGRAMS,
    Section,
    plan_file_text,
    read_section,
    save_entry,
)
from bloomish.ir.errors import BloomishError
from bloomish.targets.program_loading import Target, source_file
from bloomish.targets.target_spec import TargetSpec


def plan_file_of(spec: TargetSpec) -> Path | None:
    """Return where the plan of a loaded target is kept, or None if the target is in no file."""
    source = source_file(spec.text)
    return source and source.with_suffix(".plan.json")


def _options(spec: TargetSpec) -> str:
    return f" --with {spec.mechanism}" * bool(spec.mechanism) + f" --shards {spec.shards}" * (
        spec.shards != 1
    )


def _entry_name(plain: Target, spec: TargetSpec) -> str:
    """Return the name of a plan in its file.  Other options give another plan."""
    data = plain.cluster.deployment if plain.cluster else plain.programs[0].program
    return data.name + _options(spec)


def saving_help(spec: TargetSpec) -> str:
    command = f"bloomish coordinate {shlex.quote(spec.text)}{_options(spec)} --save-plan"
    return f"write it anew with `{command}`"


def read_saved_plan(plain: Target, spec: TargetSpec) -> SavedPlan | None:
    """Return the saved plan of a target, if it has one.  Raise BloomishError if that is damaged."""
    if (file := plan_file_of(spec)) is None:
        return None
    entry = _saved_programs(file, spec).get(_entry_name(plain, spec))
    try:
        return None if entry is None else SavedPlan.from_data(entry)
    except ValueError as fault:
        raise BloomishError(f"{file} is damaged: {fault}", fix=saving_help(spec)) from None


def _saved_programs(file: Path, spec: TargetSpec) -> Section:
    try:
        return read_section(file, PROGRAMS)
    except ValueError as fault:
        raise BloomishError(f"{file} {fault}", fix=saving_help(spec)) from None


def write_saved_plan(plain: Target, spec: TargetSpec, plan: SavedPlan) -> Path:
    """Write the plan of a target into its file, and return that file."""
    if (file := plan_file_of(spec)) is None:
        raise BloomishError(f"{spec.text} is written in no file, so its plan has no place")
    save_entry(file, PROGRAMS, _entry_name(plain, spec), plan.as_data())
    return file


def shipped_plan_file(spec: TargetSpec) -> dict[str, str]:
    """Return the file with the saved plans of a target's programs, by its name, if it has any."""
    file = plan_file_of(spec)
    programs = _saved_programs(file, spec) if file else {}
    return {file.name: plan_file_text({PROGRAMS: programs})} if file and programs else {}
