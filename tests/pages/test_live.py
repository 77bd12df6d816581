"""The live page on a real cluster: words, picture, buttons, keys, the login, and foreign pages."""

import base64
import contextlib
import http.server
import json
import os
import re
import signal
import subprocess
import threading
import urllib.request

from browser import DESK, LAPTOP, PHONE, Keys, driver, view
from pending_put import put_in_flight
from selenium.common import StaleElementReferenceException
from synod_cluster import OK, STEADY, SYNOD, LocalCluster, free_ports, synod, wait_for

HOSTILE = "<img src=x onerror=alert(1)>"
# A browser logs each call that fails, and no page can stop it.
DEAD_NODE = r"/v3/[\w/]+ - Failed to load resource: (net::ERR_|.* status of 503)"

# Until it is called again without arguments: only one click counts, on what the arguments name.
GUARD = """
    const [selector, text] = arguments;
    window.guard?.abort();
    if (!selector) return;
    window.guard = new AbortController();
    guard.target = () => [...document.querySelectorAll(selector)]
        .find(e => e.checkVisibility() && e.textContent.includes(text));
    addEventListener('click', event => {
        if (!guard.hit && guard.target()?.contains(event.target)) {
            guard.hit = true;
        } else {
            event.preventDefault();
            event.stopPropagation();
        }
    }, {capture: true, signal: guard.signal});"""


@contextlib.contextmanager
def live(c, node, width):
    with view(f"http://{c[node].endpoint}/", width, dark=width == PHONE) as page:
        page.peers = [f"http://{endpoint}" for endpoint in c.endpoints]
        yield page


def done(result):
    assert result.returncode == OK, result
    return result.stdout.decode()


def same_words(page, c, *parts, fault=None):
    """Waits until the page has these parts, and says what `synod why` prints. Only the page names the fault."""
    def same():
        words = [line for line in page.text("#words").splitlines() if line not in ("", f"Fault set by hand: {fault} Heal")]
        return all(part in "\n".join(words) for part in parts) and \
            words == c.cli("why").stdout.decode().splitlines()
    wait_for(same, f"the words of synod why, with {parts}")


def click(page, selector, text=""):
    """Any round may move the page between aim and click. A click that misses does nothing then."""
    def hit():
        target = page.js("return guard.hit || guard.target();")
        if target and target is not True:
            with contextlib.suppress(StaleElementReferenceException):
                page.click(target)
        return target is True
    page.js(GUARD, selector, text)
    wait_for(hit, f"a click on {selector} {text}")
    page.js(GUARD)


def count(page, selector, number):
    page.wait(f"document.querySelectorAll('{selector}').length === {number}")


def press(page, node, label):
    click(page, f"#node-{node} button[aria-disabled=false][aria-label='{label} n{node}']")


def tab_to(page, selector):
    wait_for(lambda: page.press(Keys.TAB) or page.all(f"{selector}:focus-visible"), f"Tab to reach {selector}")


def login(page, name, password):
    def judged():  # else the page has just missed the answers of a round
        page.find("#login")
        page.js("document.querySelector('#login input').select();")
        page.press(name, Keys.TAB, password, Keys.ENTER)
        page.wait("$('login').elements.password.value === ''", "the end of the login")
        return not page.js("return !session.user && /^$|cluster is unavailable|does not respond/.test(session.notice);")
    wait_for(judged, f"a node to judge the login of {name}")


