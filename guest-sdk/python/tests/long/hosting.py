"""A project on a real host, and servers for its requests."""

import json
import os
import ssl
import subprocess
import threading
import time
from contextlib import contextmanager
from http.server import ThreadingHTTPServer


class Server(ThreadingHTTPServer):
    # Many instances connect at once.
    request_queue_size = 128


def write_project(folder, files):
    """With the certificate that `serving` shows and `hosting` trusts."""
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
    command = "openssl req -x509 -newkey rsa:2048 -nodes -keyout key.pem -out cert.pem -subj /CN=test"
    extensions = ["-addext", "subjectAltName=IP:127.0.0.1", "-addext", "basicConstraints=CA:FALSE"]
    subprocess.run([*command.split(), *extensions], cwd=folder, check=True, capture_output=True)
    return folder


@contextmanager
def serving(handler, keys=None):
    """Gives the origin of a new server."""
    with Server(("127.0.0.1", 0), handler) as server:
        if keys is not None:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(keys / "cert.pem", keys / "key.pem")
            server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"{'https' if keys else 'http'}://127.0.0.1:{server.server_port}"
        server.shutdown()


class Host:
    def __init__(self, folder, pid):
        addresses = json.loads((folder / "ports.json").read_text())
        self.folder, self.pid = folder, pid
        self.url, self.admin_url = addresses["services"], addresses["admin"]

    def run(self, *arguments):
        """Runs a command of `stead` against this host."""
        command = [os.environ["STEAD_TEST_BINARY"], *arguments, "--admin-url", self.admin_url]
        return subprocess.run(command, cwd=self.folder, capture_output=True, text=True)

    def deploy(self, origins):
        done = self.run("deploy", "shop.wasm", *(f"--allow={origin}" for origin in origins))
        assert done.returncode == 0, done.stderr


@contextmanager
def hosting(folder):
    """Builds the project as shop.wasm, and starts a host."""
    stead = os.environ["STEAD_TEST_BINARY"]
    subprocess.run([stead, "build", "--no-check", "--out", "shop.wasm"], cwd=folder, check=True)
    serve = "serve --listen 127.0.0.1:0 --admin 127.0.0.1:0 --ports-file ports.json --outgoing-ca cert.pem"
    with subprocess.Popen([stead, *serve.split()], cwd=folder) as process:
        try:
            while not (folder / "ports.json").exists():
                assert process.poll() is None
                time.sleep(0.1)
            yield Host(folder, process.pid)
        finally:
            process.terminate()
