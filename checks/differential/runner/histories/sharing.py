"""Programs with `Controller::only` or `Child::shared`."""

import time

from ..api import CONFIG_MAP, DEPLOYMENT, EVENT, Json, Kind
from ..history import history
from ..site import Setup, Site

GUEST = Setup("guest", other_crds=("Monitor",))


@history(Setup("tenancy", scope="Cluster"))
def failed_child_skips_shared_label(site: Site) -> None:
    first = site.create_namespace("a")
    second = site.create_namespace("b")
    site.create_app("team", image="1", namespaces=[first, second])
    site.checkpoint("created", site.all_ready)
    site.edit_app("team", namespaces=[first])
    site.checkpoint("withdrawn", site.all_ready)
    # The ConfigMap is immutable.
    site.edit_app("team", image="2")
    site.checkpoint("failing", lambda: site.ready("team") == "False")
    site.delete(site.apps, "team")
    site.checkpoint("gone", lambda: not site.all(site.apps) and not site.all(CONFIG_MAP))


@history(Setup("members"))
def members_join_and_leave(site: Site) -> None:
    member = {"annotations": {"example.com/member": "true"}}
    site.create_app("bystander")
    site.create(site.apps, "member", {"metadata": member, "spec": {}})
    site.checkpoint("joined", lambda: site.ready("member") == "True")
    site.patch(site.apps, "member", {"metadata": {"annotations": None}})
    site.checkpoint("left", lambda: not site.all(CONFIG_MAP))
    site.create(site.apps, "typo", {"metadata": member, "spec": {"image": 1}})
    site.checkpoint("undecodable", lambda: site.ready("typo"))


@history(Setup("classes"))
def class_is_unknown(site: Site) -> None:
    for name, value in {"member": "Internal", "outsider": "External", "unknown": "Mesh"}.items():
        site.create_app(name, **{"class": value})
    site.checkpoint("created", lambda: site.ready("member"))
    events = site.api.send("GET", EVENT.path(site.name))["items"]
    site.record("warnings", {it["involvedObject"]["name"]: it["reason"] for it in events if it["type"] == "Warning"})
    site.edit_app("member", **{"class": "Mesh"})
    site.checkpoint("edited", lambda: site.ready("member"))


@history(GUEST)
def rule_refuses_withdrawal_for_a_while(site: Site) -> None:
    site.create(site.monitors, "theirs", {"spec": {"interval": 1}})
    site.create_app("user", shared=shared_fields(site.monitors, {"admin": "user"}))
    site.checkpoint("shared", site.all_ready)
    site.patch(site.monitors, "theirs", {"spec": {"busy": True}})
    site.delete(site.apps, "user")
    # An operator that gives up would do so at its first retry after 15 s.
    time.sleep(35)
    site.checkpoint("refused", lambda: site.ready("user") != "True")
    message = site.message("user")
    site.record("message", {"rule": "needs its admin" in message, "way-out": "finalizer example.com/cleanup" in message})
    site.patch(site.monitors, "theirs", {"spec": {"busy": None}})
    site.checkpoint("allowed", lambda: not site.all(site.apps))


@history(GUEST)
def invalid_edit_moves_shared_field(site: Site) -> None:
    labels = {"app": "theirs"}
    pod = {"securityContext": {}, "containers": [{"name": "web", "image": "web:1"}]}
    template = {"metadata": {"labels": labels}, "spec": pod}
    site.create(DEPLOYMENT, "theirs", {"spec": {"replicas": 0, "selector": {"matchLabels": labels}, "template": template}})
    site.settle(lambda: site.get(DEPLOYMENT, "theirs"))
    site.create_app("user", shared=shared_fields(DEPLOYMENT, {"template": {"spec": {"securityContext": {"runAsUser": 1000}}}}))
    site.checkpoint("shared", site.all_ready)
    for name, user in {"refused": -1, "corrected": 1000}.items():
        moved = {"securityContext": None, "containers": [{"name": "web", "securityContext": {"runAsUser": user}}]}
        site.edit_app("user", shared={"spec": {"template": {"spec": moved}}})
        site.checkpoint(name, lambda: site.ready("user"))


def shared_fields(kind: Kind, spec: Json) -> Json:
    return {"apiVersion": kind.version, "kind": kind.name, "metadata": {"name": "theirs"}, "spec": spec}
