"""A mock of an aggregated API server, with one kind and one deviation from kube-apiserver."""

import json
import ssl
import time
from contextlib import suppress
from enum import Enum, auto
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Lock, Thread
from urllib.parse import parse_qsl, urlsplit

from runner.api import SERVICE, Json, Kind
from runner.wait import eventually

from .site import Server, Site

GROUP = "mock.example.com"
WIDGET = Kind(f"{GROUP}/v1", "widgets", "Widget")
API_SERVICE = Kind("apiregistration.k8s.io/v1", "apiservices", "APIService", is_namespaced=False)


class Deviation(Enum):
    # A list has no version, and a watch starts now.
    UNVERSIONED_LIST = auto()
    # A DELETED event has the object's last version.
    LAST_VERSION = auto()
    NO_END_MARKER = auto()


class Mock(ThreadingHTTPServer):
    request_queue_size = 100

    def __init__(self, site: Site, server: Server, deviation: Deviation) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.deviation = deviation
        self.is_stopped = False
        self.lock = Lock()
        self.objects: dict[str, Json] = {}
        # The version of each is its position, from 1.
        self.events: list[Json] = []
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(server.folder / "pki/server.crt", server.folder / "pki/server.key")
        self.socket = tls.wrap_socket(self.socket, server_side=True)
        Thread(target=self.serve_forever, daemon=True).start()
        site.callback(self.stop)
        self._register(server)

    def add(self, name: str) -> None:
        with self.lock:
            self.objects[name] = widget(name=name, namespace="quiet", uid=name, resourceVersion=str(len(self.events) + 1))
            self.events.append({"type": "ADDED", "object": self.objects[name]})

    def delete(self, name: str) -> None:
        with self.lock:
            metadata = dict(self.objects.pop(name)["metadata"])
            if self.deviation != Deviation.LAST_VERSION:
                metadata["resourceVersion"] = str(len(self.events) + 1)
            self.events.append({"type": "DELETED", "object": widget(**metadata)})

    def stop(self) -> None:
        self.is_stopped = True
        self.shutdown()
        self.server_close()

    def _register(self, server: Server) -> None:
        address = {"type": "ExternalName", "externalName": "127.0.0.1"}
        server.api.send("POST", SERVICE.path("default"), {"metadata": {"name": "mock"}, "spec": address})
        spec = {
            "group": GROUP,
            "version": "v1",
            "groupPriorityMinimum": 1,
            "versionPriority": 1,
            "insecureSkipTLSVerify": True,
            "service": {"namespace": "default", "name": "mock", "port": self.server_port},
        }
        server.api.send("POST", API_SERVICE.path(), {"metadata": {"name": f"v1.{GROUP}"}, "spec": spec})

        def is_available() -> bool:
            status = server.api.send("GET", API_SERVICE.path(name=f"v1.{GROUP}"))["status"]
            return any(condition["status"] == "True" for condition in status.get("conditions", []))

        eventually("the APIService", is_available)


class Handler(BaseHTTPRequestHandler):
    server: Mock

    def do_GET(self) -> None:
        url = urlsplit(self.path)
        query = dict(parse_qsl(url.query))
        if not url.path.startswith(f"/apis/{WIDGET.version}"):
            return self.send_error(404)
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        with self.server.lock:
            items = list(self.server.objects.values())
            version = len(self.server.events)
        if not url.path.endswith(WIDGET.plural):
            resource = {"name": WIDGET.plural, "kind": WIDGET.name, "namespaced": True, "verbs": ["list", "watch"]}
            self._send({"kind": "APIResourceList", "apiVersion": "v1", "groupVersion": WIDGET.version, "resources": [resource]})
        elif "watch" in query:
            with suppress(OSError):
                self._watch(query, items, version)
        else:
            metadata = {} if self.server.deviation == Deviation.UNVERSIONED_LIST else {"resourceVersion": str(version)}
            self._send({"kind": "WidgetList", "apiVersion": WIDGET.version, "metadata": metadata, "items": items})

    def log_message(self, format: str, *arguments: object) -> None:
        pass

    def _watch(self, query: dict[str, str], items: list[Json], version: int) -> None:
        if self.server.deviation == Deviation.UNVERSIONED_LIST:
            if "sendInitialEvents" in query:
                status = {"kind": "Status", "apiVersion": "v1", "status": "Failure", "reason": "Invalid", "code": 422}
                return self._send({"type": "ERROR", "object": status})
        elif "sendInitialEvents" in query:
            for item in items:
                self._send({"type": "ADDED", "object": item})
            if self.server.deviation != Deviation.NO_END_MARKER:
                marker = widget(resourceVersion=str(version), annotations={"k8s.io/initial-events-end": "true"})
                self._send({"type": "BOOKMARK", "object": marker})
        else:
            version = int(query["resourceVersion"])
        while not self.server.is_stopped:
            for event in self.server.events[version:]:
                self._send(event)
                version += 1
            time.sleep(0.2)

    def _send(self, value: Json) -> None:
        self.wfile.write(json.dumps(value).encode() + b"\n")


def widget(**metadata: object) -> Json:
    return {"apiVersion": WIDGET.version, "kind": WIDGET.name, "metadata": metadata}
