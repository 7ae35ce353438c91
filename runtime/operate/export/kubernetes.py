"""Writes what `kubectl apply` needs to run a cluster, and the Dockerfile of its image.

Each role is a StatefulSet, because its pods keep their names and their volumes.
`auxiliary_pods.py` has all other pods.
"""

import json
import re
import sys
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from hashlib import blake2b
from pathlib import Path

from bloomish.analysis.load_with_coordination import load_target
from bloomish.ir.errors import BloomishError
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.node.group.storage_program import expand_groups
from bloomish.runtime.node.replica.log_discovery import needs_founding
from bloomish.runtime.node.replica.stored_function_source import TEXT_FILES
from bloomish.runtime.operate.backup import BackupReplicas
from bloomish.runtime.operate.export.auxiliary_pods import (
    API,
    BACKUP,
    BACKUPS,
    CLIENT,
    CONSOLE,
    FILES,
    NEWEST,
    TOKEN,
    AuxiliaryManifests,
    Manifest,
)
from bloomish.runtime.operate.export.deployment_files import (
    add_function_files,
    certificate_files,
    program_files,
    web_secrets,
)
from bloomish.runtime.operate.export.template_filling import fill_template
from bloomish.runtime.operate.export.wheel import build_wheel
from bloomish.targets.roles_and_nodes import Roles, TargetRole, service_roles, target_roles

PORT = 7000
ROLE = re.compile(
    r"(?!(kustomization|bloomish-(api|console|backup|restore))$)[a-z]([a-z0-9-]{,50}[a-z0-9])?"
)
"""A valid role name, which is also the name of a Kubernetes Service.  A label may have 63
characters, and a StatefulSet adds 11 to the name.
"""
FILE = re.compile(r"(?!\.\.)[-._a-zA-Z0-9]{1,253}")
"""A key of a ConfigMap."""
IMAGE = re.compile(
    r"([\w.-]+(:\d+)?/)?[a-z0-9][a-z0-9._/-]*(:\w[\w.-]{,127})?(@sha256:[0-9a-f]{64})?", re.ASCII
)
MEMORY = re.compile(r"[1-9]\d{2,8}Mi?|([1-9]\d{0,5}(\.\d{1,3})?|0\.[1-9]\d{0,2})[GT]i?", re.ASCII)
"""A quantity of Kubernetes, of at least 100 MB."""
APPLY = "kubectl apply --server-side --force-conflicts --kustomize"
"""Without `--server-side`, kubectl copies each object into an annotation, which holds 256 KiB.

`--force-conflicts` takes back the fields that `kubectl rollout undo` has set.
"""
LARGEST = 1 << 20
"""How many bytes a ConfigMap may hold."""
SECRET_FILES = "secrets/files/"
"""The export's folder for those files of the program that may be keys or databases."""


@dataclass(frozen=True)
class ApiOptions:
    """Says who may call the API.  Without an `authorize` function, its token is enough."""

    authorize: str | None = None
    caller: str | None = None
    origins: tuple[str, ...] = ()


@dataclass
class _Kustomization:
    """The files of an export, and the objects that kustomize makes of them.

    The objects with certificates and programs have a hash of their content in their names.  So new
    content restarts the nodes, and the old objects stay for `kubectl rollout undo`.
    """

    files: dict[str, str | bytes] = field(default_factory=dict)
    resources: list[str] = field(default_factory=list)
    generators: dict[str, list[str]] = field(default_factory=dict)

    def add(self, name: str, manifest: str) -> None:
        """Add a file of manifests."""
        self.files[f"{name}.yaml"] = manifest
        self.resources.append(f"  - {json.dumps(f'{name}.yaml')}")

    def add_generator(
        self, kind: str, name: str, files: Mapping[str, str | bytes], hashed: bool = False
    ) -> None:
        """Add a `configMap` or a `secret`.  A `hashed` one gets a suffix."""
        self.files |= files
        lines = self.generators.setdefault(f"{kind}Generator:", [])
        lines += [f"  - name: {name}"]
        lines += [] if hashed else ["    options:", "      disableNameSuffixHash: true"]
        lines += ["    files:", *(f"      - {json.dumps(file)}" for file in files)]

    def add_source(self, kind: str, name: str, files: Mapping[str, str | bytes]) -> Manifest:
        """Add a `configMap` or a `secret`.  Return it as a source of a projected volume."""
        self.add_generator(kind, name, files)
        return {kind: {"name": name}}

    def file_text(self) -> str:
        """Return the text of the kustomization file, which lists all other files."""
        lines = [f"# Made by `bloomish export kubernetes`: {APPLY} .", "resources:"]
        lines += self.resources
        for title, entries in self.generators.items():
            lines += [title, *entries]
        return "\n".join(lines) + "\n"