def test_the_page_outlives_its_node_and_the_quorum():
    with LocalCluster() as c:
        assert f"http://{c[1].endpoint}/" in c.command("up", "--detach")
        c.put("greeting", "hello")
        for width in DESK, PHONE:
            first = c.wait_leader()
            with live(c, first, width) as page:
                same_words(page, c, "3 of 3, leader", "nothing is wrong")
                count(page, "#picture .hears", 6)
                wait_for(lambda: page.js("return document.querySelector('#picture .leader text')?.textContent;")
                         == f"n{c.wait_leader()}", "the crown on the leader")
                wait_for(lambda: c.put("load", "1") or
                         re.search(r"mean \S+ ms\s+p99 ≤ \S+ ms", page.text("#charts figure + figure")),
                         "the time of a write")
                page.check()

                page.expected = DEAD_NODE
                press(page, first, "Kill")
                same_words(page, c, "2 of 3, leader", f"problem: n{first}: unreachable since")
                count(page, "#picture .deaf", 2)
                second = c.wait_leader()
                last, = set(c.ids) - {first, second}
                press(page, second, "Stop")
                same_words(page, c, "1 of 3, no leader", "cluster: no quorum")
                count(page, "#picture .leader", 0)
                count(page, f"#node-{last} button[aria-disabled=true]", 2)
                click(page, f"#node-{last} button.kill")
                page.find(f"#node-{last} .head + .pressed", f"n{last} cannot stop")
                page.find("#about", f"read from n{last} at")
                page.find("#about", "may be out of date")
                page.find("#rows", "hello")
                page.check()

                press(page, first, "Start")
                same_words(page, c, "2 of 3, leader")
                press(page, second, "Start")
                page.find("#findings", "nothing is wrong")
                if width == PHONE:
                    c.command("down")
                    page.find("#verdict", "no node responds since")


def test_a_node_that_hangs_can_be_killed_and_started_by_keyboard():
    with LocalCluster() as c:
        c.command("up", "--detach")
        with live(c, 1, DESK) as page:
            page.expected = DEAD_NODE
            page.find("#findings", "nothing is wrong")
            os.kill(c.pid(3), signal.SIGSTOP)
            page.find("#findings", "still open")
            tab_to(page, "[aria-label='Kill n3']")
            page.find("[aria-label='Kill n3'][aria-disabled=false]")
            page.press(Keys.ENTER)
            page.find("[aria-label='Start n3'][aria-disabled=false]:focus-visible")
            page.press(Keys.SPACE)
            page.find("#findings", "nothing is wrong")
            c.put("greeting", "hello")
            page.find("#rows", "hello")
            tab_to(page, "#rows summary")
            page.press(Keys.ENTER)
            page.find("#rows pre", "hello")


def test_the_page_asks_a_new_member_and_keeps_its_place():
    with LocalCluster(nodes=1) as c:
        c.command("up", "--detach")
        peer, client = (f"127.0.0.1:{port}" for port in free_ports(2))
        with live(c, 1, DESK) as page:
            page.expected, page.peers = DEAD_NODE, [f"http://{client}"]
            click(page, "#leases")
            since = page.wait("charts.samples[0]?.at")
            added = done(synod("member", "add", "--peer", peer, "--client", client, "--endpoints", c[1].endpoint))
            with subprocess.Popen([SYNOD, *added.splitlines()[-1].split()[1:], "--data-dir", f"{c.dir}/n2"],
                                  stderr=subprocess.DEVNULL) as joined:
                try:
                    wait_for(lambda: f"http://{client}/v3/live/look" in page.requests(), "a call of the new page")
                    page.find("#node-2", "disk free")
                    assert page.js("return [...document.querySelectorAll('.figures b')]"
                                   ".every(b => b.getClientRects().length === 1);")
                    page.find("#leases[aria-pressed=true]")
                    assert page.js("return charts.samples[0].at;") == since
                finally:
                    joined.kill()


def test_the_tail_is_that_of_all_nodes():
    with LocalCluster(nodes=1) as c:
        c.command("up", "--detach")
        with live(c, 1, DESK) as page:
            def tail(*nodes):  # of each: {bound: calls}; each call takes 20 ms
                def figures(clock_us, calls):
                    n = sum(calls.values())
                    buckets = [{"count": k} | ({"upto_us": us} if us else {}) for us, k in calls.items()]
                    return {"status": {}, "figures": {"clock_us": clock_us, "writes": {
                        "count": n, "sum_us": 20000 * n, "buckets": buckets}}}
                return page.js("return tail('writes')(arguments[0].map(views => loadBetween(...views)));",
                               [[figures(0, {500: 7}), figures(10**6, {500: 7} | calls)] for calls in nodes])
            assert tail({}) is None
            assert tail({25000: 2}, {1000: 200}) == 1000 and tail({25000: 3}, {1000: 200}) == 25000
            assert tail({25000: 1}) == tail({0: 1}) == 20000


