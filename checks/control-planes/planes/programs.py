"""Builds or finds the programs that the setups run."""

import os
import shutil
from pathlib import Path

from runner import tools
from runner.tools import CACHE, ROOT, Missing, output

KINE_VERSION = "v0.17.6"
KINE = CACHE / f"kine-{KINE_VERSION}/kine"
TARGET = ROOT / os.environ.get("CARGO_TARGET_DIR", "target")
REPLICA = TARGET / "debug/examples/control_plane_replica"
LAUNCHER = TARGET / "debug/examples/apiserver"
FOLLOWER = TARGET / "follower"


def install() -> None:
    for tool in ["go", "kubectl", "haproxy", "nginx"]:
        if not shutil.which(tool):
            raise Missing(f"the tests of other control planes need {tool}")
    tools.check_machine()
    if not KINE.exists():
        sqlite = "CGO_CFLAGS=-O0 -DSQLITE_ENABLE_DBSTAT_VTAB"
        output("env", f"GOBIN={KINE.parent}", sqlite, "go", "install", "-trimpath", f"github.com/k3s-io/kine@{KINE_VERSION}")
    output("env", "CGO_ENABLED=0", "GOTOOLCHAIN=auto", "go", "build", "-C", "checks/peers/client-go", "-trimpath", "-o", FOLLOWER, "./cmd/follower")
    output("cargo", "build", "-q", *tools.PACKAGES, "--example", REPLICA.name, "--example", LAUNCHER.name)


def current_server() -> Path:
    if other := os.environ.get("INFORMER_APISERVER_BINARY"):
        return Path(other)
    return Path(output("checks/peers/apiserver/build", "--where").removeprefix("bin ")) / "kube-apiserver"


def older_server() -> Path:
    return tools.controller_manager().with_name("kube-apiserver")
