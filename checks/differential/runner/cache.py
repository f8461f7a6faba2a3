"""Lists and watches one kind. Polling would load the server, and miss an object that is deleted and created again."""

from http.client import HTTPException
from threading import Event, Lock, Thread

from .api import Api, Json, Kind, Refused
from .wait import POLL_INTERVAL, eventually


class Cache:
    def __init__(self, api: Api, kind: Kind, stopped: Event) -> None:
        self._api = api
        self._kind = kind
        self._lock = Lock()
        self._by_uid: dict[str, Json] = {}
        self._deleted: list[Json] = []
        self._version = 0
        Thread(target=self._run, args=[stopped], daemon=True).start()

    def objects(self) -> list[Json]:
        with self._lock:
            return list(self._by_uid.values())

    def deleted(self) -> list[Json]:
        with self._lock:
            return list(self._deleted)

    def await_version(self, version: int) -> None:
        eventually(f"the watch of {self._kind.path()}", lambda: self._version >= version)

    def _run(self, stopped: Event) -> None:
        while not stopped.is_set():
            try:
                self._list()
                self._watch()
            except (OSError, HTTPException, Refused, ValueError):
                # A CRD is not served yet or has changed, or the cluster is stopping.
                stopped.wait(POLL_INTERVAL)

    def _list(self) -> None:
        listed = self._api.send("GET", self._kind.path())
        by_uid = {item["metadata"]["uid"]: item for item in listed["items"]}
        with self._lock:
            self._deleted += [item for uid, item in self._by_uid.items() if uid not in by_uid]
            self._by_uid = by_uid
            self._version = int(listed["metadata"]["resourceVersion"])

    def _watch(self) -> None:
        for event in self._api.watch(self._kind, str(self._version)):
            item = event["object"]
            if event["type"] == "ERROR":
                raise Refused(item["message"])
            with self._lock:
                self._by_uid[item["metadata"]["uid"]] = item
                if event["type"] == "DELETED":
                    self._deleted.append(self._by_uid.pop(item["metadata"]["uid"]))
                self._version = int(item["metadata"]["resourceVersion"])
