"""Runs Apache Kafka from its jars.

As a program, `servers.py JARS SOCKET` runs the broker that tests share. It tells its addresses to each connection of the
socket, and ends when it has had none for a while: an idle broker costs processor time.
"""

import fcntl
import json
import os
import random
import select
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

PATIENCE = 240
LINGER_SECONDS = 90
USER, PASSWORD = "stead", "right"
# The tests' own client may do everything on PLAINTEXT. The host logs in on the next two.
LISTENERS = ["PLAINTEXT", "SASL_PLAINTEXT", "SASL_SSL", "CONTROLLER"]
# These flags make a start cheaper.
JAVA = ["java", "-Xms256m", "-Xmx512m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData"]
JAVA += ["-XX:+UnlockDiagnosticVMOptions", "-XX:-BytecodeVerificationRemote"]
SECURITY = "org.apache.kafka.common.security"
SETTINGS = f"""
process.roles=broker,controller
controller.listener.names=CONTROLLER
listener.security.protocol.map={",".join(f"{it}:{it}" for it in LISTENERS[:3])},CONTROLLER:PLAINTEXT
auto.create.topics.enable=false
offsets.topic.num.partitions=1
transaction.state.log.num.partitions=1
transaction.state.log.min.isr=1
log.cleaner.dedupe.buffer.size=2097152
log.cleaner.backoff.ms=2000
log.index.size.max.bytes=65536
num.network.threads=1
num.io.threads=2
initial.broker.registration.timeout.ms={PATIENCE * 1000}
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:ANONYMOUS
ssl.keystore.type=PEM
ssl.keystore.location=server.pem
listener.name.sasl_plaintext.sasl.enabled.mechanisms=PLAIN
listener.name.sasl_plaintext.plain.sasl.jaas.config={SECURITY}.plain.PlainLoginModule required user_{USER}="{PASSWORD}";
listener.name.sasl_ssl.sasl.enabled.mechanisms=SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER
listener.name.sasl_ssl.scram-sha-256.sasl.jaas.config={SECURITY}.scram.ScramLoginModule required;
listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config={SECURITY}.scram.ScramLoginModule required;
listener.name.sasl_ssl.oauthbearer.sasl.jaas.config={SECURITY}.oauthbearer.OAuthBearerLoginModule required;
connections.max.reauth.ms=3600000
"""
# The shared broker is never meant to be fenced, however loaded the machine is.
SHARED_SETTINGS = "broker.session.timeout.ms=600000\nmetadata.max.idle.interval.ms=0\n"

reservations: list[socket.socket] = []


def free_address() -> str:
    """Reserves a port as the tests in Rust do: by the UDP port with its number."""
    while True:
        address = ("127.0.0.1", random.randrange(12_000, 20_000))
        reservation = socket.socket(type=socket.SOCK_DGRAM)
        with suppress(OSError), socket.socket() as probe:
            reservation.bind(address)
            probe.bind(address)
            reservations.append(reservation)
            return f"{address[0]}:{address[1]}"


