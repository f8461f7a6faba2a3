"""One history on one side: its namespaces, its API group, its operator and its observations."""

import json
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

from .api import CLAIM, CRD, DEPLOYMENT, NAMESPACE, POD, STATEFUL_SET, Json, Kind
from .cache import Cache
from .cluster import Cluster
from .installation import Installation
from .node import is_stuck
from .snapshot import conditions_of, name_of, view_of
from .tools import Side
from .wait import POLL_INTERVAL, TIMEOUT, Predicate, eventually

# How many polls must find the operator idle and no object changed. Each needs a response of the operator, so they take
# longer on an overloaded machine. The second count covers the 10 s after which a replica checks its permissions again.
POLLS_IF_EXPECTED = 3
POLLS_OTHERWISE = 24


@dataclass(frozen=True)
class Setup:
    program: str
    scope: str = "Namespaced"
    # The kinds whose CRDs the program does not print.
    other_crds: tuple[str, ...] = ()
    starts_on_baseline: bool = False


@dataclass(frozen=True)
class Stage:
    """What the sites of one run share."""

    cluster: Cluster
    # The older side of the comparison.
    baseline: Side
    # Multiplies the counts of polls.
    slowdown: int


class Site:
    def __init__(self, stage: Stage, name: str, setup: Setup, side: Side, folder: Path) -> None:
        self._stage = stage
        self._setup = setup
        self._caches = dict(stage.cluster.caches)
        self._recorded_deletions: set[str] = set()
        self.api = stage.cluster.api
        self.name = name
        self.group = f"{name}.example.com"
        self.apps = Kind(f"{self.group}/v1", "apps", "App", setup.scope == "Namespaced")
        self.monitors = Kind(f"{self.group}/v1", "monitors", "Monitor")
        self.side = side
        self.baseline = stage.baseline
        self.first_side = stage.baseline if setup.starts_on_baseline else side
        self.operator = Installation(stage.cluster, name, setup.program, setup.scope, folder)
        self.observations: Json = {}
        # What is wrong whatever the other side does. No correction can allow it.
        self.violations: list[str] = []

    def install(self) -> None:
        self.api.send("POST", NAMESPACE.path(), {"metadata": {"name": self.name}})
        others = [kind for kind in [self.apps, self.monitors] if kind.name in self._setup.other_crds]
        for kind in others:
            self.create(CRD, f"{kind.plural}.{self.group}", {"spec": self._definition(kind)})
        self.operator.install(self.first_side, with_crds=self.apps not in others)
        for kind in {self.apps, *others}:
            self._caches[kind] = self._stage.cluster.watch(kind)
            self._caches[kind].await_version(1)

    # Writes. Each returns once the reads below show it. The default namespace is the operator's.

    def create(self, kind: Kind, name: str, body: Json, namespace: str = "") -> None:
        identity = {"apiVersion": kind.version, "kind": kind.name, "metadata": body.get("metadata", {}) | {"name": name}}
        self._write(kind, "POST", kind.path(namespace or self.name), body | identity)

    def create_namespace(self, suffix: str) -> str:
        self.create(NAMESPACE, f"{self.name}-{suffix}", {})
        return f"{self.name}-{suffix}"

    def create_app(self, name: str, **spec: object) -> None:
        self.create(self.apps, name, {"spec": spec})

    def patch(self, kind: Kind, name: str, patch: Json) -> None:
        self._write(kind, "PATCH", kind.path(self.name, name), patch)

    def edit_app(self, name: str, **spec: object) -> None:
        self.patch(self.apps, name, {"spec": spec})

    def write_status(self, name: str, manager: str, status: Json) -> None:
        self.patch(self.apps, f"{name}/status?fieldManager={manager}", {"status": status})

    def delete(self, kind: Kind, name: str, namespace: str = "") -> None:
        uid = self.get(kind, name)["metadata"]["uid"]
        self.api.send("DELETE", kind.path(namespace or self.name, name))

        def is_deleted() -> bool:
            metadata = self.get(kind, name).get("metadata", {})
            return metadata.get("uid") != uid or "deletionTimestamp" in metadata

        eventually(f"the deletion of {name}", is_deleted)

    # Reads, from all namespaces of the site.

    def all(self, kind: Kind) -> list[Json]:
        return [item for item in self._caches[kind].objects() if self._has(kind, item)]

    def get(self, kind: Kind, name: str) -> Json:
        """An empty dictionary if there is none."""
        return next((item for item in self.all(kind) if item["metadata"]["name"] == name), {})

    def status(self, name: str) -> Json:
        return self.get(self.apps, name).get("status", {})

    def ready(self, name: str) -> str:
        """The status of an App's `Ready`. It is empty unless the condition is about the current generation."""
        app = self.get(self.apps, name)
        is_current = app and app.get("status", {}).get("observedGeneration") == app["metadata"]["generation"]
        return conditions_of(app).get("Ready", "").partition(" ")[0] if is_current else ""

    def message(self, name: str) -> str:
        """The message of an App's `Ready`."""
        return next((it["message"] for it in self.status(name).get("conditions", []) if it["type"] == "Ready"), "")

    def all_ready(self) -> bool:
        return all(self.ready(app["metadata"]["name"]) == "True" for app in self.all(self.apps))

    # Observations.

    def settle(self, expected: Predicate | None) -> None:
        """Waits until nothing changes any more.

        `expected` only shortens the wait, since a side may behave differently. Pass None if no state marks the end.
        """
        deadline = time.monotonic() + TIMEOUT
        last = None
        polls = 0
        while time.monotonic() < deadline:
            versions = {item["metadata"]["resourceVersion"] for _, item in self._select(Cache.objects)}
            if versions != last:
                last = versions
                polls = 0
            elif self._are_workloads_done() and self.operator.is_idle():
                polls += 1
            if polls >= self._stage.slowdown * (POLLS_IF_EXPECTED if expected and expected() else POLLS_OTHERWISE):
                return
            time.sleep(POLL_INTERVAL)
        raise TimeoutError("the operator or a workload stays busy, or an object keeps changing")

    def checkpoint(self, name: str, expected: Predicate | None) -> None:
        """Settles, and records all objects, the deletions since the last checkpoint, and the operator's state."""
        self.settle(expected)
        deleted = {item["metadata"]["uid"]: name_of(kind, item) for kind, item in self._select(Cache.deleted)}
        snapshot = {name_of(kind, item): view_of(kind, item) for kind, item in self._select(Cache.objects)}
        snapshot["deleted"] = {deleted[uid]: True for uid in deleted.keys() - self._recorded_deletions}
        snapshot["operator"] = self.operator.state()
        self._recorded_deletions = set(deleted)
        self.record(name, snapshot)

    def record(self, name: str, value: object) -> None:
        assert name not in self.observations, f"two observations are called {name}"
        self.observations[name] = json.loads(json.dumps(value).replace(f"/{self.name}/", "/").replace(self.name, "site"))

    def _write(self, kind: Kind, method: str, path: str, body: Json) -> None:
        written = self.api.send(method, path, body)
        if kind in self._caches:
            self._caches[kind].await_version(int(written["metadata"]["resourceVersion"]))

    def _has(self, kind: Kind, item: Json) -> bool:
        return kind == self.apps or item["metadata"].get("namespace", item["metadata"]["name"]).startswith(self.name)

    def _select(self, read: Callable[[Cache], list[Json]]) -> Iterator[tuple[Kind, Json]]:
        return ((kind, item) for kind, cache in self._caches.items() for item in read(cache) if self._has(kind, item))

    def _are_workloads_done(self) -> bool:
        if any(claim["status"]["phase"] == "Pending" for claim in self.all(CLAIM)):
            return False
        workloads = self.all(DEPLOYMENT) + self.all(STATEFUL_SET)
        pods = self.all(POD)
        return (
            len(pods) == sum(it["spec"]["replicas"] for it in workloads)
            and all(it["status"].get("observedGeneration") == it["metadata"]["generation"] for it in workloads)
            and sum(it["status"].get("readyReplicas", 0) for it in workloads) == sum(not is_stuck(pod) for pod in pods)
        )

    def _definition(self, kind: Kind) -> Json:
        anything = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
        properties: Json = {"spec": anything}
        schema = {"openAPIV3Schema": {"type": "object", "properties": properties}}
        version = {"name": "v1", "served": True, "storage": True, "schema": schema}
        if kind == self.apps:
            conditions = {
                "type": "array", "x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["type"],
                "items": anything | {"required": ["type"], "properties": {"type": {"type": "string"}}},
            }
            properties["status"] = anything | {"properties": {"conditions": conditions}}
            version["subresources"] = {"status": {}}
        else:
            rule = {"rule": "!has(self.busy) || has(self.admin)", "message": "a busy monitor needs its admin"}
            fields = {"busy": {"type": "boolean"}, "admin": {"type": "string"}}
            properties["spec"] = anything | {"properties": fields, "x-kubernetes-validations": [rule]}
        names = {"kind": kind.name, "plural": kind.plural}
        return {"group": self.group, "scope": "Namespaced", "names": names, "versions": [version]}
