"""One side takes over from the other. On the baseline's own side, each takeover is only a restart."""

from ..api import DEPLOYMENT, POD, SERVICE, STATEFUL_SET, Json
from ..compare import differences
from ..history import history
from ..site import Setup, Site
from ..snapshot import name_of
from ..tools import Side

HELM = {
    "labels": {"app.kubernetes.io/managed-by": "Helm", "app.kubernetes.io/instance": "shop", "helm.sh/chart": "shop-1"},
    "annotations": {"meta.helm.sh/release-name": "shop", "meta.helm.sh/release-namespace": "shop"},
}
OTHER_DEPLOYERS = {
    "labels": dict.fromkeys([
        "applyset.kubernetes.io/part-of", "argocd.argoproj.io/instance", "kapp.k14s.io/app", "kapp.k14s.io/association",
        "helm.toolkit.fluxcd.io/name", "helm.toolkit.fluxcd.io/namespace",
        "kustomize.toolkit.fluxcd.io/name", "kustomize.toolkit.fluxcd.io/namespace",
    ], "shop"),
    "annotations": dict.fromkeys([
        "argocd.argoproj.io/installation-id", "argocd.argoproj.io/tracking-id", "kapp.k14s.io/identity",
        "kapp.k14s.io/original", "kapp.k14s.io/original-diff-md5", "kubectl.kubernetes.io/last-applied-configuration",
    ], "{}"),
}


@history(Setup("chart", starts_on_baseline=True))
def upgrade_with_copied_marks(site: Site) -> None:
    create_marked_apps(site)
    upgrade_and_roll_back(site)


@history(Setup("chart"))
def rollback_with_copied_marks(site: Site) -> None:
    create_marked_apps(site)
    site.checkpoint("created", site.all_ready)
    roll_back(site)


@history(Setup("chart"))
def rollback_with_helm_labels(site: Site) -> None:
    site.create(site.apps, "helm", {"metadata": HELM, "spec": {"features": ["deployment", "storage"]}})
    site.checkpoint("created", site.all_ready)
    roll_back(site)


@history(Setup("web", starts_on_baseline=True))
def upgrade_with_rollout(site: Site) -> None:
    site.create_app("shop", image="web:1", features=["service"])
    upgrade_and_roll_back(site)


@history(Setup("database", starts_on_baseline=True))
def upgrade_with_data(site: Site) -> None:
    site.create_app("db", image="db:1", passwords=["admin"], tokens=["client"])
    upgrade_and_roll_back(site)


def create_marked_apps(site: Site) -> None:
    features = ["deployment", "storage", "annotations"]
    site.create(site.apps, "helm", {"metadata": HELM, "spec": {"features": features}})
    site.create(site.apps, "others", {"metadata": OTHER_DEPLOYERS, "spec": {"features": features}})


def upgrade_and_roll_back(site: Site) -> None:
    site.checkpoint("created", site.all_ready)
    take_over(site, site.side, "old-roles")
    site.operator.stop()
    site.operator.install(site.side)
    take_over(site, site.side, "upgraded")
    roll_back(site)


def roll_back(site: Site) -> None:
    site.operator.stop()
    site.operator.install(site.baseline, with_crds=False)
    take_over(site, site.baseline, "rolled-back")


def take_over(site: Site, side: Side, checkpoint: str) -> None:
    """Reports a violation if the takeover disturbs a workload or a parent's readiness."""
    before = must_not_change(site)
    site.operator.start(side)
    site.settle(site.all_ready)
    # The programs ignore this field. The new observed generation proves that this side has reconciled the parent.
    for app in site.all(site.apps):
        site.edit_app(app["metadata"]["name"], comment=checkpoint)
    site.checkpoint(checkpoint, site.all_ready)
    for change in differences(before, must_not_change(site)):
        site.violations.append(f"{checkpoint}: {side.name} has changed {change.observation} from {change.old} to {change.new}")
    if not site.all_ready():
        site.violations.append(f"{checkpoint}: a parent is not ready under {side.name}")


def must_not_change(site: Site) -> Json:
    facts: Json = {}
    for kind in [DEPLOYMENT, STATEFUL_SET, SERVICE, POD]:
        for item in site.all(kind):
            metadata = item["metadata"]
            facts[name_of(kind, item)] = {"uid": metadata["uid"], "generation": metadata.get("generation"), "spec": item["spec"]}
    for app in site.all(site.apps):
        # The time of the last transition also shows a short loss of readiness.
        ready = [it for it in app["status"]["conditions"] if it["type"] == "Ready"]
        facts[name_of(site.apps, app)] = {"Ready": f"{it['status']} since {it['lastTransitionTime']}" for it in ready}
    return facts
