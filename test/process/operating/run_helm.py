#!/usr/bin/env python3
"""Lints the Helm chart, compares it with the rendered manifests in test/data/helm, and lets a real API server judge it.

The checks need helm, and that of the API server also kube-apiserver, etcd and kubectl. Each is taken from its variable (HELM,
KUBE_APISERVER, ETCD, KUBECTL), or else from PATH. The API server runs only with --full. It listens on loopback, and no other
cluster is asked. CAIRN_REWRITE=1 writes the rendered manifests, the chart's version and its list of keys anew.
run_helm_pods.py runs the manifests.
"""
import contextlib
import json
import os
import re
import shutil
import subprocess
import urllib.request

import yaml

from harness.cluster import BINARY, ROOT, Skipped, expect, free_base, wait_for
from harness.runner import Runner
from harness.tls import Certs, context_for
from pods import NAMESPACE, RENDERED, Release, kept_manifests, manifests_of, text_of

CHART = os.path.join(ROOT, "deploy", "helm", "cairn")
KEPT = ("plain", "secure")
# Values that take the branches of the templates which the kept ones leave out.
OTHER_VALUES = {
    "single": {"replicas": 1, "onePodPerHost": False, "shutdownDelaySeconds": 0},
    "large": {"replicas": 7, "image": {"repository": "registry.example.com/db/cairn", "tag": "1", "pullSecrets": ["registry"]},
              "service": {"type": "LoadBalancer", "annotations": {"example.com/internal": "true"}}, "clusterDomain": "example.internal",
              "storage": {"size": "1Ti", "className": "fast"}, "unevenZones": "DoNotSchedule", "nodeSelector": {"disk": "nvme"},
              "tolerations": [{"key": "database", "operator": "Exists"}], "priorityClassName": "system-cluster-critical",
              "podAnnotations": {"example.com/scrape": "true"}, "extraEnv": [{"name": "CAIRN_LOG__LEVEL", "value": "debug"}],
              "tls": {"enabled": True, "secretName": "own", "peer": "accept", "admin": "accept"},
              "backup": {"stores": ["a=https://s3.example.com/a"], "credentialsSecret": "s3", "schedule": {"every": "off"}}},
    "placed": {"fullnameOverride": "store", "commonLabels": {"team": "data", "tier": "any"}, "podLabels": {"tier": "database"}, "assignedIds": True,
               "affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {
                   "nodeSelectorTerms": [{"matchExpressions": [{"key": "disk", "operator": "Exists"}]}]}}},
               "serviceAccount": {"create": True, "annotations": {"example.com/role": "store"}}, "sentinel": {"enabled": True},
               "service": {"type": "LoadBalancer", "publishAdmin": True}, "tls": {"enabled": True}, "users": {"secretName": "users"},
               "podMonitor": {"enabled": True, "interval": "30s", "labels": {"team": "metrics"}, "tokenSecret": "viewer"}},
    "own": {"serviceAccount": {"name": "own"}, "podSecurityContext": {"runAsUser": 1_000_680_000, "supplementalGroups": [5]},
            "affinity": {"podAntiAffinity": {}}, "podMonitor": {"enabled": True, "tokenSecret": "metrics"}}}
REFUSED = (("existingSecret=", "existingSecret must name"), ("replicas=0", "replicas"), ("replica=5", "replica"),
           ("tls.secretName=own", "need tls.enabled"), ("tls.peer=off", "peer"), ("config.requirepass=open", "is a secret"),
           ("config.peer.advertise=a:1", "the chart sets peer.advertise"), ("config.cluster.zone=a", "the chart sets cluster.zone"),
           ("backup.stores={a=https://s3.example.com/a}", "needs backup.credentialsSecret"), ("backup.stores={a=/mnt}", "stores"),
           ("backup.schedule.every=6h", "needs backup.stores"), ("backup.schedule.keepLast=3", "need backup.schedule.every"),
           ("config.log.levle=warn", "log.levle is no key"), ("config.logs=1", "logs is no key"), ("fullnameOverride=Store", "fullnameOverride"),
           ("podLabels.app\\.kubernetes\\.io/name=other", "app.kubernetes.io/name"), ("affinity.nodeAfinity.a=1", "nodeAfinity"),
           ("serviceAccount.annotations.a=b", "needs serviceAccount.create"), ("podMonitor.tokenSecret=viewer", "need podMonitor.enabled"),
           ("podMonitor.enabled=true", "needs podMonitor.tokenSecret"),
           ("podMonitor.enabled=true,podMonitor.tokenSecret=cairn-auth", "other than existingSecret"))
