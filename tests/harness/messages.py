"""Encodes requests and decodes responses of any version, following the schemas of the protocol crate.

A message is a dict keyed by the schema's field names. Missing fields get their defaults. Tagged fields are not sent.
"""

import dataclasses
import functools
import io
import socket
import struct

from tests.harness.server import ROOT

SCHEMAS = ROOT / "server" / "protocol" / "schemas" / "messages"
FORMATS = {"bool": "?", "int8": "b", "int16": ">h", "uint16": ">H", "int32": ">i", "int64": ">q", "float64": ">d", "uuid": "16s"}
EMPTY = {"string": "", "bytes": b"", "records": b"", "uuid": bytes(16)}
LITERALS = {"null": None, "true": True, "false": False}


@dataclasses.dataclass
class Field:
    name: str
    kind: str
    options: dict
    children: list

    def default(self):
        text = self.options.get("default")
        if text is None:
            return [] if self.kind.startswith("[]") else EMPTY.get(self.kind, 0)
        return LITERALS[text] if text in LITERALS else int(text, 0)


@functools.cache
def schema(message):
    parents, fields = [], []
    for line in (SCHEMAS / f"{message}.txt").read_text().splitlines():
        name, kind, *words = line.split()
        field = Field(name, kind, {"versions": words[0], **dict(word.split("=") for word in words if "=" in word)}, [])
        del parents[(len(line) - len(line.lstrip())) // 2 :]
        if parents:
            parents[-1].children.append(field)
        parents.append(field)
        fields.append(field)
    shared = {field.kind: field.children for field in fields if field.name == "struct"}
    for field in fields:
        field.children = shared.get(field.kind.removeprefix("[]"), field.children)
    return fields[0]


def unsigned_varint(number):
    return bytes([number]) if number < 0x80 else bytes([number & 0x7F | 0x80]) + unsigned_varint(number >> 7)


def read_unsigned_varint(stream):
    byte = stream.read(1)[0]
    return byte if byte < 0x80 else byte & 0x7F | read_unsigned_varint(stream) << 7


def read_fixed(stream, form):
    return struct.unpack(form, stream.read(struct.calcsize(form)))[0]


class Codec:
    """One version of one API."""

    def __init__(self, api, version):
        self.api, self.version = api, version
        self.request, self.response = schema(f"{api}_request"), schema(f"{api}_response")
        self.flexible = self._applies(self.request, "flexible")

    def encode_request(self, fields):
        header = struct.pack(">hhih4s", int(self.request.options["key"]), self.version, 1, 4, b"test")
        return header + bytes(self.flexible) + self._write(self.request, self.request.kind, fields)

    def encode_response(self, fields):
        """The bytes after the correlation id."""
        return bytes(self.flexible and self.api != "api_versions") + self._write(self.response, self.response.kind, fields)

    def decode_response(self, frame):
        stream = io.BytesIO(frame[4:])
        if self.api != "api_versions":
            self._read_tags(stream, self.response)
        response = self._read(stream, self.response, self.response.kind)
        assert not stream.read(), f"bytes follow the {self.api} response"
        return response

    def _applies(self, field, option):
        versions = field.options.get(option, "none")
        if versions == "none":
            return False
        bounds = versions.replace("+", "-32767").split("-")
        return int(bounds[0]) <= self.version <= int(bounds[-1])

    def _untagged(self, field):
        return [child for child in field.children if self._applies(child, "versions") and "tag" not in child.options]

    def _write(self, field, kind, value):
        if kind in FORMATS:
            return struct.pack(FORMATS[kind], value)
        if kind in EMPTY or kind.startswith("[]"):
            value = value.encode() if isinstance(value, str) else value
            length = -1 if value is None else len(value)
            form = ">h" if kind == "string" else ">i"
            prefix = unsigned_varint(length + 1) if self.flexible else struct.pack(form, length)
            if kind in EMPTY:
                return prefix + (value or b"")
            return prefix + b"".join(self._write(field, kind[2:], item) for item in value or [])
        if value is None:
            return b"\xff"
        unknown = set(value) - {child.name for child in field.children}
        assert not unknown, f"{kind} has no fields {unknown}"
        presence = b"\x01" if kind == field.kind and self._applies(field, "nullable") else b""
        parts = (self._write(it, it.kind, value.get(it.name, it.default())) for it in self._untagged(field))
        return presence + b"".join(parts) + bytes(self.flexible)

    def _read(self, stream, field, kind):
        if kind in FORMATS:
            return read_fixed(stream, FORMATS[kind])
        if kind in EMPTY or kind.startswith("[]"):
            form = ">h" if kind == "string" else ">i"
            length = read_unsigned_varint(stream) - 1 if self.flexible else read_fixed(stream, form)
            if length < 0:
                return None
            if kind in EMPTY:
                return stream.read(length).decode() if kind == "string" else stream.read(length)
            return [self._read(stream, field, kind[2:]) for _ in range(length)]
        if kind == field.kind and self._applies(field, "nullable") and read_fixed(stream, "b") < 0:
            return None
        value = {child.name: self._read(stream, child, child.kind) for child in self._untagged(field)}
        return value | self._read_tags(stream, field)

    def _read_tags(self, stream, field):
        known = {int(child.options["tag"]): child for child in field.children if "tag" in child.options}
        value = {}
        for _ in range(read_unsigned_varint(stream) if self.flexible else 0):
            child = known.get(read_unsigned_varint(stream))
            data = io.BytesIO(stream.read(read_unsigned_varint(stream)))
            if child:
                value[child.name] = self._read(data, child, child.kind)
        return value


class Request:
    """A request that was sent to a loopback port, on a connection of its own."""

    def __init__(self, port, api, version, fields, seconds=60):
        self._codec = Codec(api, version)
        frame = self._codec.encode_request(fields)
        self._socket = socket.create_connection(("127.0.0.1", port), timeout=seconds)
        self._socket.sendall(struct.pack(">i", len(frame)) + frame)

    def response(self):
        """Waits for the response and closes the connection."""
        with self._socket, self._socket.makefile("rb") as stream:
            size = int.from_bytes(stream.read(4))
            frame = stream.read(size)
        if not frame or len(frame) < size:
            raise ConnectionError(f"the connection closed before the {self._codec.api} response")
        return self._codec.decode_response(frame)

    def close(self):
        self._socket.close()
