"""`bloomish prove`: are the invariants of a cluster inductive, for any number of nodes?"""

from importlib.util import find_spec
from pathlib import Path

import click

from bloomish.analysis.induction.html_report import render_page
from bloomish.analysis.induction.report import report_data, report_text_lines
from bloomish.cli.options import TARGET, IntegerType
from bloomish.cli.printing import print_json
from bloomish.cli.progress import ProgressLine
from bloomish.runtime.simulation.claims.prover_replay import claims_prover
from bloomish.targets.program_loading import load


@click.command()
@TARGET
@click.option(
    "--format",
    "form",
    type=click.Choice(["text", "json", "html"]),
    default="text",
    show_default=True,
    help="Format of the report; html draws each counterexample.",
)
@click.option(
    "--seed",
    type=IntegerType(0),
    default=0,
    show_default=True,
    help="Seed of the solver. Another one may turn `unknown` into an answer.",
)
def prove(target: str, form: str, seed: int) -> int:
    """Prove the invariants of a cluster for any number of nodes.

    \b
    Examples:
        bloomish prove programs/lock_server.py
        bloomish prove programs/paxos.py --format html > paxos.html
        bloomish prove bloomish.programs.log

    The cluster names its invariants with `Cluster(...).claiming(Safety)`. They must hold at the
    start. Each crash must keep them, and so must each tick of any node, with any batch of inputs
    and of the messages that were ever sent to it.

    An invariant is `proved`, `broken` or `unknown`. For a broken one, the command shows a small
    state and the step that breaks it. That state may be unreachable. Then add an invariant that
    excludes it.

    If TARGET is a package with a module `proof`, the claims of that module are proved.

    Exit status: 0 if all invariants are proved, 1 if one is broken, 3 if one is unknown.
    """
    loaded = load(_resolve_proof_module(target))
    with ProgressLine() as progress:
        proof = claims_prover(loaded, seed, progress).prove()
    cluster = loaded.cluster
    assert cluster is not None and cluster.claims is not None
    if form == "html":
        click.echo(render_page(target, cluster, cluster.claims, proof), nl=False)
    elif form == "json":
        data = report_data(target, cluster, cluster.claims, proof)
        print_json(data)
    else:
        click.echo("\n".join(report_text_lines(target, cluster, cluster.claims, proof)))
    return proof.status


def _resolve_proof_module(target: str) -> str:
    """Return the module `proof` of a package that has one, and any other target as it is."""
    if not all(map(str.isidentifier, target.split("."))) or Path(target).is_file():
        return target
    try:
        return f"{target}.proof" if find_spec(f"{target}.proof") else target
    except Exception:  # `load` says what is wrong
        return target
