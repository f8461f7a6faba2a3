"""A stand-in for a kubelet and a storage driver. It binds every claim and makes every Pod ready."""

import time
from contextlib import suppress
from http.client import HTTPException
from threading import Event

from .api import CLAIM, POD, Api, Kind, Refused
from .cache import Cache
from .wait import POLL_INTERVAL


def run(api: Api, caches: dict[Kind, Cache], stopped: Event) -> None:
    while not stopped.wait(POLL_INTERVAL):
        for kind, advance in [(CLAIM, bind), (POD, make_ready)]:
            for item in caches[kind].objects():
                if item["status"]["phase"] == "Pending":
                    # The next round repeats a failed write, unless the object is gone.
                    with suppress(OSError, HTTPException, Refused):
                        advance(api, item["metadata"]["namespace"], item["metadata"]["name"])


def bind(api: Api, namespace: str, name: str) -> None:
    api.send("PATCH", CLAIM.path(namespace, name), {"spec": {"volumeName": f"{namespace}-{name}"}})
    api.send("PATCH", CLAIM.path(namespace, name) + "/status", {"status": {"phase": "Bound"}})


def make_ready(api: Api, namespace: str, name: str) -> None:
    now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
    status = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True", "lastTransitionTime": now}]}
    api.send("PATCH", POD.path(namespace, name) + "/status", {"status": status})
