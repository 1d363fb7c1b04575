#!/usr/bin/python3
"""Tests the dashboard in a browser: what it shows of real nodes, and its accessibility."""

import json
import os
import re
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import browser  # noqa: E402
import compressing  # noqa: E402
import flashing  # noqa: E402
import pauses  # noqa: E402
import tap  # noqa: E402
import values  # noqa: E402
from browser import Browser  # noqa: E402
from cluster import Cluster, free_ports  # noqa: E402
from server import Server, program_exists, wait_until  # noqa: E402
from web import ask, port_of  # noqa: E402

HOSTILE = b"<img/src=x/onerror=document.title='taken'>"
OWN = "0" * 16
NAMES = ("node-10", "node-2", "node-3")
PANELS = ("[...document.querySelectorAll('.verdict, .panel:not(.lists *), #members th')]"
          ".map((one) => [one.offsetLeft, one.offsetTop, one.offsetWidth, one.offsetHeight])")
VERDICT = "document.querySelector('#verdict').innerText"


def serving(cluster, count, **settings):
    """Starts nodes with HTTP; the addresses of their pages."""
    places = ["127.0.0.1:%d" % port for port in free_ports(count)]
    for index, place, name in zip([cluster.reserve() for _ in places], places, NAMES):
        cluster.start(index, http=place, node_id=name, **settings)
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


def column(page, name):
    """The texts of a column of the table of nodes."""
    return page.value("[...document.querySelectorAll('#members td[data-name=%s] .text')]"
                      ".map((cell) => cell.textContent)" % json.dumps(name))


def look_up(page, key):
    """Types a key and submits it."""
    page.value("document.querySelector('#key').select()")
    page.call("Input.insertText", text=key)
    page.press("Enter", 13, "\r")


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
    tap.ok(page.value("document.querySelector('#flash-charts').hidden"), "no charts of flash")
    tap.ok(shows(page, "is unknown", "#survival"), "without hits, the cost of a death is unknown")
    tap.ok(shows(page, "Not known yet", "#sizes-text"), "and so is what more memory would buy")
    wanted = page.value("import('/page/advice.js').then(({ SIZES }) => SIZES.map((s) => s.key))")
    with cluster.conn() as c:
        tap.is_(set(wanted) - set(c.stats(b"sizing")), set(), "the nodes have the keys for that")
    tap.is_(page.value("document.querySelectorAll('#ring path').length"), 3, "each is in the ring")
    tap.is_(column(page, "Node"), ["node-2", "node-3", "node-10"], "by name, in natural order")
    version = cluster.node(0).ctl("--version")[1].split()[1]
    tap.is_(column(page, "Version"), [version] * 3, "with their versions")
    tap.ok(shows(page, "serving", "#members"), "and the states of magpiectl")
    tap.ok(shows(page, "node-3 joined", "#events") and shows(page, "node-2 started", "#events"),
           "events from before the page was opened are there")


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
    with cluster.conn(1) as c:
        def is_measured():
            for _ in range(20):
                c.ask(b"get %s\r\n" % b" ".join(b"busy-%d" % i for i in range(200)), b"END\r\n")
            return "% of hits would survive" in page.value(
                "document.querySelector('#survival').innerText")
        tap.ok(wait_until(is_measured, browser.PATIENCE), "the surviving share of hits is shown")
    tap.ok(shows(page, "busy-", "#prefixes"), "memory is shown by prefix")
    tap.ok(shows(page, "200 distinct keys, 400 with", "#prefixes-note"), "beside the distinct keys")


