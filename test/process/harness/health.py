"""Asks a node whether its cluster is healthy."""
import json

from harness.cluster import http_get


def said(node):
    return json.loads(http_get(node.admin, "/v1/cluster"))


def well(node):
    answer = said(node)
    return answer["status"] == "ok" and answer["can_lose_one_more_node"]
