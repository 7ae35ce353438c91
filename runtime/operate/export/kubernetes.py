"""Writes what `kubectl apply` needs to run a cluster, and the Dockerfile of its image.

Each role is a StatefulSet, because its pods keep their names and their volumes.
"""

from __future__ import annotations

import json
import re
import sys
from collections.abc import Iterator, Mapping
from dataclasses import replace
from hashlib import blake2b

from bloomish.analysis.load import load_target
from bloomish.ir.errors import BloomishError
from bloomish.runtime.network.cluster_file import ClusterFile
from bloomish.runtime.operate.export.files import certificate_files, program_files
from bloomish.runtime.operate.export.template import fill
from bloomish.runtime.operate.export.wheel import own_wheel
from bloomish.targets.roles import Role, roles

PORT = 7000
ROLE = re.compile(r"(?!kustomization$)[a-z]([a-z0-9-]{,50}[a-z0-9])?")
"""The name of a Service.  A StatefulSet adds 11 characters to it in a label, which may have 63."""
FILE = re.compile(r"(?!\.\.)[-._a-zA-Z0-9]{1,253}")
"""A key of a ConfigMap."""
IMAGE = re.compile(
    r"([\w.-]+(:\d+)?/)?[a-z0-9][a-z0-9._/-]*(:\w[\w.-]{,127})?(@sha256:[0-9a-f]{64})?", re.ASCII
)
APPLY = "kubectl apply --server-side --force-conflicts --kustomize"
"""Without `--server-side`, kubectl copies each object into an annotation, which holds 256 KiB.

`--force-conflicts` takes back the fields that `kubectl rollout undo` has set.
"""
LARGEST = 1 << 20
"""How many bytes a ConfigMap may hold."""


def kubernetes_files(file: ClusterFile, image: str) -> dict[str, str | bytes]:
    """Return the files by their paths.  `image` is the name of the container image."""
    if not IMAGE.fullmatch(image):
        raise BloomishError(
            f"{image!r} is not the name of an image\n  help: write `--image registry/name:tag`"
        )
    declared = roles(load_target(file.spec), tuple(file.nodes))
    program, modules = program_files(file.spec.text)
    running = [role for role in declared.roles if role.nodes]
    services = {node: _service(role) for role in running for node in role.nodes}
    inside = replace(
        file,
        spec=replace(file.spec, text=program),
        nodes={node: (f"{node}.{service}", PORT) for node, service in services.items()},
        tls="/etc/bloomish/certificates" if file.tls else None,
    )
    _check_config_map(modules)
    certificates = certificate_files(file.tls, *services, "client") if file.tls else {}
    maps = {f"cluster-{_digest(replace(inside, nodes={}).text())}": ["cluster.toml"]}
    maps |= {f"program-{_digest(modules)}": list(modules)} if modules else {}
    manifests = {f"{_service(r)}.yaml": _manifest(r, file, image, list(maps)) for r in running}
    python = f"{sys.version_info.major}.{sys.version_info.minor}"
    wheel, packed = own_wheel()
    return {
        "kustomization.yaml": _kustomization(list(manifests), maps, list(certificates)),
        "Dockerfile": fill("Dockerfile", {"image": image, "wheel": wheel, "python": python}),
        **manifests,
        "cluster.toml": inside.text(),
        **modules,
        **certificates,
        wheel: packed,
    }


def with_own_lines(new: str, old: str) -> str:
    """Return an exported Dockerfile with the values of a new export, and all that a user added."""
    template = fill("Dockerfile", {}, image="\0", wheel="bloomish-\0", python="\0")
    for pattern, line in zip(template.splitlines(), new.splitlines(), strict=True):
        exported = r"\S*".join(map(re.escape, pattern.split("\0")))
        old = re.sub(f"(?m)^{exported}$", line.replace("\\", r"\\"), old)
    return old


def _digest(data: object) -> str:
    return blake2b(json.dumps(data).encode(), digest_size=8).hexdigest()


def _service(role: Role) -> str:
    """Return the name that the pods of a role begin with; they are numbered from 0."""
    name = role.nodes[0].rpartition("-")[0]
    wanted = {f"{name}-{number}" for number in range(len(role.nodes))}
    if set(role.nodes) != wanted or not ROLE.fullmatch(name):
        raise BloomishError(
            f"Kubernetes cannot name the nodes {', '.join(role.nodes)}\n"
            "  help: number the nodes of a role from 0, after at most 52 small letters: "
            "replica-0, replica-1"
        )
    return name


def _check_config_map(files: Mapping[str, str]) -> None:
    for name in files:
        if not FILE.fullmatch(name):
            raise BloomishError(
                f"Kubernetes cannot hold a file called {name!r}\n"
                "  help: rename it; use only ASCII letters, digits, `-`, `_` and `.`"
            )
    if (size := sum(len(text.encode()) for text in files.values())) > LARGEST:
        raise BloomishError(
            f"the files of the program have {size:,} bytes, and a ConfigMap holds {LARGEST:,}\n"
            "  help: install your package in the image, and name the program as a module of it"
        )


def _manifest(role: Role, file: ClusterFile, image: str, maps: list[str]) -> str:
    count = len(role.nodes)
    partition = role.program.service and role.program.service.partition
    conditions = {"tls" if file.tls else "insecure", "group" if partition else "single"}
    if role.durable:
        conditions.add("durable")
    if count > 2:
        conditions.add("majority")
    spare = max(1, (count - 1) // 2)
    values = {
        "role": _service(role),
        "groups": partition.roles[0] if partition else "none",
        "count": count,
        "spare": spare,
        "image": image,
    }
    items = "".join(f"\n{' ' * 14}- {json.dumps(item)}" for item in _key_folders(role))
    sources = "".join(f"\n{' ' * 14}- configMap: {{name: {name}}}" for name in maps)
    return fill("role.yaml", values, conditions, items=items, sources=sources)


def _key_folders(role: Role) -> Iterator[dict[str, str]]:
    """Yield the files of a folder for each node.  Commands in its pod use its key as a client's."""
    for node in role.nodes:
        yield {"key": "ca.pem", "path": f"{node}/ca.pem"}
        for name in (node, "client"):
            for suffix in ("pem", "key"):
                yield {"key": f"{node}.{suffix}", "path": f"{node}/{name}.{suffix}"}


def _kustomization(
    manifests: list[str], maps: Mapping[str, list[str]], certificates: list[str]
) -> str:
    """Return the file that lists the others.

    The Secret and the ConfigMaps are named after their content.  So new certificates or a new
    program restart the nodes, and the old objects stay for `kubectl rollout undo`.

    The list of nodes is left out of the name, so that running pods get it without a restart.
    Kubernetes restarts no pod until a new replica is ready, and that needs the others to add it.
    """
    lines = [f"# Made by `bloomish export kubernetes`: {APPLY} .", "resources:"]
    lines += [f"  - {json.dumps(name)}" for name in manifests]
    lines += ["configMapGenerator:"]
    for name, files in maps.items():
        lines += [f"  - name: {name}", "    options:", "      disableNameSuffixHash: true"]
        lines += ["    files:", *(f"      - {json.dumps(file)}" for file in files)]
    if certificates:
        lines += ["secretGenerator:", "  - name: certificates", "    files:"]
        lines += [f"      - {json.dumps(name)}" for name in certificates]
    return "\n".join(lines) + "\n"
