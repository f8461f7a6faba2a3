"""A kube-apiserver, a kube-controller-manager, and a stand-in for a node."""

import os
import subprocess
from pathlib import Path
from threading import Event, Thread

from . import api, node, tools
from .api import Api, Kind
from .cache import Cache
from .wait import TIMEOUT, eventually

OBSERVED_KINDS = [
    api.CLAIM, api.CONFIG_MAP, api.DEPLOYMENT, api.NAMESPACE, api.NETWORK_POLICY,
    api.POD, api.SECRET, api.SERVICE, api.STATEFUL_SET,
]


class Cluster:
    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._stopped = Event()
        lines = tools.launcher("start", folder, "--owner", str(os.getpid())).splitlines()
        facts = dict(line.split(" ", 1) for line in lines if " " in line)
        self._kubeconfig = facts["kubeconfig"]
        self.api = Api(facts["url"], facts["ca"], facts["token"])
        self.caches = {kind: self.watch(kind) for kind in OBSERVED_KINDS}
        Thread(target=node.run, args=[self.api, self.caches, self._stopped], daemon=True).start()

    def close(self) -> None:
        self._stopped.set()
        tools.launcher("stop", self._folder)

    def watch(self, kind: Kind) -> Cache:
        return Cache(self.api, kind, self._stopped)

    def apply(self, manifests: str) -> None:
        kubectl = ["kubectl", "--kubeconfig", self._kubeconfig, "--cache-dir", str(self._folder / "kubectl")]
        command = [*kubectl, "apply", "--server-side", "--validate=false", "-f", "-"]
        subprocess.run(command, input=manifests, text=True, stdout=subprocess.DEVNULL, timeout=TIMEOUT, check=True)

    def start_controllers(self) -> None:
        """Returns once garbage is collected. Install the CRDs first: the collector finds new kinds only every 30 s."""
        tools.launcher("start-controllers", self._folder, tools.controller_manager())
        owner = {"apiVersion": "v1", "kind": "ConfigMap", "name": "gone", "uid": "gone"}
        garbage = {"metadata": {"name": "garbage", "ownerReferences": [owner]}}
        self.api.send("POST", api.CONFIG_MAP.path("default"), garbage)
        eventually("the garbage collector", lambda: not self.api.send("GET", api.CONFIG_MAP.path("default"))["items"])
