"""Old files of a cluster: the JSON of `directory=`, and the certificate of a `host`."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

from bloomish.deprecated import warn
from bloomish.output_files import replace_file
from bloomish.runtime.network.node_directory import Directory, host_port_text


class DirectoryFile(str):
    """The path of a cluster file that is written as the JSON of `directory=`."""

    def write(self, directory: Directory) -> None:
        """Replace the file atomically."""
        nodes = {name: host_port_text(address) for name, address in directory.nodes.items()}
        text = json.dumps({"cluster": directory.cluster, "nodes": nodes})
        replace_file(Path(self), f"{text}\n".encode())


def directory_as_cluster_file(text: str) -> dict[str, Any] | None:
    """Return the content of a cluster file for the JSON of `directory=`; None for other text."""
    if not text.lstrip().startswith("{"):
        return None
    data = json.loads(text)
    return {"name": data.get("cluster", ""), "nodes": data.get("nodes")}


def certificate_name(folder: Path, name: str) -> str:
    """Return the name of the files with a certificate.

    In older folders, the files of a client are called `host`.
    """
    if name == "client" and not (folder / "client.pem").exists() and (folder / "host.pem").exists():
        warn("`host.pem` with `host.key`", "rename them to `client.pem` and `client.key`")
        return "host"
    return name
