"""A real API server with etcd and the controllers of StatefulSets and disruption budgets. It has no scheduler and no nodes."""

import json
import os
import pathlib
import ssl
import subprocess
import urllib.error
import urllib.request

from tests.harness import server as harness
from tests.harness.cluster import until

PROGRAMS = harness.TESTS / ".cache/kubernetes/bin"
CHART = harness.ROOT / "packaging/helm/millstream"
SERVER = "https://127.0.0.1:6443"
ETCD = "http://127.0.0.1:2379"
CONTROLLERS = "statefulset-controller,disruption-controller,serviceaccount-controller,garbage-collector-controller"
COMMAND_SECONDS_MAX = 120


class ControlPlane:
    """Its processes end with the test's PID namespace."""

    def __init__(self, directory: pathlib.Path):
        self.directory = directory
        self.environment = os.environ | {"KUBECONFIG": str(directory / "config"), "HOME": str(directory)}
        (directory / "tokens").write_text("test,admin,1,system:masters\n")
        subprocess.run(["openssl", "genrsa", "-out", directory / "accounts.key", "2048"], check=True, capture_output=True)

        self._launch("etcd", f"--listen-client-urls={ETCD}", f"--advertise-client-urls={ETCD}", "--listen-peer-urls=http://127.0.0.1:2380")
        self._launch(
            "kube-apiserver", f"--etcd-servers={ETCD}", "--bind-address=127.0.0.1", "--advertise-address=127.0.0.1",
            "--endpoint-reconciler-type=none", "--cert-dir=certs", "--token-auth-file=tokens", "--service-account-issuer=test",
            "--service-account-key-file=accounts.key", "--service-account-signing-key-file=accounts.key",
        )  # fmt: skip
        self.kubectl("config", "set-cluster", "test", f"--server={SERVER}", "--insecure-skip-tls-verify")
        self.kubectl("config", "set-credentials", "test", "--token=test")
        self.kubectl("config", "set-context", "test", "--cluster=test", "--user=test")
        self.kubectl("config", "use-context", "test")
        until(lambda: self._run("kubectl", "get", "--raw=/readyz").returncode == 0, "the API server is ready")
        self._launch("kube-controller-manager", "--kubeconfig=config", "--leader-elect=false", "--secure-port=0", f"--controllers={CONTROLLERS}")

    def _launch(self, program, *arguments):
        with open(self.directory / f"{program}.log", "w") as log:
            subprocess.Popen([PROGRAMS / program, *arguments], cwd=self.directory, stdout=log, stderr=log)

    def _run(self, program, *arguments, text=""):
        command = [PROGRAMS / program, *map(str, arguments)]
        return subprocess.run(command, env=self.environment, input=text, capture_output=True, text=True, timeout=COMMAND_SECONDS_MAX)

    def kubectl(self, *arguments):
        result = self._run("kubectl", *arguments)
        assert result.returncode == 0, f"kubectl {arguments}: {result.stderr}"
        return result.stdout

    def helm(self, *arguments, values=None):
        """Returns the result, also of a failure. `values` go through a file, where Helm reads all numbers as floats."""
        return self._run("helm", *arguments, *(["--values", "-"] if values else []), text=json.dumps(values))

    def request(self, method, path, body=None, content_type="application/json"):
        """Returns the status and the document."""
        headers = {"authorization": "Bearer test", "content-type": content_type}
        request = urllib.request.Request(SERVER + path, json.dumps(body).encode() if body else None, headers, method=method)
        status, text = fetch(request, unverified())
        return status, json.loads(text)


def unverified():
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return context


def fetch(request, context):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context))
    try:
        with opener.open(request, timeout=30) as response:
            return response.status, response.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()