NOT_OF_KUBERNETES = ("Certificate", "PodMonitor")  # They belong to cert-manager and to the Prometheus Operator.


def program(name):
    variable = name.upper().replace("-", "_")
    found = os.environ.get(variable) or shutil.which(name)
    if not found:
        raise Skipped("%s is not on PATH, and %s is not set" % (name, variable))
    return found


def run(workspace, name, *words, text=None, refusal=None):
    """Runs helm or kubectl, which see no configuration but the workspace's. With `refusal` the program must fail and say that."""
    variables = {"HOME": workspace.path, "KUBECONFIG": os.path.join(workspace.path, "kubeconfig")}
    done = subprocess.run([program(name), *words], input=text or "", env=variables, capture_output=True, text=True, timeout=120)
    good = done.returncode != 0 and refusal in done.stderr if refusal else done.returncode == 0 and "Warning" not in done.stderr
    expect(good, "%s %s ends with %d: %s" % (name, " ".join(words), done.returncode, (done.stdout + done.stderr)[-900:]))
    return done.stdout


def values_file(workspace, name):
    if name in KEPT:
        return os.path.join(RENDERED, name + "-values.yaml")
    with open(os.path.join(workspace.path, name + ".json"), "w") as out:
        json.dump({"existingSecret": "cairn-auth", **OTHER_VALUES[name]}, out)
    return out.name


def render(workspace, name, *words, **more):
    return run(workspace, "helm", "template", "cairn", CHART, "--namespace", NAMESPACE, "--values", values_file(workspace, name), *words, **more)


def version(_):
    """The chart has the version of the binary."""
    built = subprocess.run([BINARY, "--version"], capture_output=True, text=True, timeout=60, check=True).stdout.strip()
    path = os.path.join(CHART, "Chart.yaml")
    if os.environ.get("CAIRN_REWRITE"):
        renewed = re.sub(r'(?m)^((?:version|appVersion): "?)[0-9.]+', r"\g<1>" + built, text_of(path))
        with open(path, "w") as out:
            out.write(renewed)
    chart = yaml.safe_load(text_of(path))
    expect(chart["version"] == chart["appVersion"] == built, "the chart lacks the program's version %s; set CAIRN_REWRITE=1" % built)


def keys(_):
    """The chart's list of configuration keys equals that of the binary."""
    listed = subprocess.run([BINARY, "config", "keys"], capture_output=True, text=True, timeout=60, check=True).stdout
    names, path = "".join(line.split()[0] + "\n" for line in listed.splitlines()), os.path.join(CHART, "config-keys.txt")
    if os.environ.get("CAIRN_REWRITE"):
        with open(path, "w") as out:
            out.write(names)
    expect(text_of(path) == names, "deploy/helm/cairn/config-keys.txt is not what `cairnd config keys` lists; set CAIRN_REWRITE=1")


