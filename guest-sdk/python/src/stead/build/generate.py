"""Writes the classes of messages and services beside the user's source, from the compiled .proto files."""

from __future__ import annotations

import builtins
import keyword
import re
from collections.abc import Callable
from pathlib import Path, PurePosixPath

from stead.build.descriptor import (
    EnumDescriptor,
    FieldDescriptor,
    FileDescriptor,
    FileDescriptorSet,
    MessageDescriptor,
    MethodDescriptor,
    MethodOptions,
    ServiceDescriptor,
)
from stead.build.fault import BuildError
from stead.build.folder import PACKAGE, write
from stead.message import decode

#: The files of google/protobuf whose messages `stead.wellknown` has.
PROVIDED = ("any", "duration", "empty", "field_mask", "struct", "timestamp", "wrappers")
#: Files that are imported for their options. They get code only if a type of theirs is used.
ON_DEMAND = (
    "google/protobuf/",
    "cloudstate/",
    "stead/workflow/",
    "stead/options.proto",
    "google/api/annotations.proto",
    "google/api/http.proto",
)
#: Its message is the SDK's own class.
DELETED = "stead/deleted.proto"

EMPTY = ".google.protobuf.Empty"
SCALARS = {
    1: ("double", "float"),
    2: ("float", "float"),
    3: ("int64", "int"),
    4: ("uint64", "int"),
    5: ("int32", "int"),
    6: ("fixed64", "int"),
    7: ("fixed32", "int"),
    8: ("bool", "bool"),
    9: ("string", "str"),
    12: ("bytes", "bytes"),
    13: ("uint32", "int"),
    15: ("sfixed32", "int"),
    16: ("sfixed64", "int"),
    17: ("sint32", "int"),
    18: ("sint64", "int"),
}
#: What fields of these types hold with `[tool.stead] datetimes = true`.
TIMES = {".google.protobuf.Timestamp": "datetime", ".google.protobuf.Duration": "timedelta"}
GROUP, MESSAGE, ENUM = 10, 11, 14
REPEATED = 3
#: Of `stead.ChildTable`.
APPEND = 2
ROLES = {1: "start", 2: "signal", 3: "query", 4: "cancel"}

#: Methods that the classes of the SDK have themselves.
TAKEN = {"apply", "restore", "run", "snapshot", "state", "update"}

HEADER = '''"""{title}

Written by `stead build` from {proto}. Change that file instead.
"""

from __future__ import annotations

'''

#: By the name that generated code uses: where it comes from.
IMPORTS = {
    "_builtins": "import builtins as _builtins",
    "_abc": "import collections.abc as _abc",
    "_typing": "import typing as _typing",
    "_Call": "from stead import Call as _Call",
    "_StreamedCall": "from stead import StreamedCall as _StreamedCall",
    "_Requests": "from stead import Requests as _Requests",
    "_Enum": "from stead.message import Enum as _Enum",
    "_Message": "from stead.message import Message as _Message",
    "_field": "from stead.message import field as _field",
    "_Service": "from stead.service import Service as _Service",
    "_rpc": "from stead.service import rpc as _rpc",
}


def snake(name: str) -> str:
    """`GetHTTPCart` as `get_http_cart`."""
    name = re.sub(r"([A-Z]+)([A-Z][a-z])", r"\1_\2", name)
    return re.sub(r"([a-z0-9])([A-Z])", r"\1_\2", name).lower()


def attribute(name: str, taken: frozenset[str] | set[str] = frozenset()) -> str:
    name = snake(name)
    return f"{name}_" if name == "self" or name in taken else _public(name)


def module_of(proto: str) -> tuple[str, ...]:
    """`shop/cart-api.proto` as `shop`, `cart_api`."""
    parts = PurePosixPath(proto).with_suffix("").parts
    names = (re.sub(r"\W|^(?=\d)", "_", part) for part in parts)
    return tuple(f"{name}_" if keyword.iskeyword(name) else name for name in names)


