"""A gRPC server behind a socket that can fail like that of a killed process. grpcio's own sockets always
shut down in good order, so connections are relayed."""
import contextlib
import os
import socket
import threading
import uuid
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any, Callable

import grpc


def spawn(work: Callable[..., Any], *arguments: Any) -> threading.Thread:
    thread = threading.Thread(target=work, args=arguments, daemon=True)
    thread.start()
    return thread


class DaemonThreads(ThreadPoolExecutor):
    """A thread per call, so that hung calls block neither other calls nor the test's exit."""

    def submit(self, work: Callable[..., Any], /, *arguments: Any, **options: Any) -> Future[Any]:
        future: Future[Any] = Future()
        spawn(lambda: future.set_result(work(*arguments, **options)))
        return future


def shut_down(*sockets: socket.socket) -> None:
    for one in sockets:
        with contextlib.suppress(OSError):
            one.shutdown(socket.SHUT_RDWR)


class Endpoint:
    def __init__(self, path: str, handlers: list[Any]) -> None:
        self.path, self.backend = path, uuid.uuid4().hex
        self.sockets: set[socket.socket] = set()
        self.listening: tuple[socket.socket, threading.Thread] | None = None
        self.server = grpc.server(DaemonThreads(), handlers)
        self.server.add_insecure_port("unix-abstract:" + self.backend)
        self.server.start()

    def listen(self) -> None:
        self.disconnect()
        self.unlink()
        os.makedirs(os.path.dirname(self.path), exist_ok=True)
        listener = socket.socket(socket.AF_UNIX)
        directory = os.open(os.path.dirname(self.path), os.O_PATH)  # the whole path may not fit in an address
        listener.bind(f"/proc/self/fd/{directory}/{os.path.basename(self.path)}")
        listener.listen(128)
        os.close(directory)
        self.listening = listener, spawn(self.accept, listener)

    def accept(self, listener: socket.socket) -> None:
        with listener, contextlib.suppress(OSError):
            while True:
                client = listener.accept()[0]
                self.sockets.add(client)
                spawn(self.relay, client)

    def relay(self, client: socket.socket) -> None:
        with client, socket.socket(socket.AF_UNIX) as backend:
            backend.connect("\0" + self.backend)
            responses = spawn(self.copy, backend, client)
            self.copy(client, backend)
            responses.join()
            self.sockets.discard(client)

    @staticmethod
    def copy(source: socket.socket, target: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                target.sendall(data)
        shut_down(source, target)

    def disconnect(self) -> None:
        """Breaks all connections. The file stays and refuses new ones."""
        if self.listening:  # first, or a client that sees its connection break could still open another
            listener, acceptor = self.listening
            shut_down(listener)
            acceptor.join()
        shut_down(*self.sockets)

    def unlink(self) -> None:
        with contextlib.suppress(FileNotFoundError):
            os.unlink(self.path)

    def close(self) -> None:
        self.disconnect()
        self.server.stop(0)
