"""A Django site with sessions, locks and cached pages, and visitors that check every answer.

Each application server has one thread for each kind of key.  The threads take sessions, locks and
fragments from common queues, so a key is written through one gateway and read through the other.
"""

import contextlib
import dataclasses
import logging
import os
import queue
import random
import threading
import time
import uuid

import django
from django.conf import settings
from django.contrib.sessions.backends.cache import SessionStore
from django.core.cache import cache
from django.http import JsonResponse
from django.test import Client
from django.urls import path
from judge import now

SESSION_PREFIX, LOCK_PREFIX = ":1:django.contrib.sessions.cache", ":1:lock:"
PAGE_BYTES = 4000
LOCK_TTL = 400  # below remove_dead_after, as doc/sessions.md demands
HANG = 60  # seconds

settings.configure(
    SECRET_KEY="for a test", ALLOWED_HOSTS=["*"], ROOT_URLCONF=__name__,
    MIDDLEWARE=["django.contrib.sessions.middleware.SessionMiddleware"],
    SESSION_ENGINE="django.contrib.sessions.backends.cache",
    CACHES={"default": {"BACKEND": "django.core.cache.backends.memcached.PyMemcacheCache",
                        "LOCATION": "127.0.0.1:11211", "OPTIONS": {"timeout": HANG}}})
django.setup()
logging.disable()


def page(request, verb):
    """Returns the cart as it was before this request; None if the user is logged out."""
    cart = request.session.get("cart")
    if verb == "login" or (verb == "buy" and cart is not None):
        request.session["cart"] = int(request.GET["cart"])
    elif verb == "logout" and cart is not None:
        request.session.flush()
    return JsonResponse({"cart": cart})


urlpatterns = [path("<verb>", page)]


@dataclasses.dataclass
class Key:
    """What the cache must have for a key.  A write that failed may take effect at any time."""

    name: str = dataclasses.field(default_factory=lambda: uuid.uuid4().hex)
    value: object = None
    written: float = 0
    failed: list = dataclasses.field(default_factory=list)

    def renew(self):
        """Becomes a key that has never been written."""
        self.__init__()

    def acknowledge(self, value):
        self.value, self.written = value, now()

    @contextlib.contextmanager
    def writing(self, value):
        try:
            yield
        except Exception:
            self.failed.append(value)
            raise


class Shop(contextlib.ExitStack):
    """Serves visitors on each application server while the with block runs."""

    def __init__(self, judge, servers):
        super().__init__()
        self.judge, self.servers, self.is_open = judge, servers, True
        self.in_use = {(server, level): threading.Lock()
                       for server in servers for level in ("one", "all", "quorum")}
        self.idle, self.dormant, self.ended = [], [], []

    def __enter__(self):
        for level, count, step in (("one", 20, self.use_pages), ("all", 200, self.use_session),
                                   ("quorum", 60, self.use_lock)):
            keys = queue.SimpleQueue()
            for _ in range(count):
                keys.put(Key())
            for server in self.servers:
                thread = threading.Thread(target=self.serve, args=(server, level, keys, step))
                thread.start()
                self.callback(thread.join)
        self.callback(setattr, self, "is_open", False)
        return self

    def serve(self, server, level, keys, step):
        with server.entered():
            while self.is_open:
                key = keys.get()
                if self.judge.may_be_lost(key.written):
                    key.renew()
                with self.in_use[server, level], self.request(level):
                    step(key)
                keys.put(key)
                time.sleep(0.1)

    @contextlib.contextmanager
    def request(self, level):
        start = now()
        try:
            yield
        except Exception as error:  # the visitor gets an error page
            self.judge.request_failed(level, start, repr(error))
        cache.close()  # as Django does after each request
        self.judge.request_ended(level, start)

    @contextlib.contextmanager
    def stopped_on(self, server):
        """One server finishes its requests, and takes no new ones in the with block."""
        with contextlib.ExitStack() as stack:
            for (owner, _), lock in self.in_use.items():
                if owner is server:
                    stack.enter_context(lock)
            yield

    def check(self, level, key, got, start):
        """start: the earliest time of a cause that may explain a wrong answer."""
        if got != key.value and got not in key.failed:
            self.judge.fault("miss" if got is None else "stale", level, start,
                             f"{key.name} is {got}; {key.value} was written "
                             f"{now() - key.written:.1f} s ago")

    def use_session(self, key):
        if key.value is None:
            browser = Client()
            browser.get("/login?cart=0")
            key.renew()
            key.name = browser.cookies["sessionid"].value
            key.acknowledge(0)
            return
        verb, = random.choices(("visit", "buy", "logout"), (10, 9, 1))
        cart = {"visit": key.value, "buy": random.getrandbits(48), "logout": None}[verb]
        start = now()
        with key.writing(cart):
            reply = Client(HTTP_COOKIE="sessionid=" + key.name).get(f"/{verb}?cart={cart}")
            if reply.status_code != 200:
                raise OSError(f"the session vanished during a request: {reply.status_code}")
        got = reply.json()["cart"]
        self.check("all", key, got, start)
        if got is not None and verb != "visit":
            key.acknowledge(cart)
            if verb == "logout":
                self.ended.append(dataclasses.replace(key))
        elif got is None and None in key.failed:
            key.renew()

    def use_lock(self, key):
        """Takes a free lock.  Tries to take a held one again, and releases it after a while."""
        start, age = now(), now() - key.written
        if (key.failed and key.value is None) or age > LOCK_TTL - 2 * HANG:
            key.renew()
        with key.writing("held"):
            is_granted = cache.add("lock:" + key.name, "held", LOCK_TTL)
        if is_granted != (key.value is None):
            self.judge.fault("twice" if is_granted else "stale", "quorum", start,
                             f"{key.name} was taken or released {age:.1f} s ago")
            key.renew()
        elif is_granted:
            key.acknowledge("held")
        elif key.name < "8" and random.random() < 0.3:  # the other half stays held for minutes
            key.value = None
            with key.writing(None):
                cache.delete("lock:" + key.name)
            key.acknowledge(None)

    def use_pages(self, key):
        """Reads and replaces a fragment, and stores new pages, which keep the cache full."""
        self.check("one", key, cache.get(key.name), key.written or now())
        if key.failed:  # it could not show a later fault
            key.renew()
        value = random.choice((None, random.getrandbits(48), random.getrandbits(48)))
        with key.writing(value):
            if value is None:
                cache.delete(key.name)
            else:
                cache.set(key.name, value, None)
        key.acknowledge(value)
        store_pages(2)

    def prepare(self, cache_bytes):
        """Logs in users that then stay away, and overfills the cache."""
        with self.servers[0].entered():
            for keys in self.idle, self.dormant:
                for _ in range(1000):
                    session = SessionStore()
                    session["cart"] = 0
                    session.create()
                    keys.append(Key(session.session_key, 0, now()))
            for _ in range(cache_bytes // PAGE_BYTES // 100 + 1):
                store_pages(100)
            cache.close()

    def audit(self, server, is_last=False):
        """Reads the idle sessions and the last ended ones.  The last audit reads all sessions."""
        keys = self.idle + (self.dormant + self.ended if is_last else self.ended[-300:])
        with server.entered():
            for key in keys:
                if not self.judge.may_be_lost(key.written):
                    start = now()
                    self.check("all", key, SessionStore(key.name).get("cart"), start)
            cache.close()


def store_pages(count):
    pages = {"page:" + uuid.uuid4().hex: os.urandom(PAGE_BYTES) for _ in range(count)}
    if cache.set_many(pages, None):
        raise OSError("pages were not stored")