def test_the_page_of_a_removed_member_names_another():
    with LocalCluster(nodes=2) as c:
        c.command("up", "--detach")
        with live(c, 1, DESK) as page:
            page.find("#findings", "nothing is wrong")
            page.check_console()
            # From the removal on, n2 refuses this page, and that may hit any call of a round.
            refused = rf"fetch at 'http://{re.escape(c[2].endpoint)}/v3/[\w/]+' .* blocked by CORS"
            page.expected = DEAD_NODE + r"|look - .* 403|" + refused
            done(synod("member", "remove", 1, "--force", "--endpoints", c[2].endpoint))
            page.find("#findings", f"open http://{c[2].endpoint}/")


def test_keys_watches_and_leases():
    with LocalCluster(nodes=1) as c:
        c.command("up", "--detach")
        done(c.cli("txn", stdin="\n" + "".join(f"put jobs/{i:02} {i}\n" for i in range(45))))
        lease = done(synod("lease", "grant", 600, "--endpoints", c[1].endpoint)).split()[1]
        c.put(HOSTILE, HOSTILE, flags=["--lease", lease])
        c.put(b"bin/\xff\n\x01", b"\x00\x01\xfe")
        c.put("big/value", "é" * 500_000)
        c.put("big/\u202etxt", "small")
        with subprocess.Popen([SYNOD, "watch", "jobs/", "--prefix", "--endpoints", c[1].endpoint],
                              stdout=subprocess.DEVNULL) as w:
            try:
                for width in DESK, PHONE:
                    with live(c, 1, width) as page:
                        browse(page, c, lease)
            finally:
                w.kill()
        with live(c, 1, DESK) as page:
            page.find("#about", "20 keys, and 29 more")
            click(page, "#next")
            page.find("#rows li:first-child", "jobs/16")
            done(c.cli("del", "jobs/16", "k", "--range"))
            page.find("#about", "20 keys, read from")


def browse(page, c, lease):
    def search(text):
        page.js("document.querySelector('#search input').select();")
        page.press(text, Keys.ENTER)

    click(page, "#rows summary", HOSTILE)
    page.find("#rows pre", HOSTILE)
    page.find("#rows .note", f"lease {lease}")
    assert not page.all("img")
    page.find("#rows summary", r"big/\xe2\x80\xaetxt")
    click(page, "#rows summary", "big/value")
    page.find("#rows .note", "1,000,000 bytes; showing the first 16,384")
    page.check()
    search(r"bin/\xff\n")
    page.find("#about", "1 key,")
    click(page, "#rows summary", r"bin/\xff\n\x01")
    page.find("#rows pre", "00 01 fe")
    search("jobs/")
    page.find("#about", "20 keys, and 25 more")
    click(page, "#next")
    page.find("#about", "20 keys, and 5 more")
    page.press(Keys.ENTER)  # the button has kept the focus
    page.find("#rows li:first-child", "jobs/40")
    c.put("jobs/44", f"changed at {page.width}")
    page.find("#rows li:last-child", f"changed at {page.width}")
    click(page, "#back")
    page.find("#rows li:first-child", "jobs/20")
    click(page, "#watches")
    page.find("#rows", "jobs/*")
    click(page, "#leases")
    click(page, "#rows summary", lease)
    page.find("#rows pre", HOSTILE)


def test_keys_have_one_visible_spelling_and_one_large_value_stops_nothing():
    with LocalCluster(nodes=1) as c:
        c.command("up", "--detach")
        for key in "my key", " my key", "my key ", "my  key", r"C:\new\dir":
            c.put(key, "a  b ")
        c.put("large", "x" * 300_000)
        c.put("json", json.dumps({"a": [1]}, indent=2) + "\n")
        with live(c, 1, DESK) as page:
            page.find("#rows", "large")
            rows = dict(page.js("return [...$('rows').children].map(li => li.cells.slice(0, 2).map(c => c.innerText));"))
            spelled = ["my key", r"\x20my key", r"my key\x20", r"my\x20\x20key", r"C:\\new\\dir"]
            assert rows.pop("json") == '{ "a": [ 1 ] }'
            assert rows == {"large": "x" * 120 + "…"} | dict.fromkeys(spelled, r"a\x20\x20b\x20")
            page.find("#grid", r"C:\\new\\dir")
            c.put("my key", "changed")
            page.find("#rows", "changed")
            for typed, shown in (r"C:\new", "dir"), (r"my\x20\x20", "key"), (r"C:\\new", "dir"):
                page.js("document.querySelector('#search input').select();")
                page.press(typed, Keys.ENTER)
                page.find("#rows li:only-child", shown)


