#!/usr/bin/python3
"""The dashboard, in a browser: what it shows of real nodes, and to whom it can be read."""

import json
import os
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import browser  # noqa: E402
import tap  # noqa: E402
from browser import Browser  # noqa: E402
from cluster import Cluster, free_ports  # noqa: E402
from server import program_exists  # noqa: E402

HOSTILE = b"<img/src=x/onerror=document.title='taken'>"
VERDICT = "document.querySelector('#verdict').innerText"


def serving(cluster, count, **settings):
    """Starts nodes with HTTP; the addresses of their pages."""
    places = ["127.0.0.1:%d" % port for port in free_ports(count)]
    for place in places:
        cluster.add(http=place, **settings)
    cluster.agree()
    return ["http://%s/" % place for place in places]


def shows(page, text, where="body"):
    """Waits until a text is to be read somewhere."""
    return page.wait("document.querySelector(%s)?.innerText.includes(%s)" % (
        json.dumps(where), json.dumps(text)))


def figure(page, title):
    """The figure in large of a chart."""
    return page.value("document.querySelector('[aria-label=%s] strong').textContent" %
                      json.dumps(title))


def open_page(page, address):
    """Goes there, and waits for the first figures."""
    page.go(address)
    return page.wait("document.querySelectorAll('#members tbody tr').length > 0")


# -- what it shows -------------------------------------------------------------------------------


def shows_the_cluster(page, cluster, address):
    """Everything is there, and the page is content."""
    tap.ok(open_page(page, address), "the nodes are listed")
    tap.ok(shows(page, "All is well", "#verdict"), "all is well", page.value(VERDICT))
    for node in cluster.running():
        tap.ok(shows(page, "127.0.0.1:%d" % node.port, "#members"), "node %d is there" % node.index)
    tap.is_(page.value("document.querySelectorAll('#ring g').length"), 3, "each is in the ring")
    tap.ok(shows(page, "live", "#events-note"), "events are followed")


def updates(page, cluster):
    """Figures follow what clients do."""
    tap.ok(page.wait("document.querySelector('.chart strong').textContent === '0'"),
           "no requests yet", figure(page, "Requests/s"))
    with cluster.conn(1) as c:
        def busy():
            for i in range(200):
                c.set(b"busy-%d" % i, b"x" * 100)
                c.get(b"busy-%d" % i)
            return figure(page, "Requests/s") not in ("0", "–")
        tap.ok(any(busy() for _ in range(500)), "requests are counted")
    tap.ok(page.wait("document.querySelector('[aria-label=\"Hit ratio\"] strong').textContent"
                     " === '100 %'"), "all were hits", figure(page, "Hit ratio"))
    tap.ok(shows(page, "KiB", "#slabs"), "memory is shown by class")


def finds_keys(page, cluster):
    """A key that looks like HTML is text, typed or heard of."""
    page.value("document.querySelector('#key').focus()")
    page.call("Input.insertText", text=HOSTILE.decode())
    page.press("Enter", 13, "\r")
    tap.ok(shows(page, "is the primary", "#found"), "a key's node is named",
           page.value("document.querySelector('#found').innerText"))
    with cluster.conn() as c:
        if c.ask(b"stats hotkeys\r\n", None).startswith(b"ERROR"):
            tap.skip("a hot key is text", "the node does not know its hot keys")
            return
        c.until(b"END\r\n")

        def read():
            for _ in range(2000):
                c.get(HOSTILE)
            return page.value("document.querySelector('#hot').innerText").find("<img/src") >= 0
        tap.ok(any(read() for _ in range(200)), "a hot key is text")
    tap.is_(page.value("document.querySelectorAll('#hot img').length + document.title"), "0Magpie",
            "and nothing else")


def sees_a_death(page, cluster):
    """Of another node than the page's."""
    name = "127.0.0.1:%d" % cluster.node(2).port
    cluster.kill(2)
    tap.ok(shows(page, name + " is dead since", "#verdict"), "the first line says who is dead",
           page.value(VERDICT))
    tap.ok(shows(page, "Start it again", "#verdict"), "and what to do")
    tap.ok(shows(page, "figures are", "#members"), "its figures are marked as old")
    tap.ok(shows(page, name + " is dead", "#events"), "it is among the events")


