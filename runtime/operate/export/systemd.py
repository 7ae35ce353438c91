"""Writes a systemd unit for each node of a cluster."""

import re
import sys
from collections import Counter
from pathlib import Path

from bloomish.ir.errors import BloomishError
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.operate.export.template_filling import fill_template

HTTP_PORT = 7080


def systemd_units(cluster: Path, file: ClusterFile) -> dict[str, str]:
    """Return the units by their names.  They use this Python and this cluster file."""
    units = {}
    nodes_on: Counter[str] = Counter()
    for node, (host, _) in file.nodes.items():
        if not re.fullmatch(r"\w[\w.-]{,200}", node, re.ASCII):
            raise BloomishError(
                f"systemd cannot name a unit after the node {node!r}",
                fix="use letters, digits, `-`, `_` and `.` in the names of nodes",
            )
        values = {
            "node": node,
            "python": sys.executable,
            "folder": cluster.absolute().parent,
            "cluster": cluster.absolute(),
            "http": HTTP_PORT + nodes_on[host],
            "certificates": file.tls or "none",
        }
        nodes_on[host] += 1
        condition = "tls" if file.tls else "insecure"
        units[f"bloomish-{node}.service"] = fill_template("node.service", values, {condition})
    return units