def finds_keys(page, cluster):
    """A key that looks like HTML is text, typed or heard of."""
    with cluster.conn() as c:
        c.ask(b"set %s 7 7230 %d\r\n%s\r\n" % (HOSTILE, len(HOSTILE), HOSTILE))
        c.set(b"..", b"\xff\x00" * 3000)
        look_up(page, HOSTILE.decode())
        tap.ok(shows(page, HOSTILE.decode(), "#found pre"), "a key's value is text")
        tap.is_(page.value("[...document.querySelectorAll('#found dd')].map((one) => "
                           "one.textContent).join()"),
                re.compile(r"42 B,2 h,7,(node-\d+),(?!\1)node-\d+"),
                "with size, time to live, flags, primary and replica")
        look_up(page, "..")
        tap.ok(shows(page, "ff 00 ff", "#found") and shows(page, "(6000 bytes)", "#found"),
               "a binary value is hexadecimal")

        def read():
            for _ in range(2000):
                c.get(HOSTILE)
            return page.value("document.querySelector('#hot').innerText").find("<img/src") >= 0
        tap.ok(any(read() for _ in range(200)), "a hot key is text")

        def lists(text, where):
            read()
            return text in page.value("document.querySelector('%s').innerText" % where)
        tap.ok(wait_until(lambda: lists("127.0.0.1", "#clients"), browser.PATIENCE),
               "its client is listed")
        tap.ok(wait_until(lambda: lists("<img/src=x/", "#prefixes"), browser.PATIENCE),
               "its prefix is text")
    # On a busy machine, the title may begin with a warning about these reads.
    tap.is_(page.value("document.querySelectorAll('main img').length + document.title"),
            re.compile(r"0(Warning: )?Magpie"), "and nothing else")


def sees_a_death(page, cluster):
    """Of another node than the page's."""
    name = NAMES[2]
    cluster.kill(2)
    tap.ok(shows(page, "Dead: %s for" % name, "#verdict"), "the first line names the dead node",
           page.value(VERDICT))
    tap.ok(shows(page, "Start it or forget it", "#verdict"), "and what to do")
    tap.ok(shows(page, "last seen", "#members"), "its figures are marked as old")
    tap.ok(shows(page, name + " is dead", "#events"), "it is among the events")


def stays_in_place(page, before):
    """Load, a key's value and a dead node move nothing above the lists."""
    tap.is_(page.value(PANELS), before, "the layout has not moved")


def remembers_a_death(page, address):
    """A page that opens later."""
    page.go("about:blank")
    page.wait("location.href === 'about:blank'")
    open_page(page, address)
    tap.ok(shows(page, NAMES[2] + " is dead", "#events"), "a new page knows of the death")
    tap.ok(shows(page, NAMES[2], "#scope-note"), "and says that the node's history is missing")


def lists_a_superseded_node(page):
    """A new node has joined in place of a dead one."""
    with Cluster(3, replace_after="1s", http="127.0.0.1:0") as cluster:
        open_page(page, "http://127.0.0.1:%d/" % port_of(cluster.node(0)))
        cluster.kill(2)
        cluster.add()
        tap.ok(shows(page, ":%d" % cluster.client_ports[2], "#superseded"), "it is listed")
        tap.ok(shows(page, "All is well", "#verdict"), "and is no fault", page.value(VERDICT))
        tap.ok(shows(page, "3 of 3", "#ring"), "nor counted as a node")


def lists_gateways(page):
    """The page of a node lists them, and a gateway serves the page of the cluster."""
    with Cluster(3, http="127.0.0.1:0") as cluster:
        open_page(page, "http://127.0.0.1:%d/" % port_of(cluster.node(0)))
        tap.ok(page.value("document.querySelector('#gateways-panel').hidden"), "no panel at first")
        with cluster.gateway("--node-id=web-1", "--http=127.0.0.1:0") as gateway:
            tap.ok(shows(page, "web-1", "#gateways"), "a gateway is listed")
            open_page(page, "http://127.0.0.1:%d/" % port_of(gateway))
            tap.ok(shows(page, "All is well", "#verdict"), "its own page", page.value(VERDICT))
            tap.ok(shows(page, "3 of 3", "#ring"), "does not count it as a node")
            tap.ok(shows(page, "web-1", "#gateways"), "and lists it too")
            cluster.kill(2)
            tap.ok(shows(page, "Dead", "#verdict"), "it sees a death", page.value(VERDICT))


