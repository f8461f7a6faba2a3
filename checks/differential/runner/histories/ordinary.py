"""The lives of a careful operator's parents."""

from ..api import CONFIG_MAP, DEPLOYMENT, POD, SECRET, SERVICE
from ..history import history
from ..site import Setup, Site

WEB = Setup("web")


def create_shop(site: Site) -> None:
    site.create_app("shop", image="web:1", features=["service"])
    site.checkpoint("created", site.all_ready)


@history(WEB)
def edit_prune_and_delete(site: Site) -> None:
    create_shop(site)
    site.edit_app("shop", image="web:2")
    site.checkpoint("edited", lambda: site.all_ready() and not site.get(CONFIG_MAP, "shop-1"))
    site.edit_app("shop", features=["protection"])
    site.checkpoint("pruned", lambda: site.all_ready() and not site.all(SERVICE))
    site.delete(site.apps, "shop")
    site.checkpoint("cleanup-fails", lambda: site.ready("shop") == "False")
    site.edit_app("shop", features=[])
    site.checkpoint("gone", lambda: not site.all(POD) and not site.all(CONFIG_MAP))


@history(WEB)
def hand_edits(site: Site) -> None:
    create_shop(site)
    site.patch(CONFIG_MAP, "shop-1", {"data": {"value": "edited", "added": "stays"}})
    site.delete(SERVICE, "shop")
    site.checkpoint("repaired", lambda: site.all(SERVICE) and site.get(CONFIG_MAP, "shop-1")["data"]["value"] == "1")
    site.operator.stop()
    site.patch(DEPLOYMENT, "shop", {"spec": {"replicas": 0}})
    site.settle(lambda: not site.all(POD))
    site.operator.start(site.side)
    site.checkpoint("restarted", lambda: site.all(POD) and site.all_ready())


@history(WEB)
def errors_waits_and_pauses(site: Site) -> None:
    create_shop(site)
    for name, image in {"error": "untagged", "panic": "", "refused": "web:NO_NAME", "undecodable": 1}.items():
        site.edit_app("shop", image=image)
        site.checkpoint(name, lambda: site.ready("shop") == "False")
    site.edit_app("shop", image="web:1", features=[], paused=True)
    site.checkpoint("paused", lambda: site.ready("shop") == "Unknown")
    site.edit_app("shop", paused=False, secret="tls")
    site.checkpoint("waiting", lambda: site.ready("shop") == "False")
    site.create(SECRET, "tls", {})
    site.checkpoint("recovered", site.all_ready)


@history(WEB)
def name_is_taken(site: Site) -> None:
    site.create(CONFIG_MAP, "shop-1", {"data": {"value": "another's"}})
    site.create_app("shop", image="web:1")
    site.checkpoint("taken", lambda: site.ready("shop") == "False")
    site.edit_app("shop", image="web:2")
    site.checkpoint("renamed", site.all_ready)


@history(WEB)
def commands_and_rollout(site: Site) -> None:
    site.create_app("blog", image="web:1")
    create_shop(site)
    site.operator.environment["REVISION"] = "2"
    commands = ["check", "plan", "--help", "--unknown", "manifests --image example.com/web:2"]
    site.record("exit-codes", {line: site.operator.command(site.side, *line.split()).returncode for line in commands})
    site.checkpoint("planned", site.all_ready)
    site.operator.start(site.side)

    def is_rolled_out() -> bool:
        return site.all_ready() and all(pod["spec"]["containers"][0]["args"] == ["2"] for pod in site.all(POD))

    site.checkpoint("rolled-out", is_rolled_out)