def sees_its_own_node_die(page, cluster):
    """The page says that it knows nothing any more."""
    cluster.kill(0)
    tap.ok(shows(page, "does not answer", "#verdict"), "the page's own node is missed")
    tap.ok(page.value("document.body.classList.contains('stale')"), "all figures are marked as old")


# -- for whom ------------------------------------------------------------------------------------

# The least contrast between a colour of the text and what may be behind it, as WCAG counts.
CONTRAST = """(() => {
    const style = getComputedStyle(document.documentElement);
    const light = (name) => {
        const canvas = new OffscreenCanvas(1, 1).getContext("2d");
        canvas.fillStyle = style.getPropertyValue(name);
        canvas.fillRect(0, 0, 1, 1);
        const [r, g, b] = [...canvas.getImageData(0, 0, 1, 1).data].map((part) =>
            part <= 10 ? part / 3294 : ((part / 255 + 0.055) / 1.055) ** 2.4);
        return 0.2126 * r + 0.7152 * g + 0.0722 * b;
    };
    const ratio = ([front, back]) => {
        const [low, high] = [light(front), light(back)].sort((a, b) => a - b);
        return (high + 0.05) / (low + 0.05);
    };
    const tones = ["--good", "--warn", "--bad", "--busy"];
    return Math.min(...["--text", "--quiet", "--focus", ...tones].map((front) =>
        ratio([front, "--panel"])), ...tones.map((tone) => ratio([tone, `${tone}-back`])),
        ratio(["--quiet", "--back"]), ratio(["--focus", "--back"]));
})()"""


def can_be_read(page):
    """On a phone, in the dark, by who needs contrast."""
    for width in (360, 768, 1280):
        page.size(width, 740)
        tap.ok(page.wait("document.documentElement.scrollWidth <= innerWidth", 5),
               "%d pixels are wide enough" % width,
               page.value("document.documentElement.scrollWidth"))
    for scheme, is_light in (("light", True), ("dark", False)):
        page.prefer(prefers_color_scheme=scheme)
        back = page.value("getComputedStyle(document.body).backgroundColor.match(/\\d+/)[0]")
        tap.is_(int(back) > 128, is_light, "%s, if that is preferred" % scheme)
        tap.ok(page.value(CONTRAST) >= 4.5, "there is enough contrast", page.value(CONTRAST))


def can_be_used_by_keys(page):
    """The first two stops of Tab, and a pause."""
    page.value("document.activeElement.blur(), scrollTo(0, 0)")
    page.go(page.value("location.href"))
    page.wait("document.querySelectorAll('#members tbody tr').length > 0")
    page.press("Tab", 9)
    tap.is_(page.value("document.activeElement.className"), "skip", "one may skip the top")
    page.press("Tab", 9)
    page.press(" ", 32, " ")
    tap.is_(page.value("document.querySelector('#pause').getAttribute('aria-pressed')"), "true",
            "the next is the pause")
    # A look that was under way may still end; no other one begins.
    asked = "performance.getEntriesByName(new URL('cluster', location).href).length"
    tap.ok(page.value("new Promise((done) => setTimeout(() => { const before = %s; "
                      "setTimeout(() => done(%s === before), 2500); }, 1500))" % (asked, asked)),
           "a paused page asks nothing")
    page.press(" ", 32, " ")
    tap.ok(page.value("new Promise((done) => { const before = %s; const look = () => "
                      "%s > before ? done(true) : setTimeout(look, 50); look(); })" %
                      (asked, asked)), "and goes on")


def wants_a_token(page):
    """A node with http_token: the page asks for it, and again if it is wrong."""
    with Cluster(0, wait=False) as cluster:
        address, = serving(cluster, 1, http_token="secret")
        page.go(address)
        for token, note in (("wrong", ""), ("secret", "rejected")):
            tap.ok(page.wait("document.querySelector('#token')?.open") and
                   shows(page, note, "#token-note"), "a token is asked for")
            page.value("document.querySelector('#bearer').focus()")
            page.call("Input.insertText", text=token)
            page.press("Enter", 13, "\r")
        tap.ok(shows(page, "All is well", "#verdict"), "the right one lets in", page.value(VERDICT))


