"""Programs with `Controller::only` or `Child::shared`."""

from ..api import CONFIG_MAP
from ..history import history
from ..site import Setup, Site


@history(Setup("tenancy", scope="Cluster"), not_on=("2aa2b9c",))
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


@history(Setup("members"), not_on=("2aa2b9c",))
def members_join_and_leave(site: Site) -> None:
    member = {"annotations": {"example.com/member": "true"}}
    site.create_app("bystander")
    site.create(site.apps, "member", {"metadata": member, "spec": {}})
    site.checkpoint("joined", lambda: site.ready("member") == "True")
    site.patch(site.apps, "member", {"metadata": {"annotations": None}})
    site.checkpoint("left", lambda: not site.all(CONFIG_MAP))
    site.create(site.apps, "typo", {"metadata": member, "spec": {"image": 1}})
    site.checkpoint("undecodable", lambda: site.ready("typo"))
