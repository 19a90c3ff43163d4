"""What commands cost in three regions, whose distances `cairnd lab delay` makes, and how leaders follow clients there."""
import time
from functools import partial
from statistics import median, quantiles
from typing import Any

from harness.cluster import Node, expect, wait_for
from harness.lab import Lab
from harness.operations import call
from harness.paced_load import KEYS, Outcome, PacedLoad
from harness.resp import Client, Error, encode

from ..clients import checked, milliseconds
from ..results import Figures
from ..run import Run

ZONES = ("east", "west", "north")  # The nodes of a lab take them in this order.
ROUND_TRIPS_MS = {("east", "west"): 20, ("west", "north"): 30, ("east", "north"): 40}
RATE = 30  # The GETs a second of a zone's clients. They send as many SETs.
WINDOW_SECONDS, PATIENCE_SECONDS, PROBES = 10, 120, 21
CHOICES: dict[str, dict[str, Any]] = {"raft": {"leader_zones": ["east", "west"]}, "quorum": {"consensus": "quorum"}, "sites": {"consensus": "sites"}}


class Gets(PacedLoad):
    def command(self) -> bytes:
        return encode("GET", f"k{self.chance.randrange(KEYS)}")


class Sets(PacedLoad):
    def command(self) -> bytes:
        """Both loads of a node draw the same numbers, and a GET would wait for the SET of its key that is sent with it."""
        return encode("SET", f"k{(self.chance.randrange(KEYS) + 1) % KEYS}", "v" * 64)


class GetsFromWest(PacedLoad):
    """These show the round trip as the lab makes it just now. On a busy machine its relay adds to the delay."""

    def command(self) -> bytes:
        return encode("GET", "west:k")