def values_reach_the_manifests(workspace):
    """The chart's values set the ports, names, labels, affinity and ids of its manifests."""
    def ports(manifests, name):
        return [port["port"] for port in manifests["Service", name]["spec"]["ports"]]
    plain, large, placed, own = (manifests_of(render(workspace, name)) for name in ("plain", "large", "placed", "own"))
    expect([ports(plain, "cairn"), ports(large, "cairn"), ports(placed, "store")] == [[6379, 8379], [6379], [6379, 8379, 26379]], "the published ports")
    admin = large["Service", "cairn-admin"]["spec"]
    expect(admin["sessionAffinity"] == "ClientIP" and "type" not in admin, "the admin Service: %s" % admin)
    expect("cairn-0.cairn-nodes" in str(large["Job", "cairn-setup"]), "the Job does not ask a LoadBalancer without the admin port")
    expect(all(name.startswith("store") and "team" in found["metadata"]["labels"] for (_, name), found in placed.items()), "the names and labels")
    pod = placed["StatefulSet", "store"]["spec"]["template"]
    expect(pod["metadata"]["labels"]["tier"] == "database" and pod["spec"]["serviceAccountName"] == "store", "the labels and the account of a pod")
    expect(set(pod["spec"]["affinity"]) == {"nodeAffinity", "podAntiAffinity"}, "the affinity")
    expect(not re.search("runAsUser|runAsGroup|fsGroup'", str(placed)), "fixed ids are left")
    monitor = placed["PodMonitor", "store"]
    endpoint, = monitor["spec"]["podMetricsEndpoints"]
    expect((monitor["metadata"]["labels"]["team"], endpoint["scheme"], endpoint["authorization"]["credentials"]["name"]) == ("metrics", "https", "viewer"),
           "the PodMonitor: %s" % monitor)
    pod = own["StatefulSet", "cairn"]["spec"]["template"]["spec"]
    expect((pod["securityContext"]["runAsUser"], pod["securityContext"]["fsGroup"], pod["affinity"]) == (1_000_680_000, 637, {"podAntiAffinity": {}}),
           "own ids and affinity: %s" % pod)
    # An upgrade with --reuse-values has none of the values that its release did not know.
    newer = "fullnameOverride commonLabels podLabels affinity serviceAccount assignedIds podSecurityContext podMonitor sentinel service.publishAdmin"
    expect(manifests_of(render(workspace, "plain", "--set", ",".join(name + "=null" for name in newer.split()))) == plain, "the chart without its newer values")


def lint(workspace):
    """`helm lint` passes for every set of values, and invalid values are refused."""
    for name in (*KEPT, *OTHER_VALUES):
        run(workspace, "helm", "lint", "--strict", CHART, "--values", values_file(workspace, name))
    for setting, refusal in REFUSED:
        render(workspace, "plain", "--set", setting, refusal=refusal)


def kept_manifests_are_current(workspace):
    """The stored manifests equal what the chart renders, and only a changed configuration restarts the pods."""
    for name in KEPT:
        text = render(workspace, name)
        if os.environ.get("CAIRN_REWRITE"):
            with open(os.path.join(RENDERED, name + ".yaml"), "w") as out:
                out.write(text)
        expect(manifests_of(text) == kept_manifests(name), "test/data/helm/%s.yaml is not what the chart renders; set CAIRN_REWRITE=1" % name)
    # More replicas change nothing else. So no pod restarts for them, and run_helm_pods.py may start five pods from the kept file.
    five = kept_manifests("plain")
    five["StatefulSet", "cairn"]["spec"]["replicas"] = 5
    check = ("Job", "cairn-check")
    expect({**manifests_of(render(workspace, "plain", "--set", "replicas=5")), check: five[check]} == five, "five replicas change more than the number")
    changed = manifests_of(render(workspace, "plain", "--set", "config.log.level=warn"))
    expect(changed["StatefulSet", "cairn"]["spec"]["template"] != five["StatefulSet", "cairn"]["spec"]["template"], "a new key restarts the pods")


def one_pod_grows_to_three(workspace):
    """A release of one pod grows to three pods in the same cluster."""
    with Release(workspace, manifests_of(render(workspace, "single")), replicas=3) as release:
        first, *later = release.pods
        release.start([first])
        cluster = first.admin("/v1/cluster")["id"]
        release.manifests = kept_manifests("plain")
        release.start(later)
        first.delete()
        release.start([first])
        expect({pod.admin("/v1/cluster")["id"] for pod in release.pods} == {cluster}, "the pods are in the first one's cluster")
        first.execute("status", "--wait", "60")