class Generator:
    """Generates a package for a set of files."""

    def __init__(self, descriptors: bytes, datetimes: bool = False) -> None:
        self.times = TIMES if datetimes else {}
        self.files = {file.name: file for file in decode(FileDescriptorSet, descriptors).file}
        #: By full name with a leading dot: the file, the class, and whether it is an enum.
        self.types: dict[str, tuple[str, str]] = {}
        self.messages: dict[str, MessageDescriptor] = {}
        self.maps: dict[str, MessageDescriptor] = {}
        for file in self.files.values():
            prefix = f".{file.package}" if file.package else ""
            self._collect(file, file.message_type, file.enum_type, prefix, "")

    def _collect(
        self,
        file: FileDescriptor,
        messages: list[MessageDescriptor],
        enums: list[EnumDescriptor],
        prefix: str,
        outer: str,
    ) -> None:
        for enum in enums:
            self.types[f"{prefix}.{enum.name}"] = file.name, outer + type_name(enum.name)
        for message in messages:
            full, name = f"{prefix}.{message.name}", outer + type_name(message.name)
            self.types[full], self.messages[full] = (file.name, name), message
            if message.options is not None and message.options.map_entry:
                self.maps[full] = message
            self._collect(file, message.nested_type, message.enum_type, full, f"{name}.")

    def key_paths(self, request: str) -> list[str]:
        """The key fields of a request, or else those of the nearest message within it that has some."""
        found, seen = [(request, "")], {request}
        for name, prefix in found:
            keys = []
            for field in sorted(self.messages.get(name, MessageDescriptor()).field, key=lambda field: field.number):
                path, options = prefix + attribute(field.name), field.options
                if options and (options.entity_key or options.cloudstate_key or options.legacy_key):
                    keys.append(path)
                elif field.label != REPEATED and field.type_name in self.messages and field.type_name not in seen:
                    seen.add(field.type_name)
                    found.append((field.type_name, f"{path}."))
            if keys:
                return keys
        return []

    def write(self, folder: Path) -> None:
        """Writes the package in this folder."""
        if not self.files and not folder.is_dir():
            return
        wanted = [name for name in self.files if not name.startswith(ON_DEMAND)]
        for name in wanted:
            source = Source(self, self.files[name], ())
            source.text()
            wanted.extend(sorted(source.used.difference(wanted)))
        _refuse_twins("the project", wanted, lambda name: ".".join(module_of(name)))
        modules = {module_of(name): self.files[name] for name in wanted}
        packages = {module[:depth] for module in modules for depth in range(len(module))}
        written = {folder.joinpath(*package, "__init__.py"): PACKAGE for package in packages}
        for module, file in modules.items():
            # `shop/cart.proto` beside `shop/cart/stored.proto` is a package.
            path = [*module, "__init__.py"] if module in packages else [*module[:-1], f"{module[-1]}.py"]
            package = module if module in packages else module[:-1]
            written[folder.joinpath(*path)] = Source(self, file, package).text()
        write(folder, written, module_of)


def _refuse_twins(owner: str, names: list[str], in_python: Callable[[str], str]) -> None:
    """Two names of a .proto may become one."""
    seen: dict[str, str] = {}
    for name in names:
        first = seen.setdefault(in_python(name), name)
        if first != name:
            raise BuildError(f"{owner}: {first} and {name} are both {in_python(name)} in Python; rename one")


def _public(name: str) -> str:
    """Python changes a name in a class that begins with two underscores, and generated code has some with one."""
    if name.startswith("__"):
        return f"{name.lstrip('_')}__"
    return f"{name}_" if keyword.iskeyword(name) or name in IMPORTS else name


def _member(name: str) -> str:
    """Enum keeps names such as `_x_` for itself."""
    name = _public(name)
    is_taken = name in ("mro", "name", "value") or (name.startswith("_") and name.endswith("_"))
    return f"{name}_" if is_taken else name


def type_name(name: str) -> str:
    return _public(name)


