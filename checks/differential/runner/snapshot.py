"""Reduces an object to what a user would see, without what differs between two runs of the same program.

The library's own annotations and conditions are left out too, because the tests of the stored formats cover them.
"""

from .api import POD, Json, Kind


def name_of(kind: Kind, item: Json) -> str:
    metadata = item["metadata"]
    name = metadata["name"]
    if kind == POD and "pod-template-hash" in metadata["labels"]:
        name = name.rsplit("-", 2)[0]
    return "/".join(filter(None, [kind.name, metadata.get("namespace"), name]))


def view_of(kind: Kind, item: Json) -> Json:
    if kind == POD:
        return {"images": [container["image"] for container in item["spec"]["containers"]]}
    metadata = item["metadata"]
    view = {name: value for name, value in item.items() if name not in ["apiVersion", "kind", "metadata", "status"]}
    view |= {
        "annotations": {name: value for name, value in metadata.get("annotations", {}).items() if "informer-" not in name},
        "finalizers": metadata.get("finalizers", []),
        "generation": metadata.get("generation"),
        "labels": metadata.get("labels", {}),
        "owners": [owner | {"uid": ""} for owner in metadata.get("ownerReferences", [])],
        "terminating": "deletionTimestamp" in metadata,
    }
    if kind.name == "App":
        view["status"] = {name: value for name, value in item.get("status", {}).items() if name != "conditions"}
        view["conditions"] = conditions_of(item)
    return view


def conditions_of(item: Json) -> dict[str, str]:
    """The status and the reason of each condition, by its type."""
    conditions = item.get("status", {}).get("conditions", [])
    return {it["type"]: f"{it['status']} {it['reason']}" for it in conditions if not it["type"].endswith("Notes")}
