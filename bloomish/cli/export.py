"""`bloomish export`: files with which systemd or Kubernetes runs a cluster."""

from __future__ import annotations

from pathlib import Path

import click

from bloomish.ir.errors import BloomishError
from bloomish.runtime.export.kubernetes import kubernetes_files
from bloomish.runtime.export.systemd import systemd_units
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.version import __version__


@click.command()
@click.argument("engine", type=click.Choice(["systemd", "kubernetes"]))
@click.argument("folder", metavar="DIR", type=click.Path(file_okay=False, path_type=Path))
@click.option(
    "--cluster",
    required=True,
    metavar="FILE",
    type=click.Path(path_type=Path),
    help="The cluster file.",
)
@click.option(
    "--image",
    metavar="NAME",
    default=f"bloomish:{__version__}",
    show_default=True,
    help="Name of the container image, for Kubernetes.",
)
@click.option("--insecure", is_flag=True, help="Let the nodes run without TLS.")
def export(engine: str, folder: Path, cluster: Path, image: str, insecure: bool) -> None:
    """Write files with which systemd or Kubernetes runs a cluster.

    \b
    Examples:
        bloomish export systemd units --cluster /etc/app/cluster.toml
        bloomish export kubernetes manifests --cluster cluster.toml

    For systemd, DIR gets a unit for each node. The units use the Python and the cluster file of
    this machine; a machine with the same files at the same places can use them, too.

    For Kubernetes, DIR gets all that `kubectl apply -k DIR` needs, and a Dockerfile with a wheel
    of this bloomish. The nodes keep their names, and get other addresses.

    Files of an earlier export are replaced.
    """
    file = ClusterFile.read(cluster)
    if not file.tls and not insecure:
        raise BloomishError(
            f"{cluster} names no certificates, without which nodes accept no other machines\n"
            f"  help: run `bloomish certificates certificates --cluster {cluster}`, and write\n"
            '  `folder = "certificates"` below `[tls]` in the cluster file. Or add `--insecure`'
        )
    written = systemd_units(cluster, file) if engine == "systemd" else kubernetes_files(file, image)
    for name, content in written.items():
        path = folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.unlink(missing_ok=True)
        path.touch(0o600 if path.suffix == ".key" else 0o644)
        path.write_bytes(content.encode() if isinstance(content, str) else content)
        click.echo(path)
