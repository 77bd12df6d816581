"""writer.py PREFIX puts five new keys a second over one connection, until SIGTERM. It repeats no put.

It prints "TIME ok KEY REVISION" or "TIME failed KEY ERROR" for each, and reads the SYNOD_ variables.
"""

import base64
import http.client
import itertools
import json
import os
import select
import signal
import ssl
import sys
import time

env, headers, signals = os.environ, {}, []
scheme, host = env["SYNOD_ENDPOINTS"].split("://")
if scheme == "https":
    tls = ssl.create_default_context(cafile=env["SYNOD_CACERT"])
    tls.load_cert_chain(env["SYNOD_CERT"], env["SYNOD_KEY"])
    link = http.client.HTTPSConnection(host, timeout=3, context=tls)
else:
    link = http.client.HTTPConnection(host, timeout=3)


def call(path, **body):
    if link.sock and select.select([link.sock], [], [], 0)[0]:
        link.close()  # The server has closed the idle connection.
    link.request("POST", "/v3/" + path, json.dumps(body), headers)
    response = link.getresponse()
    text = response.read()
    if response.status != 200:
        raise OSError(text[:200])
    return json.loads(text)


signal.signal(signal.SIGTERM, lambda number, _: signals.append(number))
for n in itertools.takewhile(lambda _: not signals, itertools.count()):
    key = f"{sys.argv[1]}/{n}"
    coded = base64.b64encode(key.encode()).decode()
    try:
        if "SYNOD_USER" in env and not headers:
            login = call("auth/authenticate", name=env["SYNOD_USER"], password=env["SYNOD_PASSWORD"])
            headers["Authorization"] = login["token"]
        revision = call("kv/put", key=coded, value=coded)["header"]["revision"]
        print(f"{time.time():.2f} ok {key} {revision}", flush=True)
    except (OSError, http.client.HTTPException) as error:
        print(f"{time.time():.2f} failed {key} {error}", flush=True)
        link.close()
        headers.clear()
    time.sleep(0.2)