def names_a_paused_node(page):
    """All clients use a gateway, and a node is paused six times."""
    with Cluster(0, wait=False, gossip_profile=None, peer_timeout=None) as cluster:
        of_node = serving(cluster, 3)[0]
        cluster.serves()
        with cluster.gateway("--node-id=web-1", "--http=127.0.0.1:0") as gateway, \
                pauses.Traffic(gateway, pauses.reads(), clients=4) as traffic:
            open_page(page, "http://127.0.0.1:%d/" % port_of(gateway))
            for _ in range(6):
                traffic.go_on(1000)
                pauses.pause(cluster.node(2))
            for where in "gateway", "node":
                tap.ok(page.wait("/Commands for node-3 took up to [\\d.]+ m?s in the last minute/"
                                 ".test(document.querySelector('#first').innerText)", 10),
                       "the page of a %s names the node within 10 s" % where, page.value(VERDICT))
                tap.ok(shows(page, "web-1 → node-3", "#slow"), "it lists the slow commands")
                tap.ok(shows(page, "web-1: 127.0.0.1", "#clients"), "and the client")
                tap.ok(page.wait("document.querySelectorAll('#clients tbody tr').length === 1"),
                       "but not itself, once the test's first writes are forgotten")
                tap.ok(wait_until(lambda: figure(page, "Connections") == "4"), "four connections")
                page.go("about:blank")
                page.wait("location.href === 'about:blank'")
                open_page(page, of_node)


def has_no_half_empty_card(page):
    """The room below the content of each list is the card's padding."""
    tap.between(page.value(
        "Math.max(...[...document.querySelectorAll('.lists .panel')].map((card) => "
        "card.getBoundingClientRect().bottom - Math.max(...[...card.children].map("
        "(part) => part.getBoundingClientRect().bottom))))"), 0, 30, "cards fit their content")


def fill(node):
    """Stores more than the node has room for."""
    with node.conn() as c:
        for i in range(600):
            c.set(b"k%d" % i, bytes(20000))


def shows_memory_without_compression(page):
    """A node holds 19 MiB of items in 16."""
    with Server("--http=127.0.0.1:0", "-m", "16") as node:
        if not compressing.is_built_in(node):
            tap.skip("memory without compression", "built without libzstd")
            return
        users = values.kind("json").many(0, 78000)
        compressing.fill(node, [(b"user:%d" % i, value) for i, value in enumerate(users)])
        open_page(page, "http://127.0.0.1:%d/" % port_of(node))
        tap.ok(page.wait("/uncompressed 1[789]\\.\\d MiB/.test("
                         "document.querySelector('[aria-label=Memory]').innerText)"),
               "the chart of memory shows the size without compression")
        tap.is_(figure(page, "Memory"), re.compile(r"1[345]\.\d MiB"), "and the size as stored")
        page.go("about:blank")


def shows_flash(page):
    """A node with full memory and room on flash; then its device fails."""
    with flashing.node("--http=127.0.0.1:0") as node, node.conn() as conn:
        keys = flashing.fill(conn, 100)
        open_page(page, "http://127.0.0.1:%d/" % port_of(node))
        tap.ok(shows(page, "flash ", "#members"), "the table shows how full flash is")
        tap.is_(figure(page, "Flash"), re.compile(r"[\d.]+ MiB"), "a chart shows their bytes")

        def is_measured():
            flashing.read(conn, keys[:10] + flashing.fill(conn, 10))
            return all(figure(page, title) not in ("0", "0 B", "–") for title in (
                "Latency", "Hits/s by tier", "Flash traffic", "Flash latency"))
        tap.ok(wait_until(is_measured, browser.PATIENCE), "hits, traffic and latencies are shown")
        flashing.fail_writes(node, conn)
        tap.ok(shows(page, "The flash device is failing", "#first"), "a failing device is the first line",
               page.value(VERDICT))
        tap.ok(shows(page, "failing flash device", "#events"), "and an event")
        page.go("about:blank")


def shows_a_full_node_alone(page, node):
    """The node was filled before the page opened, and has been idle since."""
    wait_until(lambda: ",evicting," in str(ask(node, "GET", "/stats?of=history")[2]))
    open_page(page, "http://127.0.0.1:%d/" % port_of(node))
    tap.ok(shows(page, "Memory is full", "#verdict"), "full memory is the first line",
           page.value(VERDICT))
    tap.ok(shows(page, "is full and evicts", "#events"), "and an event")
    tap.ok(shows(page, "new items safe for", '[aria-label="Evictions/s"]'), "the promise is shown")
    tap.is_(page.value("['#shares', '#of', 'td[data-name=Share]'].map((what) => "
                       "document.querySelector(what).checkVisibility())"), [False] * 3,
            "a node alone has no ring and no shares")
    box = page.value("document.querySelector('[aria-label=\"Evictions/s\"] .u-over')"
                     ".getBoundingClientRect().toJSON()")

    def evicted_at(x):
        page.call("Input.dispatchMouseEvent", type="mouseMoved", x=x, y=box["top"] + 9)
        return figure(page, "Evictions/s") not in ("0", "–")
    tap.ok(any(map(evicted_at, range(int(box["right"]), int(box["left"]), -2))),
           "the chart has the evictions of the past")
    tap.is_(figure(page, "Eviction age"), re.compile(r"\d+ s"), "and their age")
    look_up(page, "never")
    tap.ok(shows(page, "No such key", "#found"), "a missing key is said to be missing")
    tap.ok(shows(page, "Unknown: never stored", "#found"), "with what is known of it")


