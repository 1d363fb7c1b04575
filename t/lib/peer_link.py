"""The TCP cluster protocol with a pre-shared key, implemented independently of src/.

    with Link(node, keys_in(path)[0], tenant=b"shop") as link:
        link.ask(command(GET, b"shop:1"))
"""

import ctypes
import ctypes.util
import hashlib
import hmac
import pathlib
import re
import socket
import struct
from ctypes import CFUNCTYPE, POINTER, c_char_p, c_int, c_size_t, c_uint, c_uint64, c_void_p

import pages
import sealed
from server import DEADLINE

IDENTITY, RELAYS, GATEWAY = 0x400, 0x10000, 0x80000  # features of a hello
_TENANT_EXTENSION = 0xff4d

_ssl = ctypes.CDLL(ctypes.util.find_library("ssl") or "libssl.so.3")
_xxh3 = ctypes.CDLL(ctypes.util.find_library("xxhash") or "libxxhash.so.0").XXH3_64bits
_xxh3.restype, _xxh3.argtypes = c_uint64, (c_char_p, c_size_t)
_UseSession = CFUNCTYPE(c_int, c_void_p, c_void_p, POINTER(c_char_p), POINTER(c_size_t),
                        POINTER(c_void_p))
_AddExtension = CFUNCTYPE(c_int, c_void_p, c_uint, POINTER(c_char_p), POINTER(c_size_t), c_void_p,
                          c_void_p)


def source(path):
    """Returns the text of a file of src/."""
    return pathlib.Path(pages.TOP, "src", path).read_text()


def _enum(name, first):
    body = re.search(rf"enum peer_{name} {{(.*?)}};", source("proto/peer.h"), re.S)[1]
    return {word: first + i for i, word in enumerate(re.findall(r"^    PEER_(\w+)", body, re.M))}


PURPOSES, VERDICTS = _enum("purpose", 1), _enum("verdict", 0)
FRAMES = {name: int(number) for name, number in
          re.findall(r"^FRAME\((\w+), +(\d+)", source("proto/peer_frames.def"), re.M)}


def hash_of(data):
    """hash_bytes()."""
    return _xxh3(data, len(data))


def text(word):
    """A word after its length."""
    return bytes([len(word)]) + word


def _new(function, *args):
    function.restype = c_void_p
    return c_void_p(function(*args))