# -- the first line ------------------------------------------------------------------------------

# What is changed in a cluster that is well, and the level and the key of what is then told first.
FINDINGS = [
    ("", "good", "good"),
    ("nodes[1].member.state = 'dead'", "warn", "dead"),
    ("nodes[1].member.state = nodes[2].member.state = 'dead'", "bad", "dead"),
    ("nodes[1].member.state = 'dead'; view.cluster.replicas = 1", "bad", "dead"),
    ("nodes[1].member.state = 'dead'; nodes[1].member.place = null", "warn", "replaced"),
    ("nodes[1].member.state = 'left'", "warn", "stopped"),
    ("nodes[1].member.state = 'left'; nodes[1].member.place = null", "good", "good"),
    ("nodes[1].member.state = 'suspect'", "busy", "suspect"),
    ("view.cluster = { cluster: false, ready: false }", "busy", "starting"),
    ("nodes[1].error = 'no answer'", "warn", "silent"),
    ("nodes[1].lists.cluster.now.ready = false", "busy", "copying"),
    ("nodes[1].member.place = 'leaving'; view.ring.changing = true", "busy", "leaving"),
    ("view.ring.changing = true", "busy", "changing"),
    ("nodes[1].lists.cluster.now.ring_digest = 'b'", "bad", "digest"),
    ("nodes[1].lists.cluster.now.keys_behind = 1", "warn", "keys"),
    ("nodes[1].lists.cluster.now.clock_skew = -60", "bad", "clocks"),
    ("view.rates.unanswered = 3", "bad", "unanswered"),
    ("view.rates.refused = 3", "bad", "memory"),
    ("nodes[1].lists.general.now.accepting_conns = 0", "bad", "connections"),
    ("nodes[1].lists.persist.now.state = 'failed'", "warn", "disk 1"),
    ("nodes[1].lists.persist.now.state = 'readonly'", "bad", "disk 1"),
    ("nodes[0].lists.peers = { now: { 1: { client: 'h:1', 0: { state: 'open' } } } }", "warn",
     "links 0"),
]

EXAMINE = """(async () => {
    const { Doctor } = await import("/page/diagnose.js");
    const node = (id) => ({ id: `${id}`, client: `h:${id}`, error: null,
        member: { state: "alive", place: "up", since: 5 },
        lists: { cluster: { now: { ready: true, ring_digest: "a" } }, persist: { now: {} },
            general: { now: { accepting_conns: 1 } } } });
    const nodes = [node(0), node(1), node(2)];
    const view = { at: 0, nodes, cluster: { replicas: 2 }, ring: { changing: false }, rates: {} };
    %s;
    const doctor = new Doctor();
    doctor.examine(view, 0);
    const [first] = doctor.examine(view, 60000);
    return [first.level, first.key];
})()"""


def knows_what_is_wrong(page):
    """The finding that comes first, for each thing that may be wrong."""
    for change, level, key in FINDINGS:
        tap.is_(page.value(EXAMINE % change), [level, key], change or "nothing is wrong")


def in_a_browser():
    """One browser, and three nodes, for all."""
    with Browser() as page, Cluster(0, wait=False) as cluster:
        address = serving(cluster, 3)[0]
        page.size(1280, 900)
        for function, *args in (
                (shows_the_cluster, cluster, address), (updates, cluster), (finds_keys, cluster),
                (can_be_read,), (can_be_used_by_keys,), (knows_what_is_wrong,),
                (sees_a_death, cluster)):
            tap.guarded(function, page, *args)
        tap.is_(page.problems, [], "the page has complained of nothing")
        tap.guarded(sees_its_own_node_die, page, cluster)
        tap.guarded(wants_a_token, page)


program_exists()
if not browser.program():
    tap.skip_all("there is no browser (Debian: apt-get install chromium)")
tap.run([in_a_browser])
