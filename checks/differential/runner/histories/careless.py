"""Programs and clusters that work, but come close to one of the library's guards."""

from ..api import CLUSTER_ROLE, CONFIG_MAP, ROLE, ROLE_BINDING
from ..history import history
from ..member import slow_member
from ..site import Setup, Site
from .upgrades import HELM


@history(Setup("policies", scope="Cluster"))
def loop_breaks_at_missing_namespace(site: Site) -> None:
    first = site.create_namespace("a")
    second = site.create_namespace("b")
    site.create_app("isolation", namespaces=[first, second])
    site.checkpoint("created", site.all_ready)
    site.edit_app("isolation", namespaces=[first])
    site.checkpoint("pruned", site.all_ready)
    site.edit_app("isolation", namespaces=[f"{site.name}-missing", first])
    site.checkpoint("failing", lambda: site.ready("isolation") == "False")


@history(Setup("provisioner"))
def stored_phase_is_unknown(site: Site) -> None:
    site.create_app("orders", size=1)
    site.checkpoint("created", site.all_ready)
    # A later version of the operator starts to resize the database, and is rolled back.
    site.operator.stop()
    site.edit_app("orders", size=2)
    site.write_status("orders", site.name, {"phase": "Resizing"})
    site.operator.start(site.side)
    site.checkpoint("rolled-back", lambda: site.ready("orders"))
    site.delete(site.apps, "orders")
    site.checkpoint("gone", lambda: not site.all(site.apps))


@history(Setup("mirror"))
def leader_task_reads_slow_member(site: Site) -> None:
    site.create(CONFIG_MAP, "wanted", {}, site.create_namespace("member"))
    site.create(CONFIG_MAP, "wanted", {})
    site.create(CONFIG_MAP, "orphan", {})
    with slow_member(site.api, delay=35) as url:
        site.operator.environment["MEMBER"] = url
        site.operator.start(site.side)
        site.checkpoint("swept", lambda: not site.get(CONFIG_MAP, "orphan"))


@history(Setup("chart"))
def parent_with_claims_leaves_flux(site: Site) -> None:
    labels = {"kustomize.toolkit.fluxcd.io/name": "shop", "kustomize.toolkit.fluxcd.io/namespace": "shop"}
    site.create(site.apps, "db", {"metadata": {"labels": labels}, "spec": {"features": ["storage", "fixed-selector"]}})
    site.checkpoint("created", site.all_ready)
    site.patch(site.apps, "db", {"metadata": {"labels": None}, "spec": {"comment": "left"}})
    site.checkpoint("left", lambda: site.ready("db"))


@history(Setup("twins"))
def typed_create_with_required_status(site: Site) -> None:
    site.create_app("first")
    site.checkpoint("created", lambda: site.ready("twin") and site.all_ready())


@history(Setup("chart", other_crds=("Monitor",)))
def monitor_selects_helm_labels(site: Site) -> None:
    site.create(site.apps, "shop", {"metadata": HELM, "spec": {"features": ["monitor"]}})
    site.checkpoint("created", site.all_ready)


@history(Setup("monitored", other_crds=("Monitor",)))
def optional_kind_is_denied_to_one_tenant(site: Site) -> None:
    site.operator.stop()
    confine_writes_of_monitors(site)
    tenant = site.create_namespace("tenant")
    site.operator.start(site.side)
    site.create_app("allowed", features=["monitor"])
    site.checkpoint("created", site.all_ready)
    site.create(site.apps, "denied", {"spec": {"features": ["monitor"]}}, tenant)
    site.checkpoint("denied", None)
    site.delete(site.apps, "denied", tenant)
    site.checkpoint("gone", lambda: site.operator.state()["readyz"] == 200)


def confine_writes_of_monitors(site: Site) -> None:
    """Moves those verbs from the printed ClusterRole to a Role in the operator's namespace."""
    roles = site.api.send("GET", CLUSTER_ROLE.path())["items"]
    monitors = {"apiGroups": [site.group], "resources": ["monitors"]}
    [(role, rule)] = [(role, rule) for role in roles for rule in role["rules"] or [] if rule | monitors == rule]
    site.create(ROLE, "monitors", {"rules": [rule]})
    account = {"kind": "ServiceAccount", "name": site.name, "namespace": site.name}
    site.create(ROLE_BINDING, "monitors", {"roleRef": {"kind": "Role", "name": "monitors"}, "subjects": [account]})
    rule["verbs"] = ["get", "list", "watch"]
    site.patch(CLUSTER_ROLE, role["metadata"]["name"], {"rules": role["rules"]})


@history(Setup("importer"))
def status_has_six_digit_offsets(site: Site) -> None:
    site.create_app("import")
    site.settle(site.all_ready)
    # A side that backs off settles midway, at an offset that depends on the timing.
    site.record("finished", site.all_ready())


@history(Setup("inventory"))
def lister_is_requested_after_start(site: Site) -> None:
    site.create(CONFIG_MAP, "other", {})
    site.create_app("stock")
    site.checkpoint("created", lambda: site.status("stock").get("summary") == "child other")


@history(Setup("with-setup"))
def setup_needs_variable_of_pod(site: Site) -> None:
    site.create_app("shop")
    site.checkpoint("created", site.all_ready)
    del site.operator.environment["POD_NAME"]
    crds = site.operator.command(site.side, "crds")
    site.record("crds", {"exit": crds.returncode, "printed": f"apps.{site.group}" in crds.stdout})