class Cluster:
    def __init__(self, jars: str, size: int, folder: str) -> None:
        self.java = [*JAVA, f"-Djava.io.tmpdir={folder}", "-cp", f"{jars}/*"]
        self.folder = Path(folder)
        self.addresses = [{it: free_address() for it in LISTENERS} for _ in range(size)]
        self.processes: dict[int, subprocess.Popen[bytes]] = {}

    def facts(self) -> dict[str, str]:
        servers = {it: ",".join(own[it] for own in self.addresses) for it in LISTENERS}
        return {**servers, "folder": str(self.folder)}

    def run(self, *command: str) -> None:
        ended = subprocess.run(command, cwd=self.folder, capture_output=True, text=True, check=False)
        assert ended.returncode == 0, ended.stdout + ended.stderr[-3000:]

    def certify(self) -> None:
        new = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2"
        signed = "-CA ca.pem -CAkey ca.key -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE"
        self.run(*f"{new} -subj /CN=authority -keyout ca.key -out ca.pem".split())
        self.run(*f"{new} -subj /CN=kafka {signed} -keyout server.pem -out server.pem".split())

    def format(self, broker: int, settings: str) -> None:
        voters = ",".join(f"{at}@{it['CONTROLLER']}" for at, it in enumerate(self.addresses))
        listeners = ",".join(f"{name}://{address}" for name, address in self.addresses[broker].items())
        size = len(self.addresses)
        own = [f"node.id={broker}", f"log.dirs={self.folder}/{broker}", f"listeners={listeners}"]
        own += [f"controller.quorum.voters={voters}", f"min.insync.replicas={size // 2 + 1}"]
        own += [f"{it}.replication.factor={size}" for it in ("default", "offsets.topic", "transaction.state.log")]
        (self.folder / f"{broker}.properties").write_text(SETTINGS + settings + "\n".join(own))
        users = [f"--add-scram=SCRAM-SHA-{bits}=[name={USER},password={PASSWORD}]" for bits in (256, 512)]
        flags = ["-t", "U3RlYWRUZXN0c0thZmthMQ", "-c", f"{broker}.properties", *users]
        self.run(*self.java, "kafka.tools.StorageTool", "format", *flags)

    def start(self, *brokers: int) -> None:
        for broker in brokers:
            with (self.folder / f"{broker}.log").open("w") as log:
                command = [*self.java, "kafka.Kafka", f"{broker}.properties"]
                self.processes[broker] = subprocess.Popen(command, cwd=self.folder, stdout=log, stderr=log)
        end = time.monotonic() + PATIENCE
        for broker in brokers:
            while "Kafka Server started" not in (told := (self.folder / f"{broker}.log").read_text()):
                assert self.processes[broker].poll() is None and time.monotonic() < end, told[-3000:]
                time.sleep(0.2)

    def signal(self, broker: int, name: str) -> None:
        self.processes[broker].send_signal(signal.Signals[f"SIG{name}"])
        if name in ("TERM", "KILL"):
            self.processes[broker].wait()


@contextmanager
def running(jars: str, size: int, settings: str = "") -> Iterator[Cluster]:
    with tempfile.TemporaryDirectory(prefix="stead-kafka-") as folder:
        cluster = Cluster(jars, size, folder)
        try:
            cluster.certify()
            for broker in range(size):
                cluster.format(broker, settings)
            cluster.start(*range(size))
            yield cluster
        finally:
            for broker in cluster.processes:
                cluster.signal(broker, "KILL")


@contextmanager
def shared(jars: str, run: str) -> Iterator[dict[str, str]]:
    """Yields the facts of the broker of this run's folder, and starts it if there is none."""
    # The path of a socket must be short.
    os.chdir(run)
    log = Path("kafka.log")
    # The first attempt may meet a broker that is just ending.
    for _ in range(2):
        with socket.socket(socket.AF_UNIX) as keeper:
            with log.open("a") as output, Path("kafka.lock").open("w") as lock:
                fcntl.flock(lock, fcntl.LOCK_EX)
                if keeper.connect_ex("kafka.socket") != 0:
                    Path("kafka.socket").unlink(missing_ok=True)
                    with socket.create_server("kafka.socket", family=socket.AF_UNIX) as listener:
                        command = [sys.executable, __file__, jars, str(Path("kafka.socket").absolute())]
                        subprocess.Popen(command, stdin=listener, stdout=output, stderr=output, start_new_session=True)
                        keeper.connect("kafka.socket")
            facts = ""
            with suppress(ConnectionResetError):
                facts = keeper.makefile().readline()
            if facts:
                yield json.loads(facts)
                return
    raise AssertionError(f"Kafka does not start: {log.read_text()}")


def keep(jars: str, path: Path) -> None:
    """The listening socket is stdin. Its file is deleted with the folder of the run."""
    with running(jars, 1, SHARED_SETTINGS) as cluster, socket.socket(fileno=0) as listener:
        users: list[socket.socket] = []
        used_at = time.monotonic()
        while path.exists() and (users or time.monotonic() < used_at + LINGER_SECONDS):
            for ready in select.select([listener, *users], [], [], 1)[0]:
                used_at = time.monotonic()
                if ready is listener:
                    users.append(listener.accept()[0])
                    with suppress(ConnectionError):
                        users[-1].sendall(json.dumps(cluster.facts()).encode() + b"\n")
                else:
                    users.remove(ready)


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    keep(sys.argv[1], Path(sys.argv[2]))
