"""A store that serves only requests whose `Host` and SNI have its name, as an ingress does.

named_store.py IP PORT HOST CERTIFICATE KEY
"""

import socket
import ssl
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

IP, PORT, HOST, CERTIFICATE, KEY = sys.argv[1:]
data = {"/status": b"leader"}


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_GET(self) -> None:
        value = data.get(self.path)
        self.respond(404 if value is None else 200, value or b"")

    def do_PUT(self) -> None:
        data[self.path] = self.rfile.read(int(self.headers["Content-Length"]))
        self.respond(200, b"")

    def respond(self, status: int, body: bytes) -> None:
        self.send_response_only(status if self.headers["Host"] == f"{HOST}:{PORT}" else 502)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


class Server(ThreadingHTTPServer):
    address_family = socket.AF_INET6 if ":" in IP else socket.AF_INET
    request_queue_size = 64

    def server_bind(self) -> None:
        """Without the reverse lookup of the base class."""
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        self.socket.bind(self.server_address)


def check_name(_connection: object, name: str | None, _context: object) -> int | None:
    # SNI has no IP addresses.
    expected = None if HOST.startswith("[") else HOST
    return None if name == expected else ssl.ALERT_DESCRIPTION_UNRECOGNIZED_NAME


context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain(CERTIFICATE, KEY)
context.sni_callback = check_name

server = Server((IP, int(PORT)), Handler)
server.socket = context.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
server.serve_forever()
