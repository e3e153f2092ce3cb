"""Simulated machines. Each has a network namespace, an ext4 disk and a boot id, and runs one node.

    clients (192.0.2.254) -- bridge -+- node-1 (192.0.2.1)
                                     +- node-2 (192.0.2.2)
                                     +- node-3 (192.0.2.3)

The test is process 1 of its own PID, mount and network namespaces. However it ends, the kernel removes its processes,
mounts, loop devices and links.
"""

import errno
import json
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import uuid

from tests.harness import server as harness
from tests.harness import slow_sync

NODE_IDS = (1, 2, 3)
BROKER_PORT, CONTROLLER_PORT, HTTP_PORT = 9092, 9093, 8080
CLUSTER_ID = "Y2hhb3MtY2x1c3Rlci0wMQ"
# `ip netns` keeps its names in /run, so the test mounts a tmpfs of its own there.
SCRATCH = pathlib.Path("/run")
# A copy, so that a build during the run does not change what the nodes restart with.
BINARY = SCRATCH / "millstream"
ISOLATED = "MILLSTREAM_CHAOS_ISOLATED"
BLOCK_BYTES = 4096
RESTORE_SECONDS_MAX = 600


def address(node_id):
    return f"192.0.2.{node_id}"


def hardware_address(node_id):
    return f"02:00:00:00:00:{node_id:02x}"


BOOTSTRAP = ",".join(f"{address(node_id)}:{BROKER_PORT}" for node_id in NODE_IDS)


def call(*words, stdin=""):
    subprocess.run([str(word) for word in words], check=True, input=stdin, text=True)


