"""What the generator does with awkward names and with files that are not its own, and what its classes can do."""

import dataclasses
import importlib
import math
import subprocess
import sys
from pathlib import Path

import pytest
import stead
from google.protobuf import descriptor_pb2 as pb
from stead import decode, encode
from stead.build.descriptor import Allow, AllowedClaim, FieldOptions, Limit, MethodOptions, ServiceOptions
from stead.build.fault import BuildError
from stead.build.generate import Generator
from stead.replicated.encoding import Encoding
from stead.wellknown import DoubleValue, Duration, FloatValue, Timestamp


def write(folder, *files):
    Generator(pb.FileDescriptorSet(file=files).SerializeToString()).write(folder)


def test_only_generated_files_are_replaced_removed_and_hidden_from_git(tmp_path):
    write(tmp_path, {"name": "old.proto"})
    (tmp_path / "copy.py").write_text((tmp_path / "old.py").read_text())
    for name in ("mine.py", "__init__.py"):
        (tmp_path / name).write_text("mine = 1")
    write(tmp_path, {"name": "new.proto"})
    assert sorted(file.stem for file in tmp_path.glob("*.py")) == ["__init__", "copy", "mine", "new"]
    assert (tmp_path / "__init__.py").read_text() == "mine = 1"
    assert (tmp_path / ".gitignore").read_text().endswith("__pycache__\n/new.py\n")
    with pytest.raises(BuildError, match=r"mine\.py was not written by `stead build`"):
        write(tmp_path, {"name": "mine.proto"})


def test_awkward_names_and_imports_work(tmp_path, monkeypatch):
    descriptor = pb.FileDescriptorProto.FromString(pb.DESCRIPTOR.serialized_pb)
    common = {"name": "2common.proto", "enum_type": [{"name": "Kind", "value": [{"name": "_2D", "number": 0}]}]}
    fields = [
        {"name": "list", "number": 1, "type": 9, "label": 3},
        {"name": "__kind", "number": 2, "type": 14, "type_name": ".Kind"},
        {"name": "rule", "number": 3, "type": 11, "type_name": ".google.protobuf.FieldDescriptorProto"},
    ]
    methods = [{"name": name, "input_type": ".ping", "output_type": ".ping"} for name in ("Ping", "Pong")]
    messages = [{"name": "ping", "field": fields}, {"name": "GameClient"}]
    file = {"name": "a.proto", "syntax": "proto3", "message_type": messages}
    write(tmp_path / "awkward", descriptor, common, file | {"service": [{"name": "Game", "method": methods}]})
    monkeypatch.syspath_prepend(tmp_path)
    made = importlib.import_module("awkward.a")
    assert decode(made.ping, encode(made.ping(list=["a"], kind__=1))).list == ["a"]
    assert decode(made.ping, b"\x1a\x03\x0a\x01n").rule.name == "n"
    assert made.Game.__rpcs__["Pong"].request is made.ping
    assert encode(made.GameClient()) == b""


def test_types_are_found_whatever_hides_them(tmp_path, monkeypatch):
    messages = [{"name": name} for name in ("request", "globals", "staticmethod")]
    method = {"name": "Ask", "input_type": ".globals", "output_type": ".request"}
    blank_comment = {"location": [{"path": [12], "leading_comments": "\n"}]}
    file = {"name": "a.proto", "message_type": messages, "source_code_info": blank_comment}
    write(tmp_path / "hidden", file | {"service": [{"name": "Desk", "method": [method]}]})
    monkeypatch.syspath_prepend(tmp_path)
    made = importlib.import_module("hidden.a")
    assert made.DeskClient.ask(made.globals()).reply is made.request


@pytest.mark.parametrize(
    "content",
    [
        {"message_type": [{"name": "is"}, {"name": "is_"}]},
        {"enum_type": [{"name": "E", "value": [{"name": "is"}, {"name": "is_"}]}]},
        {"message_type": [{"name": "A", "nested_type": [{"name": "is"}], "field": [{"name": "Is", "type": 9}]}]},
    ],
)
def test_names_that_would_be_one_are_refused(tmp_path, content):
    with pytest.raises(BuildError, match="are both is_ in Python"):
        write(tmp_path, {"name": "a.proto"} | content)


def test_times_are_replaced_ordered_and_hashed():
    early = Timestamp(seconds=1, nanos=5)
    late = dataclasses.replace(early, seconds=2)
    assert late == Timestamp(seconds=2, nanos=5)
    assert sorted({late, early, Timestamp(seconds=2, nanos=5)}) == [early, late]
    assert Duration(nanos=2) >= Duration(nanos=1)


def test_floats_keep_their_sign_but_zero_is_one_element():
    assert math.copysign(1, decode(DoubleValue, encode(DoubleValue(value=-0.0))).value) == -1
    assert decode(FloatValue, encode(FloatValue(value=-1e300))).value == -math.inf
    assert Encoding(float, "a set").key(-0.0, [], lambda *_: False, lambda *_: []) == b""


def test_the_sdk_does_not_hide_a_generated_client(tmp_path):
    (tmp_path / "stead/workflow/v1").mkdir(parents=True)
    for name in ("options_pb2", "workflow/v1/workflow_pb2"):
        (tmp_path / f"stead/{name}.py").touch()
    code = "from stead import Value, options_pb2; from stead.workflow.v1 import workflow_pb2"
    path = {"PYTHONPATH": str(Path(stead.__file__).parents[1])}
    subprocess.run([sys.executable, "-c", code], cwd=tmp_path, env=path, check=True)


def test_the_entity_key_is_found_in_the_nearest_message_that_has_one():
    marked = pb.FieldOptions.FromString(encode(FieldOptions(entity_key=True)))
    parts = [{"name": name, "number": number, "options": marked} for name, number in (("from", 2), ("tenantId", 1))]
    fields = [
        {"name": "parent", "number": 1, "type_name": ".Request"},
        {"name": "others", "number": 2, "type_name": ".Key", "label": 3},
        {"name": "key", "number": 3, "type_name": ".Key"},
    ]
    messages = [{"name": "Key", "field": parts}, {"name": "Request", "field": fields}]
    generator = Generator(pb.FileDescriptorSet(file=[{"message_type": messages}]).SerializeToString())
    assert generator.key_paths(".Request") == ["key.tenant_id", "key.from_"]


def test_a_connection_names_the_fields_of_its_rule_and_its_limit(tmp_path, monkeypatch):
    marked = pb.FieldOptions.FromString(encode(FieldOptions(entity_key=True)))
    message = {"name": "Line", "field": [{"name": "room", "number": 1, "type": 9, "options": marked}]}
    shared = ServiceOptions(allow=Allow(claims=[AllowedClaim(), AllowedClaim(equals_field="from.userId")]))
    own = MethodOptions(allow=Allow(), limit=Limit(by="tenant"))
    method = {"input_type": ".Line", "output_type": ".Line", "client_streaming": True, "server_streaming": True}
    methods = [
        method | {"name": "Join"},
        method | {"name": "Visit", "options": pb.MethodOptions.FromString(encode(own))},
    ]
    service = {"name": "Rooms", "method": methods, "options": pb.ServiceOptions.FromString(encode(shared))}
    write(tmp_path / "lasting", {"name": "a.proto", "message_type": [message], "service": [service]})
    monkeypatch.syspath_prepend(tmp_path)
    declared = importlib.import_module("lasting.a").Rooms.__rpcs__
    assert (declared["Join"].lasting, declared["Visit"].lasting) == ("from_.user_id", "tenant")