class Link:
    """A connection after its hello. verdict is a name of VERDICTS, or None if TLS has failed."""

    def __init__(self, node, key, tenant=b"", purpose="DATA", key_id=None, **hello):
        """node may be a Link that a node relays."""
        self.sock = (node.sock if isinstance(node, Link) else
                     socket.create_connection((node.host, node.cluster_port)))
        self.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVTIMEO,
                             struct.pack("ll", int(DEADLINE), 0))
        self.identity = b"%016x" % (key_id or int.from_bytes(key[:8], "big"))
        self.psk = hmac.digest(key, b"magpie peers magpie", hashlib.sha256)
        self.tenant, self.number = tenant, 0
        self.callbacks = _UseSession(self._use_session), _AddExtension(self._add_tenant)
        context = _new(_ssl.SSL_CTX_new, _new(_ssl.TLS_client_method))
        _ssl.SSL_CTX_set_psk_use_session_callback(context, self.callbacks[0])
        _ssl.SSL_CTX_add_client_custom_ext(context, _TENANT_EXTENSION, self.callbacks[1], None,
                                           None, None, None)
        self.tls = _new(_ssl.SSL_new, context)
        _ssl.SSL_CTX_free(context)
        _ssl.SSL_set_fd(self.tls, self.sock.fileno())
        self.verdict = self._greet(purpose, **hello) if _ssl.SSL_connect(self.tls) == 1 else None

    def _use_session(self, tls, _, identity, length, ret):
        session = _new(_ssl.SSL_SESSION_new)
        _ssl.SSL_SESSION_set1_master_key(session, self.psk, c_size_t(len(self.psk)))
        _ssl.SSL_SESSION_set_cipher(session, _new(_ssl.SSL_CIPHER_find, c_void_p(tls), b"\x13\x02"))
        _ssl.SSL_SESSION_set_protocol_version(session, 0x0304)
        identity[0], length[0], ret[0] = self.identity, len(self.identity), session.value
        return 1

    def _add_tenant(self, _tls, _type, data, length, *_):
        data[0], length[0] = self.tenant, len(self.tenant)
        return len(self.tenant) > 0

    def _greet(self, purpose, sender=77, nonce=1, features=IDENTITY | RELAYS | GATEWAY):
        self.send(struct.pack("<8sBBBBHHQQQ24x", b"MAGPIE\0\1", PURPOSES[purpose], 0, 1, 1,
                              sealed.LABEL, 0, sender, nonce, features))
        answer = self.read(64)
        self.node_id, self.nonce = struct.unpack("<QQ", answer[16:32])
        return list(VERDICTS)[answer[9]]

    def send(self, data):
        """Ignores a failure, which the next read shows."""
        _ssl.SSL_write(self.tls, data, len(data))

    def read(self, count):
        """Returns fewer bytes only if the node has closed the connection."""
        got, room = b"", ctypes.create_string_buffer(count)
        while len(got) < count:
            done = _ssl.SSL_read(self.tls, room, count - len(got))
            if done <= 0:
                if _ssl.SSL_get_error(self.tls, done) == 2:  # SSL_ERROR_WANT_READ
                    raise TimeoutError("the node neither answers nor closes")
                break
            got += room.raw[:done]
        return got

    def say(self, line):
        """Returns the first line of the reply to a text command."""
        self.send(line + b"\r\n")
        got = b""
        while not got.endswith(b"\n") and (more := self.read(1)):
            got += more
        return got

    def put(self, name, body=b"", flags=0, count=0, number=None):
        """Sends a frame."""
        self.number += 1
        head = struct.pack("<BBBBIQQHHII", 0xb7, 1, FRAMES[name], flags, len(body),
                           number or self.number, 0, count, 0, 60000, id(self) & 0xffffffff)
        self.send(head + struct.pack("<I", hash_of(head) & 0xffffffff) + body)

    def take(self, name):
        """Returns the body of the next frame of that type, or None if the connection ends."""
        while len(head := self.read(40)) == 40:
            body = self.read(struct.unpack("<I", head[4:8])[0])
            if head[2] == FRAMES[name]:
                return body
        return None

    def ask(self, entry):
        """Returns the reply to one command; None if it has not run, or if the connection ends."""
        self.put("COMMANDS", entry, count=1)
        body = self.take("ANSWERS")
        return body[8:] if body and body[0] == 0 else None

    def ping(self, flags=0, keys=0, apps=b"", name=b"liar"):
        """Sends the ping of a gateway. True if it is answered."""
        report = struct.pack("<QQQQIIH12x", 77, 1, 0, 0, keys, 0, 1)
        self.put("PING", report + text(name) + text(b"") + text(b"9.9.9") + apps, 2 | flags)
        return self.take("PONG") is not None

    def __enter__(self):
        return self

    def __exit__(self, *_):
        _ssl.SSL_free(self.tls)
        self.sock.close()


def command(opcode, key=b"", value=None, protocol="text", flags="", mode=0, parts=False):
    """Encodes a forwarded command. flags and mode are of the meta protocol."""
    fields, mask = b"", 0
    if protocol == "resp":
        fields, mask = bytes(5), 32
    if value is not None:
        fields, mask = fields + struct.pack("<I", len(value)), mask | 128
    if protocol == "meta":
        has = sum(1 << ord(letter) - ord("A") for letter in flags)
        fields, mask = fields + struct.pack("<QBB26x", has, 0, mode), mask | 64
    bits = ("text", "meta", "binary", "resp").index(protocol) | 8
    bits |= 0 if value is None else 128 if parts else 64
    return bytes([opcode, bits, len(key), mask]) + fields + key + (b"" if parts else value or b"")
