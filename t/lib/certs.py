"""A throw-away certificate authority for tests, by the openssl program.

    ca = Authority()                # in a scratch directory that ends with the test
    node = ca.issue("node-1")       # good for 127.0.0.1, ::1, localhost and node-1
    Server("-Z", "-o", "ssl_chain_cert=%s,ssl_key=%s" % (node.cert, node.key))
    node.connect(server.port, ca)   # a connected socket that shows this certificate

All files are PEM; keys are of P-256, so that a test spends no time on them.
"""

import atexit
import collections
import ipaddress
import os
import shutil
import socket
import ssl
import subprocess
import tempfile
import time

import tap
from server import DEADLINE

_EXTENSIONS = """\
basicConstraints = critical, CA:FALSE
keyUsage = critical, digitalSignature
subjectAltName = %s
"""


_AUTHORITY = """\
[ca]
default_ca = ours
[ours]
certificate = DIR/ca.pem
private_key = DIR/ca.key
new_certs_dir = DIR
database = DIR/index
unique_subject = no
rand_serial = yes
default_md = sha256
policy = names
[names]
commonName = supplied
"""


def program_exists():
    """Ends the script with a skip if there is no openssl program."""
    if shutil.which("openssl") is None:
        tap.skip_all("no openssl program makes certificates")


def _openssl(*args):
    done = subprocess.run(("openssl",) + args, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, timeout=DEADLINE, check=False)
    if done.returncode != 0:
        raise OSError("openssl %s: %s" % (" ".join(args), done.stdout.decode("utf-8", "replace")))


def _date(days):
    """So many days from now, as the program takes it."""
    return time.strftime("%Y%m%d%H%M%SZ", time.gmtime(time.time() + days * 86400))


def _kind(host):
    try:
        ipaddress.ip_address(host)
        return "IP"
    except ValueError:
        return "DNS"


def context(ca=None, cert=None, key=None, name=True):
    """Returns a client's ssl.SSLContext. It trusts ca (None: any server) and presents cert, if
    given.

    name: the server's certificate must be for the host that is called.
    """
    made = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    made.check_hostname = ca is not None and name
    if ca is None:
        made.verify_mode = ssl.CERT_NONE
    else:
        made.load_verify_locations(ca.cert)
    if cert is not None:
        made.load_cert_chain(cert, key)
    return made


class Issued(collections.namedtuple("Issued", "cert key both")):
    """Files: a certificate, its private key, and one file with the two."""

    def connect(self, port, ca=None, host="127.0.0.1", timeout=DEADLINE):
        """A connected TLS socket that shows this certificate."""
        sock = socket.create_connection((host, port), timeout)
        try:
            return context(ca, self.cert, self.key).wrap_socket(sock, server_hostname=host)
        except BaseException:
            sock.close()
            raise


class Authority:
    """Signs certificates.  cert is the file of its own, which others are to believe."""

    def __init__(self, name="Test authority", days=None, age=0, parent=None):
        """With days, it is valid as for issue(), and parent may sign it."""
        self.dir = tempfile.mkdtemp(prefix="magpie-ca-")
        atexit.register(shutil.rmtree, self.dir, ignore_errors=True)
        os.chmod(self.dir, 0o755)  # a server that gives up root reads its certificate here
        self.cert, self.key = self._path("ca.pem"), self._path("ca.key")
        self._count = 0
        _openssl("req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                 "-subj", "/CN=" + name, "-days", "30", "-keyout", self.key, "-out", self.cert,
                 "-addext", "keyUsage=critical,keyCertSign")  # Python 3.13 insists on it
        with open(self._path("ca.conf"), "w") as out:
            out.write(_AUTHORITY.replace("DIR", self.dir))
        open(self._path("index"), "w").close()
        if days is not None:
            request, extensions = self._path("ca.req"), self._path("ca.ext")
            with open(extensions, "w") as out:
                out.write("basicConstraints = critical, CA:TRUE\nkeyUsage = keyCertSign\n")
            _openssl("req", "-new", "-key", self.key, "-subj", "/CN=" + name, "-out", request)
            _openssl("ca", "-batch", "-notext", "-config", (parent or self)._path("ca.conf"),
                     "-in", request, "-startdate", _date(-age), "-enddate", _date(days), "-extfile",
                     extensions, "-out", self.cert, *([] if parent else ["-selfsign"]))

    def _path(self, name):
        return os.path.join(self.dir, name)

    def revoke(self, *files, days=30):
        """The file of a list that revokes these certificates too.  Its next update is in days."""
        self._count += 1
        made, config = self._path("%d.crl" % self._count), self._path("ca.conf")
        for file in files:
            _openssl("ca", "-config", config, "-revoke", file)
        _openssl("ca", "-config", config, "-gencrl", "-crl_lastupdate", _date(min(days, 0) - 1),
                 "-crl_nextupdate", _date(days), "-out", made)
        return made

    def issue(self, name, hosts=("127.0.0.1", "::1", "localhost"), days=30, age=0):
        """A certificate for name (a DNS name) and hosts (names and addresses).

        days: how long it is good; below 0 it has expired.  age: for how many days it has been.  Each
        call makes files of its own.
        """
        self._count += 1
        stem = self._path("%d-%s" % (self._count, name))
        made = Issued(stem + ".pem", stem + ".key", stem + ".both")
        names = ["%s:%s" % (_kind(host), host) for host in (name, *hosts)]
        with open(stem + ".ext", "w") as out:
            out.write(_EXTENSIONS % ",".join(names))
        _openssl("req", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                 "-subj", "/CN=" + name, "-keyout", made.key, "-out", stem + ".req")
        _openssl("ca", "-batch", "-notext", "-config", self._path("ca.conf"), "-in", stem + ".req",
                 "-startdate", _date(-age if days > 0 else min(-age, days - 1)),
                 "-enddate", _date(days),
                 "-extfile", stem + ".ext", "-out", made.cert)
        os.chmod(made.key, 0o644)
        with open(made.both, "w") as out:
            for part in (made.cert, made.key):
                with open(part) as text:
                    out.write(text.read())
        return made