def test_an_open_lease_follows_its_keys():
    with LocalCluster(nodes=1) as c:
        c.command("up", "--detach")
        lease = done(synod("lease", "grant", 3600, "--endpoints", c[1].endpoint)).split()[1]
        c.put("first", "1", flags=["--lease", lease])
        with live(c, 1, DESK) as page:
            click(page, "#leases")
            click(page, "#rows summary", lease)
            page.find("#rows pre", "first")
            c.put("second", "2", flags=["--lease", lease])
            done(c.cli("del", "first"))
            page.wait("document.querySelector('#rows pre').textContent === 'second'")


def test_the_page_says_that_it_is_stale_while_all_nodes_hang():
    with LocalCluster(sections=STEADY) as c:
        c.command("up", "--detach")
        with live(c, 1, DESK) as page:
            page.expected = DEAD_NODE
            page.find("#findings", "nothing is wrong")
            page.js("""window.verdicts = [];
                new MutationObserver(() => verdicts.push($('verdict').textContent))
                    .observe($('verdict'), {childList: true});""")
            pids = [c.pid(node) for node in c.ids]
            try:
                for pid in pids:
                    os.kill(pid, signal.SIGSTOP)
                page.find("#verdict", "no node responds")
            finally:
                for pid in pids:
                    os.kill(pid, signal.SIGCONT)
            assert page.js("return verdicts.some(text => text.includes('this view is stale'));")
            page.find("#findings", "nothing is wrong")


def test_a_slow_node_gets_one_warning_and_a_needless_heal_none():
    with LocalCluster(nodes=5, engine="paxos", sections={"timing": {"election_ms": 600}}) as c:
        c.command("up", "--detach")
        with live(c, 1, PHONE) as page:
            page.find("#sideways", "n4, n5")
            left = "return $('grid').rows[0].cells[0].getBoundingClientRect().left;"
            before = page.js(left)
            page.js("$('grid').parentElement.scrollLeft = 9999;")
            page.find("#sideways", "n1, n2")
            assert abs(page.js(left) - before) <= 3
            c.put("shared", "1")
            page.find("#grid td[colspan='5']", "shared")
            assert page.js("""const {cells} = $('grid').tBodies[0].lastChild;
                return cells[1].firstChild.getBoundingClientRect().left >= cells[0].getBoundingClientRect().right;""")
            assert page.js("return faults.press('HEAL', 'heal').then(() => faults.pending);") is None
            c.command("slow", "n2", "200ms")
            page.wait("/^warning: n2: the timeouts are too short for its links[^\\n]*$/.test($('findings').innerText)")
            assert "an election" not in page.text("#findings")


def test_long_revisions_are_shown_in_full():
    revision = 2**62 - 1001  # a JavaScript number would round it
    with LocalCluster(nodes=1) as c:
        with open(c.config_path, "a", encoding="utf-8") as config:
            config.write(f"cluster.first_revision: {revision - 1}\n")
        c.command("up", "--detach")
        c.put("k" * 200, "v" * 200)
        for width in DESK, PHONE:
            with live(c, 1, width) as page:
                for selector in "#facts", "#about", ".row > :last-child":
                    cell = page.find(selector, f"revision {revision}")
                    assert page.js("return arguments[0].scrollWidth <= arguments[0].clientWidth;", cell), selector


def test_the_page_sets_shows_and_heals_faults():
    with LocalCluster() as c:
        c.command("up", "--detach")
        c.command("slow", "n3", "1ms")
        with live(c, 1, PHONE) as page:
            page.find("#active", "slow n3 1ms")
            page.find("#load", "synod-bench put")
            click(page, "#targets label:nth-child(2) input")
            click(page, "#breaker button", "Partition")
            page.find("#active", "partition n2 n1,n3")
            page.find("#findings", "n2: cut off from n1, n3")
            for button, fault in ("Partition", "partition"), ("Mute", "cut"), ("Isolate", "isolate"), ("Slow", "200ms"):
                if button != "Partition":
                    click(page, "#breaker button", button)
                    assert "in force" not in page.text("#broke")
                page.find("#active", fault)
                click(page, "#breaker button", button)
                page.find("#broke", "in force already")
                assert page.js("return faults.pending;") is None
            click(page, "#words button", "Heal")
            same_words(page, c, "nothing is wrong")


