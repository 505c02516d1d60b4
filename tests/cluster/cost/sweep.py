"""Finds the fields of a scene whose cost grows faster than they do.

Many fields grow at once to SCREEN elements, and to a tenth of that. Steps are compared for each call in the program, so
the linear work of the others hides nothing. If a call grows too fast, the batch is reduced to the fields that cause it.
Those fail if the same happens at CONFIRM elements, where it outweighs all background work."""

import dataclasses
import functools
import itertools
import math
import re
from collections import Counter
from typing import Iterator

from batches import Batches
from fields import Field
from scenes import Scene
from workload import ALL_STEPS, PEAK_BYTES, Cost, Site, Workload, build, encode

SCREEN, CONFIRM = 400, 3000
CONFIRM_BOUNDED = 990  # for what is refused at CONFIRM
# For ten times the input. Sorting takes 14 times the steps, a buffer that doubles 20 times the bytes, and a nested loop 100.
MAX_GROWTH = 30
# Smaller counts are not judged.
MIN_STEPS = {SCREEN: 600_000, CONFIRM_BOUNDED: 20_000_000, CONFIRM: 30_000_000}
MIN_BYTES = {SCREEN: 1 << 20, CONFIRM_BOUNDED: 8 << 20, CONFIRM: 8 << 20}
MAX_MEMORY = 400  # for each byte of input, however it grows
MAX_MEMORY_OF_STORED = 30  # or for each stored byte: defaults, managedFields and a status can make an object 25 times larger
# Small enough that a product of two lists still fits an object, and so is stored.
STORED_SIZE, MIN_STORED_BYTES = 200, 1 << 17
# Some work waits for a timer. A slow, large run includes it, so a verdict needs a small run that waits for it too.
TIMER_SECONDS = 1.1
# Pairs of fields whose result has an entry for each pair of their elements. They are judged by the size of that result.
MAX_PRODUCT_MEMORY = 1500  # for each pair of elements, while a change holds both the old and the new result
PRODUCTS: list[tuple[str, str]] = [
    ("StatefulSet:spec.volumeClaimTemplates", "StatefulSet:selected-labels"),  # each claim gets the selector's labels
    ("Endpoints:subsets.(notReadyA|a)ddresses", "Endpoints:subsets.ports"),  # /metrics/state has a sample for each
    ("LimitRange:spec.limits.(default.*|max|min)", "Pod:(spec.containers|container-resources)"),  # each container gets each default
    ("Service:(spec.externalIPs|status.loadBalancer.ingress)", "Service:spec.ports"),  # a rule entry for each, up to a documented limit
    ("Gateway:spec.addresses", "Gateway:spec.infrastructure.(labels|annotations)"),  # a Service for each of up to 16 addresses
    ("(ConfigMap|Secret):data", "Pod:spec.containers.envFrom"),  # a variable for each key and prefix
    ("Role:rules.*", "Role:rules.*"),  # each combination is compared with the writer's permissions, up to a documented limit
]


def is_product(a: Field, b: Field) -> bool:
    return any(re.fullmatch(p, str(x)) and re.fullmatch(q, str(y)) for p, q in PRODUCTS for x, y in ((a, b), (b, a)))


