"""Receives OTLP as OpenTelemetry's own packages define it, and writes a line of JSON for each span, data point and log record.

    otlp_receiver.py grpc|http/protobuf [AUTHORITY KEY CERTIFICATE]

With the three files, gRPC has TLS and wants a certificate from its clients.
"""

import json
import sys
from concurrent import futures
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Lock

import grpc
from opentelemetry.proto.collector.logs.v1 import logs_service_pb2, logs_service_pb2_grpc
from opentelemetry.proto.collector.metrics.v1 import metrics_service_pb2, metrics_service_pb2_grpc
from opentelemetry.proto.collector.trace.v1 import trace_service_pb2, trace_service_pb2_grpc

PRINTING = Lock()
KINDS = ["", "internal", "server", "client", "producer", "consumer"]


def value(any_value):
    return getattr(any_value, any_value.WhichOneof("value"))


def attributes(of):
    return {pair.key: value(pair.value) for pair in of.attributes}


def spans(request):
    for resource_spans in request.resource_spans:
        for scope_spans in resource_spans.scope_spans:
            for span in scope_spans.spans:
                assert span.start_time_unix_nano <= span.end_time_unix_nano, span
                yield {
                    "trace": span.trace_id.hex(),
                    "id": span.span_id.hex(),
                    "parent": span.parent_span_id.hex(),
                    "name": span.name,
                    "ms": (span.end_time_unix_nano - span.start_time_unix_nano) / 1e6,
                    "kind": KINDS[span.kind],
                    "attributes": attributes(span),
                    "links": [[link.trace_id.hex(), link.span_id.hex()] for link in span.links],
                    "failed": span.status.code == 2,
                    "resource": attributes(resource_spans.resource),
                }


def points(request):
    for resource_metrics in request.resource_metrics:
        for scope_metrics in resource_metrics.scope_metrics:
            for metric in scope_metrics.metrics:
                kind = metric.WhichOneof("data")
                data = getattr(metric, kind)
                for point in data.data_points:
                    assert 0 < point.start_time_unix_nano <= point.time_unix_nano, point
                    assert kind == "gauge" or data.aggregation_temporality == 2, "cumulative"
                    if kind == "histogram":
                        assert len(point.bucket_counts) == len(point.explicit_bounds) + 1, point
                        assert sum(point.bucket_counts) == point.count, point
                    yield {
                        "name": metric.name,
                        "kind": kind,
                        "unit": metric.unit,
                        "value": float(point.count) if kind == "histogram" else value(point),
                        "attributes": attributes(point),
                        "resource": attributes(resource_metrics.resource),
                    }


def records(request):
    for resource_logs in request.resource_logs:
        for scope_logs in resource_logs.scope_logs:
            for record in scope_logs.log_records:
                yield {
                    "name": value(record.body),
                    "kind": record.event_name,
                    "trace": record.trace_id.hex(),
                    "parent": record.span_id.hex(),
                    "attributes": attributes(record),
                    "resource": attributes(resource_logs.resource),
                }


class Signal:
    def __init__(self, lines, messages, services, name):
        self.lines = lines
        self.request = getattr(messages, f"Export{name}ServiceRequest")
        self.response = getattr(messages, f"Export{name}ServiceResponse")
        self.register = getattr(services, f"add_{name}ServiceServicer_to_server")

    def note(self, request, metadata):
        for line in self.lines(request):
            with PRINTING:
                print(json.dumps({**line, "key": metadata.get("api-key")}), flush=True)

    def Export(self, request, context):
        self.note(request, dict(context.invocation_metadata()))
        return self.response()


SIGNALS = {
    "/v1/traces": Signal(spans, trace_service_pb2, trace_service_pb2_grpc, "Trace"),
    "/v1/metrics": Signal(points, metrics_service_pb2, metrics_service_pb2_grpc, "Metrics"),
    "/v1/logs": Signal(records, logs_service_pb2, logs_service_pb2_grpc, "Logs"),
}


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self):
        signal = SIGNALS[self.path]
        assert self.headers["content-type"] == "application/x-protobuf"
        body = self.rfile.read(int(self.headers["content-length"]))
        signal.note(signal.request.FromString(body), self.headers)
        self.send_response(200)
        self.send_header("content-length", "0")
        self.end_headers()

    def log_message(self, *_):
        pass


if sys.argv[1] == "grpc":
    server = grpc.server(futures.ThreadPoolExecutor())
    for signal in SIGNALS.values():
        signal.register(signal, server)
    if sys.argv[2:]:
        authority, key, certificate = (Path(file).read_bytes() for file in sys.argv[2:])
        port = server.add_secure_port("127.0.0.1:0", grpc.ssl_server_credentials([(key, certificate)], authority, True))
    else:
        port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    print(port, flush=True)
    server.wait_for_termination()
else:
    server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    print(server.server_port, flush=True)
    server.serve_forever()