class Source:
    """The module of one .proto file."""

    def __init__(self, generator: Generator, file: FileDescriptor, package: tuple[str, ...]) -> None:
        self.generator = generator
        self.file = file
        #: The package that the module is in, or is.
        self.package = package
        self.imports: dict[str, str] = {}
        #: The other files whose generated code it imports.
        self.used: set[str] = set()
        types = [each.name for each in file.message_type] + [each.name for each in file.enum_type]
        self.top_level = {*types, *(each.name for each in file.service)}
        locations = file.source_code_info.location if file.source_code_info is not None else []
        self.comments = {tuple(each.path): each.leading_comments for each in locations if each.leading_comments}

    def text(self) -> str:
        package = self.file.package
        _refuse_twins(self.file.name, sorted(self.top_level), type_name)
        lines: list[str] = []
        for at, enum in enumerate(self.file.enum_type):
            lines += ["", "", *self._enum(enum, (5, at))]
        for at, message in enumerate(self.file.message_type):
            lines += ["", "", *self._message(message, f"{package}." if package else "", (4, at))]
        for at, service in enumerate(self.file.service):
            lines += ["", "", *self._service(service, (6, at)), "", "", *self._client(service)]
        title = (self.comments.get((12,), "").strip() or f"The protobuf package `{package}`.").splitlines()[0]
        header = HEADER.format(title=_quoted(title), proto=self.file.name)
        code = "\n".join(lines)
        used = [line for name, line in IMPORTS.items() if re.search(rf"\b{name}\b", code)]
        return "\n".join([header + "\n".join([*used, *sorted(self.imports.values())]), code, ""])

    def _name(self, full_name: str) -> str:
        """A type as this module names it."""
        file, name = self.generator.types[full_name]
        if file == self.file.name:
            return name
        module = module_of(file)
        if file.startswith("google/protobuf/") and module[-1] in PROVIDED:
            source, imported = "stead", "wellknown"
        elif file.startswith("stead/workflow/"):
            source, imported = "stead.workflow", "v1"
        else:
            self.used.add(file)
            shared = 0
            while self.package[shared : shared + 1] == module[shared : shared + 1] and shared < len(module) - 1:
                shared += 1
            source = "." * (len(self.package) - shared + 1) + ".".join(module[shared:-1])
            imported = module[-1]
        alias = f"_pb_{'__'.join(module)}" if source.startswith(".") else f"_{imported}"
        self.imports[alias] = f"from {source} import {imported} as {alias}"
        return f"{alias}.{name}"

    def _docs(self, path: tuple[int, ...]) -> list[str]:
        comment = self.comments.get(path)
        if comment is None:
            return []
        lines = [_quoted(line.removeprefix(" ").rstrip()) for line in comment.strip("\n").splitlines()]
        end = '"""' if len(lines) == 1 else '\n"""'
        return f'"""{chr(10).join(lines)}{end}'.splitlines()

    def _enum(self, enum: EnumDescriptor, path: tuple[int, ...]) -> list[str]:
        body = self._docs(path)
        _refuse_twins(enum.name, [value.name for value in enum.value], _member)
        for at, value in enumerate(enum.value):
            body += [f"{_member(value.name)} = {value.number}", *self._docs((*path, 2, at))]
        return [f"class {type_name(enum.name)}(_Enum):", *_indented(body)]

    def _message(self, message: MessageDescriptor, prefix: str, path: tuple[int, ...]) -> list[str]:
        full_name = prefix + message.name
        if (self.file.name, full_name) == (DELETED, "stead.Deleted"):
            return ["from stead import Deleted as Deleted"]
        body = self._docs(path)
        for at, enum in enumerate(message.enum_type):
            body += [*self._enum(enum, (*path, 4, at)), ""]
        for at, nested in enumerate(message.nested_type):
            if f".{full_name}.{nested.name}" not in self.generator.maps:
                body += [*self._message(nested, f"{full_name}.", (*path, 3, at)), ""]
        inner = [*(it.name for it in message.nested_type), *(it.name for it in message.enum_type)]
        members = [*inner, *(field.name for field in message.field)]
        _refuse_twins(full_name, members, lambda name: type_name(name) if name in inner else attribute(name))
        names = {*(attribute(field.name) for field in message.field), *(it.name for it in message.nested_type)}
        hidden = (names | self.top_level) & set(dir(builtins))
        for at, field in enumerate(message.field):
            body += [self._field(message, field, full_name, hidden), *self._docs((*path, 2, at))]
        header = f'class {type_name(message.name)}(_Message, name="{full_name}"):'
        return [header, *_indented(body or ["pass"])]

    def _field(self, message: MessageDescriptor, field: FieldDescriptor, full_name: str, hidden: set[str]) -> str:
        if field.type == GROUP:
            raise BuildError(f"{self.file.name}: {full_name}.{field.name} is a group; use a message instead")
        options = []
        entry = self.generator.maps.get(field.type_name)
        repeated = field.label == REPEATED
        oneof = field.oneof_index is not None and not field.proto3_optional
        presence = field.proto3_optional or (self.file.syntax != "proto3" and not repeated)
        value = field if entry is None else entry.field[1]
        kind, python = self._kind(value, hidden)
        if value.type_name in self.generator.times:
            self.imports["_py_datetime"] = "import datetime as _py_datetime"
            python = f"_py_datetime.{self.generator.times[value.type_name]}"
            options.append("native=True")
        if entry is not None:
            key, key_python = SCALARS[entry.field[0].type]
            options.append(f'key="{key}"')
            python = f"{_builtin('dict', hidden)}[{_builtin(key_python, hidden)}, {python}]"
        elif repeated:
            options.append("repeated=True")
            python = f"{_builtin('list', hidden)}[{python}]"
            packed = field.options.packed if field.options is not None else None
            if packed is False or (packed is None and self.file.syntax != "proto3"):
                options.append("packed=False")
            if field.options is not None and field.options.child_table == APPEND:
                options.append("appended=True")
        elif oneof and field.oneof_index is not None:
            options.append(f'oneof="{message.oneof_decl[field.oneof_index].name}"')
        elif presence and field.type != MESSAGE:
            options.append("optional=True")
        if not repeated and (oneof or presence or field.type == MESSAGE):
            python += " | None"
        arguments = ", ".join([str(field.number), kind, *options])
        return f"{attribute(field.name)}: {python} = _field({arguments})"

    def _kind(self, field: FieldDescriptor, hidden: set[str]) -> tuple[str, str]:
        """The type for the codec, and for people."""
        if field.type in (MESSAGE, ENUM):
            name = self._name(field.type_name)
            return f"lambda: {name}", name
        kind, python = SCALARS[field.type]
        return f'"{kind}"', _builtin(python, hidden)

    def _type(self, full_name: str) -> str:
        return "None" if full_name == EMPTY else self._name(full_name)

    def _service(self, service: ServiceDescriptor, path: tuple[int, ...]) -> list[str]:
        full_name = self._full(service)
        roles = _roles(self.file.name, full_name, service)
        _refuse_twins(full_name, [method.name for method in service.method], lambda name: attribute(name, TAKEN))
        body = self._docs(path)
        for at, (method, role) in enumerate(zip(service.method, roles, strict=True)):
            body += ["", *self._method(service, method, role, (*path, 2, at))]
        return [f'class {type_name(service.name)}(_Service, name="{full_name}"):', *_indented(body or ["pass"])]

    def _method(
        self, service: ServiceDescriptor, method: MethodDescriptor, role: str, path: tuple[int, ...]
    ) -> list[str]:
        request, reply = self._type(method.input_type), self._type(method.output_type)
        options = [f'"{method.name}"', _global(request), _global(reply)]
        if method.client_streaming:
            options.append("streamed_in=True")
            # An entity serves it as a connection, whose handler takes one message.
            may_be_connection = method.server_streaming and self.generator.key_paths(method.input_type)
            request = "_typing.Any" if may_be_connection else f"_Requests[{request}]"
            if may_be_connection and (lasting := " ".join(_lasting_paths(service, method))):
                options.append(f"lasting={lasting!r}")
        # Each turn of a streamed command is handled as a unary call is.
        if method.server_streaming and not (method.options and method.options.streamed_command):
            options.append("streamed_out=True")
            # A replicated entity may serve it as a streamed command, whose handler returns one message.
            of_turn = " | _typing.Any" if self.generator.key_paths(method.input_type) else ""
            reply = f"_abc.Iterator[{reply}] | _abc.AsyncIterator[{reply}]{of_turn}"
        else:
            # A method of an action may be async.
            reply = f"{reply} | _abc.Awaitable[{reply}]"
        if role:
            options.append(f'role="{role}"')
        if key := " ".join(self.generator.key_paths(method.input_type)):
            options.append(f'key="{key}"')
        name = attribute(method.name, TAKEN)
        return [
            f"@_rpc({', '.join(options)})",
            f"def {name}(self, ctx: _typing.Any, request: {request}, /) -> {reply}:",
            *_indented([*self._docs(path), "raise NotImplementedError"]),
        ]

    def _client(self, service: ServiceDescriptor) -> list[str]:
        full_name = self._full(service)
        body = [f'"""Makes calls of `{full_name}`, for effects, forwards, steps, timers and actions."""']
        for method in service.method:
            if method.client_streaming and not method.server_streaming:
                continue
            request, reply = self._type(method.input_type), self._type(method.output_type)
            parameter, given = ("", "None") if request == "None" else (f"request: {request}", "request")
            kind = "_StreamedCall" if method.server_streaming else "_Call"
            call = f'_Call("{full_name}", "{method.name}", {given}, {_global(reply)})'
            body += [
                "",
                f"@{_builtin('staticmethod', {*self.top_level, *(attribute(it.name) for it in service.method)})}",
                f"def {attribute(method.name)}({parameter}) -> {kind}[{reply}]:",
                f"    return {kind}({call})" if method.server_streaming else f"    return {call}",
            ]
        name = f"{service.name}Client"
        return [f"class {name}{'_' if name in self.top_level else ''}:", *_indented(body)]

    def _full(self, service: ServiceDescriptor) -> str:
        return f"{self.file.package}.{service.name}" if self.file.package else service.name


