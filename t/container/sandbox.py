#!/usr/bin/python3
"""Runs a command beside a temporary Kubernetes of three machines in three zones.

usage: sandbox.py COMMAND...
       sandbox.py --possible     fails with the reason if this host cannot run it

The cluster has its own namespaces, no route out, and cgroups below the caller's.  It changes no
setting of the host, and leaves nothing behind.  It needs root, cgroup v1, and the programs of
"contrib/install-packages kubernetes" and install-tools.

The command gets KUBECONFIG, KUBE_CONTEXT, and the folder with the cluster's logs in KUBE_SANDBOX.
images.py loads images.  "ip netns exec m1 ..." reaches Services from the first machine.
"""

import ctypes
import glob
import json
import os
import resource
import signal
import socket
import subprocess
import sys
import tempfile
import time
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))

import certs  # noqa: E402
from kube import run  # noqa: E402

MACHINES = {"m1": 1, "m2": 2, "m3": 3}
ROUTER = "10.200.0.1"  # also the API server and DNS
PAUSE_IMAGE = "localhost/pause:test"
CGROUPS = Path("/sys/fs/cgroup")
MEMORY_BYTES = 6 << 30
VOLUME_COUNT = 90
PATIENCE = 400  # seconds for one step
CLONE_NEWNET = 0x40000000
# The first process of a PID namespace takes all others with it when it ends.
UNSHARE = ["unshare", "--cgroup", "--mount", "--uts", "--ipc", "--pid", "--kill-child",
           "--mount-proc"]
# The kubelet insists on these values, which have no namespace.  It is shown copies.
KUBELET_SYSCTLS = {"kernel/keys/root_maxbytes": 25000000, "kernel/keys/root_maxkeys": 1000000,
                   "kernel/panic": 10, "kernel/panic_on_oops": 1,
                   "vm/overcommit_memory": 1, "vm/panic_on_oom": 0}


# --- for the command -------------------------------------------------------------------------

def is_active():
    return "KUBE_SANDBOX" in os.environ


def folder():
    return Path(os.environ["KUBE_SANDBOX"])


def runtime_socket(machine):
    return str(folder() / machine / "containerd.sock")


def enter_network(machine):
    """Moves the calling thread into the network of a machine."""
    with open("/run/netns/" + machine) as file:
        if ctypes.CDLL(None, use_errno=True).setns(file.fileno(), CLONE_NEWNET) != 0:
            raise OSError(ctypes.get_errno(), "cannot enter the network of " + machine)


def kill(pod):
    """Sends SIGKILL to the first container of a pod, which the Kubernetes API cannot do."""
    container = pod["status"]["containerStatuses"][0]["containerID"].split("//")[1]
    run("ctr", "-a", runtime_socket(pod["spec"]["nodeName"]), "-n", "k8s.io",
        "tasks", "kill", "--signal", "SIGKILL", container)


def wait_for(what, condition):
    """Returns the first true result of condition.  A tool that fails counts as false."""
    deadline, failure = time.monotonic() + PATIENCE, ""
    while time.monotonic() < deadline:
        try:
            if result := condition():
                return result
        except RuntimeError as error:
            failure = error
        time.sleep(1)
    raise RuntimeError("timeout while waiting for %s. %s" % (what, failure))


# --- processes and cgroups -------------------------------------------------------------------

def own_cgroups():
    """Returns the folder of this process in each hierarchy of cgroup v1, by its controllers."""
    rows = [line.split(":", 2) for line in Path("/proc/self/cgroup").read_text().splitlines()]
    return {kind: CGROUPS / kind.removeprefix("name=") / path[1:] for _, kind, path in rows if kind}


def isolate(cgroup, wrapper, *arguments):
    """Starts this program in new namespaces, and in a new cgroup below its own."""
    def enter():
        for parent in own_cgroups().values():
            child = parent / cgroup
            child.mkdir()
            settings = {"memory.limit_in_bytes": MEMORY_BYTES}
            settings.update({name: (parent / name).read_text()
                             for name in ("cpuset.cpus", "cpuset.mems") if (child / name).exists()})
            for name, value in {**settings, "cgroup.procs": 0}.items():
                if (child / name).exists():
                    (child / name).write_text(str(value))
    return subprocess.Popen(["setpriv", "--pdeathsig=KILL", *wrapper, *UNSHARE, sys.executable,
                             os.path.abspath(__file__), *arguments], preexec_fn=enter)


def remove_cgroup(name):
    """Returns false while the cgroup has processes."""
    try:
        for parent in own_cgroups().values():
            for path, _, _ in os.walk(parent / name, topdown=False):
                os.rmdir(path)
    except OSError:
        return False
    return True


