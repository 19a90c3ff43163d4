#!/usr/bin/env python3
"""The Debian package, as its user gets it: made by scripts/package from a clone, installed on a bare Debian without the
checkout, and run as a service by three machines, with the commands of docs/operating/installing.md. Needs root, and the package mirror
that this machine has. The tarball runs there as an ordinary user. Both are tried on this machine's release, and on Debian 13.
"""
import filecmp
import glob
import os
import re
import shlex
import shutil
import subprocess
import time

from harness import strangers
from harness.cluster import BINARY, ROOT, Skipped, expect, need_root, wait_for
from harness.admin_api import ask
from harness.machine import ENVIRONMENT, Machine, Switch, System, archives, must
from harness.network import Namespace
from harness.resp import Client
from harness.runner import Runner

FILE = "/etc/cairn/cairn.yaml"


def documented(heading):
    """The commands below a heading of docs/operating/installing.md, one block after the other."""
    with open(os.path.join(ROOT, "docs", "operating", "installing.md")) as f:
        section = f.read().split("\n## %s\n" % heading)[1].split("\n## ")[0]
    return re.findall(r"^```\n(.*?)^```$", section, re.M | re.S)


# ---- what is in it ----

def make_package(workspace):
    """From a clone, for what is not committed is not in it."""
    clone = os.path.join(workspace.path, "clone")
    must(["git", "clone", "--quiet", "file://" + ROOT, clone])
    package = must([os.path.join(clone, "scripts", "package"), "quick"]).splitlines()[-1]
    kept = shutil.move(os.path.dirname(package), workspace.path)
    shutil.rmtree(clone)
    return os.path.join(kept, os.path.basename(package))


def contents(package):
    fields = dict(re.findall(r"^(\S+): (.*)$", must(["dpkg-deb", "--field", package]), re.M))
    version = must([BINARY, "version"]).split()[1]
    expect(fields["Package"] == "cairn" and fields["Version"] == version, "name and version: %s" % fields)
    needed = {d.split()[0] for d in fields["Depends"].split(", ")}
    expect({"adduser", "libc6", "libcurl4"} <= needed and any(name.startswith("libssl3") for name in needed), "Depends: %s" % fields["Depends"])
    files = {}
    for line in must(["dpkg-deb", "--contents", package]).splitlines():
        mode, owner, _, _, _, name = line.split(None, 5)
        files[name.split(" -> ")[0].removeprefix(".")] = mode
        expect(owner == "root/root" and mode[5] != "w" and mode[8] != "w", "owner and mode: %s" % line)
    for name in ("/usr/bin/cairnd", "/usr/sbin/cairn-make-secrets", "/lib/systemd/system/cairn.service", FILE,
                 "/usr/lib/sysusers.d/cairn.conf", "/usr/share/man/man8/cairnd.8.gz", "/usr/share/bash-completion/completions/cairnd",
                 "/usr/share/zsh/vendor-completions/_cairnd", "/usr/share/doc/cairn/copyright", "/usr/share/doc/cairn/README.md",
                 "/usr/share/doc/cairn/operating/installing.md", "/usr/share/cairn/prometheus-alerts.yaml",
                 "/lib/systemd/system/cairn@.service", "/usr/share/cairn/cairn-instance.yaml"):
        expect(name in files, "the package lacks %s" % name)
    expect(must(["dpkg-deb", "--info", package, "conffiles"]).split() == [FILE], "conffiles")
    print("  %s: %.1f MB, %d files" % (os.path.basename(package), os.path.getsize(package) / 1e6, len(files)), flush=True)


# ---- the tarball ----

