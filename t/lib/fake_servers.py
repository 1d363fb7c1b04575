"""Servers that answer as a test tells them to, for the tests of magpiectl."""

import socket
import threading


class Fake:
    """A server that answers each line by a function; or one that stands in front of another and
    cuts its connections after so many bytes."""

    def __init__(self, answer=None, behind=None, cuts=()):
        self.answer, self.behind, self.cuts = answer, behind, list(cuts)
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self):
        while True:
            try:
                sock = self.listener.accept()[0]
            except OSError:
                return
            run = self._pass if self.behind else self._talk
            threading.Thread(target=run, args=(sock,), daemon=True).start()

    def _talk(self, sock):
        try:
            with sock, sock.makefile("rb") as lines:
                for line in lines:
                    sock.sendall(self.answer(line))
        except OSError:
            pass  # it has heard enough

    def _pass(self, sock):
        left = self.cuts.pop(0) if self.cuts else None
        with sock, self.behind.socket() as server:
            threading.Thread(target=self._forward, args=(sock, server), daemon=True).start()
            while left is None or left > 0:
                data = server.recv(65536)
                if not data:
                    break
                sock.sendall(data[:left])
                left = None if left is None else left - len(data)
            for end in (sock, server):
                try:
                    end.shutdown(socket.SHUT_RDWR)
                except OSError:
                    pass

    @staticmethod
    def _forward(sock, server):
        try:
            while True:
                data = sock.recv(65536)
                if not data:
                    return
                server.sendall(data)
        except OSError:
            pass

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.listener.close()


class Liar:
    """Answers whatever comes, with what it is given, on one connection after the other."""

    def __init__(self, answer):
        self.socket = socket.create_server(("127.0.0.1", 0))
        self.port, self.answer = self.socket.getsockname()[1], answer
        self.thread = threading.Thread(target=self._serve, daemon=True)
        self.thread.start()

    def _serve(self):
        while True:
            try:
                with self.socket.accept()[0] as client:
                    client.recv(4096)
                    for part in self.answer():
                        client.sendall(part)
                    client.recv(4096)
            except ConnectionError:
                pass
            except OSError:
                return

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.socket.shutdown(socket.SHUT_RDWR)
        self.socket.close()
        self.thread.join()
