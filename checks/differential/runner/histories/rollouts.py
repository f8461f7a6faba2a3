"""Rollouts of three parents with one slot, in which some Pods do not run."""

import time

from ..api import DEPLOYMENT, POD
from ..history import history
from ..node import running_pod
from ..site import Setup, Site
from ..snapshot import conditions_of
from ..wait import eventually

FLEET = Setup("fleet")
# In seconds. A parent that has relapsed keeps its slot until it has been ready for this long.
RELAPSE_TIME = 30


@history(FLEET)
def late_failures_are_scaled_to_zero(site: Site) -> None:
    create_fleet(site, a="web", b="web", c="web")
    deploy(site, "2-stuck")
    set_pod(site, "a", is_ready=True)
    await_phase(site, "b", "Progressing")
    set_pod(site, "a", is_ready=False)
    await_phase(site, "a", "Progressing")
    set_pod(site, "b", is_ready=True)
    await_phase(site, "b", "Complete")
    set_pod(site, "b", is_ready=False)
    await_phase(site, "b", "Progressing")
    for name in ["a", "b"]:
        site.patch(DEPLOYMENT, name, {"spec": {"replicas": 0}})
    time.sleep(RELAPSE_TIME)
    site.checkpoint("scaled", None)


@history(FLEET)
def rollback_with_parent_that_never_ran(site: Site) -> None:
    create_fleet(site, a="web", b="web", c="stuck")
    deploy(site, "2")
    await_phase(site, "c", "Repairing")
    site.checkpoint("upgraded", lambda: has_revision(site, "2"))
    deploy(site, "1")
    site.checkpoint("rolled-back", lambda: has_revision(site, "1"))


@history(FLEET)
def rollback_with_parent_that_broke_later(site: Site) -> None:
    create_fleet(site, a="web", b="web", c="web")
    deploy(site, "2")
    site.settle(lambda: has_revision(site, "2"))
    site.edit_app("c", image="stuck")
    site.checkpoint("broken", lambda: site.ready("c") == "False")
    deploy(site, "1")
    command = f"kubectl annotate --overwrite apps.{site.group} c -n {site.name} informer-rollout=release:1"

    def is_done_or_explained() -> bool:
        return has_revision(site, "1") or all(command in site.message(name) for name in ["a", "b"])

    site.settle(is_done_or_explained)
    site.record("done-or-explained", is_done_or_explained())
    site.patch(site.apps, "c", {"metadata": {"annotations": {"informer-rollout": "release:1"}}})
    site.checkpoint("released", lambda: has_revision(site, "1"))


def create_fleet(site: Site, **images: str) -> None:
    for name, image in images.items():
        site.create_app(name, image=image)
    site.checkpoint("created", lambda: has_revision(site, "1"))


def deploy(site: Site, revision: str) -> None:
    site.operator.environment["REVISION"] = revision
    site.operator.start(site.side)


def has_revision(site: Site, revision: str) -> bool:
    return [pod["spec"]["containers"][0]["image"].split(":")[1] for pod in site.all(POD)] == [revision] * 3


def await_phase(site: Site, name: str, phase: str) -> None:
    eventually(f"{name} to be {phase}", lambda: conditions_of(site.get(site.apps, name))["RolledOut"].endswith(phase))


def set_pod(site: Site, name: str, is_ready: bool) -> None:
    """Waits for the parent's Pod of the stuck release, and sets its readiness."""

    def pod_names() -> list[str]:
        pods = [pod["metadata"] for pod in site.all(POD) if "stuck" in pod["spec"]["containers"][0]["image"]]
        return [pod["name"] for pod in pods if pod["labels"]["app"] == name]

    eventually(f"the Pod of {name}", pod_names)
    site.patch(POD, f"{pod_names()[0]}/status", running_pod(is_ready))
