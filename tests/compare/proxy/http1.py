"""Writes HTTP/1 messages as a case spells them, and reads what a proxy makes of them."""

import socket
import time

from cases import Fields, Message, Received


def encode_head(m: Message, start_line: bytes, headers: Fields) -> bytes:
    lines = [m.header_line % (m.name_case(name), value) for name, value in headers]
    return m.line_end.join([start_line, *lines, b"", b""])


def framing_headers(m: Message) -> Fields:
    connection = [(b"Connection", m.connection)] if m.connection else []
    if m.body is None:
        return connection
    length, coding = (b"Content-Length", b"%d" % len(m.body)), b"Transfer-Encoding"
    forms: dict[bytes, Fields] = {
        b"": [length], b"close": [], b"repeated-length": [length, length], b"zero-padded-length": [(length[0], b"000" + length[1])],
        b"length-and-chunked": [length, (coding, b"chunked")], b"identity": [length, (coding, b"identity")]}
    return connection + forms.get(m.framing, [(coding, m.framing)])


def encode_body(m: Message) -> bytes:
    body, size, line = m.body or b"", m.chunk_size or max(len(m.body or b"") // 800, 500), (m.chunk_line or b"%x") + b"\r\n"
    if not m.framing.lower().endswith(b"chunked"):
        return body
    chunks = [body[at:at + size] for at in range(0, len(body), size)]
    return b"".join([*(line % len(chunk) + chunk + b"\r\n" for chunk in chunks), line % 0, *(b"%s: %s\r\n" % t for t in m.trailers), b"\r\n"])


class Connection:
    """Raises EOFError if a message is incomplete, and ValueError if it is malformed."""

    def __init__(self, s: socket.socket) -> None:
        self.socket, self.file = s, s.makefile("rb")

    def send(self, data: bytes, split: int = 0) -> None:
        if split:
            self.socket.sendall(data[:split])
            time.sleep(0.005)
        self.socket.sendall(data[split:])

    def read(self, size: int) -> bytes:
        data = self.file.read(size)
        if len(data) < size:
            raise EOFError
        return data

    def read_line(self) -> bytes:
        line = self.file.readline()
        if not line.endswith(b"\r\n"):
            raise EOFError
        return line[:-2]

    def read_fields(self) -> Fields:
        return [(name.lower(), value.strip(b" \t")) for name, value in (line.split(b":", 1) for line in iter(self.read_line, b""))]

    def read_body(self, m: Received) -> None:
        if m.get(b"transfer-encoding"):
            chunks = []
            while size := int(self.read_line(), 16):
                chunks.append(self.read(size + 2)[:-2])
            m.body, m.trailers = b"".join(chunks), self.read_fields()
        elif m.get(b"content-length"):
            m.body = self.read(int(m.get(b"content-length")))
        elif m.get(b":status"):
            m.body = self.file.read()

    def read_request_head(self) -> Received:
        method, target, _ = self.read_line().split(b" ")
        return Received([(b":method", method), (b":path", target), *self.read_fields()])

    def read_response(self, to_head: bool) -> Received:
        m = Received()
        while True:
            _, status, *_ = self.read_line().split()
            m.headers = [(b":status", status), *self.read_fields()]
            if status == b"101" or not status.startswith(b"1"):
                break
            m.interim.append(status)
        if not to_head and status not in (b"101", b"204", b"304"):
            self.read_body(m)
        return m
