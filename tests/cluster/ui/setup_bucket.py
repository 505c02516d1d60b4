"""An S3 server for the setup page's tests: the mock, which also serves objects and can misbehave."""

import contextlib
import http.server
import urllib.parse
from typing import Any

import s3


class Bucket(s3.Mock):
    objects: dict[str, bytes] = {}
    date = ""  # of its clock, if that differs
    cuts = False  # it closes the connection in the middle of an object

    def handle(self) -> None:
        with contextlib.suppress(ConnectionError):  # the page stops a download that is too large
            super().handle()

    def date_time_string(self, timestamp: Any = None) -> str:
        return self.date or super().date_time_string(timestamp)

    def listing(self) -> str:
        text = super().listing()
        for key, data in self.objects.items():
            text = text.replace(f"<Key>{key}</Key>", f"<Key>{key}</Key><Size>{len(data)}</Size>")
        return text

    def get(self) -> None:
        data = self.objects.get(urllib.parse.unquote(self.path.removeprefix("/api/backups/")))
        if self.date:
            status, data = 403, b"<Error><Code>RequestTimeTooSkewed</Code></Error>"
        elif "?" in self.path or not self.is_signed(b""):
            return self.respond()
        else:
            status, data = (404, b"<Error><Code>NoSuchKey</Code></Error>") if data is None else (200, data)
        self.send_response(status)
        self.send_header("Content-Length", str(len(data)))
        self.end_headers()
        self.wfile.write(data[:len(data) // 2] if self.cuts else data)
        self.close_connection = self.cuts

    do_GET = get


def serve(address: str) -> dict[str, str]:
    """Returns its settings for /setup/bucket."""
    port = s3.serve(http.server.ThreadingHTTPServer((address, 0), Bucket))
    return {"endpoint": f"http://{address}:{port}/api", "bucket": "backups", "prefix": "home", "region": Bucket.REGION,
            "accessKeyId": s3.KEY_ID, "secretAccessKey": s3.SECRET_KEY, "sessionToken": Bucket.TOKEN}