class Regions:
    """A lab with one node in each zone."""

    def __init__(self, run: Run) -> None:
        run.servers.end_servers()
        self.run, self.lab = run, Lab(str(run.servers.folder()))
        run.servers.ending.callback(self.lab.stop)
        self.lab.wait_well()
        for (one, other), round_trip in ROUND_TRIPS_MS.items():
            self.lab("delay", round_trip // 2, one, other)
        # The lab runs the processes. These objects only know their ports.
        self.nodes = {zone: Node(str(run.servers.folder()), self.lab.port + i, i + 1) for i, zone in enumerate(ZONES)}

    def get(self, path: str) -> Any:
        return call(self.nodes["north"], "GET", path)[1]

    def load(self, zone: str, rate: float = RATE) -> list[PacedLoad]:
        loads = [kind(self.nodes[zone], rate, self.run.seconds_left()) for kind in (Gets, Sets)]
        for load in loads:
            self.run.servers.ending.callback(load.stop)
        return loads

    def await_leaders(self, zone: str, keyspace: str = "default") -> None:
        def have_come() -> bool:
            return all((one["leader"] or {}).get("node") == self.nodes[zone].number for one in self.get(f"/v1/ranges?keyspace={keyspace}"))
        wait_for(have_come, f"all leaders in {zone}", PATIENCE_SECONDS, 0.1)

    def tell_troubles(self) -> None:
        """A node that a busy machine has made slow leads nothing, and then the figures say little."""
        status, leaders = self.get("/v1/cluster"), [(one["leader"] or {}).get("node") for one in self.get("/v1/ranges?keyspace=default")]
        print(f"  the leaders are on the nodes {leaders}", *(note["text"] for note in status["messages"] + status["notes"]), sep="\n  ", flush=True)

    def create(self, name: str, **choices: Any) -> int:
        status, keyspace, _ = call(self.nodes["north"], "POST", "/v1/keyspaces", {"name": name, "ranges": 1, **choices})
        expect(status == 201, f"keyspace {name}: {keyspace}")
        if "leader_zones" in choices:
            self.await_leaders(choices["leader_zones"][0], name)
        return int(keyspace["number"])

    def connect(self, zone: str, number: int) -> Client:
        client: Client = self.run.servers.ending.enter_context(self.nodes[zone].client_connection())
        wait_for(lambda: client("SELECT", number) == b"OK", "the keyspace")
        return client


def waits_ms(outcomes: list[Outcome]) -> list[float]:
    return [1000 * (outcome.ended - outcome.began) for outcome in outcomes]


def count_errors(loads: list[PacedLoad]) -> int:
    return sum(bool(outcome.error) for load in loads for outcome in load.outcomes)


def next_window(loads: list[PacedLoad], from_west: PacedLoad) -> Figures:
    began = time.monotonic()
    time.sleep(WINDOW_SECONDS)
    round_trip = median(waits_ms(from_west.since(began)))
    figures: Figures = {"nearest round trip, ms": round_trip}
    for name, load in zip(("GET", "SET"), loads):
        waits = waits_ms(load.since(began))
        figures |= {f"{name}, ms": median(waits), f"{name}, p90 ms": quantiles(waits, n=10)[-1],
                    f"{name} / nearest round trip": median(waits) / round_trip}
    return figures


def clients_in_one_zone(run: Run) -> Figures:
    regions = Regions(run)
    regions.create("west", leader_zones=["west"], prefixes=["west:"])
    from_west = GetsFromWest(regions.nodes["north"], RATE, run.seconds_left())
    run.servers.ending.callback(from_west.stop)
    loads = regions.load("north")
    first = next_window(loads, from_west)
    time.sleep(max(0, run.options.seconds - WINDOW_SECONDS))
    later = next_window(loads, from_west)
    regions.tell_troubles()
    return {"GET at first, ms": first["GET, ms"], "SET at first, ms": first["SET, ms"], **later, "errors": count_errors(loads)}


def clients_change_zones(run: Run) -> Figures:
    regions, seconds = Regions(run), []
    every: list[PacedLoad] = []
    for zone in ZONES:
        loads = regions.load(zone)
        seconds.append(milliseconds(regions.await_leaders, zone) / 1000)
        time.sleep(1)  # The commands that have met the last handover end.
        for load in loads:
            load.stop()
        every += loads
    outcomes = [outcome for load in every for outcome in load.outcomes]
    return {"commands": len(outcomes), "errors": count_errors(every), "longest wait, ms": max(waits_ms(outcomes)),
            "seconds until all leaders have followed": max(seconds)}


def settled_orders(run: Run) -> Figures:
    """Two thirds of the commands are near the share from which a leader follows, so chance has its best opportunity."""
    regions = Regions(run)
    loads = regions.load("north", 2 * RATE) + regions.load("east")
    time.sleep(2 * run.options.seconds)
    settled_ms = 1000 * time.time()
    time.sleep(60 * run.options.minutes)
    later = sum(decision["at_ms"] > settled_ms for decision in regions.get("/v1/balancer/decisions"))
    return {"minutes": run.options.minutes, "orders": later, "errors": count_errors(loads)}


def times_of(client: Client) -> Figures:
    commands = {"SET": ("SET", "k", "v" * 64), "GET": ("GET", "k")}
    return {name: median(milliseconds(checked, client, *words) for _ in range(PROBES)) for name, words in commands.items()}


def costs_of(run: Run, name: str) -> Figures:
    regions = Regions(run)
    number = regions.create(name, **CHOICES[name])
    return {f"{command} in {zone}, ms": took for zone in ZONES for command, took in times_of(regions.connect(zone, number)).items()}


def lose_first_zone(run: Run) -> Figures:
    """The time of the command that kills the node counts too."""
    regions = Regions(run)
    client = regions.connect("west", regions.create("raft", **CHOICES["raft"]))
    checked(client, "SET", "k", "before")
    began = time.monotonic()
    regions.lab("kill", regions.nodes["east"].number)
    wait_for(lambda: not isinstance(client("SET", "k", "after"), Error), "a write")
    figures = {"first write, ms": 1000 * (time.monotonic() - began)}
    regions.await_leaders("west", "raft")
    figures["seconds until west leads"] = time.monotonic() - began
    time.sleep(3)  # The planner confirms the leader that the election has chosen, or replaces it.
    regions.await_leaders("west", "raft")
    figures |= {f"{command} in west, ms": took for command, took in times_of(client).items()}
    regions.lab("start", regions.nodes["east"].number)
    return {**figures, "seconds until east leads again": milliseconds(regions.await_leaders, "east", "raft") / 1000}


def three_regions(run: Run) -> None:
    """three zones 20 to 40 ms apart: leaders follow clients within --seconds and rest for --minutes; reads, writes and a failover by keyspace"""
    run.repeat("clients in north", partial(clients_in_one_zone, run))
    run.repeat("clients change their zone", partial(clients_change_zones, run))
    for name in CHOICES:
        run.repeat(f"keyspace {name}", partial(costs_of, run, name))
    run.repeat("east is lost", partial(lose_first_zone, run))
    run.repeat("settled, clients in two zones", partial(settled_orders, run))
