"""Installs and runs one program as its administrator would: with the printed CRDs and roles, under its ServiceAccount."""

import json
import signal
import subprocess
from pathlib import Path

from .api import SERVICE_ACCOUNT, Json
from .cluster import Cluster
from .replica import Replica
from .tools import Side
from .wait import TIMEOUT, eventually


class Installation:
    def __init__(self, cluster: Cluster, name: str, program: str, scope: str, folder: Path) -> None:
        self._cluster = cluster
        self._name = name
        self._kubeconfig = folder / "kubeconfig"
        self._log = folder / "log"
        self._replica: Replica | None = None
        # The programs inherit no variable, so they cannot reach another cluster.
        self.environment = {
            "KUBECONFIG": str(self._kubeconfig), "POD_NAME": name, "PROGRAM": program, "SCOPE": scope, "SITE": name,
        }

    def command(self, side: Side, *arguments: str, check: bool = False) -> subprocess.CompletedProcess[str]:
        with self._log.open("a") as log:
            return subprocess.run(
                [side.binary, *arguments],
                env=self.environment, stdout=subprocess.PIPE, stderr=log, text=True, timeout=TIMEOUT, check=check,
            )

    def install(self, side: Side, with_crds: bool = True) -> None:
        crds = self.command(side, "crds", check=True).stdout if with_crds else ""
        roles = self.command(side, "manifests", "--no-crds", "--namespace", self._name, check=True).stdout
        self._cluster.apply(f"{roles}\n---\n{crds}")
        api = self._cluster.api
        request = api.send("POST", SERVICE_ACCOUNT.path(self._name, self._name) + "/token", {"spec": {}})
        self._kubeconfig.write_text(json.dumps({
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "clusters": [{"name": "test", "cluster": {"server": api.url, "certificate-authority": api.ca}}],
            "users": [{"name": "test", "user": {"token": request["status"]["token"]}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test", "namespace": self._name}}],
        }))

    def start(self, side: Side) -> None:
        """Replaces the running replica, if any, and waits until the new one leads."""
        self.stop()
        self._replica = Replica(side.binary, self.environment, self._log)
        eventually("the operator to lead", self._replica.is_idle)

    def stop(self, number: int = signal.SIGTERM) -> int | None:
        """Returns the exit code, or None if no replica was started."""
        code = self._replica.stop(number) if self._replica else None
        self._replica = None
        return code

    def is_idle(self) -> bool:
        return self._replica is None or self._replica.is_idle()

    def state(self) -> Json:
        if self._replica is None:
            return {}
        probes = {name: self._replica.probe(f"/{name}") for name in ["healthz", "readyz"]}
        return probes | {"exit": self._replica.exit_code()}