def unpack_tarball(package, system):
    """Checks the tarball that was made with the package, and returns its folder as the system sees it."""
    folder = os.path.dirname(package)
    [tarball] = glob.glob(folder + "/*.tar.gz")
    must(["sha256sum", "--check", tarball + ".sha256", package + ".sha256"], cwd=folder)
    must(["tar", "-C", system.root + "/opt", "-xf", tarball])
    [unpacked] = glob.glob(system.root + "/opt/cairn-*")
    must(["dpkg-deb", "--extract", package, folder + "/package"])
    expect(filecmp.cmp(unpacked + "/cairnd", folder + "/package/usr/bin/cairnd", False), "the tarball has another binary than the package")
    needed = set(re.findall(r"\(NEEDED\).*\[(?!ld-linux)(.*)\]", must(["readelf", "--dynamic", unpacked + "/cairnd"])))
    expect(needed == {"libc.so.6", "libm.so.6", "libgcc_s.so.1", "libssl.so.3", "libcrypto.so.3"}, "it needs %s" % sorted(needed))
    versions = must(["readelf", "--version-info", unpacked + "/cairnd"])
    for library, newest in (("GLIBC", (2, 34)), ("OPENSSL", (3, 0)), ("GCC", (7, 0))):
        found = max(tuple(map(int, version)) for version in re.findall(r"Name: %s_(\d+)\.(\d+)" % library, versions))
        expect(found <= newest, "it needs %s %d.%d" % (library, *found))
    licenses = " ".join(os.listdir(unpacked + "/licenses"))
    for library in ("jemalloc", "lua", "lz4", "re2", "snappy", "stdc++", "uring", "utf8proc", "xxhash", "yaml", "zlib", "zstd"):
        expect(library in licenses, "the licence of %s is missing: %s" % (library, licenses))
    for name in ("copyright", "cairn-make-secrets", "systemd/cairn.service", "systemd/cairn@.service", "docs/operating/installing.md"):
        expect(os.path.exists(os.path.join(unpacked, name)), "the tarball lacks %s" % name)
    print("  %s: %.1f MB" % (os.path.basename(tarball), os.path.getsize(tarball) / 1e6), flush=True)
    return unpacked.removeprefix(system.root)


