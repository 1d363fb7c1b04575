"""Writes captures as tcpdump does, without root.

    flow = Flow(40000)
    data = pcap(flow.syn() + flow.send(b"get a\\r\\n") + flow.fin())

The addresses in a capture are never contacted.
"""

import ipaddress
import struct

ETHERNET, COOKED, COOKED2 = 1, 113, 276
FIN, SYN, PSH, ACK = 1, 2, 8, 16


class Flow:
    """One direction of a TCP connection. Its methods return lists of packets."""

    def __init__(self, port, server=("192.0.2.1", 11211), link=ETHERNET, seq=1000, ttl=64):
        self.server = ipaddress.ip_address(server[0])
        self.client = ipaddress.ip_address({4: "192.0.2.9", 6: "2001:db8::9"}[self.server.version])
        self.ports, self.link, self.seq, self.ttl = (port, server[1]), link, seq, ttl

    def packet(self, flags, data=b""):
        tcp = struct.pack("!HHIIBBHI", *self.ports, self.seq, 1, 5 << 4, flags, 65535, 0) + data
        self.seq = (self.seq + len(data) + bool(flags & (SYN | FIN))) % 2**32
        if self.server.version == 4:
            kind, ip = 0x0800, struct.pack("!BBHIBBH", 0x45, 0, 20 + len(tcp), 0, self.ttl, 6, 0)
        else:
            kind, ip = 0x86dd, struct.pack("!IHBB", 6 << 28, len(tcp), 6, self.ttl)
        head = struct.pack({ETHERNET: "!12xH", COOKED: "!14xH", COOKED2: "!H18x"}[self.link], kind)
        return [head + ip + self.client.packed + self.server.packed + tcp]

    def syn(self):
        return self.packet(SYN)

    def fin(self):
        return self.packet(FIN | ACK)

    def send(self, data, size=1448):
        """One write."""
        return [self.packet(ACK | (PSH if at + size >= len(data) else 0), data[at:at + size])[0]
                for at in range(0, len(data), size)]

    def whole(self, data):
        """A connection with one write."""
        return self.syn() + self.send(data) + self.fin()


def records(packets):
    """What follows the header of a pcap file."""
    return b"".join(struct.pack("<8xII", len(one), len(one)) + one for one in packets)


def pcap(packets, link=ETHERNET):
    return struct.pack("<IHH8xII", 0xa1b2c3d4, 2, 4, 262144, link) + records(packets)


def pcapng(packets, link=ETHERNET):
    def block(kind, body):
        body += bytes(-len(body) % 4)
        return struct.pack("<II", kind, len(body) + 12) + body + struct.pack("<I", len(body) + 12)

    return b"".join([block(0x0a0d0d0a, struct.pack("<IHHq", 0x1a2b3c4d, 1, 0, -1)),
                     block(1, struct.pack("<HHI", link, 0, 262144)),
                     *(block(6, struct.pack("<12xII", len(p), len(p)) + p) for p in packets)])