def tls_for_running_pods(workspace):
    """Three upgrades of a running release make all nodes require peer TLS."""
    with Release(workspace, kept_manifests("plain")) as release:
        release.start()
        certs = Certs(workspace.path)
        for step in ("accept", "dial", "require"):
            release.manifests = manifests_of(render(workspace, "plain", "--set", "tls.enabled=true,tls.issuerRef.name=own,tls.peer=" + step))
            release.issue_certificate(certs)
            release.roll()
        release.pods[0].execute("status", "--wait", "60")
        expect([node["peer_tls"] for node in release.pods[0].ask("node", "list")] == ["require"] * 3, "all nodes require TLS")


@contextlib.contextmanager
def api_server(workspace):
    """Starts etcd and kube-apiserver, and writes the workspace's kubeconfig for them. There is no controller and no kubelet."""
    etcd, server, _ = program("etcd"), program("kube-apiserver"), program("kubectl")
    port, certs, tokens = free_base(), Certs(workspace.path), os.path.join(workspace.path, "tokens.csv")
    clients, peers = ("http://127.0.0.1:%d" % (port + offset) for offset in (1000, 2000))
    token = os.urandom(16).hex()
    with open(tokens, "w") as out:
        out.write("%s,tester,tester,system:masters\n" % token)
    with open(os.open(os.path.join(workspace.path, "kubeconfig"), os.O_WRONLY | os.O_CREAT, 0o600), "w") as out:
        json.dump({"apiVersion": "v1", "kind": "Config", "current-context": "test", "users": [{"name": "test", "user": {"token": token}}],
                   "clusters": [{"name": "test", "cluster": {"server": "https://127.0.0.1:%d" % port, "certificate-authority": certs.ca}}],
                   "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}]}, out)
    commands = ([etcd, "--data-dir", workspace.sub("etcd"), "--listen-client-urls", clients, "--advertise-client-urls", clients,
                 "--listen-peer-urls", peers, "--initial-advertise-peer-urls", peers, "--initial-cluster", "default=" + peers],
                [server, "--etcd-servers", clients, "--bind-address=127.0.0.1", "--advertise-address=127.0.0.1", "--secure-port=%d" % port,
                 "--endpoint-reconciler-type=none", "--service-cluster-ip-range=192.0.2.0/24", "--authorization-mode=RBAC",
                 "--token-auth-file", tokens, "--tls-cert-file", certs.file("node.crt"), "--tls-private-key-file", certs.file("node.key"),
                 "--service-account-issuer=https://127.0.0.1", "--service-account-key-file", certs.file("node.crt"),
                 "--service-account-signing-key-file", certs.file("node.key")])
    with contextlib.ExitStack() as stack:
        for command in commands:
            log = stack.enter_context(open(os.path.join(workspace.path, os.path.basename(command[0]) + ".log"), "w"))
            process = stack.enter_context(subprocess.Popen(command, env={}, stdin=subprocess.DEVNULL, stdout=log, stderr=log))
            stack.callback(process.kill)

        def is_ready():
            expect(process.poll() is None, "kube-apiserver has ended")
            request = urllib.request.Request("https://127.0.0.1:%d/readyz" % port, headers={"Authorization": "Bearer " + token})
            return opener.open(request, timeout=10).status == 200
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context_for(certs.ca)))
        wait_for(is_ready, "kube-apiserver is ready", 120, 0.2)
        yield


def pod_of(owner):
    """The first pod that the controller of a StatefulSet or a Job would make. Only pods are refused for their security."""
    template = owner["spec"]["template"]
    claims = [{"name": claim["metadata"]["name"], "persistentVolumeClaim": {"claimName": "claim"}}
              for claim in owner["spec"].get("volumeClaimTemplates", [])]
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {**template["metadata"], "name": owner["metadata"]["name"] + "-0"},
            "spec": {**template["spec"], "volumes": template["spec"]["volumes"] + claims}}