def kubernetes_files(
    file: ClusterFile, image: str, folder: Path, api: ApiOptions, memory: str | None = None
) -> dict[str, str | bytes]:
    """Return the files for a folder by their paths.

    `image` is the name of the container image, and `memory` is the limit of each node.
    """
    if memory is not None and not MEMORY.fullmatch(memory):
        raise BloomishError(
            f"{memory!r} is no amount of memory for a node",
            fix="write `--memory 512Mi` or `--memory 4Gi`",
        )
    if not IMAGE.fullmatch(image):
        raise BloomishError(
            f"{image!r} is not the name of an image", fix="write `--image registry/name:tag`"
        )
    written = target_roles(load_target(file.spec), tuple(file.nodes))
    declared = expand_groups(written)
    program, copied = program_files(file.spec.text)
    running = [role for role in declared.roles if role.nodes]
    services = {node: _service_name(role) for role in running for node in role.nodes}
    inside = replace(
        file,
        spec=replace(file.spec, text=program),
        nodes={node: (f"{node}.{service}", PORT) for node, service in services.items()},
        tls=f"{FILES}/certificates" if file.tls else None,
    )
    _check_config_map(copied)
    modules = {name: copied[name] for name in copied if name.endswith((".py", ".ded", *TEXT_FILES))}
    others = {f"{SECRET_FILES}{name}": copied[name] for name in copied if name not in modules}
    export = _Kustomization()
    # The list of nodes is left out of the name, so that running pods get a new list without a
    # restart.  Kubernetes restarts no pod until a new replica is ready, and the new replica is
    # ready only after the others have added it.
    name = f"cluster-{_digest(replace(inside, nodes={}).text())}"
    sources = [export.add_source("configMap", name, {"cluster.toml": inside.text()})]
    if modules:
        sources.append(export.add_source("configMap", f"program-{_digest(modules)}", modules))
    if others:
        sources.append(export.add_source("secret", f"files-{_digest(others)}", others))
    is_founded = any(needs_founding(written, role) for role in running)
    for role in running:
        waits = needs_founding(written, role) or (is_founded and role.durable)  # for a restore
        export.add(_service_name(role), _role_manifest(role, file, image, sources, memory, waits))
    client = {"cluster.toml": replace(inside, tls=file.tls and ".").text()}
    if file.tls:
        certificates = certificate_files(file.tls, *services, "client")
        export.add_generator("secret", "certificates", certificates, hashed=True)
        client |= {
            Path(path).name: content
            for path, content in certificate_files(file.tls, "client").items()
        }
    export.add_generator("secret", CLIENT, _prefix_paths("client", client))
    companions = AuxiliaryManifests(image, sources)
    secrets = folder / "secrets"
    _add_api(export, companions, declared, api, secrets)
    export.add_generator(
        "secret", CONSOLE, _prefix_paths("secrets", web_secrets(secrets, ["console"])), True
    )
    export.add(CONSOLE, companions.console_manifest())
    if replicas := _replicas_to_follow(replace(file, nodes=inside.nodes)):
        export.add(BACKUP, companions.backup_manifest(log_only=bool(replicas.left_out)))
        export.files["jobs/restore.yaml"] = companions.restore_manifest(BACKUPS, memory)
    elif written.groups and not any(role.program.service for role in written.roles):
        export.add(BACKUP, companions.hourly_backup_manifest())
        export.files["jobs/restore.yaml"] = companions.restore_manifest(NEWEST, memory)
    for name, content in modules.items():
        if name == "kustomization.yaml" or export.files[name] != content:
            raise BloomishError(f"the export has a file {name} of its own", fix="rename yours")
    python = f"{sys.version_info.major}.{sys.version_info.minor}"
    wheel, packed = build_wheel()
    return {
        "kustomization.yaml": export.file_text(),
        "Dockerfile": fill_template(
            "Dockerfile", {"image": image, "wheel": wheel, "python": python}
        ),
        **export.files,
        wheel: packed,
    }


