"""Runs the containers of rendered manifests as processes, and does for them what a kubelet does: variables, volumes and probes.

Mount paths become folders of the workspace, and every pod gets ports of its own on loopback. The DNS names of the pods become
127.0.0.1. With `real_names` they stay, and a pod resolves them by a hosts file of its own mount namespace. Each pod then gets
a new address at each start, as in Kubernetes.
"""
import http.client
import itertools
import json
import os
import re
import shutil
import signal
import subprocess
import tempfile

import yaml

from harness.cluster import BINARY, ROOT, BadStatus, expect, free_base, wait_for

RENDERED = os.path.join(ROOT, "test", "data", "helm")
NAMESPACE = "db"
PASSWORD, TOKEN = "password-of-the-clients", "token-of-the-admin-api"
PORT_OFFSETS = {6379: 0, 7379: 1000, 8379: 2000, 9379: 3000}


def manifests_of(text):
    """Maps (kind, name) to the manifest."""
    return {(found["kind"], found["metadata"]["name"]): found for found in yaml.safe_load_all(text) if found}


def text_of(path):
    with open(path, errors="replace") as file:
        return file.read()


def kept_manifests(name):
    return manifests_of(text_of(os.path.join(RENDERED, name + ".yaml")))


def project(folder, files):
    """Writes the files of a volume as the kubelet does: each is a link through `..data`, and one rename replaces all."""
    os.makedirs(folder, exist_ok=True)
    version = tempfile.mkdtemp(prefix="..version-", dir=folder)
    for name, text in files.items():
        with open(os.path.join(version, name), "w") as out:
            out.write(text)
        os.chmod(out.name, 0o440)
        if not os.path.islink(os.path.join(folder, name)):
            os.symlink(os.path.join("..data", name), os.path.join(folder, name))
    current = os.path.join(folder, "..data")
    old = os.path.realpath(current) if os.path.islink(current) else None
    os.symlink(os.path.basename(version), current + "_tmp")
    os.rename(current + "_tmp", current)
    if old:
        shutil.rmtree(old)


