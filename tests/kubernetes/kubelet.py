"""Stands in for the kubelet and the cluster's DNS. It runs each pod of the API server as a plain process, and reports its readiness.

A process gets the pod's command, variables, volumes, user and host name, a read-only root and a new IP address at each start. It gets
no image, resource limits or seccomp profile, and a volume is a directory.
"""

import base64
import dataclasses
import itertools
import os
import pathlib
import re
import shlex
import shutil
import subprocess
import threading
import time
import traceback

from tests.chaos import machines
from tests.harness import server as harness
from tests.kubernetes.control_plane import fetch, unverified

TICK_SECONDS = 0.2
# The file is rewritten in place, because it is mounted. A constant size keeps readers from seeing it cut.
HOSTS_BYTES = 4096


@dataclasses.dataclass
class Container:
    pod: dict
    address: str
    network: str
    variables: list[str]
    process: subprocess.Popen
    is_ready: bool = False
    is_stopping: bool = False

    @property
    def spec(self):
        return self.pod["spec"]["containers"][0]


class Kubelet:
    def __init__(self, plane, namespace, directory: pathlib.Path):
        self.plane, self.namespace, self.directory = plane, namespace, directory
        self.containers: dict[str, Container] = {}
        # Pods that are not started, as if their machines were down.
        self.held: set[str] = set()
        # For each pod that was told to stop, its name and the other pods that were ready then.
        self.stops: list[tuple[str, set[str]]] = []
        self.errors: list[str] = []
        self._numbers = itertools.count(10)

        self.hosts = directory / "hosts"
        self._write_hosts([])
        machines.call("mount", "--bind", self.hosts, "/etc/hosts")
        threading.Thread(target=self._keep_running, daemon=True).start()

    def list(self, kind):
        return self.plane.request("GET", f"/api/v1/namespaces/{self.namespace}/{kind}")[1]["items"]

    def files(self, kind, name):
        """Empty if the object is missing. An uninstallation may delete it before the pods that use it."""
        _, found = self.plane.request("GET", f"/api/v1/namespaces/{self.namespace}/{kind}/{name}")
        return {key: base64.b64decode(text).decode() if kind == "secrets" else text for key, text in found.get("data", {}).items()}

    def execute(self, name, *words, text=""):
        """Like `kubectl exec`."""
        container = self.containers[name]
        enter = ["nsenter", f"--target={container.process.pid}", "--mount", "--net", "--uts", "--root", "--wd"]
        command = [*enter, *as_user(container.pod, container.variables), *words]
        return subprocess.run(command, input=text, capture_output=True, text=True, timeout=120)

    def log(self, name):
        return (self.directory / f"{name}.log").read_text()

    def _keep_running(self):
        try:
            while True:
                self._reconcile()
                time.sleep(TICK_SECONDS)
        except Exception:
            self.errors.append(traceback.format_exc())

    def _reconcile(self):
        pods = {pod["metadata"]["name"]: pod for pod in self.list("pods")}
        for name, container in list(self.containers.items()):
            is_wanted = name in pods and pods[name]["metadata"]["uid"] == container.pod["metadata"]["uid"]
            if (code := container.process.poll()) is not None:
                if code != 0 or not container.is_stopping:
                    self.errors.append(f"{name} exited with {code}:\n{self.log(name)[-3000:]}")
                machines.call("ip", "netns", "delete", container.network)
                del self.containers[name]
            elif is_wanted:
                self._fill_volumes(container.pod)
                self._report(container, self._is_ready(container))
            elif not container.is_stopping:
                container.is_stopping, container.is_ready = True, False
                self.stops.append((name, {other for other, running in self.containers.items() if running.is_ready}))
                container.process.terminate()

        for name, pod in pods.items():
            if name not in self.containers and name not in self.held and not self.errors:
                self.containers[name] = self._start(pod)
        self._write_hosts(self.list("services"))

    def _is_ready(self, container):
        if "readinessProbe" in container.spec:
            return self.probe(container, "readinessProbe")
        return self._initialized_file(container.pod).exists()

    def _initialized_file(self, pod):
        return self.directory / f"{pod['metadata']['uid']}.initialized"

    def probe(self, container, kind):
        get = container.spec[kind]["httpGet"]
        url = f"{get['scheme'].lower()}://{container.address}:{port_of(container, get['port'])}{get['path']}"
        try:
            return fetch(url, unverified())[0] == 200
        except OSError:
            return False

    def _report(self, container, is_ready):
        if is_ready != container.is_ready:
            container.is_ready = is_ready
            status = {"phase": "Running", "conditions": [{"type": "Ready", "status": str(is_ready)}]}
            metadata = container.pod["metadata"]
            path = f"/api/v1/namespaces/{self.namespace}/pods/{metadata['name']}/status"
            self.plane.request("PATCH", path, {"metadata": {"uid": metadata["uid"]}, "status": status}, "application/merge-patch+json")

    def _write_hosts(self, services):
        """A Service leads to its first pod. Its ports must equal their targets, because nothing translates them."""
        lines = ["127.0.0.1 localhost"]
        for service in services:
            spec, metadata = service["spec"], service["metadata"]
            host = f"{metadata['name']}.{self.namespace}.svc.cluster.local"
            selected = [found for found in self.containers.values() if spec["selector"].items() <= found.pod["metadata"]["labels"].items()]
            published = [found for found in selected if found.is_ready or spec.get("publishNotReadyAddresses")]
            for found in published:
                if spec["clusterIP"] == "None" and found.pod["spec"]["subdomain"] == metadata["name"]:
                    lines.append(f"{found.address} {found.pod['spec']['hostname']}.{host}")
            for found in published[:1]:
                assert all(port["port"] == port_of(found, port["targetPort"]) for port in spec["ports"]), service
                lines.append(f"{found.address} {host} {metadata.get('annotations', {}).get('test/host', '')}")

        descriptor = os.open(self.hosts, os.O_WRONLY | os.O_CREAT, 0o644)
        os.write(descriptor, "\n".join(lines).ljust(HOSTS_BYTES, "\n").encode())
        os.close(descriptor)

    def _fill_volumes(self, pod):
        """Returns the directory of each volume. As in Kubernetes, changes to Secrets and ConfigMaps reach a running pod."""
        group = pod["spec"]["securityContext"]["fsGroup"]
        folders = {}
        for volume in pod["spec"]["volumes"]:
            if claim := volume.get("persistentVolumeClaim"):
                folder, files, mode = self.directory / claim["claimName"], {}, None
            else:
                folder = self.directory / f"{pod['metadata']['name']}-{volume['name']}"
                source = volume.get("secret") or volume["configMap"]
                files = self.files("secrets", source["secretName"]) if "secret" in volume else self.files("configmaps", source["name"])
                mode = source["defaultMode"]

            folder.mkdir(exist_ok=True)
            folder.chmod(0o2775)
            os.chown(folder, 0, group)
            for name, text in files.items():
                if not (folder / name).exists() or (folder / name).read_text() != text:
                    (folder / "next").write_text(text)
                    (folder / "next").chmod(mode)
                    (folder / "next").rename(folder / name)
            folders[volume["name"]] = folder
        return folders

    def _start(self, pod):
        name, (spec,) = pod["metadata"]["name"], pod["spec"]["containers"]
        number = next(self._numbers)
        network, address = f"pod-{number}", machines.address(number)
        machines.call("ip", "netns", "add", network)
        machines.call("ip", "link", "add", network, "master", "switch", "up", "type", "veth", "peer", "name", "eth0", "netns", network)
        machines.call("ip", "-netns", network, "-batch", "-", stdin=f"link set lo up\nlink set eth0 up\naddress add {address}/24 dev eth0\n")

        values = {}
        for variable in spec["env"]:
            field = variable.get("valueFrom", {}).get("fieldRef", {}).get("fieldPath")
            values[variable["name"]] = {"metadata.name": name}[field] if field else expand(variable["value"], values)
        variables = [f"{key}={value}" for key, value in values.items()]

        def command(container):
            assert (container["env"], container["volumeMounts"]) == (spec["env"], spec["volumeMounts"]), "the containers must be alike"
            words = [expand(word, values) for word in container["command"] + container["args"]]
            return shlex.join(["unshare", "--root=.", "--wd=/var/lib/millstream", *as_user(pod, variables), *words])

        lines = [self._root_script(pod), f"hostname {name}", *map(command, pod["spec"].get("initContainers", []))]
        script = "\n".join([*lines, f"touch {self._initialized_file(pod)}", f"exec {command(spec)}"])
        with open(self.directory / f"{name}.log", "a") as log:
            enter = ["ip", "netns", "exec", network, "unshare", "--mount", "--uts"]
            process = subprocess.Popen([*enter, "sh", "-ec", script], stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        return Container(pod, address, network, variables, process)

    def _root_script(self, pod):
        """The commands that build the pod's root and enter it. It has the files of the Containerfile, and the host's libraries."""
        (spec,) = pod["spec"]["containers"]
        root = self.directory / "root"
        root.mkdir(exist_ok=True)
        shared = [path for path in ("/bin", "/lib", "/lib64", "/usr", "/dev", "/proc", "/sys") if os.path.exists(path)]
        lines = [f"mount -t tmpfs -o mode=755 tmpfs {root}", f"cd {root}"]
        lines += [f"mkdir .{path} && mount --rbind {path} .{path}" for path in shared]
        lines += [
            "mount -t tmpfs -o mode=755 tmpfs usr/local && mkdir -p usr/local/bin usr/local/libexec etc",
            f"ln -s /millstream usr/local/libexec/millstream && touch millstream && mount --bind {machines.BINARY} millstream",
            f"install {harness.ROOT}/packaging/container-entry-point usr/local/bin/millstream",
            f"touch etc/hosts && mount --bind {self.hosts} etc/hosts && echo 'hosts: files' >etc/nsswitch.conf",
        ]

        folders = self._fill_volumes(pod)
        for mount in spec["volumeMounts"]:
            options = "bind,ro" if mount.get("readOnly") else "bind"
            lines.append(f"mkdir -p .{mount['mountPath']} && mount -o {options} {folders[mount['name']]} .{mount['mountPath']}")
        if spec["securityContext"]["readOnlyRootFilesystem"]:
            lines.append(f"mount -o remount,ro,bind {root}")
        return "\n".join(lines)


def as_user(pod, variables):
    context = pod["spec"]["securityContext"]
    ids = [f"--reuid={context['runAsUser']}", f"--regid={context['runAsGroup']}", f"--groups={context['fsGroup']}"]
    return [shutil.which("setpriv"), *ids, "--no-new-privs", "env", "-i", "PATH=/usr/local/bin:/usr/bin:/bin", *variables]


def expand(text, variables):
    """Replaces `$(NAME)` and `$$` as Kubernetes does."""
    return re.sub(r"\$\$|\$\((\w+)\)", lambda found: variables.get(found[1], found[0]) if found[1] else "$", text)


def port_of(container, name):
    return next(port["containerPort"] for port in container.spec["ports"] if port["name"] == name)
