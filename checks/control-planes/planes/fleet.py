"""A leader and a standby on each runtime, client-go beside them, and the checks that all setups share."""

import json
import re
import time
from pathlib import Path
from urllib.parse import parse_qsl, urlsplit

from runner.api import CONFIG_MAP, NAMESPACE, Json, Kind
from runner.wait import eventually

from . import programs
from .site import Server, Site

RUNTIMES = ["threads", "tokio", "smol"]

# How much longer than our replicas client-go may take before it is reported as wrong, in seconds.
CLIENT_GO_GRACE = 45

# In the formats of tracing and of klog.
WARNING = re.compile(r"^\S+ +(WARN|ERROR) |^[WE]\d{4} ")


class Client:
    """One process. Its name is also its user agent."""

    def __init__(self, site: Site, name: str, *command: str | Path) -> None:
        self.name = name
        self._folder = site.folder
        self.process = site.spawn(name, "env", f"KUBECONFIG={site.folder}/kubeconfig", *command)

    def cache(self) -> dict[str, str]:
        return next((record["cache"] for record in reversed(self._records()) if "cache" in record), {})

    def has_reconciled(self, name: str) -> bool:
        return {"reconciled": name} in self._records()

    def warnings(self) -> list[str]:
        return [line for line in complete_lines(self._folder / f"{self.name}.log") if WARNING.match(line)]

    def lists(self) -> int:
        """The lists and streaming lists that have reached a server, without those of one object."""
        count = 0
        for log in self._folder.glob("*.audit"):
            for entry in map(json.loads, complete_lines(log)):
                if entry["stage"] == "RequestReceived" and entry.get("userAgent") == self.name:
                    query = dict(parse_qsl(urlsplit(entry["requestURI"]).query))
                    count += "sendInitialEvents" in query or ("watch" not in query and query.get("limit") != "1")
        return count

    def _records(self) -> list[Json]:
        return [json.loads(line) for line in complete_lines(self._folder / f"{self.name}.out")]


class Fleet:
    """The clients connect to `url`, and cache ConfigMaps and the `extra` kind. The checks read straight from `server`."""

    def __init__(
        self,
        site: Site,
        server: Server,
        url: str | None = None,
        extra: Kind | None = None,
    ) -> None:
        self._site = site
        self._api = server.api
        self._kinds = [CONFIG_MAP, extra] if extra else [CONFIG_MAP]
        self._resources = [".".join([extra.plural, *reversed(extra.version.split("/"))])] if extra else []
        self._api.send("POST", NAMESPACE.path(), {"metadata": {"name": "quiet"}})
        self.create("first")
        # A write to another kind leaves the watch cache of ConfigMaps behind the store, as in any cluster.
        self._api.send("POST", NAMESPACE.path(), {"metadata": {"name": "busy"}})
        site.write("kubeconfig", json.dumps(kubeconfig(server, url or server.api.url)))
        self.client_go = Client(site, "client-go", programs.FOLLOWER, *self._resources)
        self.leaders = self._start("leader")
        self.standbys: list[Client] = []

    def start_standbys(self) -> None:
        eventually("the leaders", lambda: all(leader.has_reconciled("first") for leader in self.leaders))
        self.standbys = self._start("standby")
        self.converge()

    def create(self, name: str) -> None:
        self._api.send("POST", CONFIG_MAP.path("quiet"), {"metadata": {"name": name}})

    def converge(self) -> None:
        eventually("caches that equal the server's lists", lambda: self._are_right(self.leaders + self.standbys))

    def check(self, max_lists: int, max_warnings: int | None = 0) -> str:
        """Checks that the caches follow a write, and the counts of the standbys: a leader also lists when it is elected."""
        self.create("last")
        self.converge()
        deadline = time.monotonic() + CLIENT_GO_GRACE
        while not self._are_right([self.client_go]) and time.monotonic() < deadline:
            time.sleep(1)
        report = self.report(self.standbys)
        for standby in self.standbys:
            assert 0 < standby.lists() <= max_lists, report
            assert max_warnings is None or len(standby.warnings()) <= max_warnings, standby.warnings()
        return report

    def fail_over(self) -> None:
        """Stops whichever replicas lead now, and checks that the others reconcile."""
        replicas = self.leaders + self.standbys
        eventually("a reconcile", lambda: sum(it.has_reconciled("last") for it in replicas) == len(RUNTIMES))
        for leader in [it for it in replicas if it.has_reconciled("last")]:
            leader.process.terminate()
            assert leader.process.wait(60) == 0, leader.warnings()
            replicas.remove(leader)
        self.create("after-failover")
        eventually("the new leaders", lambda: all(it.has_reconciled("after-failover") for it in replicas))

    def report(self, replicas: list[Client]) -> str:
        lines = []
        for client in [*replicas, self.client_go]:
            cache = "right" if self._are_right([client]) else "wrong"
            lines.append(f"    {client.name:16} cache {cache}, {client.lists()} lists, {len(client.warnings())} warnings")
        return "\n".join(lines)

    def _start(self, role: str) -> list[Client]:
        names = {runtime: f"{runtime}-{role}" for runtime in RUNTIMES}
        return [
            Client(self._site, name, programs.REPLICA, runtime, name, *self._resources)
            for runtime, name in names.items()
        ]

    def _are_right(self, clients: list[Client]) -> bool:
        items = [item["metadata"] for kind in self._kinds for item in self._api.send("GET", kind.path("quiet"))["items"]]
        listed = {item["name"]: item["resourceVersion"] for item in items}
        return all(client.cache() == listed for client in clients)


def kubeconfig(server: Server, url: str) -> Json:
    is_tls = url.startswith("https:")
    cluster = {"server": url, "certificate-authority": server.api.ca} if is_tls else {"server": url}
    return {
        "apiVersion": "v1",
        "kind": "Config",
        "current-context": "test",
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test", "namespace": "default"}}],
        "clusters": [{"name": "test", "cluster": cluster}],
        "users": [{"name": "test", "user": {"token": server.token} if is_tls else {}}],
    }


def complete_lines(file: Path) -> list[str]:
    return file.read_text().split("\n")[:-1]
