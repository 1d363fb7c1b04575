"""Gossip between nodes, implemented independently of src/: datagrams sealed with a key of
the key ring.

    voice = Voice(keys_in(path)[0], sender=7)
    voice.datagram(dead(victim, 2 ** 62, 7))
"""

import base64
import ctypes
import ctypes.util
import hashlib
import hmac
import struct
import time

MAX = 1232  # bytes of a datagram
LABEL = 33633  # of the name "magpie": the low half of a word of its hash
SEALED = 1  # flag

_crypto = ctypes.CDLL(ctypes.util.find_library("crypto") or "libcrypto.so.3")
_crypto.EVP_CIPHER_CTX_new.restype = ctypes.c_void_p
_crypto.EVP_aes_256_gcm.restype = ctypes.c_void_p


def _gcm(key, nonce, head, text):
    """What AES-256-GCM makes of the text, and its tag."""
    ctx = ctypes.c_void_p(_crypto.EVP_CIPHER_CTX_new())
    out, tag, done = ctypes.create_string_buffer(len(text) + 16), ctypes.create_string_buffer(16), \
        ctypes.c_int()
    cipher = ctypes.c_void_p(_crypto.EVP_aes_256_gcm())
    good = (_crypto.EVP_EncryptInit_ex(ctx, cipher, None, key, nonce) == 1 and
            _crypto.EVP_EncryptUpdate(ctx, None, ctypes.byref(done), head, len(head)) == 1 and
            _crypto.EVP_EncryptUpdate(ctx, out, ctypes.byref(done), text, len(text)) == 1 and
            _crypto.EVP_EncryptFinal_ex(ctx, ctypes.byref(ctypes.c_char(), 0),
                                        ctypes.byref(done)) == 1 and
            _crypto.EVP_CIPHER_CTX_ctrl(ctx, 0x10, 16, tag) == 1)
    _crypto.EVP_CIPHER_CTX_free(ctx)
    assert good
    return out.raw[:len(text)] + tag.raw


def keys_in(path):
    """The keys of a file, the one that seals first."""
    with open(path, encoding="ascii") as lines:
        words = [line.partition("#")[0].strip() for line in lines]
    return [base64.b64decode(word) for word in words
            if word and not word.startswith(("stamp ", "tenant "))]


def key_id(key):
    """By which others know a key."""
    return struct.unpack(">Q", hmac.digest(key, b"magpie key id", hashlib.sha256)[:8])[0]


def message(kind, body):
    """One message of a datagram."""
    return struct.pack("<BH", kind, len(body)) + body


def ping(node, seq=1):
    """Answered by that node alone."""
    return message(1, struct.pack("<IQ", seq, node))


def dead(node, incarnation, accuser):
    """Says that a node is dead."""
    return message(7, struct.pack("<QQQ", node, incarnation, accuser))


def keys(stamp, *ring, digest=0):
    """The sender's key ring, or only how new it is and what it is in short."""
    return message(12, struct.pack("<QIB", stamp, digest, len(ring)) + b"".join(ring))


class Voice:
    """One process run of a node, or of an impostor."""

    def __init__(self, key, sender, cluster="magpie", label=LABEL, run=None):
        self.key, self.sender, self.cluster = key, sender, cluster.encode()
        self.label = label
        self.run = run or int(time.time() * 1e6)
        self.number = 0

    def datagram(self, *messages, stamp=0, flags=SEALED, number=None, claims=None):
        """Sealed, unless flags say otherwise.  claims: the key that it names."""
        self.number = number or self.number + 1
        head = struct.pack("<BBBBHHQQQ", 0xb6, 1, flags, 0, self.label, 0, self.sender, self.run,
                           self.number)
        text = b"".join(messages)
        if not flags & SEALED:
            return head + text
        secret = hmac.digest(self.key, b"magpie gossip" + struct.pack("<QQ", self.sender, self.run)
                             + self.cluster, hashlib.sha256)
        sealed = _gcm(secret, struct.pack("<QI", self.number, 0), head, keys(stamp) + text)
        return head + sealed[:-16] + struct.pack("<Q", claims or key_id(self.key)) + sealed[-16:]
