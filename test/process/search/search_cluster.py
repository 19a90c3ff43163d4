"""What the checks of run_search.py share: one cluster, a keyspace for each check, and the replies of the FT commands."""
import contextlib
import os
import threading

from harness.cluster import Cluster, Failure, Workspace, expect, wait_for
from harness.operations import answering, call, create_keyspace, get, id_of, post
from harness.resp import Client, Error, Map, encode

SCOPES = {"local": [], "global": ["SCOPE", "GLOBAL"], "async": ["SCOPE", "GLOBAL", "ASYNC"]}
ALL = ["LIMIT", 0, 1_000_000]
OUTAGE = ("CLUSTERDOWN", "INDETERMINATE", "TRYAGAIN")
NODES = 4  # one more than a range has copies, so that it can move


def text(reply):
    """Bytes become strings, at any depth."""
    if isinstance(reply, bytes):
        return reply.decode(errors="backslashreplace")
    if isinstance(reply, dict):
        return Map((text(name), text(value)) for name, value in reply.items())
    return [text(item) for item in reply] if isinstance(reply, list) else reply


def named(reply):
    """A map of RESP3, or its flat list in RESP2."""
    expect(isinstance(reply, (dict, list)), "no names and values: %.300r" % (reply,))
    if isinstance(reply, dict):
        return dict(reply)
    found = dict(zip(reply[::2], reply[1::2]))
    expect(2 * len(found) == len(reply), "a name comes twice, or lacks its value: %.300r" % reply)
    return found


def results_of(reply):
    expect(set(reply) == {"attributes", "format", "results", "total_results", "warning"} and not reply["warning"], "the reply %.300r" % reply)
    return reply["results"]


def hits_of(reply, content=True):
    """Of FT.SEARCH: (total, [(key, fields)]), or without content (total, [key])."""
    expect(isinstance(reply, (dict, list)), "the query answers %.300r" % (reply,))
    if isinstance(reply, dict):
        return reply["total_results"], [(hit["id"], named(hit["extra_attributes"])) if content else hit["id"] for hit in results_of(reply)]
    return reply[0], [(key, named(fields)) for key, fields in zip(reply[1::2], reply[2::2], strict=True)] if content else reply[1:]


def rows_of(reply):
    """Of FT.AGGREGATE: (total, [row])."""
    expect(isinstance(reply, (dict, list)), "the aggregation answers %.300r" % (reply,))
    if isinstance(reply, dict):
        return reply["total_results"], [named(row["extra_attributes"]) for row in results_of(reply)]
    return reply[0], [named(row) for row in reply[1:]]


def hset(key, fields):
    return ["HSET", key, *(word for pair in fields.items() for word in pair)]


def same_keys(got, wanted, what):
    if got != wanted:
        raise Failure("%s: %d keys, not %d; missing %s, left over %s" % (
            what, len(got), len(wanted), sorted(set(wanted) - set(got))[:5], sorted(set(got) - set(wanted))[:5]))


class Outage(Failure):
    """An error that a dead node excuses."""


class Connection(Client):
    """Its replies are text."""

    def raw(self, *argv):
        return super().__call__(*argv)

    def __call__(self, *argv):
        return text(self.raw(*argv))

    def pipeline(self, commands):
        return text(super().pipeline(commands))

    def unless_outage(self, *argv):
        reply = self(*argv)
        if isinstance(reply, Error) and reply.startswith(OUTAGE):
            raise Outage("%.200s answers %s" % (argv, reply))
        return reply

    def must(self, *argv):
        reply = self.unless_outage(*argv)
        expect(not isinstance(reply, Error), "%.300s answers %.300s" % (argv, reply))
        return reply

    def keys(self, index, query, *options):
        total, keys = hits_of(self.must("FT.SEARCH", index, query, "NOCONTENT", *ALL, *options), False)
        expect(total == len(keys), "%s %s: the total is %d, with %d hits" % (index, query, total, len(keys)))
        return keys

    def info(self, index):
        return named(self.must("FT.INFO", index))

    def profile(self, index, query, *options):
        """(keys, way, ranges)."""
        reply = self.must("FT.PROFILE", index, "SEARCH", "QUERY", query, "NOCONTENT", *ALL, *options)
        found, profile = (reply["Results"], reply["Profile"]) if isinstance(reply, dict) else reply
        profile = named(profile)
        return hits_of(found, False)[1], profile["way"], [named(asked) for asked in profile["ranges"]]

    def finds(self, index, query, wanted):
        for options in ((), ("BYSCAN",)):
            same_keys(self.keys(index, query, *options), sorted(wanted), " ".join((index, query, *options)))


