"""Packs fields into few batches that the API accepts, so that each field, or each pair of fields, is in one."""

import bisect
import itertools
from typing import Callable, Iterator

from fields import Field

# The work for all pairs falls with the size of a batch. With its managedFields and after a patch, it must still fit an object.
BATCH_BYTES = 400_000
Refuses = Callable[[list[Field]], object]


class Batches:
    def __init__(self, sizes: dict[Field, int], probes: list[Refuses]) -> None:
        """sizes: in bytes. probes: the cheapest first. Each accepts every single field."""
        self.sizes, self.probes = sizes, probes
        self.conflicts: dict[Field, set[Field]] = {f: set() for f in sizes}
        self.uncovered = {f: set(sizes) - {f} for f in sizes}
        self.covered_pairs = 0
        for a, b in itertools.combinations(sizes, 2):
            if a.excludes(b):
                self.separate(a, b)

    def separate(self, a: Field, b: Field) -> None:
        for one, other in (a, b), (b, a):
            self.conflicts[one].add(other)
            self.uncovered[one].discard(other)

    def accepted(self, batch: list[Field]) -> list[Field]:
        """Without the fields that are invalid after those before them. Where two conflict, that is remembered."""
        for refuses in self.probes:
            while len(batch) > 1 and refuses(batch):
                at = bisect.bisect(range(len(batch) - 1), False, 1, key=lambda i: bool(refuses(batch[:i + 1])))
                field = batch.pop(at)
                other = batch[bisect.bisect(range(at - 1), False, key=lambda i: bool(refuses([*batch[:i + 1], field])))]
                if other is batch[0] or refuses([other, field]):
                    self.separate(field, other)
        return batch

    def pack(self, first: Field, gains: dict[Field, int]) -> list[Field]:
        """Greedily, by new pairs per byte. gains: the candidates, each with its worth apart from pairs."""
        batch, room = [first], BATCH_BYTES
        while True:
            last = batch[-1]
            room -= self.sizes[last]
            gains = {f: n + (f in self.uncovered[last]) for f, n in gains.items()
                     if f is not last and f not in self.conflicts[last] and (self.sizes[f] <= room or last is first)}
            if not any(gains.values()):
                break
            batch.append(max(gains, key=lambda f: (gains[f] / self.sizes[f] ** 0.5, len(self.uncovered[f]))))
        batch = self.accepted(batch)
        self.covered_pairs += sum(len(self.uncovered[f].intersection(batch)) for f in batch) // 2
        for field in batch:
            self.uncovered[field].difference_update(batch)
        return batch

    def of_fields(self) -> Iterator[list[Field]]:
        waiting = list(self.sizes)
        while waiting:
            batch = self.pack(waiting[0], dict.fromkeys(waiting, 1))
            waiting = [f for f in waiting if f not in batch]
            yield batch

    def of_pairs(self) -> Iterator[list[Field]]:
        while any(self.uncovered.values()):
            before = self.covered_pairs
            batch = self.pack(max(self.sizes, key=lambda f: len(self.uncovered[f]) * self.sizes[f]), dict.fromkeys(self.sizes, 0))
            if self.covered_pairs > before:
                yield batch