class Pod:
    """One pod of the StatefulSet or of the Job. It takes the release's newest template at each start."""

    def __init__(self, release, owner, number):
        self.release, self.owner, self.number, self.name = release, owner, number, "%s-%d" % (owner[1], number)
        self.root = release.workspace.sub(self.name)
        self.address, self.host, self.labels = "127.0.0.1", "host-%d" % number, {}
        self.process = self.spec = self.container = None
        self.in_service = False

    def port(self, container_port):
        return self.release.base + self.number + PORT_OFFSETS[container_port]

    def localize(self, text):
        text = re.sub(r"0\.0\.0\.0:(\d+)", lambda found: "%s:%d" % (self.address, self.port(int(found[1]))), text)
        mounts = "|".join(re.escape(mount["mountPath"]) for mount in self.container["volumeMounts"])
        return self.release.localize(re.sub(r"(?<![\w/])(%s)(?=/)" % mounts, lambda found: self.root + found[1], text))

    def mount_volumes(self):
        volumes = {volume["name"]: volume for volume in self.spec["volumes"]}
        for mount in self.container["volumeMounts"]:
            expect("subPath" not in mount, "the kubelet does not renew the files of %s" % mount)
            folder, volume = self.root + mount["mountPath"], volumes.get(mount["name"])
            if volume is None:
                claims = self.release.manifests[self.owner]["spec"]["volumeClaimTemplates"]
                expect(mount["name"] in [claim["metadata"]["name"] for claim in claims], "a volume for %s" % mount)
                os.makedirs(os.path.join(folder, "lost+found"), exist_ok=True)
            elif "configMap" in volume:
                files = self.release.manifests["ConfigMap", volume["configMap"]["name"]]["data"]
                project(folder, {name: self.localize(text) for name, text in files.items()})
            else:
                if volume["secret"].get("optional") and volume["secret"]["secretName"] not in self.release.secrets:
                    project(folder, {})
                    continue
                files = self.release.secrets[volume["secret"]["secretName"]]
                items = volume["secret"].get("items")
                project(folder, {item["path"]: files[item["key"]] for item in items} if items else files)

    def environment(self):
        fields = {"metadata.name": self.name, "spec.nodeName": self.host,
                  **{"metadata.labels['%s']" % name: value for name, value in self.labels.items()}}
        variables = {}
        for entry in self.container.get("env", []):
            if "valueFrom" in entry:
                variables[entry["name"]] = fields.get(entry["valueFrom"]["fieldRef"]["fieldPath"], "")
            else:
                variables[entry["name"]] = self.localize(re.sub(r"\$\((\w+)\)", lambda found: variables[found[1]], entry["value"]))
        return {"PATH": self.release.path, **variables, **self.release.extra_environment}

    def start(self):
        self.spec = self.release.manifests[self.owner]["spec"]["template"]["spec"]
        self.container, = self.spec["containers"]
        self.release.give_address(self)
        self.mount_volumes()
        command = self.release.resolver + [self.localize(word) for word in self.container["command"]]
        with open(os.path.join(self.root, "out"), "ab") as out:
            self.process = subprocess.Popen(command, env=self.environment(), cwd="/", stdin=subprocess.DEVNULL, stdout=out, stderr=out)
        return self

    def execute(self, *words):
        """Runs a command of cairnd in the pod, as `kubectl exec` does, and returns what it has printed."""
        command = [*self.release.resolver, "cairnd", *words, "--config", self.root + "/etc/cairn/cairn.yaml"]
        done = subprocess.run(command, env=self.environment(), stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=90)
        expect(done.returncode == 0, "cairnd %s in %s: %s" % (" ".join(words), self.name, (done.stdout + done.stderr)[-900:]))
        return done.stdout

    def ask(self, *words):
        return json.loads(self.execute(*words, "--json"))

    def log(self):
        return text_of(os.path.join(self.root, "out"))

    def arguments(self):
        """The command line of the container's first process, which gets the signals."""
        return text_of("/proc/%d/cmdline" % self.process.pid).split("\0")

    def get(self, path, port=8379, headers=None):
        """Asks by plain HTTP, and returns the status and the text."""
        expect(self.process.poll() is None, "%s has ended with %s: %s" % (self.name, self.process.returncode, self.log()[-600:]))
        connection = http.client.HTTPConnection(self.address, self.port(port), timeout=15)
        try:
            connection.request("GET", path, headers={"Accept": "*/*", **(headers or {})})
            answer = connection.getresponse()
            return answer.status, answer.read().decode()
        finally:
            connection.close()

    def admin(self, path):
        status, text = self.get(path, headers={"Authorization": "Bearer " + TOKEN})
        if status != 200:
            raise BadStatus("GET %s at %s answers %d: %s" % (path, self.name, status, text[:200]))
        return json.loads(text)

    def probe(self, kind):
        request = self.container[kind + "Probe"]["httpGet"]
        return self.get(request["path"], next(port["containerPort"] for port in self.container["ports"] if port["name"] == request["port"]))

    def wait_ready(self):
        def is_ready():
            status, text = self.probe("readiness")
            if status != 200:
                raise BadStatus(text)  # wait_for() shows the last reason.
            return True
        wait_for(is_ready, "%s is ready" % self.name, 60, 0.02)
        self.in_service = True

    def delete(self):
        """Sends SIGTERM at once. The pause of the preStop hook is for the Service, which needs none here."""
        self.in_service = False
        self.process.terminate()
        code = self.process.wait(self.spec["terminationGracePeriodSeconds"])
        expect(code == 0, "%s ends with %d on SIGTERM" % (self.name, code))

    def kill(self):
        self.in_service = False
        if self.process:
            self.process.send_signal(signal.SIGKILL)
            self.process.wait()

    def lose_volume(self):
        shutil.rmtree(self.root + "/data")

    def remove(self):
        shutil.rmtree(self.root)