def _builtin(name: str, hidden: set[str]) -> str:
    """A field may be called like a type."""
    return f"_builtins.{name}" if name in hidden else name


def _global(name: str) -> str:
    """A method or a parameter may hide a type that has no capital letter."""
    outer, dot, inner = name.partition(".")
    if outer != outer.lower() or outer.startswith(("_pb_", "_wellknown", "_v1")):
        return name
    return f'_builtins.globals()["{outer}"]{dot}{inner}'


def _quoted(text: str) -> str:
    return text.replace("\\", "\\\\").replace('"""', "'''").removesuffix('"') + ('\\"' if text.endswith('"') else "")


def _indented(lines: list[str]) -> list[str]:
    return [f"    {line}" if line else "" for line in lines]


def _lasting_paths(service: ServiceDescriptor, method: MethodDescriptor) -> list[str]:
    """The fields of the request that the method's rule compares with a claim, or by which its limit counts."""
    options = method.options or MethodOptions()
    allow = options.allow
    if allow is None and service.options is not None:
        allow = service.options.allow
    paths = [] if allow is None else [claim.equals_field for claim in allow.claims]
    if options.limit is not None:
        paths.append(options.limit.by)
    return [".".join(map(attribute, path.split("."))) for path in paths if path]


def _roles(file: str, full_name: str, service: ServiceDescriptor) -> list[str]:
    """The roles of the methods of a workflow's service: at least one says its own."""
    said = [method.options.workflow_role if method.options is not None else 0 for method in service.method]
    if not any(said):
        return [""] * len(said)
    live = [method.server_streaming and not method.client_streaming for method in service.method]
    first = live.index(False) if False in live else 0
    if 1 not in said and said[first] == 0:
        said[first] = 1
    for method, role, is_live in zip(service.method, said, live, strict=True):
        if is_live:
            continue
        place = f"{file}: {full_name}.{method.name}"
        if role not in ROLES:
            raise BuildError(f"{place}: a method of a workflow needs a (stead.workflow_role)")
        if method.client_streaming or method.server_streaming:
            raise BuildError(f"{place}: it streams; a method of a workflow takes one message and answers one")
        if role != 3 and method.output_type not in (EMPTY, ".stead.workflow.v1.Status"):
            raise BuildError(
                f"{place}: what starts, signals or cancels a workflow answers stead.workflow.v1.Status or "
                "google.protobuf.Empty"
            )
    if said.count(1) != 1:
        raise BuildError(f"{file}: {full_name}: one method starts the workflow, with (stead.workflow_role) = START")
    return [ROLES.get(role, "") for role in said]
