"""Turns the text of an operation into the bytes that a client sends.

An operation is one or more commands, separated by semicolons. Several operations, separated by `|`, are used in turn.
`8*[words]` repeats the words eight times. A word may contain these placeholders:

    <i>     the number of the operation, counted through the whole workload
    <n>     that number modulo the workload's keys, which goes through all keys in order
    <k>     a key that is drawn once for the operation
    <j>     the number of the repetition
    <r100>  a random number below 100
    <t100>  100 bytes of text, which compress to about a half
    <b100>  100 random bytes

A numeric placeholder may be a sum, such as <i+r500> or <i+-1000>.
"""
import itertools
import random
import re
from typing import Iterator

from harness.resp import encode

PLACEHOLDER = re.compile(rb"<(.+?)>")
REPETITION = re.compile(rb"(\d+)\*\[(.*?)\]|([^ ;]+|;)")
TEXT_BYTES = 4 << 20


class Operations:
    """`skew` is the exponent of the Zipf distribution by which keys are drawn. With 0, all keys are equally likely."""

    def __init__(self, seed: str, keys: int, skew: float) -> None:
        self.random, self.keys = random.Random(seed), keys
        self.weights = list(itertools.accumulate(rank ** -skew for rank in range(1, keys + 1)))
        self.numbers = {b"i": -1}
        names = [self.random.randbytes(6).hex() for _ in range(128)]
        self.text = "".join(f'"{self.random.choice(names)}":{self.random.randrange(10**6):06},' for _ in range(TEXT_BYTES // 22)).encode()

    def make(self, template: str, count: int) -> Iterator[bytes]:
        forms = [REPETITION.findall(form) for form in template.encode().split(b"|")]
        keys = self.random.choices(range(self.keys), cum_weights=self.weights, k=count)
        for key, form in zip(keys, itertools.cycle(forms)):
            number = self.numbers[b"i"] + 1
            self.numbers.update({b"i": number, b"n": number % self.keys, b"k": key})
            commands = itertools.groupby(self.words(form), lambda word: word == b";")
            yield b"".join(encode(*words) for is_separator, words in commands if not is_separator)

    def words(self, form: list[tuple[bytes, bytes, bytes]]) -> Iterator[bytes]:
        for times, repeated, single in form:
            words = (repeated or single).split()
            for repetition in range(int(times or 1)):
                self.numbers[b"j"] = repetition
                yield from (PLACEHOLDER.sub(self.value, word) for word in words)

    def value(self, placeholder: "re.Match[bytes]") -> bytes:
        name = placeholder[1]
        if name.startswith(b"b"):
            return self.random.randbytes(int(name[1:]))
        if name.startswith(b"t"):
            start = self.random.randrange(len(self.text) - int(name[1:]))
            return self.text[start:start + int(name[1:])]
        return b"%d" % sum(map(self.number, name.split(b"+")))

    def number(self, term: bytes) -> int:
        if term.startswith(b"r"):
            return self.random.randrange(int(term[1:]))
        return self.numbers[term] if term in self.numbers else int(term)
