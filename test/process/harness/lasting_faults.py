"""Three nodes under load, faults of one node that last until they are lifted, and what must be true meanwhile (needs root).

The nodes live in network namespaces. The faults of the network are rules of the router between them."""
import collections
import contextlib
import dataclasses
import http.client
import json
import os
import pathlib
import shutil
import signal
import subprocess
import threading
import time
from typing import Any, Callable, ContextManager, Iterator

from harness.cluster import FIXED_LEADERS, Node, Skipped, http_get, http_request, wait_for
from harness.network import Namespace, NamespaceNode, Network
from harness.paced_load import Outcome, PacedLoad

SECRET = "the-secret-of-this-cluster"
LIFE_S = 1800  # No load and no fault lasts longer.
RATES = (100, 25, 25)  # The commands a second of each node's clients. Their writes need more than 1 Mbit/s.
RECENT_S = 3.0
FAILING_SHARE = 0.2  # A node cannot serve if more than this share of its recent commands has failed.
# The hello of a data connection has the magic "CRN" at byte 4, and the channel 1 at byte 28 (docs/internals/formats/peer.md).
DATA_HELLO = "meta l4proto tcp @ih,32,24 0x43524e @ih,224,8 1"

Status = dict[str, Any]


def status_of(node: Node) -> Status:
    with node.inside():
        return json.loads(http_get(node.admin, "/v1/cluster", 15))


def summary(status: Status) -> str:
    return status["status"] + "".join("; %s %s" % (message["name"], message.get("nodes", "")) for message in status["messages"])


def errors_of(outcomes: list[Outcome]) -> dict[str, int]:
    return dict(collections.Counter(outcome.error for outcome in outcomes if outcome.error))


def need_feature(namespace: Namespace, *command: str) -> None:
    """Runs a command that fails on a kernel without the feature."""
    done = subprocess.run([*namespace.prefix, *command], stdin=subprocess.DEVNULL, capture_output=True, text=True)
    if done.returncode != 0:
        raise Skipped("`%s` fails here: %s" % (" ".join(command), " ".join(done.stderr.split())))


class Ward:
    """A cluster whose third node falls ill. Each fault is a context, and is lifted at its end.

    A cluster is wary of a node that has been ill before, so each fault needs a new one."""

    def __init__(self, directory: str) -> None:
        if not shutil.which("nft"):
            raise Skipped("nftables is not installed")
        self.network = Network(directory, settings={"peer.secret": SECRET, **FIXED_LEADERS})
        self.nodes: list[NamespaceNode] = self.network.nodes
        self.healthy, self.ill = self.nodes[:2], self.nodes[2]
        self.loads: list[PacedLoad] = []
        self.ill_id = 0

    def __enter__(self) -> "Ward":
        try:
            self.start()
        except BaseException:
            self.__exit__()
            raise
        return self

    def start(self) -> None:
        need_feature(self.network.router, "nft", "add table ip faults; add chain ip faults drops { type filter hook forward priority 1; }; "
                     "add chain ip faults marks { type filter hook forward priority 0; }; add rule ip faults marks %s ct mark set 1" % DATA_HELLO)
        for node in self.nodes:  # The router must see packets of the size that a wire would carry.
            node.namespace.run("ip", "link", "set", "eth0", "gso_max_segs", "1")
        self.network.start(60)
        self.ill_id = status_of(self.ill)["node"]
        self.loads = [PacedLoad(node, rate, LIFE_S) for node, rate in zip(self.nodes, RATES)]
        wait_for(lambda: len(self.loads[0].outcomes) >= RATES[0], "a second of load")
        self.wait_well()

    def __exit__(self, *_: object) -> None:
        for load in self.loads:
            load.stop()
        for node in self.nodes:
            node.kill()
            node.namespace.end()
        self.network.router.end()

    def wait_well(self, all_lead: bool = True) -> None:
        """Waits until all nodes serve and say so. With `all_lead`, each must also lead its share of the ranges."""
        def is_well() -> bool:
            for node, load in zip(self.nodes, self.loads):
                status, now = status_of(node), time.monotonic()
                if status["status"] != "ok" or not status["ready"] or (all_lead and status["ranges"]["led_here"] < 4):
                    raise ValueError("node %d leads %d ranges, and says %s" % (status["node"], status["ranges"]["led_here"], summary(status)))
                if (errors := errors_of(load.since(now - 1))) or load.settled < now - 1:
                    raise ValueError("the clients of node %d get %s" % (status["node"], errors or "no reply"))
            return True
        wait_for(is_well, "a cluster that is well", 120, 0.2)

    @contextlib.contextmanager
    def dropping(self, *matches: str) -> Iterator[None]:
        try:
            for match in matches:
                need_feature(self.network.router, "nft", "add rule ip faults drops %s drop" % match)
            yield
        finally:
            self.network.router.run("nft", "flush chain ip faults drops")

    def dropping_both_ways(self, match: str) -> ContextManager[None]:
        return self.dropping(*("ip %s %s %s" % (end, self.ill.address, match) for end in ("saddr", "daddr")))

    @contextlib.contextmanager
    def dead(self) -> Iterator[None]:
        self.ill.kill()
        yield
        self.ill.start()

    def deaf(self) -> ContextManager[None]:
        return self.dropping("ip daddr %s tcp dport %d" % (self.ill.address, Network.PEER))

    def unheard(self) -> ContextManager[None]:
        return self.dropping("ip saddr %s tcp dport %d" % (self.ill.address, Network.PEER))

    def one_way_cut(self) -> ContextManager[None]:
        return self.dropping("ip saddr %s ip daddr %s tcp dport %d" % (self.healthy[0].address, self.ill.address, Network.PEER))

    def mtu_black_hole(self) -> ContextManager[None]:
        return self.dropping_both_ways("meta length > 1400")

    def stalled_data(self) -> ContextManager[None]:
        return self.dropping_both_ways("ct mark 1")

    def lossy(self) -> ContextManager[None]:
        return self.dropping_both_ways("numgen random mod 5 == 0")

    @contextlib.contextmanager
    def slow_link(self) -> Iterator[None]:
        with contextlib.ExitStack() as lifting:
            for namespace, device in ((self.network.router, "to%d" % self.ill.number), (self.ill.namespace, "eth0")):
                need_feature(namespace, "tc", "qdisc", "add", "dev", device, "root", "tbf", "rate", "1mbit", "burst", "10k", "latency", "100ms")
                lifting.callback(namespace.run, "tc", "qdisc", "del", "dev", device, "root")
            yield

    @contextlib.contextmanager
    def starved(self) -> Iterator[None]:
        lifted, end = threading.Event(), time.monotonic() + LIFE_S

        def starve() -> None:
            while not lifted.wait(0.05) and time.monotonic() < end:
                os.kill(self.ill.pid, signal.SIGSTOP)
                lifted.wait(0.45)
                os.kill(self.ill.pid, signal.SIGCONT)
        thread = threading.Thread(target=starve, daemon=True)
        thread.start()
        try:
            yield
        finally:
            lifted.set()
            thread.join()

    @contextlib.contextmanager
    def wrong_secret(self) -> Iterator[None]:
        file = pathlib.Path(self.ill.file)
        right = file.read_text()
        with self.dead():
            file.write_text(right.replace(SECRET, "the-secret-of-another-cluster"))
        yield
        with self.dead():
            file.write_text(right)