def sees_its_own_node_die(page, cluster):
    """The page says that it knows nothing any more."""
    cluster.kill(0)
    tap.ok(shows(page, "does not answer", "#verdict"), "the page's own node is missed")
    tap.ok(page.value("document.body.classList.contains('stale')"), "all figures are marked as old")


# -- accessibility ---------------------------------------------------------------------------------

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
    """On a phone, in dark mode, and with enough contrast."""
    for width in (320, 360, 768, 1024, 1920, 1280):
        page.size(width, 740)
        tap.ok(page.wait("document.documentElement.scrollWidth <= innerWidth"),
               "%d pixels are wide enough" % width,
               page.value("document.documentElement.scrollWidth"))
        tap.is_(page.value("document.querySelector('.cluster').offsetTop < "
                           "document.querySelector('#charts').offsetTop"), width < 620,
                "only a phone has the nodes before the charts")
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
    looks = "performance.getEntriesByName(new URL('cluster', location).href)"
    asked = looks + ".length"
    tap.ok(page.value("new Promise((done) => { const now = performance.now(); setTimeout(() => "
                      "done(%s.every((one) => one.startTime <= now)), 2500); })" % looks),
           "a paused page asks nothing")
    page.press(" ", 32, " ")
    tap.ok(page.value("new Promise((done) => { const before = %s; const look = () => "
                      "%s > before ? done(true) : setTimeout(look, 50); look(); })" %
                      (asked, asked)), "and goes on")


def says_no_majority(page):
    """One voter of three is left."""
    with Cluster(0, wait=False) as cluster:
        open_page(page, serving(cluster, 3, write_level="quorum", replicas=3)[0])
        tap.ok(page.wait("document.querySelector('#members').innerText.match(/voter/g)?.length"
                         " === 3"), "the voters are marked")
        cluster.pause(1)
        cluster.pause(2)
        tap.ok(shows(page, "No majority here: quorum keys are refused", "#first") and
               shows(page, "missing voters (node-2, node-3)", "#first"),
               "the first line names them", page.value(VERDICT))
        tap.ok(shows(page, "node-10 refuses quorum keys", "#events"), "it is an event")
        cluster.kill(1)
        cluster.kill(2)


def names_a_node_with_other_settings(page):
    with Cluster(0, wait=False) as cluster:
        open_page(page, serving(cluster, 2)[0])
        cluster.node(1).ctl("config", "set", "replicas=3")
        tap.ok(shows(page, "asks for a value that is not in force: replicas=3", "#verdict"),
               "a node asks for other replicas", page.value(VERDICT))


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


# -- the history ---------------------------------------------------------------------------------

