"""The live page works in Chromium. This is the one short test for CI; tests/pages has the others."""

from browser import DESK, view

from synod_cluster import LocalCluster, wait_for


def test_live_page_shows_the_cluster_and_notices_a_stopped_node():
    with LocalCluster() as c:
        c.command("up", "--detach")
        with view(f"http://{c[1].endpoint}/", DESK) as page:
            page.peers = [f"http://{endpoint}" for endpoint in c.endpoints]
            page.expected = r"/v3/[\w/]+ - Failed to load resource"  # A browser logs each call that fails.
            page.wait("[1, 2, 3].every(id => document.querySelector('#node-' + id))")
            wait_for(lambda: "nothing is wrong" in page.text("#words").lower(), "a healthy cluster")
            c.command("stop", "3")
            wait_for(
                lambda: "n3" in page.text("#words") and "nothing is wrong" not in page.text("#words").lower(),
                "the news",
            )