class Keyspace:
    def __init__(self, cluster, name, number):
        self.cluster, self.name, self.number = cluster, name, number
        self.connections, self.turn = [], 0

    def connect(self, node=None, proto=2):
        """Without a node: through each in turn."""
        if node is None:
            nodes = answering(self.cluster)
            self.turn += 1
            node = nodes[self.turn % len(nodes)]
        client = Connection(node.client, 60)
        self.connections.append(client)
        if self.number and client("SELECT", self.number) != "OK":
            wait_for(lambda: client("SELECT", self.number) == "OK", "the keyspace %s at node %d" % (self.name, node.number))
        if proto == 3:
            client.must("HELLO", 3)
        return client

    def close(self):
        for client in self.connections:
            client.close()

    def side_by_side(self, lists):
        """Runs each list of commands in its order, on one of several connections. Returns the replies of each."""
        with contextlib.ExitStack() as stack:
            clients = [stack.enter_context(self.connect()) for _ in range(min(len(lists), 12))]
            replies = []
            for at in range(0, len(lists), 2400):
                batch = lists[at:at + 2400]
                for i, client in enumerate(clients):
                    client.socket.sendall(b"".join(encode(*argv) for commands in batch[i::len(clients)] for argv in commands))
                replies += [[text(clients[i % len(clients)].read()) for _ in commands] for i, commands in enumerate(batch)]
            return replies

    def write(self, lists):
        for commands, replies in zip(lists, self.side_by_side(lists)):
            for argv, reply in zip(commands, replies):
                if isinstance(reply, Error):
                    raise Failure("%.200s answers %s" % (argv, reply))

    def load(self, documents):
        self.write([[hset(key, fields)] for key, fields in documents.items()])

    def stored(self, prefix):
        """The hashes, as commands that know of no index read them."""
        with self.connect() as client:
            keys = client.must("KEYS", prefix + "*")
        replies = self.side_by_side([[["HGETALL", key]] for key in keys])
        return {key: named(reply) for key, (reply,) in zip(keys, replies) if reply and not str(reply).startswith("WRONGTYPE")}

    def create(self, index, scope, prefix, schema, settle=True):
        with self.connect() as client:
            client.must("FT.CREATE", index, "ON", "HASH", "PREFIX", 1, prefix, *SCOPES[scope], "SCHEMA", *schema.split())
        if settle:
            self.settle(index)

    def settle(self, index):
        """Until the index is built, and lacks no write. Each node learns that by itself. Returns its FT.INFO."""
        def settled():
            info = client.info(index)
            if int(info["indexing"]) or int(info["lag_ms"]):
                raise ValueError("percent_indexed %(percent_indexed)s, lag_ms %(lag_ms)s" % info)
            return info
        for _ in answering(self.cluster):
            with self.connect() as client:
                info = wait_for(settled, "the index %s is in step" % index, 120, 0.03)
        return info

    def ranges(self):
        return sorted(get(self.cluster, "/v1/ranges?keyspace=" + self.name), key=lambda one: one["slots"])

    def jobs(self, of_indexes):
        return [job for job in get(self.cluster, "/v1/jobs") if (job["kind"] == "index") == of_indexes]

    def reshape(self, chance, kind):
        """A split at any slot, a merge, a move or a transfer, to its end. It does not wait for a backfill."""
        def granted():
            ranges = self.ranges()
            if kind == "merge":
                chosen = chance.choice(ranges[:-1])
            else:
                chosen = chance.choice([one for one in ranges if one["slots"][0] < one["slots"][1]])
            holders = [replica["node"] for replica in chosen["replicas"]]
            if not holders or not chosen["leader"]:
                return False
            others = [node["id"] for node in get(self.cluster, "/v1/nodes") if node["id"] not in holders]
            request = kind
            if kind == "split":
                request += "?slot=%d" % chance.randint(chosen["slots"][0] + 1, chosen["slots"][1])
            elif kind == "move":
                request += "?from=%d&to=%d" % (chance.choice(holders), chance.choice(others))
            elif kind == "transfer":
                request += "?to=%d" % chance.choice([node for node in holders if node != chosen["leader"]["node"]])
            status, answer = post(self.cluster, "/v1/ranges/%d/%s" % (chosen["id"], request))
            if status != 202:
                raise ValueError("%s: %s" % (request, answer))
            return True
        wait_for(granted, "a " + kind)
        wait_for(lambda: not self.jobs(False), "the end of a " + kind, 60)

    def leader(self, range_id):
        leader = wait_for(lambda: get(self.cluster, "/v1/ranges/%d" % range_id)["leader"], "a leader of range %d" % range_id)
        return next(node for node in answering(self.cluster) if id_of(node) == leader["node"])

    @contextlib.contextmanager
    def without(self, node):
        node.kill()
        yield
        node.start()
        self.cluster.wait_ready()