# Answers of nodes, an expression on the history that has taken them, and its value.  A node is
# [id, {time: [ms, reads, evictions, their age]}, events].
HISTORIES = [
    ("rates of nodes add up, whatever the length of a sample",
     [[["a", {1000: [5000, 50]}], ["b", {1000: [10000, 50]}]]], "last.reads", 15),
    ("a total waits for a node's late sample",
     [[["a", {1000: [5000, 50], 1005: [5000, 50]}], ["b", {1000: [5000, 50]}]]],
     "[last.time, last.reads]", [1000, 20]),
    ("a node that died stays in the past, and is not waited for",
     [[["a", {1000: [5000, 50]}], ["b", {1000: [5000, 50]}]], [["a", {1005: [5000, 50]}]]],
     "rows.slice(-2).map((row) => row.reads)", [20, 10]),
    ("the next request asks only for news", [[["a", {1000: [5000, 1]}]]], "history.since()", 1000),
    ("a node that answers for the first time is asked for its past",
     [[["a", {1000: [5000, 1]}]], [["a", {1005: [5000, 1]}], ["b", {1005: [5000, 1]}]]],
     "history.since()", 0),
    ("a time without samples is a gap", [[["a", {990: [5000, 5], 1000: [5000, 5]}]]],
     "rows.slice(-3).map((row) => row.reads)", [1, None, 1]),
    ("ages are weighted by evictions",
     [[["a", {1000: [5000, 0, 30, 100]}], ["b", {1000: [5000, 0, 10, 500]}]]], "last.idle", 200),
    ("the shortest promise counts, of the nodes that have one",
     [[["a", {1000: [5000, 0, 1, 1, 90]}], ["b", {1000: [5000, 0, 1, 1, 70]}],
       ["c", {1000: [5000, 0, 0, 0, -1]}], ["d", {1000: [5000, 0, 1, 1]}]]], "last.safe", 70),
    ("an hour has 120 points", [[["a", {time: [5000, 5] for time in range(5, 7205, 5)}]]],
     "[rows.length, rows[0].time, rows[0].reads]", [120, 3630, 1]),
    ("a node that restarted has lost its past; one that joined has none",
     [[["a", {900: [5000, 1], 1000: [5000, 1]}, ["1,started,%s," % OWN, "950000,died,b,"]],
       ["b", {1000: [5000, 1]}], ["c", {1000: [5000, 1]}]]],
     "[...'abcd'].map((id) => history.lacks(id, 900))", [False, True, False, True]),
    ("the longest-running node tells the cluster's events",
     [[["a", {}, ["5,started,%s," % OWN, "6,joined,b,"]],
       ["b", {}, ["1,started,%s," % OWN, "2,died,a,", "7,returned,a,"]]]],
     "history.events().map(({ id, what }) => `${id} ${what}`)",
     ["b started", "a died", "a started", "a returned"]),
]

ADD_UP = """(async () => {
    const history = new (await import("/page/history.js")).History();
    const columns = "ms,reads,evictions,evicted_idle_seconds,safe_seconds";
    for (const nodes of %s) {
        history.take(nodes.map(([node, all, events]) => ({ node, stats: { columns, events,
            samples: Object.fromEntries(Object.entries(all).map(([at, row]) => [at, `${row}`])) },
        })), history.since());
    }
    const rows = history.rows("", 3600), last = rows.at(-1);
    return %s;
})()"""


def adds_histories_up(page):
    """The page's sums of what nodes remember."""
    for reason, answers, expression, value in HISTORIES:
        tap.is_(page.value(ADD_UP % (json.dumps(answers), expression)), value, reason)


def in_a_browser():
    """One browser, and three nodes, for all."""
    with Browser() as page, Cluster(0, wait=False) as cluster, \
            Server("--http=127.0.0.1:0", "-m", "8") as alone:
        fill(alone)
        address = serving(cluster, 3)[0]
        page.size(1280, 900)
        tap.guarded(shows_the_cluster, page, cluster, address)
        tap.guarded(has_no_half_empty_card, page)
        layout = page.value(PANELS)
        for function, *args in (
                (updates, cluster), (finds_keys, cluster), (stays_in_place, layout), (can_be_read,),
                (can_be_used_by_keys,), (adds_histories_up,),
                (sees_a_death, cluster), (stays_in_place, layout), (remembers_a_death, address)):
            tap.guarded(function, page, *args)
        tap.is_(page.problems, [], "the page has complained of nothing")
        tap.guarded(sees_its_own_node_die, page, cluster)
        tap.guarded(shows_a_full_node_alone, page, alone)
        tap.guarded(shows_memory_without_compression, page)
        tap.guarded(shows_flash, page)
        tap.guarded(says_no_majority, page)
        tap.guarded(lists_a_superseded_node, page)
        tap.guarded(lists_gateways, page)
        tap.guarded(names_a_paused_node, page)
        tap.guarded(names_a_node_with_other_settings, page)
        tap.guarded(wants_a_token, page)


program_exists()
if not browser.program():
    tap.skip_all("there is no browser (Debian: apt-get install chromium)")
tap.run([in_a_browser])
