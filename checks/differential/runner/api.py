"""The administrator's client of the API server."""

import json
import ssl
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass
from http.client import HTTPResponse, HTTPSConnection
from typing import Any

from .wait import TIMEOUT

Json = dict[str, Any]


@dataclass(frozen=True)
class Kind:
    version: str
    plural: str
    name: str
    is_namespaced: bool = True

    def path(self, namespace: str = "", name: str = "") -> str:
        root = "api" if self.version == "v1" else "apis"
        scope = f"/namespaces/{namespace}" if namespace and self.is_namespaced else ""
        return f"/{root}/{self.version}{scope}/{self.plural}/{name}".rstrip("/")


CLAIM = Kind("v1", "persistentvolumeclaims", "PersistentVolumeClaim")
CLUSTER_ROLE = Kind("rbac.authorization.k8s.io/v1", "clusterroles", "ClusterRole", is_namespaced=False)
CONFIG_MAP = Kind("v1", "configmaps", "ConfigMap")
CRD = Kind("apiextensions.k8s.io/v1", "customresourcedefinitions", "CustomResourceDefinition", is_namespaced=False)
DEPLOYMENT = Kind("apps/v1", "deployments", "Deployment")
EVENT = Kind("v1", "events", "Event")
NAMESPACE = Kind("v1", "namespaces", "Namespace", is_namespaced=False)
NETWORK_POLICY = Kind("networking.k8s.io/v1", "networkpolicies", "NetworkPolicy")
POD = Kind("v1", "pods", "Pod")
ROLE = Kind("rbac.authorization.k8s.io/v1", "roles", "Role")
ROLE_BINDING = Kind("rbac.authorization.k8s.io/v1", "rolebindings", "RoleBinding")
SECRET = Kind("v1", "secrets", "Secret")
SERVICE = Kind("v1", "services", "Service")
SERVICE_ACCOUNT = Kind("v1", "serviceaccounts", "ServiceAccount")
STATEFUL_SET = Kind("apps/v1", "statefulsets", "StatefulSet")


class Refused(Exception):
    """The server has responded with an error."""


class Api:
    def __init__(self, url: str, ca: str, token: str) -> None:
        self.url = url
        self.ca = ca
        self._token = token
        self._tls = ssl.create_default_context(cafile=ca)
        # Python 3.13 requires extensions that the test certificates need not have.
        self._tls.verify_flags &= ~ssl.VERIFY_X509_STRICT

    def send(self, method: str, path: str, body: Json | None = None) -> Json:
        """Sends a request. PATCH is a merge patch."""
        with self.open(method, path, body) as response:
            return json.load(response)

    def watch(self, kind: Kind, version: str) -> Iterator[Json]:
        with self.open("GET", f"{kind.path()}?watch=true&resourceVersion={version}", None) as response:
            yield from map(json.loads, response)

    @contextmanager
    def open(self, method: str, path: str, body: Json | None) -> Iterator[HTTPResponse]:
        content_type = "application/merge-patch+json" if method == "PATCH" else "application/json"
        headers = {"Authorization": f"Bearer {self._token}", "Content-Type": content_type, "User-Agent": "admin"}
        host = self.url.removeprefix("https://")
        deadline = time.monotonic() + TIMEOUT
        while True:
            with closing(HTTPSConnection(host, context=self._tls, timeout=TIMEOUT)) as connection:
                connection.request(method, path, None if body is None else json.dumps(body), headers)
                response = connection.getresponse()
                if response.status < 300:
                    yield response
                    return
                if response.status != 429 or time.monotonic() > deadline:
                    raise Refused(f"{method} {path}: {response.status} {response.read().decode()}")
            time.sleep(1)
