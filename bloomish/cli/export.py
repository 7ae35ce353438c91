"""`bloomish export`: files with which systemd or Kubernetes runs a cluster."""

import json
import re
import shlex
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path

import click

from bloomish.analysis.load_with_coordination import load_target
from bloomish.cli.options import REPORT_FORMAT
from bloomish.cli.printing import print_warning, report
from bloomish.cli.web_options import API_AUTHORIZE, API_CALLER, API_ORIGIN
from bloomish.ir.errors import BloomishError
from bloomish.output_files import (
    NewFile,
    is_pipe_or_device,
    make_folder,
    replace_file,
    replace_files,
)
from bloomish.readers.text_decoding import read_text
from bloomish.runtime.network.cluster_file import BadClusterFile, ClusterFile
from bloomish.runtime.network.node_directory import host_port_text
from bloomish.runtime.node.group.storage_program import expand_groups
from bloomish.runtime.node.replica.cluster_mode import with_mode
from bloomish.runtime.operate.export.kubernetes import (
    APPLY,
    SECRET_FILES,
    ApiOptions,
    kubernetes_files,
    merge_dockerfile,
)
from bloomish.runtime.operate.export.machine_placement import assign_addresses, colocation_warnings
from bloomish.runtime.operate.export.systemd import systemd_units
from bloomish.runtime.operate.overwrite_guard import file_prefix_test, require_replaceable
from bloomish.targets.roles_and_nodes import target_roles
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
@click.option(
    "--machines",
    metavar="HOST,...",
    help="For systemd: spread the nodes over these machines, and add them to the cluster file.",
)
@click.option(
    "--memory",
    metavar="AMOUNT",
    help="For Kubernetes: the memory that each node gets, and may not exceed, such as 4Gi.",
)
@click.option("--insecure", is_flag=True, help="Let the nodes run without TLS.")
@API_AUTHORIZE
@API_CALLER
@API_ORIGIN
@REPORT_FORMAT
def export(
    engine: str,
    folder: Path,
    cluster: Path,
    image: str,
    machines: str | None,
    memory: str | None,
    insecure: bool,
    api_authorize: str | None,
    api_caller: str | None,
    origins: tuple[str, ...],
) -> None:
    """Write files with which systemd or Kubernetes runs a cluster.

    \b
    Examples:
        bloomish export systemd units --cluster /etc/app/cluster.toml
        bloomish export systemd units --cluster cluster.toml --machines db1,db2,db3
        bloomish export kubernetes manifests --cluster cluster.toml

    For systemd, DIR gets a unit for each node. The units use the Python and the cluster file of
    this machine; a machine with the same files at the same places can use them, too. If the
    cluster file lists no nodes yet, --machines places them: the replicas of a log on different
    machines, and the leaders of several logs as far apart as possible.

    For Kubernetes, DIR gets all that `kubectl apply --server-side -k DIR` needs, and a Dockerfile
    with a wheel of this bloomish. The nodes keep their names, and get other addresses. Beside them
    run the HTTP API, the console and a continuous backup. Without --api-authorize or --api-caller,
    the API asks for the token in DIR/secrets/api.token.

    Files of an earlier export are replaced, and no other file is. DIR/secrets stays, and so do the
    lines that you have added to the Dockerfile.
    """
    file = with_mode(ClusterFile.read(cluster, needs_nodes=False))
    if not file.tls and not insecure:
        raise BloomishError(
            f"{cluster} names no certificates, without which nodes accept no other machines",
            fix=f"run `bloomish certificates certificates --cluster {shlex.quote(str(cluster))}`, "
            "and write\n"
            '  `folder = "certificates"` below `[tls]` in the cluster file. Or add `--insecure`',
        )
    if engine == "kubernetes" and machines is not None:
        raise BloomishError("Kubernetes chooses the machines", fix="leave out `--machines`")
    api = ApiOptions(api_authorize, api_caller, origins)
    if engine == "systemd" and api != ApiOptions():
        raise BloomishError("the units serve no API", fix="run `bloomish serve` beside them")
    if engine == "systemd" and memory is not None:
        raise BloomishError(
            "`--memory` is for Kubernetes", fix="set `MemoryMax=` with `systemctl edit`"
        )
    before = _exported_nodes(folder) if engine == "kubernetes" else set()
    written = (
        _systemd_unit_files(cluster, file, machines)
        if engine == "systemd"
        else kubernetes_files(file, image, folder, api, memory)
    )
    if any((folder / name).exists() and (folder / name).samefile(cluster) for name in written):
        raise BloomishError(
            f"the export would replace {cluster}, which it reads",
            fix="name another folder, such as `manifests`",
        )
    contents = {
        name: content.encode() if isinstance(content, str) else content
        for name, content in written.items()
    }
    _check_overwrites_only_exports(folder, contents)
    _write_export_files(folder, contents)
    if engine == "systemd":
        return
    if gone := sorted(before - _exported_nodes(folder)):
        click.echo(
            f"warning: applying this stops {', '.join(gone)} for good\n"
            "  help: first run `bloomish members remove NAME` for each that is a member of a log",
            err=True,
        )
    if memory is None:
        print_warning(
            "the nodes have no memory limit, so Kubernetes may kill one before it refuses calls\n"
            "  help: add `--memory 2Gi`, or what your rows need"
        )
    click.echo(f"next: build the image, and run `{APPLY} {shlex.quote(str(folder))}`", err=True)
    if not before:
        click.echo("a new cluster with a log then needs `bloomish found`, in any pod", err=True)


