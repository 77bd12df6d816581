"""Calls to the JSON gateway, on plain sockets."""

import base64
import http.client
import json
import socket

from synod_cluster import PATIENCE


def b64(data):
    return base64.b64encode(data.encode() if isinstance(data, str) else data).decode()


def request(path, body, headers=""):
    """The bytes of a request. body None: chunks follow."""
    body = json.dumps(body).encode() if isinstance(body, dict) else body
    framing = "Transfer-Encoding: chunked" if body is None else f"Content-Length: {len(body)}"
    return f"POST /v3/{path} HTTP/1.1\r\nHost: x\r\n{framing}\r\n{headers}\r\n".encode() + (body or b"")


def send(node, data):
    s = socket.create_connection((node.host, node.client_port), timeout=PATIENCE)
    s.sendall(data)
    return s


def answer(s):
    r = http.client.HTTPResponse(s)
    r.begin()
    return r


def post(node, path, body, headers=""):
    with send(node, request(path, body, headers)) as s:
        r = answer(s)
        return r.status, json.load(r)
