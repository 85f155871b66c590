"""Runs librdkafka's mock cluster with these topics until stdin ends, and prints its addresses.

    kafka_cluster.py TOPIC...

The mock refuses a new version of ApiVersions in a format that only its own client reads. So each broker has a relay, which
refuses that request as Kafka does and passes everything else on.
"""

import asyncio
import ctypes
import struct
import sys
from functools import partial
from importlib.metadata import files

BROKERS = 3
PARTITIONS = 4
API_VERSIONS = 18
UNSUPPORTED_VERSION = 35


def library() -> ctypes.CDLL:
    found = next(it for it in files("confluent-kafka") or [] if it.name.startswith("librdkafka"))
    rd = ctypes.CDLL(str(found.locate()))
    rd.rd_kafka_new.restype = rd.rd_kafka_mock_cluster_new.restype = ctypes.c_void_p
    rd.rd_kafka_mock_cluster_bootstraps.restype = ctypes.c_char_p
    return rd


async def copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    try:
        while data := await reader.read(65536):
            writer.write(data)
            await writer.drain()
    finally:
        writer.close()


async def relay(port: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    size = await reader.readexactly(4)
    request = await reader.readexactly(int.from_bytes(size, "big"))
    key, version, correlation = struct.unpack_from(">hhi", request)
    from_broker, to_broker = await asyncio.open_connection("127.0.0.1", port)
    if key == API_VERSIONS and version >= 3:
        writer.write(struct.pack(">iihihhh", 16, correlation, UNSUPPORTED_VERSION, 1, API_VERSIONS, 0, 2))
    else:
        to_broker.write(size + request)
    await asyncio.gather(copy(reader, to_broker), copy(from_broker, writer), return_exceptions=True)


async def main() -> None:
    rd = library()
    owner = ctypes.c_void_p(rd.rd_kafka_new(0, None, ctypes.create_string_buffer(512), ctypes.c_size_t(512)))
    cluster = ctypes.c_void_p(rd.rd_kafka_mock_cluster_new(owner, BROKERS))
    for topic in sys.argv[1:]:
        rd.rd_kafka_mock_topic_create(cluster, topic.encode(), PARTITIONS, 1)
    addresses = []
    for number, address in enumerate(rd.rd_kafka_mock_cluster_bootstraps(cluster).split(b","), 1):
        server = await asyncio.start_server(partial(relay, int(address.split(b":")[1])), "127.0.0.1")
        port = server.sockets[0].getsockname()[1]
        rd.rd_kafka_mock_broker_set_host_port(cluster, number, b"127.0.0.1", port)
        addresses.append(f"127.0.0.1:{port}")
    print(",".join(addresses), flush=True)
    await asyncio.to_thread(sys.stdin.read)


asyncio.run(main())
