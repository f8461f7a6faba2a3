"""Builds or finds the programs that the test runs."""

import os
import shutil
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
TREE = "tree"
# The version and the folder are those of `.ci/lib/servers.sh`, so that both share one installation.
KUBERNETES = "1.34.3"
CACHE = Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache")) / "informer-ci"
# With the default members selected too, Cargo resolves the features of their build.
PACKAGES = ["--workspace", "--exclude=informer-kube", "--exclude=example-kube-operator", "--exclude=informer-webhook"]


class Missing(Exception):
    """A tool or a commit is not on this machine."""


@dataclass(frozen=True)
class Side:
    """The programs, built against a commit or the tree."""

    name: str
    binary: Path


def output(*command: str | Path) -> str:
    result = subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, text=True)
    if result.returncode == 3:
        raise Missing(result.stdout.strip() or f"{command[0]} lacks a tool")
    result.check_returncode()
    return result.stdout.strip()


def last_release() -> str:
    return output("sed", "-n", "s/^released=//p", ".ci/semver")


def build(side: str) -> Side:
    """`side` is `tree`, a commit, or NAME=FILE for programs that are already built."""
    name, _, binary = side.partition("=")
    if binary:
        return Side(name, Path(binary).resolve())
    if name != TREE:
        return Side(name, Path(output("checks/system/released", name)) / "differential")
    output("cargo", "build", "-q", *PACKAGES, "--example", "differential")
    return Side(name, ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "debug/examples/differential")


def check_machine() -> None:
    if sys.platform != "linux" or not shutil.which("kubectl"):
        raise Missing("the differential test needs Linux and kubectl")
    output("checks/peers/apiserver/build")
    controller_manager()


def controller_manager() -> Path:
    prefix = CACHE / f"kubernetes-{KUBERNETES}"
    for folder in [os.environ.get("KUBEBUILDER_ASSETS"), prefix / "bin"]:
        if folder and Path(folder, "kube-controller-manager").exists():
            return Path(folder, "kube-controller-manager").resolve()
    if not shutil.which("micromamba"):
        raise Missing("the differential test needs kube-controller-manager in KUBEBUILDER_ASSETS, or micromamba")
    output("micromamba", "create", "-q", "-y", "-p", prefix, "-c", "conda-forge", f"kubernetes-server={KUBERNETES}")
    return prefix / "bin/kube-controller-manager"


def launcher(*arguments: str | Path) -> str:
    """Runs a command of `checks/peers/apiserver/run`, or of the built launcher in INFORMER_APISERVER_LAUNCHER."""
    built = os.environ.get("INFORMER_APISERVER_LAUNCHER")
    return output(built, ROOT, *arguments) if built else output("checks/peers/apiserver/run", *arguments)
