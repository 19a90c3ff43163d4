"""Users with passwords, and requests to the admin API in their name."""
import base64
import json
import os
import urllib.parse

from harness.admin_api import TOKEN, ask
from harness.cluster import expect

SECRET, VALUE = "marked-password", "marked-value"
ROOT_LOGIN = {"Authorization": "Bearer " + TOKEN}


def basic(user, password=SECRET):
    return {"Authorization": "Basic " + base64.b64encode(("%s:%s" % (user, password)).encode()).decode()}


def call(node, login, method, path, body=None):
    return ask(node.admin, method, path, None if body is None else json.dumps(body), {**login, "Content-Type": "application/json"})


def set_user(node, name, login=ROOT_LOGIN, **change):
    answer = call(node, login, "PUT", "/v1/users/" + urllib.parse.quote(name, safe=""), change)
    expect(answer.status in (200, 201), "PUT of %s: %s" % (name, answer.body))
    return answer


def write(node, name, data):
    with open(os.path.join(node.directory, name), "wb") as out:
        out.write(data)
    return name


def read(node, name):
    with open(os.path.join(node.directory, name), "rb") as file:
        return file.read()