def isolate(*needs):
    """Runs the calling script again as root in new namespaces, and returns there. `needs` are parts of tests/setup."""
    if ISOLATED not in os.environ:
        subprocess.run([harness.TESTS / "setup", "packages", *needs], check=True)
        slow_sync.build()
        command = [] if os.geteuid() == 0 else ["sudo", "--preserve-env"]
        command += ["env", f"{ISOLATED}=1", f"PATH={os.environ['PATH']}:/usr/sbin:/sbin"]
        command += ["unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]
        os.execvp(command[0], [*command, sys.executable, "-Bu", *sys.argv])
    assert os.getpid() == 1, f"{ISOLATED} is set outside the test's namespaces"
    # Shared, so that unmounting a disk also removes it from the mount namespaces of the running nodes.
    call("mount", "--make-shared", "-t", "tmpfs", "tmpfs", SCRATCH)
    shutil.copy(harness.binary(), BINARY)
    call("ip", "link", "set", "lo", "up")
    # Without an address of its own, a bridge takes that of a port, and changes it when the port goes.
    call("ip", "link", "add", "switch", "address", hardware_address(254), "up", "type", "bridge")
    call("ip", "address", "add", f"{address(254)}/24", "dev", "switch")
    # An unanswered ARP request is repeated only after a second, which would be a back-off of the clients.
    for node_id in NODE_IDS:
        call("ip", "neighbour", "add", address(node_id), "lladdr", hardware_address(node_id), "dev", "switch")
    # A bridge without ports loses its carrier, and takes up to a second to regain it.
    call("ip", "link", "add", "spare", "master", "switch", "up", "type", "veth", "peer", "name", "spare-end")
    call("ip", "link", "set", "spare-end", "up")


class Link:
    """A network namespace and its connection to the bridge."""

    def __init__(self, node_id):
        self.node_id = node_id
        self.name = f"node-{node_id}"

    def plug(self):
        call("ip", "netns", "add", self.name)
        peer = ["peer", "name", "eth0", "address", hardware_address(self.node_id), "netns", self.name]
        call("ip", "link", "add", self.name, "master", "switch", "up", "type", "veth", *peer)
        commands = f"link set lo up\naddress add {address(self.node_id)}/24 dev eth0\nlink set eth0 up\n"
        call("ip", "-netns", self.name, "-batch", "-", stdin=commands)

    def unplug(self):
        """Discards the namespace and its connections. The peers get no FIN or RST."""
        call("ip", "link", "delete", self.name)
        call("ip", "netns", "delete", self.name)

    def drop(self, rules):
        """Drops the incoming packets that match one of these nftables expressions, and no others."""
        chain = "type filter hook input priority 0; " + "".join(f"{rule} drop; " for rule in rules)
        script = f"flush ruleset\ntable ip chaos {{ chain input {{ {chain} }}; }}\n"
        call("ip", "netns", "exec", self.name, "nft", "-f", "-", stdin=script)

    def count(self, addresses):
        """Begins to count the packets from and to these addresses."""
        listed = ", ".join(addresses)
        hooks = (("input", "saddr"), ("output", "daddr"))
        chains = (f"chain {hook} {{ type filter hook {hook} priority 0; ip {side} {{ {listed} }} counter name seen; }};" for hook, side in hooks)
        call("ip", "netns", "exec", self.name, "nft", "-f", "-", stdin=f"table ip watch {{ counter seen {{ }}; {' '.join(chains)} }}\n")

    def counted(self):
        listing = subprocess.check_output(["ip", "netns", "exec", self.name, "nft", "--json", "list", "counter", "ip", "watch", "seen"])
        return json.loads(listing)["nftables"][-1]["counter"]["packets"]


class Disk:
    """An ext4 image, mounted so that the journal commits only on a sync."""

    def __init__(self, folder, size_bytes):
        self.root = folder / "disk"
        self.delay_file = folder / "sync-delay"
        self._image = folder / "disk.img"
        self._filler = self.root / "filler"
        self.root.mkdir()
        self.delay_syncs(0)
        call("truncate", "--size", size_bytes, self._image)
        call("mkfs.ext4", "-q", "-F", "-m", 0, "-b", BLOCK_BYTES, "-E", "lazy_itable_init=0", self._image)
        self._mount()

    def _mount(self):
        call("mount", "-o", "loop,commit=600", self._image, self.root)

    def destroy(self):
        call("umount", self.root)
        self._image.unlink()

    def delay_syncs(self, milliseconds):
        slow_sync.adjust(self.delay_file, milliseconds)

    def fill(self):
        with open(self._filler, "ab") as filler:
            size = self._image.stat().st_size
            while size >= BLOCK_BYTES // 2:
                try:
                    os.posix_fallocate(filler.fileno(), self._filler.stat().st_size, size)
                except OSError as error:
                    if error.errno != errno.ENOSPC:
                        raise
                    size //= 2

    def free(self):
        # ext4 reuses freed blocks only after a journal commit.
        with open(self._filler, "wb") as filler:
            os.fsync(filler.fileno())

    def lose_page_cache(self):
        """Continues from a copy of the image, which lacks all unsynced writes. Returns the log bytes that were lost."""
        before = self._log_bytes()
        copy, canary = self._image.with_suffix(".copy"), self.root / "canary"

        def copied_at_rest():
            # A copy that overlaps the kernel's write-back could show a state that the disk never had.
            writes, in_flight = self._device_activity()
            with open(canary, "ab") as file:
                file.write(b"unsynced")
            call("cp", "--sparse=always", self._image, copy)
            return in_flight == 0 and self._device_activity() == (writes, 0)

        harness.wait_for(copied_at_rest, "copying an idle disk")
        unsynced = canary.read_bytes()
        call("umount", self.root)
        copy.replace(self._image)
        self._mount()
        assert not canary.exists() or canary.read_bytes() != unsynced, "an unsynced write survived the power loss"
        return before - self._log_bytes()

    def _device_activity(self):
        device = self.root.stat().st_dev
        fields = pathlib.Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat").read_text().split()
        return int(fields[4]), int(fields[8])

    def _log_bytes(self):
        return sum(path.stat().st_size for path in self.root.rglob("*.log"))


class Machine:
    def __init__(self, node_id, output, disk_bytes, settings):
        folder = SCRATCH / f"node-{node_id}"
        folder.mkdir()
        self.id = node_id
        self.link = Link(node_id)
        self.disk = Disk(folder, disk_bytes)
        self.log_directory = self.disk.root / "data" / "log"
        self.log_file = output / f"node-{node_id}.log"
        self.process = None
        self.is_dead = False
        # Exit codes of processes that the test did not kill.
        self.exits = []
        self._boot_id = folder / "boot-id"
        host = address(node_id)
        self._settings = {
            "process.roles": "broker,controller",
            "node.id": node_id,
            "millstream.cluster.id": CLUSTER_ID,
            "controller.quorum.voters": ",".join(f"{it}@{address(it)}:{CONTROLLER_PORT}" for it in NODE_IDS),
            "controller.listener.names": "CONTROLLER",
            "listeners": f"PLAINTEXT://{host}:{BROKER_PORT},CONTROLLER://{host}:{CONTROLLER_PORT}",
            "millstream.http.listeners": f"http://{host}:{HTTP_PORT}",
            **settings,
        }

    def __repr__(self):
        return f"node {self.id}"

    def boot(self):
        """A node tells a power loss from a crash by the kernel's boot id, so each boot gets a new one."""
        self._boot_id.write_text(f"{uuid.uuid4()}\n")
        self.link.plug()

    def start(self):
        # `ip netns exec` also creates a mount namespace, so only this node sees the boot id.
        command = ["ip", "netns", "exec", self.link.name]
        command += ["sh", "-c", 'mount --bind "$0" /proc/sys/kernel/random/boot_id && exec "$@"', self._boot_id]
        command += [BINARY, "serve", *self._configuration()]
        environment = {**os.environ, **slow_sync.adjustable_environment(self.disk.delay_file)}
        del environment[ISOLATED]
        with open(self.log_file, "ab") as log:
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=environment)

    def restore(self, *options):
        command = ["ip", "netns", "exec", self.link.name, BINARY, "backup", "restore", *self._configuration(), *options]
        ended = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=RESTORE_SECONDS_MAX)
        if ended.returncode:
            raise harness.ServerError(f"backup restore {' '.join(options)} failed on {self}: {ended.stderr}")

    def _configuration(self):
        return ["--data-dir", self.log_directory.parent, *(f"--set={key}={value}" for key, value in self._settings.items())]

    def has_exited(self):
        return bool(self.exits) or (self.process is not None and self.process.poll() is not None)

    def wait_stopped(self):
        # A node that has only just started has no signal handler yet.
        if (code := self.process.wait(harness.STOP_SECONDS_MAX)) not in (0, -signal.SIGTERM):
            self.exits.append(code)
        self.process = None

    def kill(self):
        process, self.process = self.process, None
        if process is None:
            return
        if process.poll() is not None:
            self.exits.append(process.returncode)
        process.kill()
        process.wait()
