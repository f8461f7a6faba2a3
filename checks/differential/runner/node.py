"""A stand-in for a kubelet and a storage driver. It binds every claim and makes every Pod ready that is not stuck."""

import time
from contextlib import suppress
from http.client import HTTPException
from threading import Event

from .api import CLAIM, POD, Api, Json, Kind, Refused
from .cache import Cache
from .wait import POLL_INTERVAL


def run(api: Api, caches: dict[Kind, Cache], stopped: Event) -> None:
    while not stopped.wait(POLL_INTERVAL):
        for kind, advance in [(CLAIM, bind), (POD, make_ready)]:
            for item in caches[kind].objects():
                if item["status"]["phase"] == "Pending" and not (kind == POD and is_stuck(item)):
                    # The next round repeats a failed write, unless the object is gone.
                    with suppress(OSError, HTTPException, Refused):
                        advance(api, item["metadata"]["namespace"], item["metadata"]["name"])


def is_stuck(pod: Json) -> bool:
    """A Pod with that word in its image is ready only if its history makes it so."""
    is_ready = any(it["type"] == "Ready" and it["status"] == "True" for it in pod["status"].get("conditions", []))
    return "stuck" in pod["spec"]["containers"][0]["image"] and not is_ready


def bind(api: Api, namespace: str, name: str) -> None:
    api.send("PATCH", CLAIM.path(namespace, name), {"spec": {"volumeName": f"{namespace}-{name}"}})
    api.send("PATCH", CLAIM.path(namespace, name) + "/status", {"status": {"phase": "Bound"}})


def make_ready(api: Api, namespace: str, name: str) -> None:
    api.send("PATCH", POD.path(namespace, name) + "/status", running_pod(is_ready=True))


def running_pod(is_ready: bool) -> Json:
    ready = {"type": "Ready", "status": str(is_ready), "lastTransitionTime": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())}
    return {"status": {"phase": "Running", "conditions": [ready]}}
