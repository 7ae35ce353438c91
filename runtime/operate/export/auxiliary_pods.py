"""Describes the pods beside the nodes in Kubernetes: the API, the console, backups and restores.

Their names begin with `bloomish-`, so that applying them replaces none of the user's objects.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

import yaml

API, CONSOLE, BACKUP, RESTORE, CLIENT = (
    f"bloomish-{name}" for name in ("api", "console", "backup", "restore", "client")
)
FILES = "/etc/bloomish"
BACKUPS = "/backup/continuous"
NEWEST = "/backup/all-nodes.backup"
TOKEN = "bloomish.runtime.web.api.token:authorize"
USER = 10001
HEAD = "# Made by `bloomish export kubernetes`, which replaces this file."
OVERLAY = f"{HEAD} Put your changes into an overlay.\n"
HOW_TO_RESTORE = f"""{HEAD}
# It is no part of the kustomization. Start it with `kubectl create --filename`, when all nodes
# wait with empty volumes. For an earlier moment of a continuous backup, add `- --until=TIME` to
# `args` in a copy.
"""

Manifest = dict[str, Any]


@dataclass(frozen=True)
class AuxiliaryManifests:
    """Makes the manifests.  `sources` have the cluster file and the program's files."""

    image: str
    sources: Sequence[Manifest]

    def api_manifest(self, options: Sequence[str], own_map: str) -> str:
        """Return the HTTP API with its Service.  `own_map` may have the user's functions."""
        arguments = ["serve", "--api=0.0.0.0:8443", f"--api-cert={FILES}/secrets/api.pem"]
        arguments += [f"--api-cert-key={FILES}/secrets/api.key", *options]
        volumes = {"client": _secret_volume(CLIENT), "secrets": _secret_volume(API)}
        volumes |= {"api": {"configMap": {"name": own_map}}} if own_map else {}
        pod = self._pod_spec(API, arguments, volumes, "128Mi", "api.token")
        pod["spec"]["containers"][0] |= {
            "ports": [{"name": "https", "containerPort": 8443}],
            "readinessProbe": {
                "httpGet": {"path": "/ready.txt", "port": "https", "scheme": "HTTPS"},
                "periodSeconds": 5,
                "timeoutSeconds": 6,
            },
        }
        spread = {"maxSkew": 1, "topologyKey": "kubernetes.io/hostname", **_label_selector(API)}
        pod["spec"]["topologySpreadConstraints"] = [
            {**spread, "whenUnsatisfiable": "ScheduleAnyway"}
        ]
        ports = [{"name": "https", "port": 443, "targetPort": "https"}]
        service = _kubernetes_object("v1", "Service", API, selector=_pod_labels(API), ports=ports)
        budget = _kubernetes_object(
            "policy/v1",
            "PodDisruptionBudget",
            API,
            maxUnavailable=1,
            selector={"matchLabels": _pod_labels(API)},
        )
        return _to_yaml(OVERLAY, service, budget, _deployment_manifest(API, pod, replicas=2))

    def console_manifest(self) -> str:
        """Return the console.  It listens on loopback, where `kubectl port-forward` reaches it."""
        arguments = ["status", "--web=127.0.0.1:8080", f"--web-authorize={TOKEN}"]
        volumes = self._program_volumes() | {"secrets": _secret_volume(CONSOLE)}
        pod = self._pod_spec(CONSOLE, arguments, volumes, "256Mi", "console.token")
        return _to_yaml(OVERLAY, _deployment_manifest(CONSOLE, pod, replicas=1))

    def backup_manifest(self, log_only: bool) -> str:
        """Return the continuous backup with its volume."""
        arguments = ["backup", "--follow", BACKUPS, *["--log-only"] * log_only]
        pod = self._pod_with_backup_volume(BACKUP, arguments, "256Mi")
        # Only one process may write to the folder.
        writer = _deployment_manifest(BACKUP, pod, replicas=1, strategy={"type": "Recreate"})
        return _to_yaml(OVERLAY, _backup_volume(), writer)

    def hourly_backup_manifest(self) -> str:
        """Return the CronJob that backs up all nodes, with its volume."""
        pod = self._pod_with_backup_volume(BACKUP, ["backup", NEWEST], "512Mi")
        pod["spec"]["restartPolicy"] = "Never"
        job = {"spec": {"backoffLimit": 3, "template": pod}}
        timing = {"schedule": "0 * * * *", "concurrencyPolicy": "Forbid"}
        hourly = _kubernetes_object("batch/v1", "CronJob", BACKUP, **timing, jobTemplate=job)
        return _to_yaml(OVERLAY, _backup_volume(), hourly)

    def restore_manifest(self, source: str, memory: str | None) -> str:
        """Return the Job that restores the newest moment of the backup at `source`.

        A restore holds all rows of a replica, so it requests a node's `memory`.  It gets no limit,
        because it has no guard that could stay below one.
        """
        pod = self._pod_with_backup_volume(
            RESTORE, ["restore", source, "--send"], memory or "512Mi"
        )
        # Only one machine can have the volume.
        beside = {"topologyKey": "kubernetes.io/hostname", **_label_selector(BACKUP)}
        wishes = [{"weight": 100, "podAffinityTerm": beside}]
        pod["spec"] |= {
            "restartPolicy": "Never",
            "affinity": {
                "podAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": wishes}
            },
        }
        job = _kubernetes_object("batch/v1", "Job", RESTORE, backoffLimit=0, template=pod)
        return _to_yaml(HOW_TO_RESTORE, job)

    def _program_volumes(self) -> dict[str, Manifest]:
        return {
            "cluster": {"projected": {"sources": [*self.sources]}},
            "certificates": _secret_volume(CLIENT),
        }

    def _pod_with_backup_volume(self, name: str, arguments: list[str], memory: str) -> Manifest:
        volumes = self._program_volumes() | {
            "backup": {"persistentVolumeClaim": {"claimName": BACKUP}}
        }
        return self._pod_spec(name, arguments, volumes, memory)

    def _pod_spec(
        self,
        name: str,
        arguments: list[str],
        volumes: Mapping[str, Manifest],
        memory: str,
        token: str = "",
    ) -> Manifest:
        volumes = {**volumes, "temporary": {"emptyDir": {}}}
        places = {"temporary": "/tmp", "backup": "/backup"}
        folder = "cluster" if "cluster" in volumes else "client"
        settings = {"BLOOMISH_CLUSTER": f"{FILES}/{folder}/cluster.toml"}
        settings |= {"XDG_CACHE_HOME": "/tmp/cache"}
        settings |= {"BLOOMISH_TOKEN_FILE": f"{FILES}/secrets/{token}"} if token else {}
        container = {
            "name": name.removeprefix("bloomish-"),
            "image": self.image,
            "args": [
                argument.replace("$", "$$") for argument in arguments
            ],  # Kubernetes expands `$(NAME)`
            "env": [{"name": key, "value": value} for key, value in settings.items()],
            "resources": {"requests": {"cpu": "50m", "memory": memory}},
            "terminationMessagePolicy": "FallbackToLogsOnError",
            "securityContext": {
                "allowPrivilegeEscalation": False,
                "readOnlyRootFilesystem": True,
                "capabilities": {"drop": ["ALL"]},
            },
            "volumeMounts": [
                {"name": volume, "mountPath": places.get(volume, f"{FILES}/{volume}")}
                for volume in volumes
            ],
        }
        spec = {
            "automountServiceAccountToken": False,
            "securityContext": {
                "runAsNonRoot": True,
                **dict.fromkeys(("runAsUser", "runAsGroup", "fsGroup"), USER),
                "fsGroupChangePolicy": "OnRootMismatch",
                "seccompProfile": {"type": "RuntimeDefault"},
            },
            "containers": [container],
            "volumes": [{"name": volume, **source} for volume, source in volumes.items()],
        }
        return {"metadata": {"labels": _pod_labels(name)}, "spec": spec}


def _pod_labels(name: str) -> dict[str, str]:
    return {"app.kubernetes.io/name": name}


def _label_selector(name: str) -> Manifest:
    return {"labelSelector": {"matchLabels": _pod_labels(name)}}


def _secret_volume(name: str) -> Manifest:
    return {"secret": {"secretName": name, "defaultMode": 0o440}}


def _kubernetes_object(version: str, kind: str, name: str, **spec: Any) -> Manifest:
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name}, "spec": spec}


def _backup_volume() -> Manifest:
    size = {"requests": {"storage": "30Gi"}}
    return _kubernetes_object(
        "v1", "PersistentVolumeClaim", BACKUP, accessModes=["ReadWriteOnce"], resources=size
    )


def _deployment_manifest(name: str, pod: Manifest, **more: Any) -> Manifest:
    selector = {"matchLabels": _pod_labels(name)}
    return _kubernetes_object(
        "apps/v1", "Deployment", name, **more, selector=selector, template=pod
    )


def _to_yaml(head: str, *manifests: Manifest) -> str:
    return f"{head}\n{yaml.safe_dump_all(manifests, sort_keys=False)}"
