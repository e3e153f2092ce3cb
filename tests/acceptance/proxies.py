#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""The UI, the live view and the HTTP API work from another host, behind nginx under a path, and through a forwarded port.

The test runs in two network namespaces of its own, joined by a veth pair, so its fixed addresses and ports are always free:

    Chromium, nginx, port forwarder (192.0.2.1)  <->  node (192.0.2.2, host name broker-1)

Requires nginx, iproute2, util-linux and either root or unprivileged user namespaces.
"""

import contextlib
import os
import pathlib
import socket
import socketserver
import subprocess
import sys
import tempfile
import threading

from tests.harness import server as harness

INSIDE = "--inside-namespace"
CLIENT_ADDRESS = "192.0.2.1"
NODE_ADDRESS = "192.0.2.2"
NODE_NAME = "broker-1"
PROXY_NAME = "tools.example.test"
NODE_PORT = 8080
PROXY_PORT = 8000
FORWARDED_PORT = 9000
PREFIX = "/kafka/millstream"
BROWSER_SECONDS_MAX = 300

NGINX_CONFIG = f"""
daemon off;
master_process off;
user root;
pid nginx.pid;
events {{}}
http {{
    access_log off;
    client_body_temp_path body;
    proxy_temp_path proxy;
    fastcgi_temp_path fastcgi;
    uwsgi_temp_path uwsgi;
    scgi_temp_path scgi;
    server {{
        listen {PROXY_PORT};
        large_client_header_buffers 4 16k;
        location {PREFIX}/ {{
            proxy_pass http://{NODE_ADDRESS}:{NODE_PORT}/;
            proxy_http_version 1.1;
            proxy_set_header Host $http_host;
            client_max_body_size 0;
        }}
    }}
}}
"""


class Forwarder(socketserver.BaseRequestHandler):
    """Forwards a TCP connection to the node unchanged, like `ssh -L` or a container's port mapping."""

    def handle(self):
        with socket.create_connection((NODE_ADDRESS, NODE_PORT)) as node:
            responses = threading.Thread(target=copy_stream, args=(node, self.request), daemon=True)
            responses.start()
            copy_stream(self.request, node)
            responses.join()


def copy_stream(source, target):
    with contextlib.suppress(OSError):
        while data := source.recv(65536):
            target.sendall(data)
    with contextlib.suppress(OSError):
        target.shutdown(socket.SHUT_RDWR)


def run(*command):
    subprocess.run(command, check=True)


def start(stack, *command, **options):
    """Starts a process that is killed when the stack closes or this script dies."""
    process = stack.enter_context(subprocess.Popen(["setpriv", "--pdeathsig", "KILL", *command], **options))
    stack.callback(process.kill)
    return process


def wait_ready(process, host, port, path):
    def is_ready():
        if process.poll() is not None:
            raise harness.ServerError(f"{process.args} exited with {process.returncode}")
        with contextlib.suppress(OSError), socket.create_connection((host, port), timeout=5) as connection:
            connection.sendall(f"GET {path} HTTP/1.1\r\nHost: {host}:{port}\r\n\r\n".encode())
            return b" 200 " in connection.recv(1024)
        return False

    harness.wait_for(is_ready, f"{host}:{port} is ready")


def create_network(stack, directory):
    """Returns the command prefix that runs a program on the node's host."""
    hosts = directory / "hosts"
    hosts.write_text(f"127.0.0.1 localhost\n{NODE_ADDRESS} {NODE_NAME}\n{CLIENT_ADDRESS} {PROXY_NAME}\n")
    # Only this test's mount namespace sees the file.
    run("mount", "--bind", hosts, "/etc/hosts")
    script = f"hostname {NODE_NAME} && echo ready && exec sleep infinity"
    holder = start(stack, "unshare", "--net", "--uts", "sh", "-c", script, stdout=subprocess.PIPE)
    if not holder.stdout.readline():
        raise harness.ServerError("could not create the node's namespaces")
    on_node = ["nsenter", "--target", str(holder.pid), "--net", "--uts"]
    run("ip", "link", "add", "client", "type", "veth", "peer", "name", "node", "netns", str(holder.pid))
    for prefix, device, address in (([], "client", CLIENT_ADDRESS), (on_node, "node", NODE_ADDRESS)):
        # An IPv6 link-local address appears with a delay, and Chromium aborts its requests on any network change.
        if os.path.exists("/proc/net/if_inet6"):
            run(*prefix, "ip", "link", "set", device, "addrgenmode", "none")
        run(*prefix, "ip", "address", "add", f"{address}/24", "dev", device)
        run(*prefix, "ip", "link", "set", device, "up")
        run(*prefix, "ip", "link", "set", "lo", "up")
    harness.wait_for(lambda: b"state UP" in subprocess.check_output(["ip", "link", "show", "client"]), "the link is up")
    return on_node


def check(stack, directory):
    on_node = create_network(stack, directory)
    # Only the proxy's name is configured. The node's own name, its address and localhost must work by default.
    node = start(
        stack, *on_node, harness.binary(), "serve", "--data-dir", directory / "data",
        "--set", f"millstream.http.listeners=http://0.0.0.0:{NODE_PORT}",
        "--set", f"millstream.http.allowed.hosts={PROXY_NAME}",
    )  # fmt: skip
    wait_ready(node, NODE_ADDRESS, NODE_PORT, "/health/ready")

    (directory / "nginx.conf").write_text(NGINX_CONFIG)
    nginx = start(stack, "nginx", "-p", directory, "-c", "nginx.conf", "-e", "stderr")
    wait_ready(nginx, PROXY_NAME, PROXY_PORT, f"{PREFIX}/health/ready")

    forwarder = stack.enter_context(socketserver.ThreadingTCPServer(("127.0.0.1", FORWARDED_PORT), Forwarder))
    forwarder.daemon_threads = True
    threading.Thread(target=forwarder.serve_forever, daemon=True).start()
    stack.callback(forwarder.shutdown)

    urls = [
        f"http://{NODE_ADDRESS}:{NODE_PORT}",
        f"http://{NODE_NAME}:{NODE_PORT}",
        f"http://{PROXY_NAME}:{PROXY_PORT}{PREFIX}",
        f"http://localhost:{FORWARDED_PORT}",
    ]
    # An HTTP proxy from the environment is unreachable inside the namespace.
    environment = {**os.environ, "no_proxy": "*", "NO_PROXY": "*"}
    browser = start(stack, "node", pathlib.Path(__file__).with_suffix(".mjs"), *urls, env=environment)
    return browser.wait(BROWSER_SECONDS_MAX)


def main():
    os.environ["PATH"] += ":/usr/sbin:/sbin"
    if sys.argv[1:] != [INSIDE]:
        run(harness.TESTS / "setup", "packages", "soak", "browser")
        user = [] if os.geteuid() == 0 else ["--map-root-user"]
        os.execvp("unshare", ["unshare", *user, "--net", "--mount", sys.executable, __file__, INSIDE])
    with tempfile.TemporaryDirectory(prefix="millstream-proxies-") as directory, contextlib.ExitStack() as stack:
        return check(stack, pathlib.Path(directory))


if __name__ == "__main__":
    sys.exit(main())