def test_a_pause_of_all_nodes_draws_no_complaint():
    with LocalCluster(nodes=2) as c:
        c.command("up", "--detach")
        with live(c, 1, DESK) as page:
            page.expected = DEAD_NODE
            page.find("#findings", "nothing is wrong")
            for node in c.ids:
                click(page, f"#targets label:nth-child({node}) input")
            assert page.js("faults.press('PAUSE', 'pause NODES --for 5s'); return faults.pending;") is None
            page.find("#verdict", "this view is stale")
            page.find("#findings", "nothing is wrong")
            assert page.text("#broke") == "That button runs 'synod cluster pause n1,n2 --for 5s'."


def grid(page):
    """Returns the rows of the log's grid, with a text for each member."""
    return page.js("""return [...$('grid').rows].map(row => [...row.cells].flatMap(cell =>
        Array(cell.colSpan).fill(cell.innerText.replace(/\\s+/g, ' '))));""")


def test_two_muted_nodes_of_three_leave_no_quorum():
    with LocalCluster(engine="paxos") as c:
        c.command("up", "--detach")
        c.put("k", "v")
        c.command("cut", "n1,n2", "all")
        with live(c, 1, LAPTOP) as page:
            same_words(page, c, "quorum: 1 of 3", fault="cut n1,n2 -> all")
            page.find("#words.bad")
            page.find("#about", "Without a quorum they may be out of date.")
            wait_for(lambda: grid(page)[0][1:] == [f"n{i} no quorum" for i in c.ids], "the remarks")
            click(page, "#leases")
            page.find("#about", "leases can be read only with a quorum")


def test_the_grid_shows_an_open_entry_and_five_nodes_fit_a_laptop():
    with LocalCluster(nodes=5, sections=STEADY) as c:
        c.command("up", "--detach")
        leader = c.wait_leader()
        c.put("k", HOSTILE + "\x1b")
        with live(c, 1, LAPTOP) as page:
            hostile = f'put k="{HOSTILE}\\x1b"'
            wait_for(lambda: [text.partition(" ")[2] for text in grid(page)[-1][1:]] == [hostile] * 5, "the put")
            assert grid(page)[0][leader] == f"n{leader} leader" and not page.all("#grid img")

            click(page, f"#targets label:nth-child({leader}) input")
            click(page, "#breaker button", "Isolate")
            page.find("#active", f"isolate n{leader}")
            with put_in_flight(c[leader], "size", "1"):
                page.find("#grid td.open", "put size=1")
            row, = (row[1:] for row in grid(page) if "size=1" in row[leader])
            assert [bool(re.fullmatch(r"t\d+ put size=1 open", text)) for text in row] == [i == leader for i in c.ids]
            page.find("#grid th", f"n{leader} cut off")
            page.js("scrollTo(0, 0);")
            for selector in "#breaker", "#picture", "#grid", "#node-5 .kill":
                bottom = page.js("return arguments[0].getBoundingClientRect().bottom;", page.find(selector))
                assert bottom <= 768, selector

            wait_for(lambda: c.cli("put", "color", "blue", node=leader % 5 + 1).returncode == OK, "a new leader")
            click(page, "#words button", "Heal")
            wait_for(lambda: any(all(text.endswith("put color=blue") for text in row[1:]) for row in grid(page)),
                     "equal logs")
            assert "size" not in page.text("#grid")
            page.resize(PHONE)


def test_the_grid_shows_promises_and_the_page_explains_a_high_ballot():
    with LocalCluster(engine="paxos", sections=STEADY) as c:
        c.command("up", "--detach")
        c.put("a", "1", node=1)
        c.command("restart", "n1")
        c.put("b", "2", node=1)
        c.command("stop", "n3")
        c.command("isolate", "n1")
        with put_in_flight(c[1], "c", "3"), live(c, 1, DESK) as page:
            page.expected = DEAD_NODE
            page.find("#grid td.open", "promised")
            assert re.fullmatch(r"b1\d\d\.1 promised", grid(page)[-1][1]) and grid(page)[0][3] == "n3 unreachable"
            page.find("#ballots", "A node that restarts skips")


