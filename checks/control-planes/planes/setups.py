"""The setups, and what happens in each. A setup returns its report, or raises."""

import time
from collections.abc import Callable
from functools import partial
from threading import Event, Thread

from runner.api import CONFIG_MAP
from runner.wait import eventually

from . import programs, proxies
from .aggregated import WIDGET, Deviation, Mock
from .fleet import Fleet
from .site import Server, Site
from .stores import Kine, Relay

Setup = Callable[[Site], str]

# With aggregator routing, the server would look for the endpoints of the mock's ExternalName Service.
DIRECT_AGGREGATION = "--enable-aggregator-routing=false"


def finish(fleet: Fleet, max_lists: int, max_warnings: int | None = 0) -> str:
    report = fleet.check(max_lists, max_warnings)
    fleet.fail_over()
    return report


def write_elsewhere(server: Server, count: int, interval: float) -> None:
    for _ in range(count):
        server.api.send("POST", CONFIG_MAP.path("busy"), {"metadata": {"generateName": "other-"}})
        time.sleep(interval)


def kine(site: Site) -> str:
    fleet = Fleet(site, Server(site, store=Kine(site).port))
    fleet.start_standbys()
    return finish(fleet, max_lists=1)


def kine_restored_behind_kubectl_proxy(site: Site) -> str:
    store = Kine(site)
    server = Server(site, store=store.port)
    fleet = Fleet(site, server, proxies.kubectl_proxy(site, server))
    fleet.start_standbys()
    store.back_up()
    # The restored server must not pass the caches' version by renewing Leases.
    write_elsewhere(server, 500, 0)
    fleet.create("lost")
    fleet.converge()
    server.stop("KILL")
    store.restore()
    server.start()
    fleet.converge()
    return finish(fleet, max_lists=4, max_warnings=None)


def store_without_progress_requests(site: Site) -> str:
    store = Kine(site, "--emulated-etcd-version=3.5.0")
    fleet = Fleet(site, Server(site, store=store.port, program=programs.older_server()))
    fleet.start_standbys()
    return finish(fleet, max_lists=2)


def store_with_late_progress(site: Site) -> str:
    relay = Relay(site, Kine(site, "--watch-progress-notify-interval=10m").port)
    server = Server(site, store=relay.port, program=programs.older_server())
    relay.drops_progress_requests = True
    fleet = Fleet(site, server)
    fleet.start_standbys()
    return finish(fleet, max_lists=2)


def haproxy_idle(site: Site, timeout: int, writes_per_second: float) -> str:
    server = Server(site)
    fleet = Fleet(site, server, proxies.haproxy(site, [server], timeout))
    fleet.start_standbys()
    write_elsewhere(server, round(240 * writes_per_second), 1 / writes_per_second)
    return finish(fleet, max_lists=1)


def haproxy_rolling_upgrade(site: Site) -> str:
    first = Server(site, name="first", program=programs.older_server())
    second = Server(site, name="second", store=first.store_port, keys=first.folder, program=programs.older_server())
    # An idle cut during a slow restart would move a watch to the restarted server.
    fleet = Fleet(site, first, proxies.haproxy(site, [first, second], 600))
    fleet.start_standbys()
    for server in [first, second]:
        server.stop("TERM")
        # Longer than the clients' backoff. A restarted server has no history, so any client that resumes there must list.
        time.sleep(10)
        server.start(programs.current_server())
        # haproxy uses it again after two health checks.
        time.sleep(6)
        fleet.create(f"after-{server.folder.name}")
        fleet.converge()
    # Each of the two restarts can break a watch, its retry and a request for the Lease.
    return finish(fleet, max_lists=1, max_warnings=6)


def nginx_buffering(site: Site, listen: str) -> str:
    server = Server(site)
    fleet = Fleet(site, server, proxies.nginx(site, server, listen))
    for replica in fleet.leaders:
        eventually(f"the advice of {replica.name}", lambda: "proxy_buffering off" in "".join(replica.warnings()))
    fleet.create("last")
    time.sleep(5)
    return fleet.report(fleet.leaders)


def nginx_without_buffering(site: Site) -> str:
    server = Server(site)
    fleet = Fleet(site, server, proxies.nginx(site, server, "http2", "proxy_buffering off;"))
    fleet.start_standbys()
    # Three of nginx's read timeouts.
    write_elsewhere(server, 19, 10)
    return finish(fleet, max_lists=1)


def nginx_buffering_own_gzip(site: Site) -> str:
    server = Server(site)
    fleet = Fleet(site, server, proxies.nginx_buffering_own_gzip(site, server))
    fleet.start_standbys()
    return finish(fleet, max_lists=1)


def nginx_buffering_all_gzip(site: Site) -> str:
    server = Server(site)
    fleet = Fleet(site, server, proxies.nginx_with_gzip(site, server))
    fleet.start_standbys()
    return finish(fleet, max_lists=1)


def aggregated(site: Site, deviation: Deviation, max_lists: int) -> str:
    """The mock is down at the failover."""
    server = Server(site, DIRECT_AGGREGATION)
    mock = Mock(site, server, deviation)
    for number in range(7):
        mock.add(f"widget-{number}")
    synced = Event()

    def keep_adding() -> None:
        while not synced.wait(5):
            mock.add(f"added-{len(mock.events)}")

    if deviation == Deviation.NO_END_MARKER:
        Thread(target=keep_adding, daemon=True).start()
    fleet = Fleet(site, server, extra=WIDGET)
    fleet.start_standbys()
    synced.set()
    for number in range(6):
        mock.delete(f"widget-{number}")
        time.sleep(2)
    report = fleet.check(max_lists)
    mock.stop()
    fleet.fail_over()
    return report


# The longest come first.
SETUPS: dict[str, Setup] = {
    "haproxy-idle-20": partial(haproxy_idle, timeout=20, writes_per_second=0.1),
    "haproxy-idle-35-busy": partial(haproxy_idle, timeout=35, writes_per_second=5),
    "haproxy-idle-50": partial(haproxy_idle, timeout=50, writes_per_second=0.1),
    "nginx-without-buffering": nginx_without_buffering,
    "aggregated-no-end-marker": partial(aggregated, deviation=Deviation.NO_END_MARKER, max_lists=3),
    "aggregated-unversioned-list": partial(aggregated, deviation=Deviation.UNVERSIONED_LIST, max_lists=5),
    "aggregated-last-version": partial(aggregated, deviation=Deviation.LAST_VERSION, max_lists=2),
    "nginx-buffering": partial(nginx_buffering, listen=""),
    "nginx-buffering-http2": partial(nginx_buffering, listen="http2"),
    "nginx-gzip-buffering-own": nginx_buffering_own_gzip,
    "nginx-gzip-buffering": nginx_buffering_all_gzip,
    "haproxy-rolling-upgrade": haproxy_rolling_upgrade,
    "kine-restored": kine_restored_behind_kubectl_proxy,
    "kine-late-progress": store_with_late_progress,
    "kine-no-progress-requests": store_without_progress_requests,
    "kine": kine,
}