def _add_api(
    export: _Kustomization,
    companions: AuxiliaryManifests,
    declared: Roles,
    api: ApiOptions,
    secrets: Path,
) -> None:
    """Add the HTTP API, if the cluster has a service."""
    options = [f"--role={role.name}" for role in service_roles(declared) if role.nodes]
    if not options:
        if api != ApiOptions():
            raise BloomishError(
                f"{declared.name} has no service, so it has no HTTP API",
                fix="leave out the options that begin with `--api-`",
            )
        return
    texts: dict[str, str] = {}
    authorize = api.authorize or (None if api.caller else TOKEN)
    for option, function in (("authorize", authorize), ("caller", api.caller)):
        if function:
            options.append(f"--api-{option}={add_function_files(function, f'{FILES}/api', texts)}")
    options += [f"--api-origin={origin}" for origin in api.origins]
    _check_config_map({name: text.encode() for name, text in texts.items()})
    own_map = f"api-{_digest(texts)}" if texts else ""
    if own_map:
        export.add_generator("configMap", own_map, _prefix_paths("api", texts))
    export.add_generator(
        "secret", API, _prefix_paths("secrets", web_secrets(secrets, ["api"], API)), True
    )
    export.add(API, companions.api_manifest(options, own_map))


def _replicas_to_follow(file: ClusterFile) -> BackupReplicas | None:
    try:
        return BackupReplicas.from_cluster_file(file)
    except BloomishError:  # no role keeps a log, or several do
        return None


def _prefix_paths(folder: str, files: Mapping[str, str]) -> dict[str, str]:
    return {f"{folder}/{name}": text for name, text in files.items()}


def merge_dockerfile(new: str, old: str) -> str:
    """Update an `old` Dockerfile with the values of a `new` export, keeping the user's lines."""
    template = fill_template("Dockerfile", {}, image="\0", wheel="bloomish-\0", python="\0")
    for pattern, line in zip(template.splitlines(), new.splitlines(), strict=True):
        exported = r"\S*".join(map(re.escape, pattern.split("\0")))
        old = re.sub(f"(?m)^{exported}$", line.replace("\\", r"\\"), old)
    return old


def _digest(data: object) -> str:
    return blake2b(repr(data).encode(), digest_size=8).hexdigest()


def _service_name(role: TargetRole) -> str:
    """Return the name prefix of a role's pods.  The pods are numbered from 0."""
    name = role.nodes[0].rpartition("-")[0]
    wanted = {f"{name}-{number}" for number in range(len(role.nodes))}
    if set(role.nodes) != wanted or not ROLE.fullmatch(name):
        raise BloomishError(
            f"Kubernetes cannot name the nodes {', '.join(role.nodes)}",
            fix="number the nodes of a role from 0, after at most 52 small letters: "
            "replica-0, replica-1",
        )
    return name


def _check_config_map(files: Mapping[str, bytes]) -> None:
    for name in files:
        if "/" in name:
            raise BloomishError(
                f"the code names {name}, and only files beside the program are copied",
                fix="move it there, or install your package in the image, and name the program as "
                "a module of it",
            )
        if not FILE.fullmatch(name):
            raise BloomishError(
                f"Kubernetes cannot hold a file called {name!r}",
                fix="rename it; use only ASCII letters, digits, `-`, `_` and `.`",
            )
    if (size := sum(map(len, files.values()))) > LARGEST:
        raise BloomishError(
            f"the files of the program have {size:,} bytes, and a ConfigMap holds {LARGEST:,}",
            fix="install your package in the image, and name the program as a module of it",
        )


def _role_manifest(
    role: TargetRole,
    file: ClusterFile,
    image: str,
    sources: list[Manifest],
    memory: str | None,
    waits: bool,
) -> str:
    count = len(role.nodes)
    partition = role.program.service and role.program.service.partition
    conditions = {"tls" if file.tls else "insecure", "group" if partition else "single"}
    conditions.add("durable" if role.durable else "ephemeral")
    conditions.add("limited" if memory else "unlimited")
    if waits:
        conditions.add("waits")
    if count > 2:
        conditions.add("majority")
    spare = max(1, (count - 1) // 2)
    values = {
        "role": _service_name(role),
        "groups": partition.roles[0] if partition else "none",
        "count": count,
        "spare": spare,
        "image": image,
        "memory": memory or "384Mi",
    }
    items = "".join(f"\n{' ' * 14}- {json.dumps(item)}" for item in _tls_files_by_node(role))
    listed = "".join(f"\n{' ' * 14}- {json.dumps(source)}" for source in sources)
    return fill_template("role.yaml", values, conditions, items=items, sources=listed)


def _tls_files_by_node(role: TargetRole) -> Iterator[dict[str, str]]:
    """Yield the TLS files of each node's folder.

    The node's key is also the client key for commands that run in its pod.
    """
    for node in role.nodes:
        yield {"key": "ca.pem", "path": f"{node}/ca.pem"}
        for name in (node, "client"):
            for suffix in ("pem", "key"):
                yield {"key": f"{node}.{suffix}", "path": f"{node}/{name}.{suffix}"}
