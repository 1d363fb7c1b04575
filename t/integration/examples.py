#!/usr/bin/python3
"""Runs client libraries that list three nodes: with all of them, and with one node killed.

frameworks.py runs the recipes that use a gateway.
"""

import contextlib
import glob
import os
import re
import select
import shutil
import subprocess
import sys
import tempfile
import time

sys.dont_write_bytecode = True
TOP = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..")
sys.path.insert(0, os.path.join(TOP, "t", "lib"))

import tap  # noqa: E402
from cluster import Cluster  # noqa: E402
from server import wait_until  # noqa: E402

PAGE = os.path.join(TOP, "t", "integration", "clients", "without_gateway.md")
EXAMPLE = re.compile(r"^```(\w+)\n(.*?)^```\n\n```output\n(.*?)^```$", re.M | re.S)
INI = re.compile(r"in `php.ini`:\n\n((?:    .*\n)+)")
NODE_PATH = os.path.join(TOP, "build-check", "node", "node_modules")
GO_PATH = "/usr/share/gocode"
SPY = "/usr/share/java/spymemcached.jar"
# language: file, command, and what must be there for it
LANGUAGES = {
    "python": ("example.py", ["/usr/bin/python3", "example.py"],
               ["/usr/lib/python3/dist-packages/pymemcache"]),
    "php": ("example.php", ["php", "example.php"], ["/usr/lib/php/*/memcached.so"]),
    "ruby": ("example.rb", ["ruby", "example.rb"], ["/usr/bin/ruby"]),
    "java": ("Example.java", ["java", "-cp", SPY, "Example.java"], [SPY, "/usr/bin/javac"]),
    "go": ("example.go", ["go", "run", "example.go"],
           [GO_PATH + "/src/github.com/bradfitz/gomemcache", "/usr/bin/go"]),
    "js": ("example.js", ["node", "example.js"],
           [os.path.join(os.environ.get("NODE_PATH", NODE_PATH), "memjs")]),
    "bash": ("example.sh", ["bash", "example.sh"], []),
}
# What replaces an example from its first "greeting" on.  For each line of input it makes 60
# requests, gets and sets in turn, and prints how many failed.
LOOPS = {
    "python": """import sys
def fails(i, key):
    try:
        return not cache.set(key, "v", noreply=False) if i % 2 else cache.get(key) != b"v"
    except Exception:
        return True
for _ in sys.stdin:
    print("failed", sum(fails(i, "k%d" % i) for i in range(60)), flush=True)
""",
    # Each request is a new page: the set-up becomes the body of page(), see looping().
    "php": """return $cache; }
while (fgets(STDIN)) {
    for ($i = $failed = 0; $i < 60; $i++) {
        $failed += $i % 2 ? !page()->set("k$i", 'v') : page()->get("k$i") !== 'v';
    }
    echo "failed $failed\\n";
}
""",
    "ruby": """$stdout.sync = true
while gets
  failed = (0...60).count do |i|
    i.odd? ? !cache.set("k#{i}", 'v', 0, raw: true) : cache.get("k#{i}", raw: true) != 'v'
  rescue Dalli::DalliError
    true
  end
  puts "failed #{failed}"
end
""",
    "java": """while (System.in.read() > 0) {
    int failed = 60;
    for (int i = 0; i < 60; i++) {
        try {
            if (i % 2 == 1 ? cache.set("k" + i, 0, "v").get() : "v".equals(cache.get("k" + i))) {
                failed--;
            }
        } catch (Exception e) {
            System.err.println(e);
        }
    }
    System.out.println("failed " + failed);
}
cache.shutdown(); }}
""",
    "go": """for line := 0; ; {
    if _, err := fmt.Scanf("%c", &line); err != nil { return }
    failed := 0
    for i := 0; i < 60; i++ {
        item := &memcache.Item{Key: fmt.Sprint("k", i), Value: []byte("v")}
        err := do(func(c *memcache.Client) error {
            if i%2 == 1 { return c.Set(item) }
            _, err := c.Get(item.Key)
            return err
        })
        if err != nil { failed++ }
    }
    fmt.Println("failed", failed)
}}
""",
    "js": """for await (const _ of process.stdin) {
  let failed = 0;
  for (let i = 0; i < 60; i++) {
    const request = i % 2 ? cache.set('k' + i, 'v', {}) : cache.get('k' + i).then(r => r.value);
    failed += !await request.catch(() => false);
  }
  console.log('failed ' + failed);
}
process.exit(); })();
""",
}
# Each session must hold what the round before stored.
SESSIONS = """<?php
for ($round = 0; fgets(STDIN); $round++) {
    for ($i = $failed = 0; $i < 60; $i++) {
        session_id("s$i");
        if (!@session_start()) {
            $failed++;
            continue;
        }
        $failed += ($_SESSION['round'] ?? null) !== ($stored[$i] ?? null);
        $_SESSION['round'] = $stored[$i] = $round;
        session_write_close();
    }
    fwrite(STDOUT, "failed $failed\\n");
}
"""
PATIENCE = 300  # seconds for a program, with its compiler


