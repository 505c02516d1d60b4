"""Either end of an HTTP/2 connection. It sends fields unchecked, and decodes HPACK with libnghttp2."""

import ctypes
import socket
import struct
import weakref
from collections import defaultdict

import http1
from cases import Fields, Message, Received

PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
DATA, HEADERS, RST_STREAM, SETTINGS, PING, WINDOW_UPDATE, CONTINUATION = 0, 1, 3, 4, 6, 8, 9
END_STREAM, ACK, END_HEADERS, INITIAL_WINDOW_SIZE = 1, 1, 4, 4
FRAME_BYTES, DEFAULT_WINDOW, WINDOW = 16384, 65535, 1 << 30
INFLATE_FINAL, INFLATE_EMIT = 1, 2
NGHTTP2 = ctypes.CDLL("libnghttp2.so.14")


class NameValue(ctypes.Structure):
    _fields_ = [("name", ctypes.c_void_p), ("value", ctypes.c_void_p), ("namelen", ctypes.c_size_t), ("valuelen", ctypes.c_size_t),
                ("flags", ctypes.c_uint8)]


def encode_string(text: bytes) -> bytes:
    length, rest = [min(len(text), 127)], len(text) - 127
    while rest >= 128:
        length.append(rest & 127 | 128)
        rest >>= 7
    return bytes(length + [rest] * (rest >= 0)) + text


class Connection:
    """For use after the preface."""

    def __init__(self, s: socket.socket) -> None:
        self.transport, self.inflater, self.block = http1.Connection(s), ctypes.c_void_p(), b""
        NGHTTP2.nghttp2_hd_inflate_new(ctypes.byref(self.inflater))
        weakref.finalize(self, NGHTTP2.nghttp2_hd_inflate_del, self.inflater)
        self.messages: dict[int, Received] = defaultdict(Received)
        self.credit: dict[int, int] = defaultdict(int)
        self.initial_window = DEFAULT_WINDOW
        self.ended: list[int] = []
        self.reset: set[int] = set()
        self.send_frame(SETTINGS, 0, 0, struct.pack(">HI", INITIAL_WINDOW_SIZE, WINDOW))
        self.send_frame(WINDOW_UPDATE, 0, 0, struct.pack(">I", WINDOW))

    def send_frame(self, kind: int, flags: int, stream: int, payload: bytes = b"") -> None:
        self.transport.send(struct.pack(">IBBI", len(payload), kind, flags, stream)[1:] + payload)

    def send_fields(self, stream: int, fields: Fields, last: bool) -> None:
        block = b"".join(b"\0" + encode_string(name.lower()) + encode_string(value) for name, value in fields)
        for at in range(0, len(block), FRAME_BYTES):
            flags = END_STREAM * (last and not at) | END_HEADERS * (at + FRAME_BYTES >= len(block))
            self.send_frame(CONTINUATION if at else HEADERS, flags, stream, block[at:at + FRAME_BYTES])

    def send_message(self, stream: int, m: Message, first: Fields, bodiless: bool) -> None:
        length = [] if m.body is None or m.framing else [(b"content-length", b"%d" % len(m.body))]
        self.send_fields(stream, first + m.headers + length, bodiless)
        if bodiless:
            return
        rest = m.body or b""
        while rest and stream not in self.reset:
            size = min(len(rest), FRAME_BYTES, DEFAULT_WINDOW + self.credit[0], self.initial_window + self.credit[stream])
            if size <= 0:
                self.read_frame()
                continue
            self.send_frame(DATA, 0, stream, rest[:size])
            self.credit[0] -= size
            self.credit[stream] -= size
            rest = rest[size:]
        if m.trailers and not rest:
            self.send_fields(stream, m.trailers, True)
        elif not rest:
            self.send_frame(DATA, END_STREAM, stream)

    def decode(self, block: bytes) -> Fields:
        fields, nv, flags = [], NameValue(), ctypes.c_int()
        while not flags.value & INFLATE_FINAL:
            taken = NGHTTP2.nghttp2_hd_inflate_hd2(self.inflater, ctypes.byref(nv), ctypes.byref(flags), block, ctypes.c_size_t(len(block)), 1)
            if taken < 0:
                raise ValueError("invalid HPACK")
            if flags.value & INFLATE_EMIT:
                fields.append((ctypes.string_at(nv.name, nv.namelen), ctypes.string_at(nv.value, nv.valuelen).strip(b" \t")))
            block = block[taken:]
        NGHTTP2.nghttp2_hd_inflate_end_headers(self.inflater)
        return fields

    def end_block(self, m: Received) -> None:
        fields, self.block = self.decode(self.block), b""
        if m.headers:
            m.trailers = fields
        elif fields[0][0] == b":status" and fields[0][1].startswith(b"1"):
            m.interim.append(fields[0][1])
        else:
            m.headers = fields

    def read_frame(self) -> None:
        size, kind, flags, stream = struct.unpack(">IBBI", b"\0" + self.transport.read(9))
        payload = self.transport.read(size)
        if kind == DATA:
            self.messages[stream].body += payload
        elif kind in (HEADERS, CONTINUATION):
            self.block += payload
            if flags & END_HEADERS:
                self.end_block(self.messages[stream])
            else:
                self.read_frame()
        elif kind == SETTINGS and not flags & ACK:
            settings = {key: value for key, value in struct.iter_unpack(">HI", payload)}
            self.initial_window = settings.get(INITIAL_WINDOW_SIZE, self.initial_window)
            self.send_frame(SETTINGS, ACK, 0)
        elif kind == PING and not flags & ACK:
            self.send_frame(PING, ACK, 0, payload)
        elif kind == WINDOW_UPDATE:
            self.credit[stream] += int.from_bytes(payload, "big")
        elif kind == RST_STREAM:
            self.reset.add(stream)
        if kind in (DATA, HEADERS) and flags & END_STREAM:
            self.ended.append(stream)

    def read_response(self, stream: int) -> Received:
        while stream not in self.ended:
            if stream in self.reset:
                raise EOFError
            self.read_frame()
        return self.messages[stream]

    def read_request(self) -> tuple[int, Received]:
        while not self.ended:
            self.read_frame()
        stream = self.ended.pop(0)
        return stream, self.messages.pop(stream)