def _write_export_files(folder: Path, contents: Mapping[str, bytes]) -> None:
    """Write all files of an export or none, and print their paths."""
    make_folder(folder)
    files = []
    for name, content in contents.items():
        path = folder / name
        if name == "Dockerfile" and path.is_file():
            content = merge_dockerfile(content.decode(), read_text(path)).encode()
        make_folder(path.parent)
        is_secret = path.suffix in (".key", ".token") or name.startswith(SECRET_FILES)
        files.append(NewFile(path, content, 0o600 if is_secret else 0o644))
    replace_files(file for file in files if not _links_to(file.path, file.content))
    for file in files:
        report(str(file.path), file=str(file.path))


def _links_to(path: Path, content: bytes) -> bool:
    """Return whether a path is a link to a file with this content, such as the original."""
    return path.is_symlink() and path.is_file() and path.read_bytes() == content


def _check_overwrites_only_exports(folder: Path, contents: Mapping[str, bytes]) -> None:
    """Raise BloomishError if the export would change a file that no earlier export has written."""
    has_head = file_prefix_test(b"# Made by `bloomish export ")
    listing = folder / "kustomization.yaml"
    listed = read_text(listing) if listing.is_file() and has_head(listing) else ""

    def is_exported(path: Path) -> bool:
        name = path.relative_to(folder).as_posix()
        is_listed = json.dumps(name) in listed or name == "Dockerfile" or path.suffix == ".whl"
        if listed and is_listed and not path.is_symlink():  # a link may lead to any file
            return True
        return has_head(path) or path.read_bytes() == contents[name]

    for name in contents:
        path = folder / name
        if path.is_symlink() and is_pipe_or_device(
            path
        ):  # systemd masks a unit with a link to /dev/null
            raise BloomishError(f"{path} is a link to {path.readlink()}", fix="remove the link")
        require_replaceable(path, "file of an earlier export", is_exported)


def _exported_nodes(folder: Path) -> set[str]:
    try:
        return set(ClusterFile.read(folder / "cluster.toml").nodes)
    except BadClusterFile:
        return set()


def _systemd_unit_files(cluster: Path, file: ClusterFile, machines: str | None) -> dict[str, str]:
    """Return the units for systemd.  With `machines`, first write the nodes into the file."""
    if machines is None and not file.nodes:
        raise BloomishError(
            f"{cluster} lists no nodes", fix="add `--machines db1,db2,db3`, which writes them"
        )
    if machines is not None and file.nodes:
        raise BloomishError(
            f"{cluster} lists nodes already, and a node that moved would lose its data",
            fix="leave out `--machines`; for a new cluster, delete the lines below `[nodes]`",
        )
    declared = expand_groups(target_roles(load_target(file.spec), tuple(file.nodes)))
    if machines is not None:
        file = replace(
            file,
            nodes=assign_addresses(declared, [machine.strip() for machine in machines.split(",")]),
        )
    units = systemd_units(cluster, file)
    for warning in colocation_warnings(declared, file.nodes):
        print_warning(warning)
    if machines is not None:
        lines = [f'{name} = "{host_port_text(place)}"' for name, place in file.nodes.items()]
        rest = re.sub(r"(?m)^\s*(\[\s*nodes\s*\]|nodes\s*=\s*\{\s*\}).*", "", read_text(cluster))
        replace_file(cluster, "\n".join([rest.rstrip(), "", "[nodes]", *lines, ""]).encode())
        report(str(cluster), file=str(cluster))
    return units
