"""Checks of replies that several tests of keyspaces share."""
import itertools

from harness.cluster import expect
from harness.operations import call


def refused(cluster, method, path, body, status, words):
    code, problem, _ = call(cluster.nodes[-1], method, "/v1/keyspaces" + path, body)
    expect(code == status and words in problem["detail"], "%s %s %s answers %d %s" % (method, path, body, code, problem))


def answers(client, *pairs):
    """An expected str is a part of an error."""
    for command, wanted in pairs:
        got = client(*command.split())
        expect(isinstance(got, str) and wanted in got if isinstance(wanted, str) else got == wanted, "%s answers %r" % (command, got))


def scan_all(clients, *options, cursor=b"0"):
    keys = []
    for client in itertools.cycle(clients):
        cursor, page = client("SCAN", cursor, *options)
        keys += page
        if cursor == b"0":
            return keys
