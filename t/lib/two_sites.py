"""Starts a cluster in zones with a witness, and takes locks in it."""

from cluster import WAIT, Cluster, poll
from server import NotStarted


class Sites(Cluster):
    """Has a node for each letter of zones. That of "w" is a witness, with default settings."""

    def __init__(self, zones, **settings):
        self.zones = zones
        super().__init__(len(zones), write_levels="lock:=quorum", **settings)

    def start(self, index, **settings):
        zone = settings.setdefault("zone", self.zones[index : index + 1])
        if zone == "w":
            settings = {"replicas": None, "write_levels": None, "witness": "yes", **settings}
        return super().start(index, **settings)

    def site(self, zone):
        """Returns the indices of a zone's nodes."""
        return [i for i, letter in enumerate(self.zones) if letter == zone]

    def synced(self):
        """Waits for sync-status, and returns its output."""
        self.agree()
        code, output = self.running()[0].ctl("sync-status", "--wait", WAIT)
        if code != 0:
            raise NotStarted(output)
        return output

    def says(self, text):
        """Waits until the output of status has the text. Returns false if it never does."""
        return poll(lambda: text in self.running()[0].ctl("status")[1])


def lock(node, name, count=100):
    """Asks once for each of so many locks. Returns how many are granted, and how many are held."""
    with node.conn() as conn:
        conn.send(
            b"".join(b"add lock:%s%d 0 0 1\r\nx\r\n" % (name.encode(), i) for i in range(count))
        )
        replies = [conn.line() for _ in range(count)]
    return replies.count(b"STORED\r\n"), replies.count(b"NOT_STORED\r\n")
