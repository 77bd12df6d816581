"""Clusters side by side fit a screen of 1366 x 768 pixels, in the playground and in a film."""

import urllib.parse

import pytest
from browser import LAPTOP, PLAYGROUND, view

from synod_sim import GREEN, expect, path, sim

pytestmark = pytest.mark.needs(PLAYGROUND)

# What is left of 768 pixels under a browser's tabs and address bar, and above a task bar.
WINDOW_HEIGHT = 650

# Lists what keeps a reader from seeing all elements of a selector without scrolling.
FAULTS = """
    const faults = [];
    const elements = [...document.querySelectorAll(arguments[0])];
    if (document.documentElement.scrollHeight > innerHeight) faults.push('the page scrolls');
    if (elements.length === 0) faults.push('nothing matches');
    for (const element of elements) {
        const box = element.getBoundingClientRect();
        const bottoms = [stage.dock.getBoundingClientRect().top];
        for (let up = element.parentElement; up; up = up.parentElement) {
            if (up.matches('.logs, .calls, #panel')) bottoms.push(up.getBoundingClientRect().bottom);
        }
        if (box.height === 0 || box.top < 0 || box.bottom > Math.min(...bottoms) + 0.5) {
            faults.push(`hidden or cut off: ${element.cloneNode().outerHTML.slice(0, 60)}`);
        }
    }
    for (const role of document.querySelectorAll('.ring .role')) {
        const pixels = parseFloat(getComputedStyle(role).fontSize) * role.getScreenCTM().a;
        if (pixels < 9) faults.push(`the words of a picture have ${pixels} pixels`);
    }
    return [...new Set(faults)];"""

CLUSTERS = ".cluster h2, .ring, .counts, .log-row, .calls"


def assert_fits(page, selector, height):
    page.resize(LAPTOP, height)
    page.settle()
    faults = page.js(FAULTS, selector)
    assert not faults, (height, faults)


def three_engines(nodes):
    script = f"nodes {nodes}\nrun 1s\n" + "put leader name charlie_1234\nrun 200ms\n" * 9
    query = urllib.parse.urlencode({"script": script, "engines": "paxos multipaxos raft"})
    return f"{PLAYGROUND}#{query}"


def test_three_engines_fit_with_pictures_counts_and_logs():
    for nodes, height in (3, WINDOW_HEIGHT), (5, WINDOW_HEIGHT), (7, 768):
        with view(three_engines(nodes), LAPTOP) as page:
            page.wait(f"document.querySelectorAll('.node').length === {3 * nodes}")
            assert_fits(page, f".toolbar, {CLUSTERS}", 768)
            assert_fits(page, f".toolbar, {CLUSTERS}", height)


def test_each_put_shows_its_own_cost_where_it_can_be_seen():
    with view(three_engines(3), LAPTOP) as page:
        newest = ".calls li:nth-child(-n + 2) .cost"
        page.wait(f"document.querySelectorAll('{newest}').length === 6")
        page.resize(LAPTOP, WINDOW_HEIGHT)
        page.settle()
        costs = page.js(
            """return [...document.querySelectorAll(arguments[0])].map(cost => {
                const [own, list] = [cost, cost.closest('.calls')].map(e => e.getBoundingClientRect());
                return own.bottom <= list.bottom && own.right <= list.right ? cost.textContent : 'cut off';
            });""",
            newest,
        )
        assert costs == 2 * ["10 messages, 2 round trips"] + 4 * ["6 messages, 1 round trip"]
        assert page.js("return [...document.querySelectorAll('.calls b')].every(b => b.scrollWidth <= b.clientWidth);")


def test_three_puts_at_once_show_their_costs_beside_a_notice_and_add_up():
    with view(PLAYGROUND + "#lesson=one-prepare", LAPTOP) as page:
        page.find(".cluster + .cluster")
        page.js("stage.command('run until leader\\nrun until quiet');")
        for _ in range(3):
            page.click("button", "Put")
        page.find(".notice", "Paused")
        for height in 768, WINDOW_HEIGHT:
            assert_fits(page, ".calls li:nth-child(3) .cost", height)
        assert page.js("return stage.notice.getBoundingClientRect().top >= stage.dock.getBoundingClientRect().top;")
        page.js("stage.command('run 200ms');")
        assert [count.text for count in page.all("[data-count=round_trips] dd")] == ["6", "5"]


def test_events_rules_and_help_take_the_place_of_the_logs():
    with view(three_engines(5), LAPTOP) as page:
        page.click(".panes button", "Events")
        assert_fits(page, ".ring, .story", WINDOW_HEIGHT)
        page.click(".cluster:last-child .moment-told:last-child button.told")
        assert_fits(page, ".ring, .rule, .says", WINDOW_HEIGHT)
        page.click(".panes button", "Help")
        assert_fits(page, ".ring, .reading:not(:empty)", WINDOW_HEIGHT)
        page.click(".panes button", "Logs")
        assert_fits(page, CLUSTERS, WINDOW_HEIGHT)


def test_a_lesson_fits_beside_its_two_clusters():
    with view(PLAYGROUND + "#lesson=one-prepare", LAPTOP) as page:
        page.find(".cluster + .cluster")
        assert_fits(page, f".lesson, .toolbar, {CLUSTERS}", WINDOW_HEIGHT)


def test_a_film_of_three_engines_fits():
    expect(sim("play", "crash-leader", "--to", "1s", "-o", path("film.html")), GREEN)
    with view(path("film.html"), LAPTOP) as page:
        page.find(".cluster + .cluster + .cluster")
        assert_fits(page, CLUSTERS, 768)