class Release:
    """The pods of a release `cairn` in the namespace `db`. Leaving the context kills them."""

    def __init__(self, workspace, manifests, replicas=None, real_names=False):
        self.workspace, self.manifests, self.real_names = workspace, manifests, real_names
        self.secrets = {"cairn-auth": {"password": PASSWORD, "peer-secret": "secret-of-the-nodes", "token": TOKEN}}
        self.extra_environment, self.replacements = {}, {}
        owner = ("StatefulSet", "cairn")
        replicas = replicas or manifests[owner]["spec"]["replicas"]
        self.domain = "%s.%s.svc.cluster.local" % (manifests[owner]["spec"]["serviceName"], NAMESPACE)
        self.service = "cairn.%s.svc.cluster.local" % NAMESPACE
        self.base = free_base(replicas)
        self.pods = [Pod(self, owner, number) for number in range(replicas)]
        programs = tempfile.mkdtemp(prefix="bin-", dir=workspace.path)
        os.symlink(os.path.abspath(BINARY), os.path.join(programs, "cairnd"))
        self.path = programs + ":" + os.defpath
        self.hosts_file, self.addresses = os.path.join(workspace.path, "hosts"), ("127.0.1.%d" % i for i in itertools.count(1))
        self.resolver = self.make_resolver() if real_names else []

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for pod in self.pods:
            pod.kill()

    def make_resolver(self):
        """Returns the words before a command with which it knows the names of the hosts file, and asks no name server."""
        switch = os.path.join(self.workspace.path, "nsswitch.conf")
        with open(switch, "w") as out, open(self.hosts_file, "w"):
            out.write("hosts: files\n")
        script = 'mount --bind %s /etc/hosts && mount --bind %s /etc/nsswitch.conf && exec "$@"' % (self.hosts_file, switch)
        return ["unshare", "--mount", "sh", "-c", script, "sh"]

    def give_address(self, pod):
        """A pod that has never started has no name. The Service leads to the first pod."""
        if not self.real_names or pod not in self.pods:
            return
        pod.address = next(self.addresses)
        lines = ["%-12s %s.%s" % (other.address, other.name, self.domain) for other in self.pods if other.container]
        lines.append("%-12s %s" % (self.pods[0].address, self.service))
        with open(self.hosts_file, "r+") as out:  # The file is mounted, so it is rewritten in place.
            out.write("\n".join(lines) + "\n")

    def localize(self, text):
        def address(found):
            pod = self.pods[int(found["number"] or 0)]
            return "%s:%d" % (found["host"] if self.real_names else "127.0.0.1", pod.port(int(found["port"])))
        for old, new in self.replacements.items():
            text = text.replace(old, new)
        return re.sub(r"(?P<host>cairn-(?P<number>\d+)\.%s|%s):(?P<port>\d+)" % (re.escape(self.domain), re.escape(self.service)), address, text)

    def start(self, pods=None):
        """Starts the pods together, and waits until they are ready."""
        for pod in pods or self.pods:
            pod.start()
        for pod in pods or self.pods:
            pod.wait_ready()

    def roll(self, emptied=None):
        """Replaces the pods as the controller of a StatefulSet does, but without any pause after the last one is ready."""
        for pod in reversed(self.pods):
            pod.delete()
            if pod is emptied:
                pod.lose_volume()
            pod.start().wait_ready()

    def issue_certificate(self, certs):
        """Does what cert-manager does for the Certificate. `certs` is a Certs of tls.py."""
        spec = self.manifests["Certificate", "cairn"]["spec"]
        certs.make("create-node", "--overwrite", *spec["dnsNames"], *spec["ipAddresses"])
        files = {"tls.crt": "node.crt", "tls.key": "node.key", "ca.crt": "ca.crt"}
        self.secrets[spec["secretName"]] = {key: text_of(certs.file(name)) for key, name in files.items()}

    def run_job(self, name="cairn-setup", refusal=None):
        """With `refusal` the Job must fail and say that."""
        job = Pod(self, ("Job", name), 0).start()
        try:
            code = job.process.wait(60)
            expect(code != 0 and refusal in job.log() if refusal else code == 0, "the Job ends with %d: %s" % (code, job.log()[-600:]))
        finally:
            job.kill()
            job.remove()
