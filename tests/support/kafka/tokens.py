"""An OAuth token endpoint. Its tokens are unsigned JWTs, whose subject and expiry Kafka checks."""

import base64
import json
import ssl
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl

from servers import PASSWORD, USER


def token(seconds: int) -> str:
    parts = [{"alg": "none"}, {"sub": USER, "exp": time.time() + seconds}]
    return "".join(base64.urlsafe_b64encode(json.dumps(it).encode()).decode().rstrip("=") + "." for it in parts)


def serve(certificate: str, seconds: int, issued: list[float]) -> str:
    """Returns the endpoint's URL. It wants the scope `kafka`, and notes in `issued` when each token expires."""

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            form = dict(parse_qsl(self.rfile.read(int(self.headers["content-length"])).decode()))
            login = base64.b64decode(self.headers["authorization"].removeprefix("Basic ")).decode()
            status, body = 401, json.dumps({"error": "invalid_client"})
            if login == f"{USER}:{PASSWORD}" and form == {"grant_type": "client_credentials", "scope": "kafka"}:
                # Microsoft's first endpoint sends the number as text.
                status, body = 200, json.dumps({"access_token": token(seconds), "expires_in": str(seconds)})
                issued.append(time.time() + seconds)
            self.send_response_only(status)
            self.send_header("content-length", str(len(body)))
            self.end_headers()
            self.wfile.write(body.encode())

    server, tls = ThreadingHTTPServer(("127.0.0.1", 0), Handler), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(certificate)
    server.socket = tls.wrap_socket(server.socket, server_side=True)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return f"https://127.0.0.1:{server.server_port}/token"
