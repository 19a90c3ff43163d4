"""The records that the modules of Redis 8 write into RDB files.

No Redis with these modules has written them. They follow the layouts in the modules' published sources, which
docs/internals/formats/modules.md describes."""
import math
import string
import struct

LETTERS = string.ascii_uppercase + string.ascii_lowercase + string.digits + "-_"
NO_BUCKET = 2**64 - 1


def length(number):
    number %= 2**64
    if number < 2**14:
        return bytes([number]) if number < 64 else struct.pack(">H", 0x4000 | number)
    return b"\x80" + struct.pack(">I", number) if number < 2**32 else b"\x81" + struct.pack(">Q", number)


def text(data):
    data = data.encode() if isinstance(data, str) else data
    return length(len(data)) + data


def module(name, version, parts):
    """Each part is an int, a float or a text."""
    number = 0
    for letter in name:
        number = number << 6 | LETTERS.index(letter)
    marked = (b"\2" + length(p) if isinstance(p, int) else b"\4" + struct.pack("<d", p) if isinstance(p, float) else b"\5" + text(p) for p in parts)
    return length(number << 10 | version) + b"".join(marked) + b"\0"


def value(name, version, parts):
    return b"\7" + module(name, version, parts)


def notes(name, version, parts):
    return b"\xf7" + module(name, version, [1, *parts])


def record(key, dumped, expire_ms=0):
    return (b"\xfc" + struct.pack("<Q", expire_ms) if expire_ms else b"") + dumped[:1] + text(key) + dumped[1:]


def rdb_file(*records):
    return b"REDIS0012" + b"".join(records) + b"\xff" + bytes(8)


def payload(dumped):
    """Adds the footer that RESTORE wants."""
    dumped, crc = dumped + b"\x0c\0", 0
    for byte in dumped:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (crc & 1) * 0x95ac9329ac4bc9b5
    return dumped + struct.pack("<Q", crc)


class Typed:
    """A typed array of RFC 8746, with its tag and the letter of its elements in `struct`."""

    def __init__(self, tag, letter, numbers):
        self.tag, self.data = tag, struct.pack("<%d%s" % (len(numbers), letter), *numbers)


def cbor(item):
    def head(major, number):
        if number < 24:
            return bytes([major << 5 | number])
        size = next(size for size in range(4) if number < 256 ** 2**size)
        return bytes([major << 5 | 24 + size]) + number.to_bytes(2**size, "big")
    if item is None or isinstance(item, bool):
        return {None: b"\xf6", False: b"\xf4", True: b"\xf5"}[item]
    if isinstance(item, int):
        return head(0, item) if item >= 0 else head(1, -1 - item)
    if isinstance(item, float):
        forms = ((b"\xf9", ">e", 65504), (b"\xfa", ">f", 3e38), (b"\xfb", ">d", math.inf))
        return next(first + struct.pack(form, item) for first, form, most in forms
                    if abs(item) <= most and struct.unpack(form, struct.pack(form, item))[0] == item)
    if isinstance(item, str):
        return head(3, len(item.encode())) + item.encode()
    if isinstance(item, Typed):
        return head(6, item.tag) + head(2, len(item.data)) + item.data
    if isinstance(item, list):
        return head(4, len(item)) + b"".join(map(cbor, item))
    return head(5, len(item)) + b"".join(cbor(name) + cbor(member) for name, member in item.items())


def document(data, version=3):
    return value("ReJSON-RL", version, [data])


def bits_of(number):
    return struct.unpack("<Q", struct.pack("<d", number))[0]


