"""Reads what test/support/record has kept of each test, for scripts/run_tests and scripts/test_summary."""
import dataclasses
import pathlib
import re
from typing import Optional

FLAKY_MAX = 3
ONLY_TIMEOUTS = 75  # The exit code of a process test whose only failures are timeouts.
TELL_THEIR_CHECKS = ("run_", "test_", "lives_")  # Such a test has failed if it tells of none.
PLAN = "tests.txt"  # The names of the tests that the run was to do. One of them without a result has failed.


@dataclasses.dataclass
class Result:
    name: str
    log: pathlib.Path
    output: str
    code: Optional[int] = None  # None if the test has not run to its end.
    seconds: float = 0
    cpu_seconds: float = 0

    @classmethod
    def read(cls, folder: pathlib.Path, name: str) -> "Result":
        log, ending = folder / f"{name}.log", folder / f"{name}.result"
        output = log.read_text(errors="replace") if log.exists() else ""
        try:
            code, seconds, user, system = ending.read_text().split()
            return cls(name, log, output, int(code), float(seconds), float(user) + float(system))
        except (OSError, ValueError):
            return cls(name, log, output)

    def lines(self, word: str) -> list[str]:
        return re.findall(rf"^{word} (.*)", self.output, re.M)

    def timed_out(self) -> list[str]:
        """Returns the checks that may run again. There are none if anything else in this test has failed."""
        if self.code != ONLY_TIMEOUTS or self.lines("FAIL"):
            return []
        return [line.split(":")[0] for line in self.lines("TIMEOUT")]

    def retry_of(self, check: str) -> "Result":
        return Result.read(self.log.parent, f"{self.name}.retry.{check}")

    def flaky(self) -> list[str]:
        """Returns the checks that have timed out, and have passed their retry."""
        return [check for check in self.timed_out() if (retry := self.retry_of(check)).code == 0 and retry.lines("PASS")]

    def counts(self) -> tuple[int, int]:
        """Returns how many checks have passed, and how many have failed."""
        flaky = len(self.flaky())
        passed, failed = len(self.lines("PASS")) + flaky, len(self.lines("FAIL")) + len(self.lines("TIMEOUT")) - flaky
        if not self.name.startswith(TELL_THEIR_CHECKS):
            # The exit code is the verdict. The test of an injected bug prints the failures that it wants to see.
            passed, failed = int(self.code == 0 and not self.name.startswith("build_")), 0
        elif cases := re.search(r"^All tests passed \(.* in (\d+) test cases?\)", self.output, re.M):
            passed, failed = int(cases[1]), 0
        elif cases := re.search(r"^test cases: .*", self.output, re.M):
            passed, failed = (sum(map(int, re.findall(rf"(\d+) {word}\b(?! as)", cases[0]))) for word in ("passed", "failed"))
        elif self.name.startswith("lives_") and (runs := re.search(r"^seeds=(\d+) violations=(\d+)", self.output, re.M)):
            passed, failed = max(int(runs[1]) - int(runs[2]), 0), int(runs[2])
        else:
            failed += not passed + failed + len(self.lines("SKIP"))
        return passed, failed if self.code == 0 or flaky else max(failed, 1)


def read_results(folder: pathlib.Path) -> list[Result]:
    return [Result.read(folder, name) for name in (folder / PLAN).read_text().split()]
