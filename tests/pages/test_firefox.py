"""The playground's first put and its URL work in Firefox, too.

Debian has no driver for Firefox. So a script in the page does the clicking. The page may make no calls,
so the script reports what it sees by leaving for an address of the test's server.
"""

import base64
import hashlib
import http.server
import json
import queue
import shutil
import subprocess
import threading
import urllib.parse
from pathlib import Path

import pytest
from browser import PLAYGROUND

from synod_cluster import PATIENCE

pytestmark = pytest.mark.needs(PLAYGROUND)

VISITOR = """
const report = what => location.assign(`/report?${encodeURIComponent(JSON.stringify(what))}${location.hash}`);
addEventListener('error', event => report({error: event.message}));
addEventListener('unhandledrejection', event => report({error: String(event.reason)}));
const until = async holds => {
    while (!holds()) await new Promise(resolve => setTimeout(resolve, 20));
};
const press = text => [...document.querySelectorAll('button')].find(b => b.textContent === text).click();
addEventListener('load', async () => {
    const isFirstVisit = location.hash === '';
    await until(() => 'ready' in document.body.dataset);
    if (isFirstVisit) {
        stage.speed = 16;
        press('Just play');
        await until(() => stage.frames[0].leader);
        press('Put');
        await until(() => document.querySelector('.calls [data-state=ok]'));
        document.getElementById('play').click();
    }
    report({calls: document.querySelector('.calls').textContent, frame: {...stage.frames[0], events: []}});
});
"""

# Firefox sends whatever is not for this machine to the test's server, which refuses it.
PREFERENCES = """
user_pref("network.proxy.type", 1);
user_pref("network.proxy.http", "127.0.0.1");
user_pref("network.proxy.http_port", {port});
user_pref("network.proxy.ssl", "127.0.0.1");
user_pref("network.proxy.ssl_port", {port});
user_pref("network.proxy.failover_direct", false);
user_pref("network.proxy.allow_bypass", false);
user_pref("network.dns.disabled", true);
user_pref("network.captive-portal-service.enabled", false);
user_pref("network.connectivity-service.enabled", false);
user_pref("datareporting.policy.dataSubmissionEnabled", false);
"""


def test_the_first_put_is_answered_and_the_url_gives_the_same_run(tmp_path):
    program = shutil.which("firefox-esr") or shutil.which("firefox")
    if program is None:
        pytest.skip("Firefox is not there; make test-pages installs it")
    digest = base64.b64encode(hashlib.sha256(VISITOR.encode()).digest()).decode()
    html = Path(PLAYGROUND).read_text(encoding="utf-8").replace("script-src", f"script-src 'sha256-{digest}'", 1)
    page = f"{html}<script>{VISITOR}</script>".encode()
    reports = queue.Queue()

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            path, _, query = self.path.partition("?")
            if path == "/report":  # A redirect keeps the fragment, so the page opens again with its run.
                reports.put(json.loads(urllib.parse.unquote(query)))
            self.send_response({"/": 200, "/report": 303}.get(path, 404))
            self.send_header("Content-Type", "text/html")
            self.send_header("Location", "/")
            self.end_headers()
            if path == "/":
                self.wfile.write(page)

        def log_message(self, *_):
            pass

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        (tmp_path / "user.js").write_text(PREFERENCES.format(port=server.server_port))
        command = [
            program,
            "--headless",
            "--no-remote",
            "--profile",
            tmp_path,
            f"http://127.0.0.1:{server.server_port}/",
        ]
        with subprocess.Popen(command, env={"HOME": str(tmp_path), "PATH": "/usr/bin:/bin"}) as firefox:
            try:
                first = reports.get(timeout=PATIENCE)
                assert "put x=1" in first.get("calls", "") and "ok after" in first["calls"], first
                assert reports.get(timeout=PATIENCE) == first
            finally:
                firefox.terminate()
                server.shutdown()