def hide_host():
    """Covers the sockets in /run, and all cgroups but those below this process."""
    if os.getpid() != 1:
        sys.exit(__doc__)
    for path in ("/run", str(CGROUPS)):
        run("mount", "-t", "tmpfs", "tmpfs", path)
    for kind, path in own_cgroups().items():
        path.mkdir()
        run("mount", "-t", "cgroup", "-o", kind.replace("name=", "none,name="), "cgroup", str(path))


def start(home, program, **options):
    """Starts a daemon, which ends with the PID namespace."""
    flags = ["--%s=%s" % (name.replace("_", "-"), value) for name, value in options.items()]
    with open(home / (program + ".log"), "w") as log:
        subprocess.Popen([program, *flags], cwd=home, stdin=subprocess.DEVNULL, stdout=log,
                         stderr=log)


def write(path, content):
    """Writes a text, or anything else as JSON.  Returns the path."""
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(content if isinstance(content, str) else json.dumps(content))
    return str(path)


def configure_network(*commands):
    run("ip", "-batch", "-", stdin="\n".join(("link set lo up", *commands, "")))
    Path("/proc/sys/net/ipv4/ip_forward").write_text("1")  # of this network namespace


# --- a machine -------------------------------------------------------------------------------

def start_runtime(name):
    home = folder() / name
    write(home / "cni/pods.conf", {
        "cniVersion": "0.4.0", "name": "pods", "type": "bridge", "isDefaultGateway": True,
        "hairpinMode": True,
        "ipam": {"type": "host-local", "subnet": "10.201.%d.0/24" % MACHINES[name]}})
    start(home, "containerd", address=runtime_socket(name), config=write(home / "runtime.toml", f"""
        version = 2
        [plugins."io.containerd.internal.v1.opt"]
        path = "{home}/opt"
        [plugins."io.containerd.grpc.v1.cri"]
        disable_apparmor = true
        restrict_oom_score_adj = true
        sandbox_image = "{PAUSE_IMAGE}"
        [plugins."io.containerd.grpc.v1.cri".cni]
        conf_dir = "{home}/cni"
        bin_dir = "/usr/lib/cni"
        """))
    wait_for("containerd", lambda: run("ctr", "-a", runtime_socket(name), "version"))


def run_machine(name, authority):
    hide_host()
    home, number, kubeconfig = folder() / name, MACHINES[name], os.environ["KUBECONFIG"]
    socket.sethostname(name)
    configure_network(f"address add 10.200.{number}.2/24 dev uplink", "link set uplink up",
                      f"route add default via 10.200.{number}.1")
    for path in ("var/lib", "var/log"):
        (home / path).mkdir(parents=True)
        run("mount", "--bind", str(home / path), "/" + path)
    for path, value in KUBELET_SYSCTLS.items():
        run("mount", "--bind", write(home / path, str(value)), "/proc/sys/" + path)
    run("mount", "--make-rshared", "/")  # unshare has cut the connection to the host's mounts
    start_runtime(name)
    # Zero leaves the host's connection tracking as it is.
    start(home, "kube-proxy", kubeconfig=kubeconfig, proxy_mode="nftables", oom_score_adj=0,
          cluster_cidr="10.201.0.0/16", conntrack_max_per_core=0,
          conntrack_tcp_timeout_close_wait=0, conntrack_tcp_timeout_established=0)
    start(home, "kubelet", kubeconfig=kubeconfig, node_ip=f"10.200.{number}.2",
          node_labels=f"topology.kubernetes.io/zone=zone-{number}",
          container_runtime_endpoint="unix://" + runtime_socket(name), client_ca_file=authority,
          anonymous_auth="false", read_only_port=0, cluster_dns=ROUTER,
          cluster_domain="cluster.local", resolv_conf="", volume_plugin_dir=home / "plugins",
          fail_swap_on="false", eviction_hard="", image_gc_high_threshold=100, oom_score_adj=0,
          max_open_files=resource.getrlimit(resource.RLIMIT_NOFILE)[1],
          make_iptables_util_chains="false", housekeeping_interval="60s")
    while True:
        os.wait()  # process 1 inherits the containers


# --- the control plane -----------------------------------------------------------------------

