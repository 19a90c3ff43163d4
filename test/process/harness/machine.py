"""Bare Debian systems, and machines that boot them: systemd as process 1 in namespaces of their own (needs root)."""
import glob
import os
import re
import shlex
import subprocess

from harness.cluster import expect, wait_for
from harness.network import Namespace

ENVIRONMENT = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "LC_ALL": "C", "DEBIAN_FRONTEND": "noninteractive"}

# BOOT SYSTEM FOLDER: the files of SYSTEM with what changes in FOLDER. Settings of the kernel are those of the machine that
# runs the test, and stay as they are.
BOOT = """
mount --make-rprivate /
mount -t overlay -o "lowerdir=$1,upperdir=$2/changes,workdir=$2/work" overlay "$2/root"
cd "$2/root"
mount -t proc proc proc
mount --bind proc/sys proc/sys
mount -o remount,bind,ro proc/sys
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup
mount -t tmpfs -o mode=755 tmpfs dev
for device in null zero full random urandom tty; do
  touch dev/$device
  mount --bind /dev/$device dev/$device
done
ln -s /proc/self/fd dev/fd
mkdir dev/shm dev/pts
mount -t devpts -o newinstance,ptmxmode=0666 devpts dev/pts
ln -s pts/ptmx dev/ptmx
mount -t tmpfs -o mode=755 tmpfs run
pivot_root . mnt
umount -l /mnt
exec env -i container=test PATH=/usr/sbin:/usr/bin:/sbin:/bin \
  setpriv --bounding-set=-sys_time,-sys_module,-sys_rawio,-syslog /lib/systemd/systemd --show-status=no
"""

# ENTER SYSTEM USER COMMAND...: the root becomes a mount point, since `unshare -m` inside needs one.
ENTER = """
root=$1 user=$2
shift 2
mount --bind "$root" "$root"
mount -t proc proc "$root/proc"
mount --rbind /sys "$root/sys"
mount --rbind /dev "$root/dev"
exec chroot --userspec="$user" "$root" "$@"
"""


def run(command, **options):
    return subprocess.run(command, capture_output=True, text=True, timeout=600, stdin=subprocess.DEVNULL, **options)


def must(command, **options):
    done = run(command, **options)
    expect(done.returncode == 0, "%s: exit code %d: %s" % (shlex.join(command)[:200], done.returncode, (done.stdout + done.stderr)[-600:]))
    return done.stdout


def archives():
    """The name of this machine's Debian release, and its sources of packages."""
    lines, release = {}, None
    wanted = "$(ORIGIN)|$(REPO_URI)|$(CODENAME)|$(COMPONENT)"
    for line in must(["apt-get", "indextargets", "--format", wanted, "Created-By: Packages"]).splitlines():
        origin, address, codename, component = line.split("|")
        if origin == "Debian":
            lines.setdefault((address, codename), []).append(component)
            release = release or codename.split("-")[0]
    expect(release, "this machine knows no Debian archive")
    return release, ["deb %s %s %s" % (address, codename, " ".join(parts)) for (address, codename), parts in lines.items()]


class System:
    """A Debian with nothing but its essential packages and apt."""

    def __init__(self, root, release=None):
        """`release` is a code name, by default that of this machine."""
        self.root = root
        own, sources = archives()
        release = release or own
        sources = [source.replace(" " + own, " " + release) for source in sources if release == own or " %s " % own in source]
        must(["mmdebstrap", "--mode=root", "--variant=apt", "--skip=cleanup/apt/lists", "--dpkgopt=force-unsafe-io",
              "--aptopt=Acquire::Languages \"none\"", release, root, *sources])

    def prefix(self, user="0:0"):
        """The words before a command that runs in this system, with /proc, /sys and /dev in a mount namespace of its own."""
        return ["unshare", "--mount", "sh", "-ec", ENTER, "sh", self.root, user]

    def run(self, *command):
        return run(["chroot", self.root, *command], env=ENVIRONMENT)

    def must(self, *command):
        return must(["chroot", self.root, *command], env=ENVIRONMENT)

    def apt(self, *arguments):
        return self.must("apt-get", "-q", "-y", "--no-install-recommends", *arguments)


class Switch:
    """The network between machines; it leads nowhere else."""

    def __init__(self):
        self.network = Namespace()
        self.network.run("ip", "link", "add", "switch", "type", "bridge")
        self.network.run("ip", "link", "set", "switch", "up")
        self.links = 0

    def connect(self, network, address):
        self.links += 1
        link = "to%d" % self.links
        self.network.run("ip", "link", "add", link, "type", "veth", "peer", "name", "eth0", "netns", str(network.keeper.pid))
        self.network.run("ip", "link", "set", link, "master", "switch", "up")
        network.run("ip", "addr", "add", address + "/24", "dev", "eth0")
        network.run("ip", "link", "set", "eth0", "up")


class Machine:
    """A booted system. What it writes goes to a folder of its own."""

    def __init__(self, system, folder, switch, address):
        self.address, self.network = address, Namespace()
        switch.connect(self.network, address)
        for part in ("changes", "work", "root"):
            os.makedirs(os.path.join(folder, part), exist_ok=True)
        self.group = os.path.join(cgroups(), "cairn-test-%d-%s" % (os.getpid(), os.path.basename(folder)))
        os.mkdir(self.group)
        enter = 'echo $$ >"$1/cgroup.procs" && shift && exec "$@"'
        self.process = subprocess.Popen(
            ["setpriv", "--pdeathsig", "KILL", *self.network.prefix, "sh", "-c", enter, "sh", self.group, "unshare", "--cgroup", "--mount",
             "--pid", "--uts", "--ipc", "--fork", "--kill-child", "sh", "-ec", BOOT, "sh", system.root, folder],
            env=ENVIRONMENT, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=open(os.path.join(folder, "boot.log"), "w"))
        try:
            wait_for(self.first, "%s starts" % folder)
            wait_for(lambda: self.run("systemctl", "is-active", "multi-user.target").returncode == 0, "%s has booted" % folder, 60, 0.1)
        except BaseException:
            self.end()
            raise

    def first(self):
        """The number that its process 1 has outside; none before it is there."""
        with open("/proc/%d/task/%d/children" % (self.process.pid, self.process.pid)) as f:
            return f.read().strip()

    def run(self, *command):
        """A command as root types it there."""
        return run(["nsenter", "-t", self.first(), "-a", *command], env=ENVIRONMENT)

    def must(self, *command):
        done = self.run(*command)
        expect(done.returncode == 0, "%s on %s: exit code %d: %s" % (shlex.join(command)[:200], self.address, done.returncode,
                                                                     (done.stdout + done.stderr)[-600:]))
        return done.stdout

    def end(self):
        """Pulls the plug."""
        self.process.kill()
        self.process.wait()
        wait_for(lambda: remove_group(self.group), "the processes of %s end" % self.address)
        self.network.end()


def cgroups():
    """Where this machine has its control groups of version 2."""
    with open("/proc/self/mountinfo") as f:
        found = re.search(r"^\S+ \S+ \S+ / (\S+) [^\n]* - cgroup2 ", f.read(), re.M)
    expect(found, "this machine has no control groups of version 2")
    return found.group(1)


def remove_group(group):
    """Fails with an OSError while a process is in it."""
    for path in sorted(glob.glob(group + "/**/", recursive=True), reverse=True):
        os.rmdir(path)
    return True