def compressed_chunk(samples):
    stream, used, step, leading, trailing = 0, 0, 0, 32, 32

    def put(bits, count):
        nonlocal stream, used
        stream, used = stream | bits % 2**count << used, used + count
    for (time_before, value_before), (time, number) in zip(samples, samples[1:]):
        change, step = time - time_before - step, time - time_before
        widths = enumerate((5, 8, 11, 15, 32, 64), 1)
        ones, width = next((n, w) for n, w in widths if -2**(w - 1) <= change < 2**(w - 1)) if change else (0, 0)
        put(2**ones - 1, min(ones + 1, 6))
        put(change, width)
        changed = bits_of(number) ^ bits_of(value_before)
        put(changed != 0, 1)
        if changed:
            zeros = min(64 - changed.bit_length(), 31), (changed & -changed).bit_length() - 1
            is_new = zeros[0] < leading or zeros[1] < trailing or sum(zeros) - 11 >= leading + trailing
            put(is_new, 1)
            if is_new:
                leading, trailing = zeros
                put(leading, 5)
                put(63 - leading - trailing, 6)
            put(changed >> trailing, 64 - leading - trailing)
    size = (used // 64 + 3) * 8
    (first_time, first), (last_time, last) = (samples[0], samples[-1]) if samples else ((0, 0.0), (0, 0.0))
    return [size, len(samples), used, bits_of(first), first_time, last_time, step, bits_of(last), leading, trailing, stream.to_bytes(size, "little")]


def plain_chunk(samples):
    data = b"".join(struct.pack("<Qd", *sample) for sample in samples) + bytes(32)
    return [samples[0][0] if samples else 0, len(samples), len(data), data]


def series(key, samples, labels=(), retention=0, policy=0, compressed=True, source=None, rules=(), version=8):
    """A rule is its destination, the length of a bucket, the number of its aggregator, and the state of its open bucket."""
    parts = [key, retention, 4096, 2 if compressed else 1, *(samples[-1] if samples else (0, 0.0)), len(samples), policy]
    parts += [1, source] if source else [0]
    parts += [0, 0.0] * (version >= 8) + [len(labels), *(word for label in labels for word in label), len(rules)]
    for destination, bucket_ms, aggregator, state in rules:
        parts += [destination, bucket_ms, 0, aggregator, samples[-1][0] // bucket_ms * bucket_ms if samples else NO_BUCKET, *state]
    chunks = [samples[at:at + 700] for at in range(0, max(len(samples), 1), 700)]
    parts += [len(chunks), *(part for chunk in chunks for part in (compressed_chunk if compressed else plain_chunk)(chunk))]
    return value("TSDB-TYPE", version, parts)


def field(name, kind, options=0, path=None, own=None):
    """`own` are the parts that only a field of this kind has."""
    number, usual = {"TEXT": (1, [0, 1.0]), "NUMERIC": (2, []), "TAG": (8, [6, ","]), "GEOSHAPE": (32, [1]),
                     "VECTOR": (16, [16, 2, 1, 0, 0, 4, 2, 0, 16, 200, 10, 0.01])}[kind]
    return [name + "\0", *([1, path + "\0"] if path else [0]), number, options, -1, *(usual if own is None else own)]


def index(name, fields, prefix="", on="HASH", stop_words=None, aliases=()):
    parts = [name + "\0", 0x53 | 8 * (stop_words is not None), len(fields), *(part for one in fields for part in one)]
    parts += [on + "\0", 1, prefix + "\0", 0, 0, 0, 0, 1.0, 0, 0]
    parts += [] if stop_words is None else [len(stop_words), *stop_words]
    return parts + [-1000, len(aliases), *(alias + "\0" for alias in aliases)]


def indexes(*some, version=25):
    return notes("ft_index0", version, [len(some), *(part for one in some for part in one)])


def small_values():
    """Returns one value of each form by its name, as seeds for the fuzz targets."""
    samples = [(1000 + i * i, i / 4) for i in range(40)]
    # A filter with the error rate 0.01, and one layer of two blocks.
    shape = struct.pack("<d", 0.01) + bytes([2, 100, 1, 2, 7])
    return {"text": document('{"a":[1,2.5,null,"\\u00e9"],"b":{}}'),
            "cbor": document(cbor({"a": [1, -2, 1.5, 0.1, None, "é"], "v": Typed(85, "f", [1, 2]), "w": Typed(77, "h", [-1])}), 4),
            "compressed": series("k", samples, [("a", "b")], rules=[("d", 10, 4, [1.0, 1.0, 0])]),
            "plain": series("k", samples[:4], retention=5, compressed=False, source="s"),
            "filter": b"\xca" + text(shape) + length(1) + text(b"b\0" + bytes(8)) + text(b"\1" * 256)}
