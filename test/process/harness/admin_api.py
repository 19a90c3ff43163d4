"""Sends requests to the admin API, and checks the answers against its OpenAPI description."""
import http.client
import json
import jsonschema

from harness.cluster import Node, expect, free_base, wait_for

TOKEN = "a-token-of-some-length"


def single(workspace, settings=None):
    node = Node(workspace.sub("node"), free_base(), 1, settings, ["--bootstrap", "--initial-nodes", "1"])
    node.start().wait_ready()
    wait_for(lambda: ask(node.admin, "POST", "/v1/probe", headers=bearer(settings) or node.generated_login()).status == 200, "a probe")
    return node


def bearer(settings):
    token = (settings or {}).get("admin.token")
    return {"Authorization": "Bearer " + token} if token else {}


class Answer:
    def __init__(self, reply):
        self.status, self.body = reply.status, reply.read()
        self.headers = {k.lower(): v for k, v in reply.getheaders()}
        self.type = self.headers.get("content-type", "")

    def json(self):
        return json.loads(self.body)


def ask(port, method, path, body=None, headers=None, timeout=15.0):
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=timeout)
    try:
        connection.request(method, path, body, headers or {})
        return Answer(connection.getresponse())
    finally:
        connection.close()


def media(type_header):
    return ";".join(part.strip() for part in type_header.split(";"))


def resolve(document, schema):
    """The schema with components in reach of its references."""
    return {**schema, "components": document["components"]}


def check_against(document, operation, answer, what):
    answers = operation["responses"]
    expect(str(answer.status) in answers, "%s answers %d, which its description does not know" % (what, answer.status))
    content = answers[str(answer.status)].get("content", {})
    if not content:
        expect(answer.body == b"", "%s: a body where there should be none" % what)
        return
    types = {media(t): c for t, c in content.items()}
    expect(media(answer.type) in types, "%s is of type %s, described as %s" % (what, answer.type, sorted(types)))
    if "json" in answer.type:
        schema = resolve(document, types[media(answer.type)]["schema"])
        jsonschema.Draft202012Validator.check_schema(schema)
        errors = list(jsonschema.Draft202012Validator(schema).iter_errors(answer.json()))
        expect(not errors, "%s: %s" % (what, errors and errors[0].message))


def request_body(document, operation):
    """An example of the operation's own body, without the members that stand for parameters of the query."""
    if not operation.get("requestBody", {}).get("required"):
        return None
    schema = operation["requestBody"]["content"]["application/json"]["schema"]
    if "$ref" in schema:
        schema = document["components"]["schemas"][schema["$ref"].rsplit("/", 1)[1]]
    names = schema["required"] if "required" in schema else schema["properties"]
    return {name: schema["properties"][name]["example"] for name in names if all(name != p["name"] for p in operation["parameters"] if p["in"] == "query")}
