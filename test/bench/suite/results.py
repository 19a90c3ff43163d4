"""What a section has measured, and the file that keeps it."""
import dataclasses
import json
import pathlib
from statistics import median

Figures = dict[str, float]
Cell = dict[str, list[Figures]]  # by side: its figures of each round

CAIRN, PACKAGE, BEFORE, ETCD = "Cairn", "package", "before", "etcd"
REDIS_7, REDIS_8, VALKEY_9 = "Redis 7.0", "Redis 8", "Valkey 9"
NO_URING = "without io_uring"
REDIS_BENCHMARK, CLIENT_LOAD = "redis-benchmark", "cairn-client-load"
GENERATORS = (REDIS_BENCHMARK, CLIENT_LOAD)


def cell_name(command: str, pipeline: int, generator: str = REDIS_BENCHMARK) -> str:
    return f"{command}, pipeline {pipeline}, {generator}"


def parts_of(name: str) -> tuple[str, int, str]:
    command, pipeline, generator = name.split(", ")
    return command, int(pipeline.split()[1]), generator


def knowing_leaders(side: str) -> str:
    return side + " with cluster clients"


def middle(cell: Cell, side: str, figure: str = "rps") -> float | None:
    return median(turn[figure] for turn in cell[side]) if side in cell else None


def ratios(cell: Cell, ours: str, theirs: str, figure: str) -> list[float]:
    """A round in which the other side has measured 0 has no ratio. That happens to figures which the kernel counts in ticks."""
    return [a[figure] / b[figure] for a, b in zip(cell[ours], cell[theirs]) if b[figure]]


def ratio(cell: Cell, ours: str, theirs: str | None, figure: str = "rps") -> float | None:
    """The median of the rounds' ratios."""
    if ours not in cell or theirs is None or theirs not in cell:
        return None
    values = ratios(cell, ours, theirs, figure)
    return median(values) if values else None


def fastest(cell: Cell, sides: tuple[str, ...] = (REDIS_8, VALKEY_9)) -> str | None:
    rates = {side: median(turn["rps"] for turn in cell[side]) for side in sides if side in cell}
    return max(rates, key=rates.__getitem__) if rates else None


@dataclasses.dataclass
class Result:
    section: str
    setting: dict[str, str] = dataclasses.field(default_factory=dict)  # the machine, and the versions of the others
    cells: dict[str, Cell] = dataclasses.field(default_factory=dict)
    missing: dict[str, str] = dataclasses.field(default_factory=dict)  # by cell: why it has no figures

    def cell(self, name: str) -> Cell:
        return self.cells.get(name, {})

    def save(self, folder: pathlib.Path) -> None:
        folder.mkdir(parents=True, exist_ok=True)
        draft = folder / f"{self.section}.draft"
        draft.write_text(json.dumps(dataclasses.asdict(self), indent=1) + "\n")
        draft.replace(folder / f"{self.section}.json")

    @staticmethod
    def load(folder: pathlib.Path, section: str) -> "Result":
        """An empty one if the section has not run."""
        path = folder / f"{section}.json"
        try:
            return Result(**json.loads(path.read_text())) if path.exists() else Result(section)
        except (ValueError, TypeError) as error:
            raise SystemExit(f"{path} holds no results ({error}); delete it") from error
