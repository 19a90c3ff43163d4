#!/usr/bin/env python3
"""`cairnd demo` where something is in its way, and which node is which."""
import json
import os
import socket

from harness.cluster import Demo, expect, free_base, http_get
from harness.command_line import cairnd
from harness.runner import Runner


def failed(directory, port, code, *words, **variables):
    text = cairnd("demo", "--dir", directory, "--port", port, code=code, timeout=20, env={**os.environ, **variables})
    expect("READY" not in text and all(word in text for word in words), "it is ready, or does not say %s: %s" % (words, text))


def taken_ports(workspace):
    """A taken port or a conflicting variable stops the demo with advice, before it creates files."""
    base = free_base(3)
    directory = os.path.join(workspace.path, "demo")
    for port in (base, base + 1002, base + 2001):
        with socket.create_server(("127.0.0.1", port)):
            failed(directory, base, 3, "127.0.0.1:%d" % port, "--port")
    expect(not os.path.exists(directory), "a refused demo leaves files")
    failed(directory, base, 2, "CAIRN_CLIENT__LISTEN", "unset", CAIRN_CLIENT__LISTEN="127.0.0.1:%d" % base)


def failing_node(workspace):
    """If a node cannot start, the demo fails and names that node and its log."""
    directory = workspace.sub("demo")
    workspace.sub("demo/node2")
    with open(os.path.join(directory, "node2", "data"), "w") as out:
        out.write("in the way of a directory")
    failed(directory, free_base(3), 1, "node 2", os.path.join(directory, "node2", "log"))


def numbers(workspace):
    """The first node is the cluster's node 1, and so on."""
    demo = Demo(workspace.sub("demo"), 5)
    print("  READY after %.2f s" % demo.wait_ready())
    nodes = json.loads(http_get(demo.admin(), "/v1/nodes"))
    expect({n["client_addr"]: n["id"] for n in nodes} == {"127.0.0.1:%d" % port: i + 1 for i, port in enumerate(demo.ports())}, str(nodes))
    expect(demo.stop() == 0, "the exit code")


def main():
    runner = Runner(__doc__)
    for check in (taken_ports, failing_node, numbers):
        runner.check("demo_" + check.__name__, check)
    runner.finish()


if __name__ == "__main__":
    main()
