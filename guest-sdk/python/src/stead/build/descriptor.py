"""What the generator reads of `google/protobuf/descriptor.proto`, with the options of Stead."""

from __future__ import annotations

from stead._codec import read_varint, skip
from stead.message import Message, decode, encode
from stead.message import field as _field


class MessageOptions(Message, name="google.protobuf.MessageOptions"):
    map_entry: bool = _field(7, "bool")


class FieldOptions(Message, name="google.protobuf.FieldOptions"):
    packed: bool | None = _field(2, "bool", optional=True)
    #: The extension `stead.child_table`.
    child_table: int = _field(50832, "int32")
    #: The extensions `stead.entity_key`, `cloudstate.entity_key` and `cloudstate.legacy_entity_key`.
    entity_key: bool = _field(50800, "bool")
    cloudstate_key: bool = _field(1080, "bool")
    legacy_key: bool = _field(50002, "bool")


class AllowedClaim(Message, name="stead.AllowedClaim"):
    equals_field: str = _field(3, "string")


class Allow(Message, name="stead.Allow"):
    claims: list[AllowedClaim] = _field(2, lambda: AllowedClaim, repeated=True)


class Limit(Message, name="stead.Limit"):
    by: str = _field(3, "string")


class ServiceOptions(Message, name="google.protobuf.ServiceOptions"):
    #: The extension `stead.service_allow`.
    allow: Allow | None = _field(50806, lambda: Allow)


class MethodOptions(Message, name="google.protobuf.MethodOptions"):
    #: The extension `stead.workflow_role`.
    workflow_role: int = _field(50804, "int32")
    #: The extension `stead.streamed_command`.
    streamed_command: bool = _field(50810, "bool")
    #: The extensions `stead.allow` and `stead.limit`.
    allow: Allow | None = _field(50806, lambda: Allow)
    limit: Limit | None = _field(50850, lambda: Limit)


class FieldDescriptor(Message, name="google.protobuf.FieldDescriptorProto"):
    name: str = _field(1, "string")
    number: int = _field(3, "int32")
    label: int = _field(4, "int32")
    type: int = _field(5, "int32")
    type_name: str = _field(6, "string")
    options: FieldOptions | None = _field(8, lambda: FieldOptions)
    oneof_index: int | None = _field(9, "int32", optional=True)
    proto3_optional: bool = _field(17, "bool")


class OneofDescriptor(Message, name="google.protobuf.OneofDescriptorProto"):
    name: str = _field(1, "string")


class EnumValueDescriptor(Message, name="google.protobuf.EnumValueDescriptorProto"):
    name: str = _field(1, "string")
    number: int = _field(2, "int32")


class EnumDescriptor(Message, name="google.protobuf.EnumDescriptorProto"):
    name: str = _field(1, "string")
    value: list[EnumValueDescriptor] = _field(2, lambda: EnumValueDescriptor, repeated=True)


class MessageDescriptor(Message, name="google.protobuf.DescriptorProto"):
    name: str = _field(1, "string")
    field: list[FieldDescriptor] = _field(2, lambda: FieldDescriptor, repeated=True)
    nested_type: list[MessageDescriptor] = _field(3, lambda: MessageDescriptor, repeated=True)
    enum_type: list[EnumDescriptor] = _field(4, lambda: EnumDescriptor, repeated=True)
    options: MessageOptions | None = _field(7, lambda: MessageOptions)
    oneof_decl: list[OneofDescriptor] = _field(8, lambda: OneofDescriptor, repeated=True)


class MethodDescriptor(Message, name="google.protobuf.MethodDescriptorProto"):
    name: str = _field(1, "string")
    input_type: str = _field(2, "string")
    output_type: str = _field(3, "string")
    options: MethodOptions | None = _field(4, lambda: MethodOptions)
    client_streaming: bool = _field(5, "bool")
    server_streaming: bool = _field(6, "bool")


class ServiceDescriptor(Message, name="google.protobuf.ServiceDescriptorProto"):
    name: str = _field(1, "string")
    method: list[MethodDescriptor] = _field(2, lambda: MethodDescriptor, repeated=True)
    options: ServiceOptions | None = _field(3, lambda: ServiceOptions)


class Location(Message, name="google.protobuf.SourceCodeInfo.Location"):
    path: list[int] = _field(1, "int32", repeated=True)
    leading_comments: str = _field(3, "string")


class SourceCodeInfo(Message, name="google.protobuf.SourceCodeInfo"):
    location: list[Location] = _field(1, lambda: Location, repeated=True)


class FileDescriptor(Message, name="google.protobuf.FileDescriptorProto"):
    name: str = _field(1, "string")
    package: str = _field(2, "string")
    message_type: list[MessageDescriptor] = _field(4, lambda: MessageDescriptor, repeated=True)
    enum_type: list[EnumDescriptor] = _field(5, lambda: EnumDescriptor, repeated=True)
    service: list[ServiceDescriptor] = _field(6, lambda: ServiceDescriptor, repeated=True)
    source_code_info: SourceCodeInfo | None = _field(9, lambda: SourceCodeInfo)
    syntax: str = _field(12, "string")


class FileDescriptorSet(Message, name="google.protobuf.FileDescriptorSet"):
    file: list[FileDescriptor] = _field(1, lambda: FileDescriptor, repeated=True)


class EncodedFiles(Message, name="google.protobuf.FileDescriptorSet"):
    file: list[bytes] = _field(1, "bytes", repeated=True)


def without_comments(descriptors: bytes) -> bytes:
    """A `FileDescriptorSet` without the source information, which is most of it. Everything else stays as it is, options
    included."""
    files = decode(EncodedFiles, descriptors).file
    return encode(EncodedFiles(file=[_without(file, 9) for file in files]))


def _without(message: bytes, number: int) -> bytes:
    at, kept = 0, []
    while at < len(message):
        tag, content = read_varint(message, at)
        end = skip(message, content, len(message), tag)
        if tag >> 3 != number:
            kept.append(message[at:end])
        at = end
    return b"".join(kept)
