#!/usr/bin/env python3
"""Makes cache values from seeds: the same kind, seed and number always give the same value.

    users = values.kind("json")
    users.one(7); users.many(0, 1000)        # bytes; a list of bytes

| kind    | mean size | zstd -1 with a trained dictionary of 64 KB, a value at a time |
| json    | 227 bytes | 4.1 times smaller |
| session | 379       | 4.4 |
| package | 781       | 2.9 |
| debian  | 795       | 2.8; real text: the package lists of Debian 12 |
| random  | 300       | no gain |

A value joins its number with one piece from each of two pools. The pools' sizes are coprime, and
each is far larger than a compression dictionary. A value therefore costs about a
microsecond, and compresses alone as if all its fields were fresh.

As a program it writes values to files, one each, for `zstd --train` and `zstd -b`:

    values.py KIND COUNT FOLDER
"""

import functools
import itertools
import os
import random
import subprocess
import sys

POOLS = (16381, 16369)  # primes
FIRST_ID = 1000000

FIRST_NAMES = """James Mary Robert Patricia John Jennifer Michael Linda David Elizabeth William
Barbara Richard Susan Joseph Jessica Thomas Sarah Carlos Maria Wei Yan Ahmed Fatima Ivan Olga Hans
Anna Luca Sofia Hiroshi Yuki Raj Priya Pierre Camille Jan Eva Omar Leila""".split()
LAST_NAMES = """Smith Johnson Williams Brown Jones Garcia Miller Davis Rodriguez Martinez Wilson
Anderson Taylor Moore Jackson Martin Lee Wang Zhang Chen Kumar Singh Khan Ali Ivanov Mueller Schmidt
Rossi Silva Santos Sato Suzuki Kim Park Nguyen Dubois Novak Kowalski Jensen Cohen""".split()
DOMAINS = ["example.com", "example.org", "example.net", "mail.example", "post.example"]
PLACES = [("US", "en_US", "America/New_York"), ("US", "en_US", "America/Los_Angeles"),
          ("GB", "en_GB", "Europe/London"), ("DE", "de_DE", "Europe/Berlin"),
          ("FR", "fr_FR", "Europe/Paris"), ("BR", "pt_BR", "America/Sao_Paulo"),
          ("IN", "en_IN", "Asia/Kolkata"), ("JP", "ja_JP", "Asia/Tokyo")]
AGENTS = ["Mozilla/5.0 (Windows NT 10.0; Win64; x64) Chrome/%d.0",
          "Mozilla/5.0 (Macintosh; Intel Mac OS X) Safari/%d.1",
          "Mozilla/5.0 (X11; Linux x86_64) Firefox/%d.0",
          "Mozilla/5.0 (Linux; Android 14) Chrome/%d.0 Mobile"]
PAGES = ["/", "/cart", "/checkout", "/account/orders", "/search", "/product/%d", "/category/%d"]
WORDS = """library for the and files development of to tool module data support documentation with
Python interface server client plugin bindings command line utility based simple fast system network
framework runtime shared headers parser format image audio video text file package extension driver
graphical toolkit manager implementation protocol database engine language compiler test debug
symbols common core utilities web font game editor viewer converter generator analysis scientific
desktop terminal secure portable small modular distributed parallel static dynamic access""".split()
SYLLABLES = [a + b for a in "b c d f g gl h j k l m n p pr qt r s st t v x z".split()
             for b in "a e i o u ar en il on ux".split()]
SECTIONS = "libs libdevel devel doc utils python perl net admin science text x11 games web".split()


def _skewed(rng, choices):
    """One of choices, the first ones most often."""
    return choices[int(len(choices) * rng.random() ** 3)]


def _date(rng):
    return "%d-%02d-%02d" % (rng.randint(2019, 2025), rng.randint(1, 12), rng.randint(1, 28))


def _user_head(rng):
    first, last = rng.choice(FIRST_NAMES), rng.choice(LAST_NAMES)
    return '"name":"%s %s","email":"%s.%s@%s","active":%s,' % (
        first, last, first.lower(), last.lower(), _skewed(rng, DOMAINS),
        _skewed(rng, ["true", "false"]))


def _user_tail(rng):
    return ('"created_at":"%s","roles":[%s],"country":"%s",'
            '"settings":{"theme":"%s","notifications":%s},"login_count":%d,"plan":"%s"}') % (
        _date(rng), _skewed(rng, ['"user"', '"user","editor"', '"user","admin"']),
        rng.choice(PLACES)[0], rng.choice(["light", "dark"]), rng.choice(["true", "false"]),
        rng.expovariate(1 / 80), _skewed(rng, ["free", "pro"]))


def _php(name, text):
    return '%s|s:%d:"%s";' % (name, len(text), text)


def _session_head(rng):
    return (_php("username", rng.choice(FIRST_NAMES).lower() + str(rng.randrange(1000)))
            + _php("csrf_token", rng.randbytes(16).hex()) + "logged_in|b:1;"
            + _php("locale", rng.choice(PLACES)[1])
            + _php("ip_address", "10.%d.%d.%d" % tuple(rng.randbytes(3)))
            + "last_activity|i:%d;" % (1760000000 + rng.randrange(86400)))


def _session_tail(rng):
    cart = ['i:%d;a:2:{s:10:"product_id";i:%d;s:8:"quantity";i:%d;}' % (
        i, rng.randrange(5000), _skewed(rng, [1, 2, 3])) for i in range(_skewed(rng, range(5)))]
    return (_php("user_agent", rng.choice(AGENTS) % rng.randint(118, 125))
            + _php("last_page", rng.choice(PAGES).replace("%d", str(rng.randrange(500))))
            + "cart|a:%d:{%s}flash_messages|a:0:{}remember_me|b:0;" % (len(cart), "".join(cart)))


