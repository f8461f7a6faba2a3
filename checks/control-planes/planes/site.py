"""The folder and the processes of one setup. Everything listens on 127.0.0.1."""

import json
import os
import socket
import subprocess
from contextlib import ExitStack
from pathlib import Path

from runner.api import Api
from runner.tools import ROOT, output
from runner.wait import eventually

from . import programs

AUDIT_POLICY = {
    "apiVersion": "audit.k8s.io/v1",
    "kind": "Policy",
    "rules": [{"level": "Metadata", "verbs": ["list", "watch"], "namespaces": ["quiet"]}],
}


class Site(ExitStack):
    def __init__(self, folder: Path, keys: Path) -> None:
        super().__init__()
        self.folder = folder
        self.keys = keys
        folder.mkdir()

    def write(self, name: str, text: str) -> Path:
        (self.folder / name).write_text(text)
        return self.folder / name

    def spawn(self, name: str, *command: str | Path) -> subprocess.Popen[bytes]:
        """Runs a program until the setup ends, with its output in NAME.out and NAME.log."""
        with open(self.folder / f"{name}.out", "a") as out, open(self.folder / f"{name}.log", "a") as log:
            process = subprocess.Popen(command, cwd=self.folder, stdout=out, stderr=log)
        self.callback(process.wait)
        self.callback(process.kill)
        return process


class Server:
    """A kube-apiserver with an audit log, on the store at a port or else on an etcd of its own."""

    def __init__(self, site: Site, *flags: str, name: str = "server", store: int | None = None,
                 keys: Path | None = None, program: Path | None = None) -> None:
        self.folder = site.folder / name
        self._program = site.folder / f"{name}-program"
        self._program.symlink_to(program or programs.current_server())
        policy = site.write("audit.json", json.dumps(AUDIT_POLICY))
        audit = [f"--audit-policy-file={policy}", f"--audit-log-path={site.folder / name}.audit"]
        join = ["--join", str(keys or site.keys), str(store)] if store else []
        lines = self._launch("start", "--owner", str(os.getpid()), *join, "--", *audit, *flags).splitlines()
        site.callback(self._launch, "stop")
        facts = dict(line.split(" ", 1) for line in lines if " " in line)
        self.kubeconfig = facts["kubeconfig"]
        self.token = facts["token"]
        self.api = Api(facts["url"], facts["ca"], self.token)
        self.store_port, self.port = map(int, (self.folder / "ports").read_text().split())

    def stop(self, signal: str) -> None:
        self._launch("stop-server", signal)

    def start(self, program: Path | None = None) -> None:
        if program:
            self._program.unlink()
            self._program.symlink_to(program)
        self._launch("start-server")

    def _launch(self, command: str, *arguments: str) -> str:
        program = f"INFORMER_APISERVER_BINARY={self._program}"
        return output("env", program, programs.LAUNCHER, ROOT, command, self.folder, *arguments)


def make_keys(folder: Path) -> None:
    """The launcher takes the keys of a server without its own etcd from another server's folder."""
    for command in ["start", "stop"]:
        output(programs.LAUNCHER, ROOT, command, folder)


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return listener.getsockname()[1]


def await_listener(port: int) -> None:
    def accepts() -> bool:
        with socket.socket() as client:
            return client.connect_ex(("127.0.0.1", port)) == 0

    eventually(f"a listener on port {port}", accepts)
