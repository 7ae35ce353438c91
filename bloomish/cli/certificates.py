"""`bloomish certificates`: certificates for the nodes of a cluster."""

from collections.abc import Sequence
from math import inf
from pathlib import Path

import click

from bloomish.cli.options import REPORT_FORMAT
from bloomish.cli.printing import remark, report
from bloomish.ir.errors import BloomishError
from bloomish.runtime.network.certificates import (
    AUTHORITY,
    YEARS,
    add_certificates,
    renew_certificates,
)
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.network.tls import RENEW, Credentials, expiry_warning


@click.command()
@click.argument("folder", metavar="DIR", type=click.Path(file_okay=False, path_type=Path))
@click.argument("names", metavar="[NODE]...", nargs=-1)
@click.option("--cluster", metavar="FILE", help="Make certificates for the nodes in this file.")
@click.option("--renew", is_flag=True, help="Sign the certificates anew, with the same keys.")
@REPORT_FORMAT
def certificates(folder: Path, names: Sequence[str], cluster: str | None, renew: bool) -> None:
    """Make certificates for the nodes of a cluster.

    \b
    Examples:
        bloomish certificates certificates --cluster cluster.toml
        bloomish certificates certificates server-0 client-0

    The folder gets an authority (ca.pem, ca.key), and NAME.pem and NAME.key for each node and for
    `client`. Without `--renew`, no file is overwritten: run it again after adding a node. Nodes
    read renewed files without a restart.
    """
    nodes = [*names, *(_node_names(cluster) if cluster else ())]
    if not nodes:
        raise BloomishError("for which nodes?", fix="name them, or add `--cluster cluster.toml`")
    if AUTHORITY in nodes:
        raise BloomishError(f"a node with TLS cannot be called {AUTHORITY}: the authority is")
    if renew:
        renewed = renew_certificates(folder, [*nodes, "client"])
        report(f"{folder}: renewed {', '.join(renewed)}, valid for {YEARS} years", renewed=renewed)
        return
    created = add_certificates(folder, [*nodes, "client"])
    if created:
        report(f"{folder}: created {', '.join(created)}, valid for {YEARS} years", created=created)
    if AUTHORITY in created:
        remark("Keep ca.key away from the nodes: it can sign a certificate for anybody.")
    _check_expiry(folder, [*nodes, "client"])
    if not created:
        report(f"{folder} is complete already", created=[])


def _node_names(cluster: str) -> Sequence[str]:
    """Return the nodes of a cluster file, or else those that its program declares."""
    file = ClusterFile.read(cluster, needs_nodes=False)
    if file.nodes:
        return [*file.nodes]
    from bloomish.analysis.load_with_coordination import load_target  # takes long to import
    from bloomish.targets.roles_and_nodes import target_roles

    return target_roles(load_target(file.spec)).process_names


def _check_expiry(folder: Path, names: Sequence[str]) -> None:
    """Raise BloomishError if a certificate has expired, and warn if one expires soon."""
    known = (Credentials.from_folder(folder, name).days_left() for name in names)
    days = min((expiry for expiry in known if expiry is not None), default=inf)
    if days <= 0:
        raise BloomishError(f"{folder}: {expiry_warning(days)}", fix=RENEW)
    if warning := expiry_warning(days):
        remark(f"warning: {warning}\n  help: {RENEW}")
