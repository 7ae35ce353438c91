"""The cluster file: which program a cluster runs, and where its nodes listen.

    program = "state.py"

    [nodes]
    replica-0 = "10.0.0.1:7000"
    replica-1 = "db2.example:7000"

    [tls]
    folder = "certificates"

Without `program`, the cluster keeps the state that a service shares (`programs/state`).

All machines have the same file.  `bloomish node` starts a node from it, and `connect` finds
nodes in it.  Paths in it are relative to the folder of the file.
"""

import logging
import tomllib
from collections.abc import Mapping
from dataclasses import dataclass, field, fields
from pathlib import Path
from typing import Any

import tomli_w

from bloomish.ir.errors import BloomishError
from bloomish.output_files import PRIVATE, replace_file
from bloomish.readers.text_decoding import BadText, read_text
from bloomish.runtime.network.connection_context import ConnectionLimits
from bloomish.runtime.network.node_directory import (
    Directory,
    HostPort,
    host_port_text,
    parse_host_port,
)
from bloomish.targets.target_spec import TargetSpec

log = logging.getLogger("bloomish.cluster")

SHARED_STATE = "bloomish.programs.state"
"""The program of a cluster file that names none."""
KEYS = {
    "name": str,
    "secret": str,
    "program": str,
    "coordinate": bool,
    "with": str,
    "shards": int,
    "nodes": dict,
    "tls": dict,
    "limits": dict,
}
"""The keys of a cluster file and their types."""
LIMITS = frozenset(limit.name for limit in fields(ConnectionLimits))


class BadClusterFile(BloomishError):
    """A cluster file cannot be read or understood."""


@dataclass(frozen=True)
class ClusterFile:
    """The content of a cluster file, with absolute paths."""

    spec: TargetSpec
    nodes: Mapping[str, HostPort]
    name: str = ""
    """The cluster's identity.  Nodes refuse connections from other clusters."""
    tls: str | None = None
    """Folder of the certificates."""
    limits: Mapping[str, float] = field(default_factory=dict)
    """Values that override the defaults of `ConnectionLimits`."""
    path: Path | None = field(default=None, compare=False)
    """The file that has been read."""
    secret: str = field(default="", repr=False)
    """What each connection must send.  It keeps other users of a machine away from a run."""
    has_default_mode: bool = field(default=False, compare=False)
    """Whether `spec` is coordinated although the file does not say so: see `cluster_mode.py`."""

    @property
    def directory(self) -> Directory:
        """Return the directory of the nodes' addresses.  It follows later changes of the file."""
        return LiveDirectory(self.name, dict(self.nodes), self.path, secret=self.secret)

    @staticmethod
    def read(path: str | Path, needs_nodes: bool = True) -> ClusterFile:
        """Read a cluster file, or raise BadClusterFile."""
        file = Path(path)
        try:
            data = tomllib.loads(read_text(path))
            return _parse_cluster_file(data, file.absolute(), needs_nodes)
        except BadText as fault:
            raise BadClusterFile(str(fault)) from None
        except RecursionError:
            raise BadClusterFile(f"{path}: a value is nested too deeply") from None
        except ValueError as fault:  # also for bad TOML
            raise BadClusterFile(f"{path}: {fault}") from fault

    def write(self, path: str | Path) -> None:
        """Replace the file atomically: readers see the old file or the new one."""
        replace_file(Path(path), self.text().encode(), PRIVATE if self.secret else None)

    def text(self) -> str:
        """Return the content as TOML."""
        spec = self.spec
        top = {
            "name": self.name,
            "secret": self.secret,
            "program": spec.text,
            "coordinate": None if self.has_default_mode else spec.coordinate,
            "with": spec.mechanism,
            "shards": spec.shards if spec.shards != 1 else None,
        }
        tables = {
            "nodes": {name: host_port_text(place) for name, place in self.nodes.items()},
            "tls": self.tls and {"folder": self.tls},
            "limits": self.limits,
        }
        entries = (top | tables).items()
        return tomli_w.dumps({key: value for key, value in entries if value or value is False})


@dataclass
class LiveDirectory(Directory):
    """The nodes of a cluster file, which may get new nodes and addresses while a cluster runs."""

    path: Path | None = None
    _changed: int = 0
    """The modification time of the file when it was last read."""

    def knows(self, address: str) -> bool:
        """Return whether the cluster has this node, even if it was just added to the file."""
        if not super().knows(address):
            self._reload_if_changed()
        return super().knows(address)

    def find(self, address: str) -> HostPort:
        """Return the host and port of a node, or raise UnknownNode."""
        self._reload_if_changed()
        return super().find(address)

    def _reload_if_changed(self) -> None:
        """Read the file again if it has changed.  If it cannot be read, keep the last contents."""
        if self.path is None:
            return
        try:
            changed = self.path.stat().st_mtime_ns
            if changed != self._changed:
                self._changed = changed
                self.nodes.update(ClusterFile.read(self.path).nodes)
        except (OSError, BadClusterFile) as fault:
            log.warning("the cluster file cannot be read again: %s", fault)


def _parse_cluster_file(data: Mapping[str, Any], path: Path, needs_nodes: bool) -> ClusterFile:
    """Check the content of a cluster file.  Raise ValueError if something is wrong."""
    folder = path.parent
    _refuse_unknown_keys(data, KEYS, "")
    for key, value in data.items():
        if type(value) is not KEYS[key]:
            raise ValueError(f"`{key}` must be a {KEYS[key].__name__}, not {value!r}")
    if needs_nodes and not data.get("nodes"):
        raise ValueError(
            'it lists no nodes\n  help: write `replica-0 = "10.0.0.1:7000"` below `[nodes]`'
        )
    tls = data.get("tls", {})
    _refuse_unknown_keys(tls, ("folder",), "tls.")
    limits = data.get("limits", {})
    _refuse_unknown_keys(limits, LIMITS, "limits.")
    for key, value in limits.items():
        if type(value) not in (int, float):
            raise ValueError(f"`limits.{key}` must be a number, not {value!r}")
    program = data.get("program", SHARED_STATE)
    spec = TargetSpec(
        absolute_target(program, folder),
        data.get("coordinate", program == SHARED_STATE or None),
        data.get("with", ""),
        data.get("shards", 1),
    )
    return ClusterFile(
        spec,
        {name: _parse_address(name, text) for name, text in data.get("nodes", {}).items()},
        data.get("name", program),
        str(folder / tls["folder"]) if "folder" in tls else None,
        limits,
        path,
        data.get("secret", ""),
    )


def _refuse_unknown_keys(data: Mapping[str, Any], known: Any, where: str) -> None:
    if unknown := sorted(data.keys() - set(known)):
        names = ", ".join(f"{where}{name}" for name in sorted(known))
        raise ValueError(f"unknown key `{where}{unknown[0]}`; the keys are: {names}")


def absolute_target(text: str, folder: Path) -> str:
    """Return a TARGET with the path of a program file made absolute; a module keeps its name."""
    path = text.rpartition(":")[0] if ":" in text else text
    return str(folder / text) if (folder / path).is_file() else text


def _parse_address(name: str, text: object) -> HostPort:
    if not isinstance(text, str):
        raise ValueError(f'the address of {name} must be text, such as "10.0.0.1:7000"')
    try:
        return parse_host_port(text)
    except ValueError as fault:
        raise ValueError(f"the address of {name}: {fault}") from None