def is_installed(language):
    """Skips a check if the language or its library is missing."""
    _, command, needs = LANGUAGES[language]
    missing = [path for path in needs if not glob.glob(path)]
    if missing or not shutil.which(command[0]):
        tap.skip(language, "missing: %s" % (missing or command[0]))
        return False
    return True


class Program:
    """A running program in a new folder below top.  It ends with its input."""

    def __init__(self, top, language, text, ini=""):
        name, command, _ = LANGUAGES[language]
        self.folder = tempfile.mkdtemp(dir=top)
        environment = dict(os.environ, GOPATH=GO_PATH, GO111MODULE="off", GOFLAGS="",
                           GOCACHE=os.path.join(top, "go"), HOME=self.folder,
                           PHP_INI_SCAN_DIR=":" + self.folder)
        environment.setdefault("NODE_PATH", NODE_PATH)
        for path, content in ((name, text), ("php.ini", ini)):
            with open(os.path.join(self.folder, path), "w") as file:
                file.write(content)
        with open(os.path.join(self.folder, "stderr"), "w") as errors:
            self.proc = subprocess.Popen(command, cwd=self.folder, env=environment, bufsize=0,
                                         stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                         stderr=errors)

    def stderr(self):
        """Returns the end of its error output."""
        with open(os.path.join(self.folder, "stderr")) as errors:
            return errors.read()[-1000:]

    def failures(self):
        """Returns the next count that it prints, between the library's log lines."""
        while select.select([self.proc.stdout], [], [], PATIENCE)[0]:
            line = self.proc.stdout.readline()
            if line.startswith(b"failed "):
                return int(line.split()[1])
            if not line:
                break
        raise RuntimeError("%s printed no result: %s" % (self.proc.args, self.stderr()))

    def finish(self):
        """Ends its input and returns the rest of its output."""
        try:
            return self.proc.communicate(timeout=PATIENCE)[0].decode()
        finally:
            self.proc.kill()


def prints_its_output(top, language, text, want):
    """Runs an example as printed."""
    program = Program(top, language, text)
    tap.is_(program.finish(), want, language, program.stderr())


def looping(language, text):
    """Returns the example's set-up followed by its loop."""
    setup = text[:text.rindex("\n", 0, text.index("greeting")) + 1]
    return setup.replace("<?php", "<?php function page() {") + LOOPS[language]


def php_worker(text):
    """Returns the PHP program with one client for all requests, and a probe before each."""
    return (text.replace("$cache = new", "static $cache; if (!$cache) { $cache = new")
            .replace("$cache->getVersion()", "} $cache->getVersion()", 1))


def libraries_survive_a_killed_node(c, top, examples, ini):
    """Kills the first node of the list, to which every library is connected."""
    def one_round():
        for program in programs.values():
            program.proc.stdin.write(b"\n")
        return [program.failures() for program in programs.values()]

    with c.conn() as conn:
        for i in range(60):
            conn.set(b"k%d" % i, b"v")
    texts = {language: looping(language, text) for language, text, _ in examples
             if language in LOOPS}
    programs = {language: Program(top, language, text) for language, text in texts.items()}
    if "php" in programs:
        programs["php sessions"] = Program(top, "php", SESSIONS, ini)
        programs["php worker"] = Program(top, "php", php_worker(texts["php"]))
    with contextlib.ExitStack() as stack:
        for program in programs.values():
            stack.callback(program.finish)
        before = one_round()
        wait_until(lambda: not c.astray([b"memc.sess.key.s%d" % i for i in range(60)])
                   or "php" not in programs)
        c.kill(0)
        killed, after = time.monotonic(), []
        for seconds in (0, 2, 3.5):  # libmemcached tries a removed node again within 3 s
            time.sleep(max(0, killed + seconds - time.monotonic()))
            after.append(one_round())
        for (name, program), *failed in zip(programs.items(), before, *after):
            tap.note("%s: of 60 fail %d before, %d at once, %d and %d later" % (name, *failed))
            tap.ok(failed[1] <= 2 and sum(failed) == failed[1],
                   "%s survives a killed node" % name, program.stderr())


def main():
    """All examples, with one cache for all."""
    with open(PAGE) as file, Cluster(3) as c, \
            tempfile.TemporaryDirectory(prefix="magpie-t-") as top:
        page = re.sub(r"\b1121([123])\b", lambda m: str(c.client_ports[int(m[1]) - 1]),
                      file.read())
        found = EXAMPLE.findall(page)
        tap.is_({language for language, _, _ in found}, set(LANGUAGES), "the page has them all")
        examples = [example for example in found if is_installed(example[0])]
        for example in examples:
            c.node(0).once(b"flush_all\r\n")
            tap.guarded(prints_its_output, top, *example)
        tap.guarded(libraries_survive_a_killed_node, c, top, examples, INI.search(page)[1])
    tap.done()


if __name__ == "__main__":
    main()