def _name(rng):
    return "".join(rng.choices(SYLLABLES, k=rng.randint(2, 3)))


def _version(rng):
    return "%d.%d.%d" % (_skewed(rng, range(12)), _skewed(rng, range(30)), _skewed(rng, range(10)))


@functools.lru_cache(maxsize=None)
def _libraries():
    rng = random.Random(0)
    return ["lib%s%d (>= %s)" % (_name(rng), rng.randrange(7), _version(rng)) for _ in range(1500)]


def _package_head(rng):
    name = _skewed(rng, ["", "lib", "python3-", "node-"]) + _name(rng)
    name += _skewed(rng, ["", "-dev", "-doc", "-common"])
    version = "%s-%d" % (_version(rng), _skewed(rng, range(1, 6)))
    team, machine = _skewed(rng, SECTIONS), rng.choice(["amd64", "all"])
    return ("Package: %s\nVersion: %s\nInstalled-Size: %d\n"
            "Maintainer: Debian %s Maintainers <pkg-%s-maintainers@lists.example.org>\n"
            "Architecture: %s\nHomepage: https://code.example.org/%s\nSection: %s\n"
            "Priority: optional\nFilename: pool/main/%s/%s/%s_%s_%s.deb\n") % (
        name, version, rng.lognormvariate(6, 2), team.title(), team, machine, name,
        rng.choice(SECTIONS), name[0], name, name, version, machine)


def _package_tail(rng):
    depends = ["libc6 (>= 2.34)"]
    depends += [_skewed(rng, _libraries()) for _ in range(min(60, int(rng.expovariate(1 / 5.3))))]
    depends += [_name(rng) + "-" + rng.choice(WORDS) for _ in range(rng.randrange(6))]
    words = [_skewed(rng, WORDS) if rng.random() < 0.6 else _name(rng)
             for _ in range(rng.randint(5, 22))]
    form = "Depends: %s\nDescription: %s\nDescription-md5: %s\nSize: %d\nMD5sum: %s\nSHA256: %s\n"
    return form % (
        ", ".join(depends), " ".join(words), rng.randbytes(16).hex(), rng.lognormvariate(11, 2),
        rng.randbytes(16).hex(), rng.randbytes(32).hex())


def debian_paragraphs():
    """The paragraphs of apt's lists, else of dpkg's status file; [] on other systems."""
    for command in (["apt-cache", "dumpavail"], ["cat", "/var/lib/dpkg/status"]):
        try:
            text = subprocess.run(command, capture_output=True, check=False).stdout
        except OSError:
            continue
        found = [each + b"\n" for each in text.split(b"\n\n") if each.strip()]
        if found:
            return found
    return []


class Values:
    """Values that are `form % (number, head, tail)`. Numbers start at 0."""

    def __init__(self, form, heads, tails):
        self.form, self.heads, self.tails = form, heads, tails

    def one(self, number):
        """The value of this number."""
        return self.form % (FIRST_ID + number, self.heads[number % len(self.heads)],
                            self.tails[number % len(self.tails)])

    def many(self, first, count):
        """The values of count numbers from first on, as a list."""
        numbers = range(FIRST_ID + first, FIRST_ID + first + count)
        return list(map(self.form.__mod__, zip(numbers, _from(self.heads, first, count),
                                               _from(self.tails, first, count))))


class Noise:
    """Values of 100 to 500 random bytes, which no compressor can shrink."""

    def __init__(self, seed):
        self.pool = random.Random(seed).randbytes((1 << 24) + 500)

    def one(self, number):
        """The value of this number."""
        at = number * 2654435761 % (1 << 24)
        return self.pool[at:at + 100 + number * 7919 % 401]

    def many(self, first, count):
        """The values of count numbers from first on, as a list."""
        return list(map(self.one, range(first, first + count)))


def _from(pool, first, count):
    at = first % len(pool)
    return itertools.chain(pool[at:at + count], itertools.cycle(pool))


MADE = {
    "json": (b'{"id":%d,%b%b', _user_head, _user_tail),
    "session": (b"user_id|i:%d;%b%b", _session_head, _session_tail),
    "package": (b"Id: %d\n%b%b", _package_head, _package_tail),
}
KINDS = [*MADE, "debian", "random"]


@functools.lru_cache(maxsize=None)
def kind(name, seed=1):
    """The values of one of KINDS. Returns None for "debian" on a system without that text."""
    rng = random.Random("%s %d" % (name, seed))
    if name == "random":
        return Noise(seed)
    if name == "debian":
        paragraphs = debian_paragraphs()
        rng.shuffle(paragraphs)
        return Values(b"Id: %d\n%b%b", paragraphs, [b""]) if paragraphs else None
    form, *pieces = MADE[name]
    return Values(form, *([piece(rng).encode() for _ in range(size)]
                          for piece, size in zip(pieces, POOLS)))


@functools.cache
def _records():
    return b",".join(kind("json").many(0, 20000))


def document(number, size):
    """A part of a list of "json" values, of up to 4 MB. It compresses without a dictionary."""
    start = number * 2654435761 % (len(_records()) - size)
    return _records()[start:start + size]


def main():
    """Writes the files."""
    if len(sys.argv) != 4 or sys.argv[1] not in KINDS:
        sys.exit("usage: values.py %s COUNT FOLDER" % "|".join(KINDS))
    os.makedirs(sys.argv[3], exist_ok=True)
    for number, value in enumerate(kind(sys.argv[1]).many(0, int(sys.argv[2]))):
        with open(os.path.join(sys.argv[3], "%07d" % number), "wb") as out:
            out.write(value)


if __name__ == "__main__":
    main()
