"""The claims and Secrets of a StatefulSet."""

from ..api import POD, SECRET
from ..history import history
from ..site import Setup, Site

DATABASE = Setup("database")


def create_and_delete(site: Site) -> None:
    """Leaves claims and a password. Each checkpoint takes over a second, so the next parent has a later timestamp."""
    site.create_app("db", image="db:1", passwords=["admin"])
    site.checkpoint("created", site.all_ready)
    site.delete(site.apps, "db")
    site.checkpoint("gone", lambda: not site.all(POD))


@history(DATABASE)
def recreated_parent_gains_password(site: Site) -> None:
    create_and_delete(site)
    site.create_app("db", image="db:2", passwords=["admin"])
    site.checkpoint("recreated", site.all_ready)
    site.edit_app("db", passwords=["admin", "metrics"])
    site.settle(site.all_ready)
    # The warning `NewSecret` depends on whether the claim is a minute old by now, so a snapshot would vary.
    site.record("extended", {"ready": site.ready("db"), "password": site.get(SECRET, "admin")["data"]})


@history(DATABASE)
def recreated_parent_has_lost_password(site: Site) -> None:
    create_and_delete(site)
    site.delete(SECRET, "admin")
    site.create_app("db", image="db:2", passwords=["admin"])
    site.checkpoint("recreated", None)


@history(DATABASE)
def unused_secret_is_revoked_under_partition(site: Site) -> None:
    site.create_app("db", image="db:1", passwords=["admin"], tokens=["client"])
    site.checkpoint("created", site.all_ready)
    site.edit_app("db", image="db:2", partition=1)
    site.checkpoint("partitioned", site.all_ready)
    site.edit_app("db", tokens=[])
    site.checkpoint("revoked", lambda: site.all_ready() and not site.get(SECRET, "client"))
