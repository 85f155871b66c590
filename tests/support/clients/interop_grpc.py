"""gRPC's interoperability cases with grpcio: interop_grpc.py ADDRESS"""

import sys
import threading
import time

import grpc
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.message_factory import GetMessageClass
from grpc_reflection.v1alpha.proto_reflection_descriptor_database import (
    ProtoReflectionDescriptorDatabase,
)

SERVICE = "grpc.testing.TestService"
INITIAL, TRAILING = "x-grpc-test-echo-initial", "x-grpc-test-echo-trailing-bin"
ECHOED = ((INITIAL, "test_initial_metadata_value"), (TRAILING, b"\xab\xab\xab"))

channel = grpc.insecure_channel(sys.argv[1])
pool = DescriptorPool(ProtoReflectionDescriptorDatabase(channel))
service = pool.FindServiceByName(SERVICE)


def message(name, **fields):
    return GetMessageClass(pool.FindMessageTypeByName(f"grpc.testing.{name}"))(**fields)


def method(name, shape, on=None):
    descriptor = service.FindMethodByName(name)
    return getattr(on or channel, shape)(
        f"/{SERVICE}/{name}",
        request_serializer=lambda request: request.SerializeToString(),
        response_deserializer=GetMessageClass(descriptor.output_type).FromString,
    )


def payload(size):
    return message("Payload", body=bytes(size))


def fails(code, call, details=None):
    try:
        result = call()
        result = result if hasattr(result, "DESCRIPTOR") else list(result)
    except grpc.RpcError as error:
        assert error.code() == code, (error.code(), error.details())
        assert details is None or error.details() == details, error.details()
        return error
    raise SystemExit(f"the call did not fail with {code}, but answered {result}")


def outputs(*sizes, **fields):
    parameters = [message("ResponseParameters", size=size) for size in sizes]
    return message("StreamingOutputCallRequest", response_parameters=parameters, **fields)


def sizes(responses):
    return [len(response.payload.body) for response in responses]


unary = method("UnaryCall", "unary_unary")
duplex = method("FullDuplexCall", "stream_stream")
status = message("EchoStatus", code=2, message="test status message")


def empty_unary():
    assert method("EmptyCall", "unary_unary")(message("Empty"), timeout=90) == message("Empty")


def large_unary():
    request = message("SimpleRequest", response_size=314159, payload=payload(271828))
    assert len(unary(request, timeout=90).payload.body) == 314159


def compressed():
    packed = grpc.insecure_channel(sys.argv[1], compression=grpc.Compression.Gzip)
    request = message("SimpleRequest", response_size=314159, payload=payload(271828))
    assert len(method("UnaryCall", "unary_unary", packed)(request, timeout=90).payload.body) == 314159
    requests = [message("StreamingInputCallRequest", payload=payload(n)) for n in (27182, 45904)]
    summed = method("StreamingInputCall", "stream_unary", packed)(iter(requests), timeout=90)
    assert summed.aggregated_payload_size == 73086, summed
    assert sizes(method("StreamingOutputCall", "unary_stream", packed)(outputs(31415, 92653))) == [31415, 92653]


def client_streaming():
    requests = [message("StreamingInputCallRequest", payload=payload(n)) for n in (27182, 8, 1828, 45904)]
    summed = method("StreamingInputCall", "stream_unary")(iter(requests), timeout=90)
    assert summed.aggregated_payload_size == 74922, summed


def server_streaming():
    answers = method("StreamingOutputCall", "unary_stream")(outputs(31415, 9, 2653, 58979), timeout=90)
    assert sizes(answers) == [31415, 9, 2653, 58979]


def ping_pong():
    answered = threading.Semaphore(1)

    def requests():
        for size, body in ((31415, 27182), (9, 8), (2653, 1828), (58979, 45904)):
            answered.acquire()
            yield outputs(size, payload=payload(body))

    found = []
    for answer in duplex(requests(), timeout=90):
        found += sizes([answer])
        answered.release()
    assert found == [31415, 9, 2653, 58979], found


