"""`bloomish coordinate`: inserts coordination into a program."""

import asyncio
import json
import os
import sys
from dataclasses import replace
from pathlib import Path

import click

from bloomish import ir
from bloomish.analysis.check_pipeline import as_deployment
from bloomish.analysis.compile_target_services import target_for_cluster, with_compiled_services
from bloomish.analysis.coordination.plan.plan_file import write_saved_plan
from bloomish.analysis.coordination.plan.saved_plan import SavedPlan
from bloomish.analysis.coordination.plan.stored_plan import StoredPlan
from bloomish.analysis.coordination.plan_application import OtherResult, apply_plan
from bloomish.analysis.load_with_coordination import (
    coordinate_and_share,
    missing_coordination_warning,
    plan_of_target,
    plan_to_save,
    unsharded_logs,
)
from bloomish.analysis.report.plan_report import as_data, render
from bloomish.cli.options import FORMAT, MECHANISM, SHARDS, TARGET, IntegerType
from bloomish.cli.printing import print_json, write_file
from bloomish.cli.progress import showing_progress
from bloomish.cli.show import as_source_text
from bloomish.ir.errors import BloomishError, Message
from bloomish.ir.json import to_json
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.node.plan_validation import note_validated_plan
from bloomish.runtime.node.replica.recorded_choices import load_if_choices_differ
from bloomish.runtime.simulation.explain.service_role_split import TargetParts, split_target
from bloomish.runtime.simulation.explore.check_with_counterexamples import add_races
from bloomish.runtime.simulation.explore.plan_refutation import test_coordinated_plan
from bloomish.runtime.simulation.rehearsal.rehearse import cached_rehearsal
from bloomish.runtime.simulation.rehearsal.report import rehearsal_data, rehearsal_lines
from bloomish.targets.program_loading import Target, load
from bloomish.targets.target_spec import TargetSpec

ALONE = "nothing is inserted into a cluster that has a service; give it a cluster of its own"


@click.command()
@TARGET
@click.option("--plan", is_flag=True, help="Only say what would be inserted, and at what price.")
@click.option(
    "--details",
    is_flag=True,
    help="Like --plan, but list each insertion with all its rules, channels and reasons.",
)
@click.option(
    "--save-plan",
    is_flag=True,
    help="Write the plan to NAME.plan.json. Nodes and simulations then use that plan.",
)
@click.option(
    "--against",
    metavar="CLUSTER",
    help="With --save-plan: keep the logs, queues and commits of the running cluster in this "
    "cluster file, so that none of its nodes has to plan the edit.",
)
@click.option(
    "--strict",
    is_flag=True,
    help="Exit with 1 if there is a warning.",
)
@MECHANISM
@SHARDS
@click.option(
    "--replicas",
    type=IntegerType(1),
    default=1,
    help="Number of nodes that run a program without a cluster.",
)
@click.option(
    "-o",
    "--output",
    type=click.Path(path_type=Path),
    help="Write the program to this file (.py or .json).",
)
@FORMAT
def coordinate(
    target: str,
    plan: bool,
    details: bool,
    save_plan: bool,
    against: str | None,
    strict: bool,
    mechanism: str | None,
    shards: int,
    replicas: int,
    output: Path | None,
    form: str,
) -> int:
    """Insert coordination where a program needs it, and print the result.

    \b
    Examples:
        bloomish coordinate programs/cart.py:destructive --plan
        bloomish coordinate programs/cart.py:destructive -o cart_in_order.py
        bloomish run programs/cart.py:destructive --for 5

    Totals and negations get a seal. Competing writes get a log (Multi-Paxos). Changes that must
    happen at all nodes or at none get two-phase commit. Other rules stay as they are.

    A service becomes the program that its replicas run. Its plan has the class of each operation.

    The plan is then rehearsed: the original and the result get the same made-up rows, one at a
    time, and must show the same tables and outputs.

    Exit status: 0 if the result needs no further coordination. It is 1 if the result needs more, if
    the plan has a question, or if the rehearsal finds a difference; the output then says why.
    """
    plan = plan or details
    loaded = load(target)
    parts = split_target(loaded)
    if against and (parts is not None or not save_plan):
        raise click.UsageError("--against needs --save-plan, and a Program.")
    if parts is not None:
        if mechanism or shards != 1:
            raise BloomishError(
                "--with and --shards are for a Program; a service always has one log",
                fix="to order one operation, declare it with `ordered=True`",
            )
        return _coordinate_services(parts, loaded, plan, details, save_plan, output, form)
    if save_plan and replicas != 1:
        raise BloomishError(
            "a plan for --replicas cannot be saved, because no node would use it",
            fix="name the nodes in the file, as in `cluster = Cluster(replica=Shop * 3)`",
        )
    spec = TargetSpec(target, True, mechanism or "", shards)
    kept = _choices_of_cluster(against) if against else StoredPlan()
    with showing_progress():
        coordinated = test_coordinated_plan(coordinate_and_share(loaded, spec, replicas), loaded)
        before, unwritten = as_deployment(loaded, replicas), coordinated.plan.unwritten_lines
        rehearsal = (
            cached_rehearsal(before, coordinated.deployed, unwritten, spec.mechanism)
            if coordinated.runs
            else None
        )
    differs = int(rehearsal is not None and rehearsal.has_failed)
    if coordinated.runs and replicas == 1:
        note_validated_plan(loaded, spec)
    plan = plan or (save_plan and output is None)
    only_plan = plan or form == "json"
    strict_status = differs or coordinated.strict_status or int(any(loaded.diagnostics.values()))
    status = strict_status if strict else differs or coordinated.status
    if only_plan or output is not None or status:  # the plan is printed
        original = target_for_cluster(loaded.spec, before)
        coordinated = replace(coordinated, before=add_races(coordinated.before, original))
    if form == "json":
        data = as_data(coordinated) | {"rehearsal": rehearsal_data(rehearsal)}
        print_json(data | {"status": differs or coordinated.status, "strict_status": strict_status})
    elif plan or output is not None:
        click.echo(render(coordinated, details), nl=False)
    if status and not only_plan and output is None:
        click.echo(render(coordinated), err=True, nl=False)
    for line in rehearsal_lines(rehearsal) if form != "json" else ():
        click.echo(line, err=not plan and output is None)
    if not coordinated.runs:
        if output is not None:
            click.echo(f"bloomish: {output} is not written: rules are still flagged", err=True)
        if save_plan:
            click.echo("bloomish: the plan is not saved: rules are still flagged", err=True)
        return 1
    if save_plan:
        file = _save_plan(loaded, spec, plan_to_save(before, coordinated, spec))
        if keeping := load_if_choices_differ(spec, kept):
            _save_plan(loaded, spec, plan_of_target(keeping))
            note = f"the saved plan keeps the mechanisms of {against}, unlike that of a new cluster"
            click.echo(f"{coordinated.plan.name}: {note}", err=form == "json")
        click.echo(f"{coordinated.plan.name}: the plan is in {file}", err=form == "json")
    if output is not None:
        _write_output(output, coordinated.deployed.deployment)
    elif not only_plan:
        click.echo(as_source_text(coordinated.deployed.deployment), nl=False)
        for role, why in unsharded_logs(coordinated):
            click.echo(f"bloomish: {role} has one log: {why}", err=True)
    return status


