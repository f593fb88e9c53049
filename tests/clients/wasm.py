"""Assembles small proxy-wasm modules, so that tests need no compiler."""

import struct

I32, I64 = b"\x7f", b"\x7e"
REQUEST, RESPONSE, CALL_RESPONSE = 0, 2, 6
REQUEST_BODY, RESPONSE_BODY, CALL_BODY, CONFIGURATION = 0, 1, 4, 7
# Where host functions write an address and its length, and where the allocator's memory begins.
RESULT, LENGTH, HEAP = 8, 12, 65536
PAGES = 20

TRAP = b"\x00"
CONTEXT = b"\x20\x00"
PAUSE = b"\x41\x01\x0f"

Argument = int | str | bytes


def unsigned(number: int) -> bytes:
    rest = number >> 7
    return bytes([number & 127 | 128]) + unsigned(rest) if rest else bytes([number])


def signed(number: int) -> bytes:
    """Only for numbers that are not negative."""
    return bytes([number]) if number < 64 else bytes([number & 127 | 128]) + signed(number >> 7)


def vector(items: list[bytes]) -> bytes:
    return unsigned(len(items)) + b"".join(items)


def sized(content: bytes) -> bytes:
    return unsigned(len(content)) + content


def constant(number: int) -> bytes:
    return b"\x41" + signed(number)


def load(address: int) -> bytes:
    return constant(address) + b"\x28\x02\x00"


def store(address: int, value: bytes) -> bytes:
    return constant(address) + value + b"\x36\x02\x00"


def forever(*code: bytes) -> bytes:
    return b"\x03\x40" + b"".join(code) + b"\x0c\x00\x0b"


def unless(number: bytes, *code: bytes) -> bytes:
    """Runs `code` if `number` yields 0."""
    return number + b"\x45\x04\x40" + b"".join(code) + b"\x0b"


def repeat(times: int, code: bytes) -> bytes:
    """Counts in the memory at `RESULT`."""
    count = store(RESULT, load(RESULT) + constant(1) + b"\x6a")
    again = load(RESULT) + constant(times) + b"\x49\x0d\x00"
    return store(RESULT, constant(0)) + b"\x03\x40" + code + count + again + b"\x0b"


# Counts as an instruction and takes no time, so that a debug build reaches the limit quickly.
IDLE = constant(0) + b"\x1a"
GROW = constant(16) + b"\x40\x00\x1a"
# The address and length of what the last host function has returned.
RETURNED = (load(RESULT), load(LENGTH))


def pairs(headers: dict[str, str]) -> str:
    """The ABI's encoding of headers, whose texts must be shorter than 128 bytes."""
    texts = [text for pair in headers.items() for text in pair]
    lengths = struct.pack(f"<{len(texts) + 1}I", len(headers), *map(len, texts))
    return lengths.decode() + "".join(f"{text}\0" for text in texts)


class Module:
    """An argument is a number, a text (its address and length), or code that yields a number."""

    def __init__(self) -> None:
        self.imports: dict[str, bytes] = {}
        self.exports: dict[str, tuple[bytes, bytes]] = {}
        self.data = bytes(64)
        self.export("proxy_abi_version_0_2_1", 0, None)
        self.export("proxy_on_memory_allocate", 1, HEAP)
        self.export("proxy_on_context_create", 2, None)

    def status(self, name: str, *arguments: Argument) -> bytes:
        """Code that calls `proxy_NAME` and yields its status."""
        code = []
        for argument in arguments:
            if isinstance(argument, str):
                code += [constant(len(self.data)), constant(len(argument))]
                self.data += argument.encode()
            else:
                code.append(constant(argument) if isinstance(argument, int) else argument)
        types = [I64 if it.startswith(b"\x42") else I32 for it in code]
        self.imports[name] = b"\x60" + vector(types) + vector([I32])
        return b"".join(code) + b"\x10" + unsigned(list(self.imports).index(name))

    def call(self, name: str, *arguments: Argument) -> bytes:
        return self.status(name, *arguments) + b"\x1a"

    def when(self, header: str, *code: bytes) -> bytes:
        """Runs `code` if the request has the header, whose value is then `RETURNED`."""
        found = self.status("get_header_map_value", REQUEST, header, RESULT, LENGTH)
        return unless(found, *code)

    def set(self, headers: int, name: str, *value: Argument) -> bytes:
        return self.call("replace_header_map_value", headers, name, *value)

    def respond(self, status: int, body: str, headers: dict[str, str]) -> bytes:
        return self.call("send_local_response", status, "", body, pairs(headers), b"\x41\x7f")

    def export(self, name: str, parameters: int, result: int | None, *code: bytes) -> None:
        signature = b"\x60" + vector([I32] * parameters) + vector([] if result is None else [I32])
        end = b"" if result is None else constant(result)
        self.exports[name] = signature, b"\x00" + b"".join(code) + end + b"\x0b"

    def assemble(self) -> bytes:
        first = len(self.imports)
        imports = [f"proxy_{name}".encode() for name in self.imports]
        exports = [
            sized(name.encode()) + b"\x00" + unsigned(at)
            for at, name in enumerate(self.exports, first)
        ]
        sections = {
            1: [*self.imports.values(), *(signature for signature, _ in self.exports.values())],
            2: [
                sized(b"env") + sized(it) + b"\x00" + unsigned(at) for at, it in enumerate(imports)
            ],
            3: [unsigned(first + at) for at in range(len(self.exports))],
            5: [b"\x00" + unsigned(PAGES)],
            7: [sized(b"memory") + b"\x02\x00", *exports],
            10: [sized(body) for _, body in self.exports.values()],
            11: [b"\x00" + constant(0) + b"\x0b" + sized(self.data)],
        }
        encoded = (bytes([number]) + sized(vector(items)) for number, items in sections.items())
        return b"\0asm\x01\0\0\0" + b"".join(encoded)