def judged_by_api_server(workspace):
    """A real Kubernetes API server accepts the manifests as restricted pods, and the chart's upgrades."""
    def create(manifests, *words, **more):
        run(workspace, "kubectl", "create", "--namespace", NAMESPACE, "--validate=strict", "-f", "-", *words, text=yaml.safe_dump_all(manifests), **more)
    rendered = [manifests_of(render(workspace, name)) for name in (*KEPT, *OTHER_VALUES)]
    rendered.append(manifests_of(run(workspace, "helm", "template", "n" * 53, CHART, "-n", NAMESPACE, "-f", values_file(workspace, "secure"))))
    with api_server(workspace):
        labels = {"pod-security.kubernetes.io/" + mode: "restricted" for mode in ("enforce", "warn")}
        create([{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE, "labels": labels}},
                *({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": name}} for name in ("default", "own"))])
        for manifests in rendered:
            known = [manifest for (kind, _), manifest in manifests.items() if kind not in NOT_OF_KUBERNETES]
            if accounts := [manifest for manifest in known if manifest["kind"] == "ServiceAccount"]:
                create(accounts)  # A pod is refused without its account.
                known = [manifest for manifest in known if manifest not in accounts]
            create(known + [pod_of(manifest) for manifest in known if "template" in manifest.get("spec", {})], "--dry-run=server")
        # The server does refuse what it should.
        pod = pod_of(rendered[0]["StatefulSet", "cairn"])
        create([{**pod, "spec": {**pod["spec"], "securityContext": {}}}], "--dry-run=server", refusal="violates PodSecurity")
        create([{**pod, "spec": {**pod["spec"], "volumez": []}}], "--dry-run=server", refusal="unknown field")
        # An upgrade changes no field that is immutable. No controller would run the Job, so hooks are left out.
        release = ("cairn", CHART, "--namespace", NAMESPACE, "--no-hooks", "--values")
        notes = run(workspace, "helm", "install", *release, values_file(workspace, "plain"))
        expect("cairn.db.svc.cluster.local:6379" in notes and "data-cairn-2" in notes, "the notes: %s" % notes)
        run(workspace, "helm", "upgrade", *release, values_file(workspace, "large"), "--set", "storage.size=10Gi,storage.className=")
        lowered = run(workspace, "helm", "upgrade", *release, values_file(workspace, "plain"), "--dry-run=server", "--output=json")
        check, = (yaml.safe_load(hook["manifest"]) for hook in json.loads(lowered)["hooks"])
        expect({"name": "RUNNING", "value": "7"} in check["spec"]["template"]["spec"]["containers"][0]["env"], "the check knows the present replicas")
        run(workspace, "helm", "upgrade", *release, values_file(workspace, "single"))
        # These are the manual's steps for larger volumes, but for the claims, which only a controller would make.
        larger = ("helm", "upgrade", *release, values_file(workspace, "single"), "--set", "storage.size=20Gi")
        run(workspace, *larger, refusal="Forbidden")
        statefulset = ("statefulset", "cairn", "--namespace", NAMESPACE)
        run(workspace, "kubectl", "delete", *statefulset, "--cascade=orphan", "--wait=false")
        run(workspace, "kubectl", "patch", *statefulset, "--type=merge", "--patch", '{"metadata": {"finalizers": null}}')  # as the garbage collector does
        run(workspace, *larger)
        expect("storage: 20Gi" in run(workspace, "kubectl", "get", *statefulset, "--output=yaml"), "a new claim gets the new size")
        run(workspace, "helm", "uninstall", "cairn", "--namespace", NAMESPACE)


def main():
    runner = Runner(__doc__)
    long = [one_pod_grows_to_three, tls_for_running_pods, judged_by_api_server]
    for check in [version, keys, lint, values_reach_the_manifests, kept_manifests_are_current] + (long if runner.arguments.full else []):
        runner.check("helm_" + check.__name__, check)
    runner.finish()


if __name__ == "__main__":
    main()