def demo_without_root(system, folder):
    network = Namespace()
    command = [*network.prefix, *system.prefix("65534:65534"), "sh", "-c", 'cd /tmp && exec "$0/cairnd" demo', folder]
    with subprocess.Popen(command, env=ENVIRONMENT, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as demo:
        try:
            lines = []
            expect(any(lines.append(line) or line.startswith("READY") for line in demo.stdout), "the demo has ended: %s" % lines)
            with network.inside(), Client(6379) as first, Client(6380) as second, Client(6381) as third:
                expect(first("EVAL", "return redis.call('SET', KEYS[1], 'yes')", 1, "unpacked") == b"OK", "a script")
                expect(second("GET", "unpacked") == third("GET", "unpacked") == b"yes", "GET through the other nodes")
                expect(re.search(rb"allocator_allocated:[1-9]", first("INFO", "memory")), "jemalloc is not the allocator")
        finally:
            demo.terminate()
            network.end()
    shutil.rmtree(system.root + "/tmp/cairn-demo")


# ---- as a service ----

def set_up(machine, number, secrets):
    """What docs/operating/installing.md tells the operator to do. Returns the secrets for the next node."""
    address, start = documented("As a service: systemd")
    machine.must("sh", "-ec", address.replace("10.0.0.1", machine.address))
    if number == 2:  # it finds its address by itself, from inside the unit's sandbox
        machine.must("sed", "-i", "/advertise:.*:7379/d", FILE)
    if secrets is None:
        machine.must("cairn-make-secrets")
        secrets = machine.must("cat", "/etc/cairn/cairn.env")
    flags = "--bootstrap --initial-nodes 3" if number == 1 else "--join 10.0.0.1:7379"
    machine.must("sh", "-ec", 'umask 077 && printf "%s" "$1" >/etc/cairn/cairn.env', "sh", secrets + "CAIRN_FLAGS=%s\n" % flags)
    machine.must("sh", "-ec", start.replace("cairnd status --wait 60\n", ""))  # which answers once the others are there, too
    return secrets


def active(machine):
    state = machine.run("systemctl", "is-active", "cairn").stdout.strip()
    journal = machine.run("journalctl", "--no-pager", "-n", "20", "-u", "cairn").stdout
    expect(state in ("active", "activating"), "cairn.service of %s is %s: %s" % (machine.address, state, journal))
    return state == "active"


def command(machine, password, *words):
    with machine.network.inside():
        with Client(6379) as client:
            expect(client("AUTH", password) == b"OK", "AUTH")
            return client(*words)


def refuses_strangers(workspace, machine, token, state):
    with machine.network.inside():
        for port in 6379, 9379:
            with Client(port) as client:
                strangers.expect_commands_refused(client, state)
        openapi = ask(8379, "GET", "/v1/openapi.json", headers={"Authorization": "Bearer " + token}).json()
        strangers.expect_requests_refused(8379, strangers.guarded_operations(openapi), state)
        strangers.expect_join_refused(workspace.sub("stranger-%s-%s" % (machine.address, state)), machine.address + ":7379", state)


def every_password_closes_all_ports(workspace, machines, password, token):
    """With the generated password, with one that is set later, and on a node that has restarted without the others."""
    for machine in machines:
        refuses_strangers(workspace, machine, token, "generated")
    expect(command(machines[0], password, "CONFIG", "SET", "requirepass", "later") == b"OK", "CONFIG SET requirepass")
    for machine in machines:
        refuses_strangers(workspace, machine, token, "replaced")
        machine.must("systemctl", "stop", "cairn")
    machines[2].must("systemctl", "start", "--no-block", "cairn")
    with machines[2].network.inside():
        wait_for(lambda: ask(8379, "GET", "/v1/version", headers={"Authorization": "Bearer " + token}).status == 200, "the isolated node")
    refuses_strangers(workspace, machines[2], token, "isolated")
    for machine in machines[:2]:
        machine.must("systemctl", "start", "--no-block", "cairn")
    with machines[1].network.inside():
        wait_for(lambda: command(machines[1], "later", "GET", "installed") == b"yes", "the later password after a restart", 30)
        with Client(6379) as client:
            expect(str(client("AUTH", password)).startswith("WRONGPASS"), "the restart has brought back the password of cairn.env")


def rights(machine):
    """What the unit gives the process beyond its sandbox."""
    pid = machine.must("systemctl", "show", "--value", "-p", "MainPID", "cairn").strip()
    expect(machine.must("stat", "-c", "%U", "/proc/" + pid).strip() == "cairn", "the user of the service")
    stats = machine.must("sh", "-c", "cat /proc/%s/task/*/stat" % pid).splitlines()
    nice = {line.split("(", 1)[1].rsplit(")", 1)[0]: int(line.rsplit(")", 1)[1].split()[16]) for line in stats}
    # Raising a limit takes CAP_SYS_RESOURCE, which not every machine that runs tests has.
    expect(machine.must("systemctl", "show", "--value", "-p", "LimitNICE", "cairn").strip() == "25", "LimitNICE")
    allowed = re.search(r"^Max nice priority +(\d+)", machine.must("cat", "/proc/%s/limits" % pid), re.M).group(1) == "25"
    expect(nice["cairn-link"] == (-5 if allowed else nice["cairnd"]), "nice values: %s" % nice)
    machine.must("nsenter", "-t", pid, "-m", "cat", "/proc/sys/vm/overcommit_memory")


def reload(machine, password):
    machine.must("sh", "-c", "cp %s /tmp/good && echo 'client.max: 123' >> %s" % (FILE, FILE))
    machine.must("systemctl", "reload", "cairn")
    wait_for(lambda: command(machine, password, "CONFIG", "GET", "maxclients")[1] == b"123", "the new client.max holds")
    machine.must("sh", "-c", "echo 'client.max: none' >> %s" % FILE)
    expect(machine.run("systemctl", "reload", "cairn").returncode != 0 and active(machine), "reload of a wrong file")
    machine.must("cp", "/tmp/good", FILE)


def serve(workspace, machines):
    secrets = None
    for number, machine in enumerate(machines, 1):
        secrets = set_up(machine, number, secrets)
    password = re.search("CAIRN_REQUIREPASS=(.*)", secrets).group(1)
    for machine in machines:
        wait_for(lambda: active(machine), "cairn.service of %s is active" % machine.address, 30, 0.1)
    expect(command(machines[0], password, "SET", "installed", "yes") == b"OK", "SET")
    expect(all(command(machine, password, "GET", "installed") == b"yes" for machine in machines), "GET through every node")
    status = wait_for(lambda: (lambda s: s if s.returncode == 0 else None)(machines[1].run("cairnd", "status")), "cairnd status says that all is well", 20, 0.1)
    expect("3 of 3 nodes reachable" in status.stdout, "status: %s" % status.stdout)
    print("  " + status.stdout.rstrip().replace("\n", "\n  "), flush=True)
    machines[2].must("cairnd", "health", "--config", FILE)
    rights(machines[0])
    reload(machines[0], password)
    every_password_closes_all_ports(workspace, machines, password, re.search("CAIRN_ADMIN__TOKEN=(.*)", secrets).group(1))


def remove(machine):
    """Removal stops the node and keeps what is not the package's. Purging keeps the data and the secrets."""
    machine.must("apt-get", "-q", "-y", "remove", "cairn")
    expect(machine.run("pidof", "cairnd").returncode != 0 and machine.run("which", "cairnd").returncode != 0, "the program after removal")
    machine.must("test", "-e", "/var/lib/cairn/IDENTITY", "-a", "-e", FILE, "-a", "-e", "/etc/cairn/cairn.env")
    machine.must("apt-get", "-q", "-y", "purge", "cairn")
    machine.must("test", "-e", "/var/lib/cairn/IDENTITY", "-a", "-e", "/etc/cairn/cairn.env", "-a", "!", "-e", FILE)


BY_HAND = """
cd /checkout
install -m 0755 build/release/cairnd /usr/local/bin/cairnd
install -m 0644 deploy/systemd/cairn.sysusers /usr/lib/sysusers.d/cairn.conf && systemd-sysusers
install -m 0644 deploy/systemd/cairn.service /etc/systemd/system/cairn.service
install -D -m 0644 deploy/systemd/cairn.yaml /etc/cairn/cairn.yaml
sed -i s/192.0.2.11/$1/ /etc/cairn/cairn.yaml
deploy/make-secrets /etc/cairn/cairn.env
echo "CAIRN_FLAGS=--bootstrap --initial-nodes 1" >>/etc/cairn/cairn.env
systemctl daemon-reload && systemctl enable --now cairn
/usr/local/bin/cairnd health --config /etc/cairn/cairn.yaml
"""


def check_out(root):
    """What an installation by hand takes from a checkout."""
    shutil.copytree(os.path.join(ROOT, "deploy"), root + "/checkout/deploy")
    os.makedirs(root + "/checkout/build/release")
    shutil.copy(BINARY, root + "/checkout/build/release/cairnd")


def package(workspace, release=None):
    """The Debian package installs on a bare system, serves as a cluster under systemd, and can be removed."""
    need_root("bare systems")
    is_portable = archives()[0] == "bookworm"
    if release and not is_portable:
        raise Skipped("only Debian 12 builds a package for other releases")
    made = make_package(workspace)
    contents(made)
    began = time.monotonic()
    system = System(os.path.join(workspace.path, "system"), release)
    if is_portable:
        system.apt("install", "libssl3")
        demo_without_root(system, unpack_tarball(made, system))
    shutil.copy(made, system.root)
    system.apt("install", "/" + os.path.basename(made))
    expect(system.must("stat", "-c", "%U %a", "/var/lib/cairn").split() == ["cairn", "700"], "the data directory")
    system.must("/usr/bin/cairnd", "version")
    system.apt("install", "systemd", "procps")
    print("  a bare system with the package: %.0f s" % (time.monotonic() - began), flush=True)
    switch, machines = Switch(), []
    check_out(os.path.join(workspace.sub("machine3"), "changes"))
    try:
        for number in (1, 2, 3):
            machines.append(Machine(system, workspace.sub("machine%d" % number), switch, "10.0.0.%d" % number))
        serve(workspace, machines)
        remove(machines[2])
        machines[2].must("sh", "-ec", BY_HAND, "sh", machines[2].address)  # as before there was a package
    finally:
        for machine in machines:
            machine.end()


def cmake_install(workspace):
    """`cmake --install` under any prefix: the unit names what is there, and a changed configuration stays."""
    prefix = os.path.join(workspace.path, "opt")
    install = ["cmake", "--install", os.path.dirname(BINARY), "--prefix", prefix]
    must(install)
    with open(prefix + "/lib/systemd/system/cairn.service") as f:
        line = re.search(r"^ExecStart=(.*)$", f.read(), re.M).group(1)
    expect(shlex.split(line)[:4] == [prefix + "/bin/cairnd", "start", "--config", prefix + "/etc/cairn/cairn.yaml"], "ExecStart=%s" % line)
    must(shlex.split(line)[:1] + ["version"])
    with open(prefix + "/lib/systemd/system/cairn@.service") as f:
        expect("ExecStart=%s\n" % line.replace("cairn.yaml", "cairn-%i.yaml") in f.read(), "ExecStart of cairn@.service")
    with open(prefix + "/etc/cairn/cairn.yaml", "w") as out:
        out.write("data_dir: mine\n")
    must(install)
    with open(prefix + "/etc/cairn/cairn.yaml") as f:
        expect(f.read() == "data_dir: mine\n", "a second installation replaces the configuration")


def main():
    runner = Runner(__doc__, time_limit_s=800)  # It builds the last commit, which ccache may not have.
    for check in (cmake_install, package):
        runner.check("package_" + check.__name__, check)
    runner.check("package_on_debian_13", lambda workspace: package(workspace, "trixie"))
    runner.finish()


if __name__ == "__main__":
    main()