class Sweep:
    def __init__(self, workload: Workload, scene: Scene, suspects: bool = False) -> None:
        self.suspects = suspects  # report whole batches, without reduction or confirmation
        self.workload, self.scene = workload, scene
        self.slow_scene = dataclasses.replace(scene, idle_seconds=TIMER_SECONDS)
        self.faults: list[str] = []
        self.invalid: dict[str, str] = {}  # fields that have no valid value, with the API's reason
        self.tally: Counter[str] = Counter()
        self.judged: list[tuple[set[Field], set[Site]]] = []
        self.faulty: list[set[Field]] = []

    def excessive(self, fields: list[Field], size: int, create_only: bool = False, verdict: bool = False) -> tuple[dict[Site, int], Cost]:
        """The sites that grow too fast with their counts at a tenth of the size, and the cost at the full size."""
        large = self.workload.measure(self.scene, fields, size, 1, create_only)
        sites = [site for site, n in large.counts.items() if n > (MIN_BYTES if site[1] == PEAK_BYTES else MIN_STEPS)[size]]
        if not sites:
            return {}, large
        small = self.workload.measure(self.scene, fields, size, 10, create_only or bool(large.refusal)).counts

        @functools.cache
        def stored_bytes() -> int:
            return 0 if create_only or large.refusal else self.workload.measure_stored(self.slow_scene, fields, size)[1]

        def too_large(site: Site) -> bool:
            n = large.counts[site]
            if site[1] == PEAK_BYTES:
                excess = n - MIN_BYTES[size]
                return n > MAX_GROWTH * max(small[site], large.input_bytes) or (
                    excess > MAX_MEMORY * large.input_bytes and excess > MAX_MEMORY_OF_STORED * stored_bytes())
            total = site[0], ALL_STEPS
            if not small[site]:  # only large inputs reach this call, so its callers are judged instead
                return False
            return n > MAX_GROWTH * (small[site] + MIN_STEPS[size] // 40) and n > large.counts[total] * (0.005 if size == SCREEN else 0.25)
        if verdict and any(map(too_large, sites)):
            small |= self.workload.measure(self.slow_scene, fields, size, 10, create_only or bool(large.refusal)).counts
        return {site: small[site] for site in sites if too_large(site)}, large

    def reduce(self, fields: list[Field], site: Site, count: int) -> list[Field]:
        """Drops the fields without which the site keeps much of its count."""
        chunk = len(fields)
        while chunk > 1:
            chunk = (min(chunk, len(fields)) + 1) // 2
            for dropped in [fields[i:i + chunk] for i in range(0, len(fields), chunk)]:
                rest = [f for f in fields if f not in dropped]
                if rest and (left := self.workload.measure(self.scene, rest, SCREEN).counts[site]) > count * 0.4:
                    fields, count = rest, left
        return fields

    def confirm(self, fields: list[Field], size: int, create_only: bool) -> None:
        sites, cost = self.excessive(fields, size, create_only, verdict=True)
        if cost.refusal and not (sites or create_only):
            sites, cost = self.excessive(fields, CONFIRM_BOUNDED, verdict=True)
        if sites:
            self.report(fields, sites, cost)
        else:
            print(f"# not confirmed: {' + '.join(map(str, fields))}")

    def report(self, fields: list[Field], sites: dict[Site, int], cost: Cost) -> None:
        self.faults.append(" + ".join(map(str, fields)))
        self.faulty.append(set(fields))
        print(f"# FAULT {self.faults[-1]} ({cost.input_bytes:,} bytes) {cost.refusal[:100]}")
        for role, stacks in cost.stacks.items():
            if (role, PEAK_BYTES) in sites:
                print(f"#   {role}: {cost.counts[role, PEAK_BYTES]:,} bytes of memory; for a tenth {sites[role, PEAK_BYTES]:,}")
            left = {stack: n for stack, n in stacks.items() if any((role, address) in sites for address in stack)}
            for _ in range(3):
                if sum(left.values()) > (MIN_STEPS[SCREEN] if self.suspects else cost.counts[role, ALL_STEPS] // 10):
                    top = max(left, key=left.__getitem__)
                    steps = sum(left.pop(stack) for stack in list(left) if top[3] in stack)
                    print(f"#   {role}: {steps:,} of {cost.counts[role, ALL_STEPS]:,} steps: {self.workload.counters.describe(top)}", flush=True)

    def check_stored(self, fields: list[Field]) -> None:
        sent, large = self.workload.measure_stored(self.scene, fields, STORED_SIZE)
        if large > MIN_STORED_BYTES + 10 * sent:
            self.workload.counters.wait_idle(TIMER_SECONDS)  # until the derived objects are deleted
            small = self.workload.measure_stored(self.slow_scene, fields, STORED_SIZE, 10)[1]
            if large > MIN_STORED_BYTES + 20 * small:
                self.faults.append(" + ".join(map(str, fields)))
                self.faulty.append(set(fields))
                print(f"# FAULT {self.faults[-1]} ({sent:,} bytes)\n#   store: {large:,} bytes; for a tenth {small:,}")

    def check_product(self, pair: list[Field]) -> str:
        large, small = (self.workload.measure(self.slow_scene, pair, STORED_SIZE, divisor) for divisor in (1, 10))
        entries = math.prod(min(f.limit, STORED_SIZE) for f in pair)
        bounds = {(role, PEAK_BYTES): MAX_PRODUCT_MEMORY * entries + MAX_MEMORY * large.input_bytes + MIN_BYTES[SCREEN] for role in large.stacks}
        bounds |= {(role, ALL_STEPS): 10 * MAX_GROWTH * small.counts[role, ALL_STEPS] + MIN_STEPS[CONFIRM] for role in large.stacks}
        print(f"# {pair[0]} times {pair[1]}: {max(large.counts[role, PEAK_BYTES] for role in large.stacks):,} bytes for {entries:,} entries")
        if sites := {site: small.counts[site] for site, bound in bounds.items() if large.counts[site] > bound}:
            self.report(pair, sites, large)
        self.tally["refused products"] += bool(large.refusal)
        return large.refusal

    def screen(self, fields: list[Field], create_only: bool = False) -> str:
        """Adds to the faults. Returns the API's reason if it refuses the objects."""
        if len(fields) == 2 and is_product(*fields):
            return self.check_product(fields)
        sites, cost = self.excessive(fields, SCREEN, create_only, verdict=True)
        if not (create_only or cost.refusal):
            self.check_stored(fields)
        if self.suspects:
            if new := {site: n for site, n in sites.items() if not any(site in known for _, known in self.judged)}:
                self.judged.append((set(fields), set(new)))
                self.report(fields, new, cost)
            return cost.refusal
        for site in sorted(sites, key=lambda s: -cost.counts[s]):
            if any(site in known and causes <= set(fields) for causes, known in self.judged):
                continue
            self.tally["suspects"] += 1
            causes = self.reduce(fields, site, cost.counts[site])
            if causes != fields and not (create_only or cost.refusal):
                self.check_stored(causes)  # the bytes of a whole batch can hide theirs
            own, own_cost = (sites, cost) if causes == fields else self.excessive(causes, SCREEN)
            if own and not any(set(causes) == known for known, _ in self.judged) and not any(known <= set(causes) for known in self.faulty):
                obvious = any(s[1] == ALL_STEPS and own_cost.counts[s] > MIN_STEPS[CONFIRM_BOUNDED] * 5 for s in own)
                self.confirm(causes, SCREEN if obvious else CONFIRM, create_only)  # a larger one might take minutes
            neighbors = {(site[0], address) for stack in cost.stacks[site[0]] if site[1] in stack for address in stack}
            self.judged.append((set(causes), {site, *own, *neighbors}))
        return cost.refusal

    def classify(self, fields: list[Field], check_refusals: bool) -> list[Field]:
        """The fields that can grow, each with its limit."""
        growing = []
        for field in fields:
            if not self.workload.refusal(self.scene, [field], SCREEN):
                self.tally["grown"] += 1
                growing.append(field)
                continue
            if check_refusals:
                self.screen([field], create_only=True)
            if field.is_string:
                self.tally["strings refused when long"] += 1
            elif refusal := self.workload.refusal(self.scene, [field], 1):
                self.tally["without a valid value"] += 1
                self.invalid[str(field)] = refusal
            else:
                self.tally["grown to their limit"] += 1
                limit = next((n for n in (99, 63, 31, 15, 7) if not self.workload.refusal(self.scene, [field], n)), 1)
                growing += [dataclasses.replace(field, limit=limit)] * (limit > 1)
        return growing

    def isolated_pairs(self, fields: list[Field]) -> Iterator[list[Field]]:
        """In a batch, a third field can end the work early, as when it makes a pod unschedulable. So these pairs also grow
        alone: the lists of different objects, and those that the scene names."""
        for a, b in itertools.combinations(fields, 2):
            named = b in self.scene.extra and re.fullmatch(self.scene.each_pair, a.path)
            if named or (a.target != b.target and not (a.is_string or b.is_string or is_product(a, b))):
                self.tally["pairs"] += 1
                yield [a, b]

    def batches(self, fields: list[Field], all_pairs: bool) -> Iterator[list[Field]]:
        """Valid batches that cover the fields, or all their pairs. Known faults are kept out of them."""
        empty = len(encode(build(self.scene, [], SCREEN)))
        batches = Batches({f: max(len(encode(build(self.scene, [f], SCREEN))) - empty, 1000) for f in fields if {f} not in self.faulty},
                          [lambda batch: any(known <= set(batch) for known in self.faulty),
                           *(functools.partial(self.workload.refusal, self.scene, size=size) for size in (2, SCREEN))])
        products = [pair for pair in itertools.combinations(batches.sizes, 2) if is_product(*pair)]
        for pair in products:
            batches.separate(*pair)
        for batch in batches.of_pairs() if all_pairs else batches.of_fields():
            self.tally["batches"] += 1
            yield batch
        self.tally["pairs"] += batches.covered_pairs
        if all_pairs:
            yield from ([a, b] for a, b in products)
            self.tally["products"] += len(products)
            self.tally["pairs that are invalid together"] += len(fields) * (len(fields) - 1) // 2 - batches.covered_pairs - len(products)