def empty_stream():
    assert sizes(duplex(iter(()), timeout=90)) == []


def custom_metadata():
    request = message("SimpleRequest", response_size=314159, payload=payload(271828))
    _, call = unary.with_call(request, timeout=90, metadata=ECHOED)
    stream = duplex(iter([outputs(314159)]), timeout=90, metadata=ECHOED)
    assert sizes(stream) == [314159]
    for answered in (call, stream):
        assert dict(answered.initial_metadata())[INITIAL] == ECHOED[0][1], answered.initial_metadata()
        assert dict(answered.trailing_metadata())[TRAILING] == ECHOED[1][1], answered.trailing_metadata()
    # The same of a call that fails.
    failed = fails(
        grpc.StatusCode.UNKNOWN,
        lambda: unary(message("SimpleRequest", response_status=status), timeout=90, metadata=ECHOED),
    )
    assert dict(failed.initial_metadata())[INITIAL] == ECHOED[0][1], failed.initial_metadata()
    assert dict(failed.trailing_metadata())[TRAILING] == ECHOED[1][1], failed.trailing_metadata()


def status_code_and_message():
    failed = message("SimpleRequest", response_status=status)
    fails(grpc.StatusCode.UNKNOWN, lambda: unary(failed, timeout=90), status.message)
    stream = lambda: duplex(iter([outputs(response_status=status)]), timeout=90)
    fails(grpc.StatusCode.UNKNOWN, stream, status.message)


def special_status_message():
    text = "\t\ntest with whitespace\r\nand Unicode BMP \u263a and non-BMP \U0001f608\t\n"
    failed = message("SimpleRequest", response_status=message("EchoStatus", code=2, message=text))
    fails(grpc.StatusCode.UNKNOWN, lambda: unary(failed, timeout=90), text)


def unimplemented():
    for path in (f"/{SERVICE}/UnimplementedCall", "/grpc.testing.UnimplementedService/UnimplementedCall"):
        fails(grpc.StatusCode.UNIMPLEMENTED, lambda: channel.unary_unary(path)(b"", timeout=90) or [])


def cancel_after_begin():
    waits = threading.Event()

    def requests():
        waits.wait(20)
        return
        yield

    call = method("StreamingInputCall", "stream_unary").future(requests())
    call.cancel()
    waits.set()
    assert call.code() == grpc.StatusCode.CANCELLED, call.code()


def cancel_after_first_response():
    waits = threading.Event()

    def requests():
        yield outputs(31415, payload=payload(27182))
        waits.wait(20)

    call = duplex(requests())
    assert sizes([next(call)]) == [31415]
    call.cancel()
    waits.set()
    fails(grpc.StatusCode.CANCELLED, lambda: call)


def timeout_on_sleeping_server():
    parameters = [message("ResponseParameters", size=1, interval_us=5_000_000)]
    slow = message("StreamingOutputCallRequest", response_parameters=parameters)
    fails(grpc.StatusCode.DEADLINE_EXCEEDED, lambda: duplex(iter([slow]), timeout=0.05))


def many_small_messages():
    """Clients that are faster than their functions."""
    slow = outputs()
    slow.response_parameters.add(size=0, interval_us=500_000)
    streams = [duplex(iter([slow] + [outputs()] * 3_000), timeout=60) for _ in range(10)]
    assert [sizes(stream) for stream in streams] == [[0]] * 10


def calls_at_once():
    request = message("SimpleRequest", response_size=1000)
    calls = [unary.future(request, timeout=90) for _ in range(200)]
    assert sizes(call.result() for call in calls) == [1000] * 200


for case in (
    empty_unary, large_unary, compressed, client_streaming, server_streaming, ping_pong, empty_stream,
    custom_metadata, status_code_and_message, special_status_message, unimplemented, cancel_after_begin,
    cancel_after_first_response, timeout_on_sleeping_server, many_small_messages, calls_at_once,
):
    started = time.monotonic()
    case()
    print(f"{case.__name__} {time.monotonic() - started:.2f} s")
print("ok")
