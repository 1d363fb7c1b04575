"""Runs the tools that t/container/install-tools installs, and a Kubernetes API server."""

import contextlib
import json
import os
import shutil
import ssl
import subprocess
import time
import urllib.request

import tap
from cluster import free_ports
from server import wait_until

TOP = os.path.abspath(os.path.join(os.path.dirname(__file__), "..", ".."))
CHART = "contrib/helm/magpie"
PATIENCE = 120  # seconds for a tool
# Tools in Go spend a third of a short run on collecting garbage and on idle threads.
SHORT_GO_RUN = {"GOGC": "800", "GOMAXPROCS": "1"}

os.environ["PATH"] = os.path.join(TOP, "build-check/tools/bin:") + os.environ["PATH"]


def run(*command, stdin=None, cwd=TOP, env=None, timeout=PATIENCE):
    """Returns the output; raises an error with it if the command fails."""
    done = subprocess.run(command, input=stdin, cwd=cwd,
                          env={**os.environ, **SHORT_GO_RUN, **(env or {})},
                          capture_output=True, text=True, timeout=timeout, check=False)
    if done.returncode != 0:
        raise RuntimeError("%s: %s%s" % (" ".join(command), done.stdout[-999:], done.stderr))
    return done.stdout


def read(path):
    with open(os.path.join(TOP, path)) as file:
        return file.read()


def has(name, *tools):
    """Skips a check if a tool is missing."""
    missing = [tool for tool in tools if not shutil.which(tool)]
    if missing:
        tap.skip(name, "missing: " + " ".join(missing))
    return not missing


@contextlib.contextmanager
def api_server(top, options=("--disable-admission-plugins=ServiceAccount,Priority,RuntimeClass",)):
    """Runs a Kubernetes API server on loopback.  Yields the command of its kubectl.
    Other clients use the file kubeconfig in top."""
    store, peer, port = free_ports(3)
    token = os.urandom(16).hex()
    with open(top + "/tokens", "w") as file:
        file.write(token + ",test,1,system:masters\n")
    run("openssl", "ecparam", "-name", "prime256v1", "-genkey", "-noout", "-out", top + "/key")
    url = "http://127.0.0.1:%d"
    server = {"server": "https://127.0.0.1:%d" % port, "insecure-skip-tls-verify": True}
    with open(os.open(top + "/kubeconfig", os.O_WRONLY | os.O_CREAT, 0o600), "w") as file:
        json.dump({"apiVersion": "v1", "kind": "Config", "current-context": "test",
                   "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
                   "clusters": [{"name": "test", "cluster": server}],
                   "users": [{"name": "test", "user": {"token": token}}]}, file)
    kubectl = ["kubectl", "--kubeconfig", top + "/kubeconfig", "--cache-dir", top]
    with contextlib.ExitStack() as stack:
        log = stack.enter_context(open(top + "/log", "w+"))
        for command in (
                ["etcd", "--listen-client-urls", url % store, "--advertise-client-urls",
                 url % store, "--listen-peer-urls", url % peer],
                ["kube-apiserver", "--etcd-servers", url % store, "--secure-port=%d" % port,
                 "--bind-address=127.0.0.1", "--advertise-address=127.0.0.1", "--cert-dir=.",
                 "--endpoint-reconciler-type=none", "--token-auth-file=tokens",
                 "--service-account-key-file=key", "--service-account-signing-key-file=key",
                 "--service-account-issuer=test", *options]):
            process = subprocess.Popen(command, cwd=top, stdout=log, stderr=log)
            stack.enter_context(process)
            stack.callback(process.kill)
        if not wait_until(lambda: is_ready(port, token), PATIENCE):
            raise RuntimeError("the API server does not start: " + read(top + "/log")[-2000:])
        yield kubectl


def is_ready(port, token):
    request = urllib.request.Request("https://127.0.0.1:%d/readyz" % port,
                                     headers={"Authorization": "Bearer " + token})
    opener = urllib.request.build_opener(
        urllib.request.ProxyHandler({}),
        urllib.request.HTTPSHandler(context=ssl._create_unverified_context()))
    try:
        with opener.open(request, timeout=PATIENCE):
            return True
    except OSError:
        time.sleep(0.2)
        return False