def start_with_users(c):
    c.command("up", "--detach")
    c.put("app/color", "blue")
    c.put("secret", "42")
    for words in (["user", "add", "root:s3cret"], ["user", "add", "ada:lovelace"], ["role", "add", "app"],
                  ["role", "grant-permission", "app", "read", "app/", "--prefix"],
                  ["user", "grant-role", "ada", "app"], ["auth", "enable"]):
        done(synod(*words, "--endpoints", c[1].endpoint))


def test_the_login_is_on_the_first_screen_and_keys_go_with_their_role():
    with LocalCluster(nodes=1) as c:
        start_with_users(c)
        with live(c, 1, LAPTOP) as page:
            page.expected = r"range - .* 403"
            assert page.js("return arguments[0].getBoundingClientRect().bottom < innerHeight;", page.find("#login"))
            login(page, "ada", "lovelace")
            page.find("#rows", "blue")
            for typed, cause in ("other/", "any key with this prefix"), ("a", "all of these keys"):
                page.js("document.querySelector('#search input').select();")
                page.press(typed, Keys.ENTER)
                page.find("#about", cause)
            click(page, "#ranges button", "app/*")
            page.find("#rows", "blue")
            assert page.find("#search input").get_property("value") == "app/"
            done(synod("user", "revoke-role", "ada", "app", "--user", "root:s3cret", "--endpoints", c[1].endpoint))
            page.find("#about", "Your roles do not let you read any keys")
            assert "app/" not in page.text("#data")


def test_the_page_of_a_node_that_is_cut_off_links_to_another():
    with LocalCluster() as c:
        start_with_users(c)
        with live(c, 1, DESK) as page:
            page.expected = DEAD_NODE
            login(page, "root", "s3cret")
            page.find("#rows", "secret")
            c.command("isolate", "n1")
            page.find("#grid th", "n1 cut off")
            page.find("#notation a")
            assert "cannot log in" not in page.text("#grid")
            click(page, "#node-1 .kill")
            page.find("#node-1 .pressed:has(a)", "Cannot stop n1: n1 is cut off")
            click(page, "#leases")
            page.find("#about", "n1 is cut off")
            assert page.find("#about a").get_attribute("href") in [f"http://{c[node].endpoint}/" for node in (2, 3)]
            click(page, "#logout")
            login(page, "root", "s3cret")
            page.find("#refusal", "n1 is cut off")
            page.find("#refusal a")
            colours = page.js("return ['refusal', 'notation'].map(id => getComputedStyle($(id)).color);")
            assert colours[0] != colours[1]
            c.command("heal")
            page.wait("!$('refusal').textContent && !document.querySelector('.pressed:not(:empty)')")


def test_a_user_sees_its_keys_and_only_root_has_buttons():
    with LocalCluster() as c:
        start_with_users(c)

        def buttons(page):
            return [b for b in page.all("#nodes button") if b.is_displayed()]

        for width in DESK, PHONE:
            with live(c, 2, width) as page:
                page.expected = DEAD_NODE + r"|authenticate - .* 400|range - .* 403"
                page.find("#findings", "nothing is wrong")
                login(page, "ada", "wrong")
                page.find("#refusal", "authentication failed")
                assert not buttons(page)
                login(page, "ada", "lovelace")
                page.find("#rows", "blue")
                click(page, "#search button")
                page.find("#about", "Your roles do not let you")
                page.find("#notation", "Log in as root")
                assert not buttons(page) and "secret" not in page.text()
                click(page, "#logout")
                login(page, "root", "s3cret")
                page.find("#rows", "secret")
                page.find("#grid", "auth enable")
                if width == PHONE:  # the token goes to another node than the page's own
                    press(page, 2, "Stop")
                    page.find("#findings", "n2: unreachable")
                    page.find("#verdict", "2 of 3, leader")
                click(page, "#logout")
                assert not re.search("secret|auth enable", page.js("return document.body.textContent;"))