def start_control_plane(authority):
    home, token = folder(), os.urandom(16).hex()
    own = authority.issue("kubernetes.default.svc", (ROUTER, "10.202.0.1"))
    server = {"server": "https://%s:6443" % ROUTER, "certificate-authority": authority.cert}
    kubeconfig = write(home / "kubeconfig", {
        "apiVersion": "v1", "kind": "Config", "current-context": "sandbox",
        "clusters": [{"name": "sandbox", "cluster": server}],
        "users": [{"name": "admin", "user": {"token": token}}],
        "contexts": [{"name": "sandbox", "context": {"cluster": "sandbox", "user": "admin"}}]})
    os.chmod(kubeconfig, 0o600)
    os.environ.update(KUBECONFIG=kubeconfig, KUBE_CONTEXT="sandbox", ETCD_UNSUPPORTED_ARCH="arm64")
    start(home, "etcd", data_dir="/run/etcd")
    start(home, "kube-apiserver", etcd_servers="http://127.0.0.1:2379", advertise_address=ROUTER,
          service_cluster_ip_range="10.202.0.0/16", authorization_mode="RBAC",
          token_auth_file=write(home / "tokens", token + ",admin,1,system:masters\n"),
          tls_cert_file=own.cert, tls_private_key_file=own.key,
          kubelet_client_certificate=own.cert, kubelet_client_key=own.key,
          kubelet_preferred_address_types="InternalIP", service_account_issuer="sandbox",
          service_account_key_file=own.cert, service_account_signing_key_file=own.key)
    wait_for("the API server", lambda: run("kubectl", "get", "--raw=/readyz"))
    common = {"kubeconfig": kubeconfig, "leader_elect": "false", "secure_port": 0}
    start(home, "kube-scheduler", **common)
    start(home, "kube-controller-manager", **common, root_ca_file=authority.cert,
          flex_volume_plugin_dir=home / "plugins")
    # Answers are cached for as long as in a cluster of kubeadm.
    start(home, "coredns", conf=write(home / "Corefile", f""". {{
        bind {ROUTER}
        cache 30
        kubernetes cluster.local {{
            ttl 30
            kubeconfig {kubeconfig} sandbox
        }}
    }}"""))


def create_volumes():
    """Creates volumes for claims without a class.  Any machine can mount them."""
    anywhere = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "Exists"}]}
    items = []
    for number in range(VOLUME_COUNT):
        path = folder() / "volumes" / ("volume-%d" % number)
        path.mkdir(parents=True)
        items.append({
            "apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": path.name},
            "spec": {"local": {"path": str(path)}, "capacity": {"storage": "1Ti"},
                     "accessModes": ["ReadWriteOnce"],
                     "nodeAffinity": {"required": {"nodeSelectorTerms": [anywhere]}}}})
    run("kubectl", "create", "--validate=false", "-f", "-",
        stdin=json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))


def run_cluster(*command):
    hide_host()
    configure_network("address add %s/32 dev lo" % ROUTER)
    authority = certs.Authority()
    try:
        start_control_plane(authority)
        for name, number in MACHINES.items():
            run("ip", "netns", "add", name)
            configure_network(f"link add {name} up type veth peer name uplink netns {name}",
                              f"address add 10.200.{number}.1/24 dev {name}",
                              f"route add 10.201.{number}.0/24 via 10.200.{number}.2")
            isolate(name, ["nsenter", "--net=/run/netns/" + name], "--machine", name,
                    authority.cert)
        create_volumes()
        wait_for("the machines",
                 lambda: run("kubectl", "wait", "--for=condition=Ready", "nodes", *MACHINES))
    except RuntimeError:
        print(run("tail", "-n", "5", *glob.glob("%s/*.log" % folder()),
                  *glob.glob("%s/m1/*.log" % folder())), file=sys.stderr)
        raise
    return subprocess.call(command)


# --- the host --------------------------------------------------------------------------------

def obstacle():
    """Returns the reason why this host cannot run the cluster, or None."""
    if os.geteuid() != 0:
        return "the cluster needs root"
    cgroups = own_cgroups()
    if "memory" not in cgroups or not all(os.access(path, os.W_OK) for path in cgroups.values()):
        return "the cluster needs writable cgroups of version 1"
    if subprocess.call([*UNSHARE, "--net", "true"], stderr=subprocess.DEVNULL) != 0:
        return "the cluster needs the right to create namespaces"
    return None


def run_sandbox(*command):
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)
    with tempfile.TemporaryDirectory(prefix="magpie-kube-") as home:
        os.environ.update(KUBE_SANDBOX=home, HOME=home, TMPDIR=home, NO_PROXY="*", no_proxy="*")
        cgroup, cluster = os.path.basename(home), None
        try:
            cluster = isolate(cgroup, ["unshare", "--net"], "--cluster", *command)
            return cluster.wait()
        except KeyboardInterrupt:
            return 130
        finally:
            if cluster:
                cluster.kill()
                cluster.wait()
            wait_for("the end of the cluster", lambda: remove_cgroup(cgroup))


def main(first="--help", *rest):
    stages = {"--possible": obstacle, "--cluster": run_cluster, "--machine": run_machine}
    if first in stages:
        return stages[first](*rest)
    return __doc__ if first.startswith("-") else obstacle() or run_sandbox(first, *rest)


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