class SharedCluster:
    """It starts with the first check, and again after one that has failed."""

    def __init__(self):
        self.cluster, self.workspace, self.keyspaces, self.made = None, None, [], 0

    def keyspace(self, **settings):
        self.made += 1
        name = "search%d" % self.made
        if settings.get("sharding", "hash") in ("hash", "compound"):
            settings.setdefault("ranges", 4)
        create_keyspace(self.cluster, name=name, number=100 + self.made, **settings)
        self.keyspaces.append(Keyspace(self.cluster, name, 100 + self.made))
        return self.keyspaces[-1]

    def delete_keyspaces(self):
        while self.keyspaces:
            keyspace = self.keyspaces.pop()
            keyspace.close()
            status, answer, _ = call(self.cluster.nodes[0], "DELETE", "/v1/keyspaces/" + keyspace.name)
            expect(status < 300, "DELETE of a keyspace answers %d: %s" % (status, answer))

    def run(self, workspace, check):
        if not self.cluster:
            self.workspace = Workspace("search")
            self.cluster = Cluster(self.workspace.path, NODES, {"cluster.balance": False, "cluster.ranges": 4})
        os.symlink(self.workspace.path, os.path.join(workspace.path, "cluster"))
        try:
            if not self.cluster.nodes[0].process:
                self.cluster.start()
            check(self)
            self.delete_keyspaces()
            expect(all(node.running() for node in self.cluster.nodes), "a node has ended")
        except Exception:
            for node in self.cluster.nodes:
                if node.process and not node.running():
                    print("  node %d has ended with %d: %s" % (node.number, node.process.returncode, node.tail()), flush=True)
            self.cluster.kill()
            self.workspace.keep, self.cluster, self.keyspaces = True, None, []
            raise


class Crowd:
    """Threads that each repeat one step, `step(connection)`, for the length of a `with`."""

    def __init__(self, keyspace, steps):
        self.keyspace, self.done, self.problems = keyspace, [0] * len(steps), []
        self.ending = self.excused = False
        self.threads = [threading.Thread(target=self.repeat, args=(i, step), daemon=True) for i, step in enumerate(steps)]

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, kind, *_):
        self.ending = True
        for thread in self.threads:
            thread.join()
        expect(kind or not self.problems, "; ".join(self.problems[:3]))

    def repeat(self, i, step):
        while not self.ending and not self.problems:
            try:
                with self.keyspace.connect(proto=2 + i % 2) as client:
                    while not self.ending and not self.problems:
                        step(client)
                        self.done[i] += 1
            except Exception as error:
                if not (self.excused and isinstance(error, (Outage, OSError))):
                    self.problems.append("%s: %s" % (type(error).__name__, error))

    def advance(self, steps=2):
        """Until every thread has made so many more."""
        marks = [done + steps for done in self.done]
        wait_for(lambda: self.problems or all(done >= mark for done, mark in zip(self.done, marks)), "%d steps of each client" % steps, 60)
        expect(not self.problems, "; ".join(self.problems[:3]))

    @contextlib.contextmanager
    def without(self, node):
        """Only meanwhile may a client get the errors of an outage."""
        self.excused = True
        with self.keyspace.without(node):
            yield
            self.advance()
        self.advance()
        self.excused = False