@dataclasses.dataclass(frozen=True)
class Fault:
    lasting: Callable[[Ward], ContextManager[None]]
    of_links: bool = True  # A message may name the other end of a link beside the ill node.
    advice: str = ""  # A hint of every node must contain this.
    is_slow_to_judge: bool = False

    @property
    def name(self) -> str:
        return self.lasting.__name__


DEAD = Fault(Ward.dead, of_links=False)
FAULTS = [DEAD, Fault(Ward.deaf), Fault(Ward.unheard), Fault(Ward.one_way_cut), Fault(Ward.mtu_black_hole), Fault(Ward.stalled_data),
          Fault(Ward.slow_link, is_slow_to_judge=True), Fault(Ward.starved, is_slow_to_judge=True), Fault(Ward.lossy, is_slow_to_judge=True),
          Fault(Ward.wrong_secret, of_links=False, advice="peer.secret")]


def names(status: Status, node: int) -> bool:
    """Whether a message blames the node."""
    return any(node in message["nodes"] for message in status["messages"])


def untruths(ward: Ward, fault: Fault, status: Status) -> Iterator[str]:
    """Yields what is wrong with the status of a healthy node."""
    who = "node %d" % status["node"]
    if status["status"] == "ok" or not names(status, ward.ill_id):
        yield "%s does not name node %d, and says %s" % (who, ward.ill_id, summary(status))
    for message in status["messages"]:
        blamed = set(message.get("nodes", []))
        is_link = fault.of_links and len(blamed) == 2 and ward.ill_id in blamed
        if message["name"] == "clock_differs" or (blamed - {ward.ill_id} and not is_link):
            yield "%s blames the healthy: %s %s, %s" % (who, message["name"], sorted(blamed), message["text"])


def wrong_advice(fault: Fault, status: Status) -> Iterator[str]:
    hints = " ".join(message["hint"] for message in status["messages"])
    if fault.advice not in hints or "recover --lost" in hints:
        yield "node %d advises: %s" % (status["node"], hints)


def false_offers(ward: Ward) -> Iterator[str]:
    """Yields the ways in which clients are sent to the ill node although it fails them."""
    recent = ward.loads[2].since(time.monotonic() - RECENT_S)
    errors = errors_of(recent)
    if sum(errors.values()) <= FAILING_SHARE * len(recent):
        return
    failing = "although %s of its last %d commands have failed" % (errors, len(recent))
    if ward.ill.running():
        with ward.ill.inside():
            if (code := http_request(ward.ill.admin, "GET", "/readyz", 15)[0]) != 503:
                yield "/readyz of the ill node answers %d, %s" % (code, failing)
    for node in filter(Node.running, ward.nodes):
        with node.client_connection() as client:
            master = client("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")
        if isinstance(master, list) and int(master[1]) == ward.ill.client:
            yield "Sentinel on the %s node names the ill one, %s" % ("ill" if node is ward.ill else "healthy", failing)


def complaints(ward: Ward, fault: Fault, since: float) -> list[str]:
    """Returns all that is wrong at this moment of the fault, and the errors of healthy nodes after `since`."""
    found = ["the clients of a healthy node get %s" % errors for load in ward.loads[:2] if (errors := errors_of(load.since(since)))]
    try:
        for node in ward.healthy:
            found += untruths(ward, fault, status_of(node))
        for node in ward.nodes if fault.advice else []:
            found += wrong_advice(fault, status_of(node))
        found += false_offers(ward)
    except (OSError, http.client.HTTPException, ValueError) as error:
        found.append("a node does not answer: %r" % error)
    return found