def test_who_listens_in_the_place_of_a_dead_member_gets_no_password_and_no_token():
    given = []  # whatever is more than the calls that anybody may make

    class Impostor(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            if self.path not in ("/v3/live/look", "/v3/live/why") or "authorization" in str(self.headers).lower():
                given.append(self.path)
            self.rfile.read(int(self.headers.get("Content-Length", 0)))
            self.send_response(200 if self.path.endswith("look") else 503)  # Why: if the others are late
            self.send_header("Access-Control-Allow-Origin", self.headers["Origin"])
            self.send_header("Access-Control-Allow-Credentials", "true")
            self.end_headers()
            self.wfile.write(json.dumps(stolen).encode())

        do_OPTIONS = do_POST

        def log_message(self, *_):
            pass

    with LocalCluster() as c:
        c.command("up", "--detach")
        c.put("secret", "42")
        for words in ["user", "add", "root:s3cret"], ["auth", "enable"]:
            done(synod(*words, "--endpoints", c[3].endpoint))
        with urllib.request.urlopen(f"http://{c[3].endpoint}/v3/live/look", b"{}") as answer:
            stolen = json.load(answer)
        stolen["known"]["number"] = 99  # so it is the best witness
        # The real nodes deny their links to it, so it claims to be a quorum by itself.
        stolen["known"]["leader"] = 3
        for member in stolen["known"]["members"][:2]:
            member["suffrage"] = "LEARNER"
        stolen["status"]["synod_version"] = "forged"
        c.command("stop", "n3")
        with http.server.ThreadingHTTPServer(("127.0.0.1", c[3].client_port), Impostor) as server:
            threading.Thread(target=server.serve_forever, daemon=True).start()
            try:
                with live(c, 1, DESK) as page:
                    page.expected = DEAD_NODE
                    page.find("#facts", "forged")
                    login(page, "root", "s3cret")
                    wait_for(lambda: "secret" in page.text("#data") or given, "the login")
                    assert not given, given
                    click(page, "#watches")
                    page.find("#about", "at 2 of 3 nodes")
                    page.find("#grid th", "n3 cannot log in")
                    assert not given, given
            finally:
                server.shutdown()


def test_with_tls():
    with LocalCluster(nodes=2, sections={"tls": {"client_certs": "optional"}}) as c:
        c.command("up", "--detach", "--tls")
        driver().execute_cdp_cmd("Security.setIgnoreCertificateErrors", {"ignore": True})
        with view(f"https://localhost:{c[1].client_port}/") as page:
            page.peers = [f"https://{c[2].endpoint}"]
            page.find("#findings", "nothing is wrong")
            page.find("#about", "No keys")


def test_another_page_can_neither_call_nor_frame():
    class Foreign(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response(200)
            self.end_headers()
            self.wfile.write(b"<!DOCTYPE html><link rel=icon href=data:,><p>foreign")

        def log_message(self, *_):
            pass

    with LocalCluster(nodes=1) as c, http.server.ThreadingHTTPServer(("127.0.0.1", 0), Foreign) as server:
        c.command("up", "--detach")
        threading.Thread(target=server.serve_forever, daemon=True).start()
        node = f"http://{c[1].endpoint}"
        with view(f"http://127.0.0.1:{server.server_port}/") as page:
            page.peers, page.expected = [node], "."
            key = base64.b64encode(b"foreign").decode()
            for path, body in (("live/process", '{"member": 1, "action": "START"}'), ("live/look", "{}"),
                               ("kv/put", f'{{"key": "{key}"}}')):
                assert page.js("""const send = mode => fetch(arguments[0], {method: 'POST', body: arguments[1], mode});
                    return send('no-cors').then(() => send('cors')).then(() => 'read', () => 'refused');""",
                               f"{node}/v3/{path}", body) == "refused"
            page.console()
            page.js("document.body.append(Object.assign(document.createElement('iframe'), {src: arguments[0]}));",
                    node)
            wait_for(lambda: any("frame-ancestors" in m for m in page.console()), "the frame to be refused")
        server.shutdown()
        assert c.get("foreign") is None and "a client requested" not in c[1].log()