def _choices_of_cluster(cluster_file: str) -> StoredPlan:
    from bloomish.runtime.operate.cluster_choices import running_choices  # slow to import

    return asyncio.run(running_choices(ClusterFile.read(cluster_file)))


def _save_plan(loaded: Target, spec: TargetSpec, saved: SavedPlan) -> Path:
    """Write the plan of a program into its file, after a test that its steps give its rules."""
    source = as_deployment(loaded)
    try:
        apply_plan(source, SavedPlan.from_data(json.loads(json.dumps(saved.as_data()))))
    except OtherResult as fault:
        raise BloomishError(
            f"the plan of {spec.text} cannot be saved: {fault}",
            fix="run the program without a saved plan, and report this as a bug",
        ) from fault
    return write_saved_plan(loaded, spec, saved)


def _coordinate_services(
    parts: TargetParts,
    target: Target,
    plan: bool,
    details: bool,
    save_plan: bool,
    output: Path | None,
    form: str,
) -> int:
    """Save or print the plan of a target with services, or print the program that it becomes."""
    from bloomish.cli.service_plan_output import print_plan, save_plans

    if save_plan:
        save_plans(parts, to_errors=form == "json")
    only_plan = plan or form == "json"
    if only_plan or output is not None:
        print_plan(parts, form, details)
    if output is not None or not (only_plan or save_plan):
        compiled = with_compiled_services(target)
        data = compiled.cluster.deployment if compiled.cluster else compiled.programs[0].program
        if output is None:
            click.echo(as_source_text(data), nl=False)
        else:
            _write_output(output, data)
    if parts.others is not None and (missing := missing_coordination_warning(parts.others)):
        click.echo(Message(Message.of(missing).headline, ALONE), err=True)
        return 1
    return 0


def _write_output(output: Path, data: ir.Program | ir.Deployment) -> None:
    text = to_json(data, indent=2) + "\n" if output.suffix == ".json" else as_source_text(data)
    loaded = (getattr(module, "__file__", None) for module in [*sys.modules.values()])
    sources = (file for file in loaded if file and os.path.exists(file))
    if output.exists() and any(map(output.samefile, sources)):
        raise BloomishError(
            f"{output} is a source of the program, so it is not replaced", fix="name another file"
        )
    beginnings = b'"""', b"from ", b"import ", b'{\n  "'
    write_file(output, text, "program that bloomish has written", *beginnings)
