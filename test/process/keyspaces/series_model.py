"""Time series as docs/using/time-series.md describes them, with a dictionary for each key.

A command is a method of Model. It returns what Cairn has to answer, with floats for values, or raises Refused."""
import math
import statistics
from dataclasses import dataclass, field, replace

END = 2**63 - 1
NAN = math.nan


class Refused(Exception):
    """Its text is a part of the error."""


def variance(function, values):
    return function(values) if len(values) > 1 else 0.0


OF_NUMBERS = {
    "avg": statistics.fmean, "sum": math.fsum, "min": min, "max": max, "range": lambda v: max(v) - min(v), "count": len,
    "first": lambda v: v[0], "last": lambda v: v[-1],
    "var.p": lambda v: variance(lambda w: math.fsum((x - statistics.fmean(w))**2 for x in w) / len(w), v),
    "var.s": lambda v: variance(lambda w: OF_NUMBERS["var.p"](w) * len(w) / (len(w) - 1), v),
    "std.p": lambda v: math.sqrt(OF_NUMBERS["var.p"](v)), "std.s": lambda v: math.sqrt(OF_NUMBERS["var.s"](v))}
OF_ALL = {"countnan": lambda v: sum(map(math.isnan, v)), "countall": len}
AGGREGATORS = [*OF_NUMBERS, *OF_ALL, "twa"]
OF_NOTHING = {"sum": 0, "count": 0, "countnan": 0, "countall": 0}


def numbers(samples):
    return [sample for sample in samples if not math.isnan(sample[1])]


def on_line(points, time):
    return next(v0 + (v1 - v0) * (time - t0) / (t1 - t0) for (t0, v0), (t1, v1) in zip(points, points[1:]) if t0 <= time <= t1)


def mean_of_line(points, low, high):
    """None: the part has no length."""
    low, high = max(low, points[0][0]), min(high, points[-1][0])
    area = 0
    for (t0, v0), (t1, v1) in zip(points, points[1:]):
        a, b = max(t0, low), min(t1, high)
        if a < b:
            area += (b - a) * (v0 + (v1 - v0) * ((a - t0) + (b - t0)) / 2 / (t1 - t0))
    return area / (high - low) if low < high else None


@dataclass
class Buckets:
    aggregator: str
    ms: int
    align: int = 0

    def bounds(self, time):
        start = time - (time - self.align) % self.ms
        return max(start, 0), start + self.ms

    def of(self, samples, low, high, empty=False):
        """`samples` go beyond the interval, for the line of twa and for EMPTY."""
        seen = samples if self.aggregator in OF_ALL else numbers(samples)
        inside = {}
        for time, value in seen:
            if low <= time <= high:
                inside.setdefault(self.bounds(time), []).append(value)
        order = list(inside)
        if empty and samples and max(low, samples[0][0]) <= min(high, samples[-1][0]):
            first = self.bounds(max(low, samples[0][0]))
            order = [first] + [self.bounds(time) for time in range(first[1], min(high, samples[-1][0]) + 1, self.ms)]
        results, before = [], next((value for time, value in reversed(seen) if time < low), NAN)
        for start, end in order:
            values = inside.get((start, end))
            if self.aggregator == "twa" and not values and not (seen and seen[0][0] < max(start, low) < seen[-1][0]):
                before = NAN
            elif self.aggregator == "twa":
                mean = mean_of_line(seen, max(start, low), min(end, high))
                before = mean if mean is not None else values[0] if values else on_line(seen, max(start, low))
            elif values:
                before = (OF_NUMBERS | OF_ALL)[self.aggregator](values)
            elif self.aggregator != "last":
                before = OF_NOTHING.get(self.aggregator, NAN)
            results.append((start, float(before)))
        return results


@dataclass
class Query:
    low: int = 0
    high: int = END
    reverse: bool = False
    latest: bool = False
    times: list = None
    values: tuple = None
    count: int = None
    buckets: Buckets = None
    stamp: int = 0  # halves of a bucket
    empty: bool = False


@dataclass
class Rule:
    buckets: Buckets
    destination: "Series"
    since: int

    def seen(self, bound):
        return max(self.since, self.buckets.bounds(bound)[0])


@dataclass(eq=False)
class Series:
    retention: int = 0
    policy: str = "BLOCK"
    ignore: tuple = (0, 0)
    labels: dict = field(default_factory=dict)
    samples: dict = field(default_factory=dict)  # hidden ones too
    rules: list = field(default_factory=list)
    source: "Series" = None

    def newest(self):
        return max(self.samples, default=None)

    def bound(self):
        return max(self.newest() - self.retention, 0) if self.retention and self.samples else 0

    def since(self, time):
        return sorted(sample for sample in self.samples.items() if sample[0] >= time)

    def forget_hidden(self, bound):
        if self.bound() >= bound:
            return
        if self.samples and self.newest() >= bound:
            bound = min([bound] + [rule.seen(bound) for rule in self.rules])
            for rule in self.rules:
                if rule.seen(bound) < bound:
                    rule.since = rule.buckets.bounds(bound)[1]
        self.samples = dict(self.since(bound))

    def protect_lost_buckets(self, late):
        for rule in self.rules:
            seen, (start, end) = rule.seen(self.bound()), rule.buckets.bounds(late)
            if late < seen or (oldest := self.since(seen)[0][0]) < end:
                continue
            complete = rule.buckets.bounds(oldest)[0]
            if any(max(start, rule.destination.bound()) <= time < complete for time in rule.destination.samples):
                rule.since = complete

    def remove(self, low, high):
        bound = self.bound()
        gone = sorted(time for time in self.samples if max(low, bound) <= time <= high)
        for time in gone:
            del self.samples[time]
        self.forget_hidden(bound)
        return gone

    def computed(self, rule, bound, first, last):
        """The buckets that have the times from `first` to `last`."""
        seen = self.since(rule.seen(bound))
        return [bucket for bucket in rule.buckets.of(seen, 0, END) if rule.buckets.bounds(first)[0] <= bucket[0] <= last]

    def follow_rules(self, bound, first, last, closes=False, reopens=False):
        for rule in self.rules:
            seen = rule.seen(bound)
            low, high = max(first, seen), last
            if last < seen:
                continue
            if rule.buckets.aggregator == "twa" and not closes:
                times = [time for time, _ in numbers(self.since(seen))]
                low, high = max((t for t in times if t < low), default=low), min((t for t in times if t > high), default=high)
            opened = rule.buckets.bounds(self.newest() or 0)[0]
            if not reopens and low >= opened:
                continue
            high = high if reopens else min(high, opened - 1)
            results = self.computed(rule, bound, low, min(high, opened - 1)) if low < opened else []
            begin, end = rule.buckets.bounds(max(first, seen))[0], rule.buckets.bounds(min(last, high))[0]
            starts = [begin - 1] + [time for time, _ in results if begin <= time <= end] + [end + 1]
            for before, behind in zip(starts, starts[1:]):
                rule.destination.remove(before + 1, behind - 1)
            for time, value in results:
                if time >= rule.destination.bound():
                    rule.destination.samples[time] = value

    def add(self, time, value, policy=None, may_ignore=True):
        newest, bound, policy = self.newest(), self.bound(), policy or self.policy
        if time < bound:
            raise Refused("older than retention")
        if may_ignore and policy == self.policy == "LAST" and any(self.ignore) and newest is not None:
            if 0 <= time - newest <= self.ignore[0] and abs(value - self.samples[newest]) <= self.ignore[1]:
                return newest
        if time in self.samples:
            old = self.samples[time]
            if policy == "BLOCK" or (policy in ("MIN", "MAX", "SUM") and (math.isnan(old) or math.isnan(value))):
                raise Refused("Error at upsert")
            value = {"FIRST": old, "LAST": value, "MIN": min(old, value), "MAX": max(old, value), "SUM": old + value}[policy]
        if newest is not None and time < newest:
            self.protect_lost_buckets(time)
        self.samples[time] = value
        if newest is not None:
            self.follow_rules(bound, min(time, newest), min(time, newest), closes=time > newest)
        return time

    def delete(self, low, high):
        bound = self.bound()
        gone = self.remove(low, high)
        if gone:
            newest = self.newest()
            self.follow_rules(bound, gone[0] if newest is None else min(gone[0], newest), gone[-1],
                              reopens=newest is None or newest < gone[-1])
            for rule in self.rules if newest is None or newest < gone[-1] else ():
                begin = max(0 if newest is None else rule.buckets.bounds(newest)[0], rule.destination.bound())
                lost = [time for time in rule.destination.samples if begin <= time < rule.buckets.bounds(low)[0]]
                rule.since = rule.buckets.bounds(max(lost))[1] if lost else min(rule.since, 0 if newest is None else newest + 1)
        return len(gone)

    def visible(self, latest):
        samples, source = self.since(self.bound()), self.source
        if latest and source and source.samples:
            rule = next(rule for rule in source.rules if rule.destination is self)
            samples += [bucket for bucket in source.computed(rule, source.bound(), source.newest(), source.newest())
                        if not samples or bucket[0] > samples[-1][0]]
        return samples

    def select(self, query):
        samples = [(time, value) for time, value in self.visible(query.latest) if (query.times is None or time in query.times) and
                   (query.values is None or query.values[0] <= value <= query.values[1])]
        if query.buckets:
            results = [(min(time + query.buckets.ms * query.stamp // 2, END), value)
                       for time, value in query.buckets.of(samples, query.low, query.high, query.empty)]
        else:
            results = [sample for sample in samples if query.low <= sample[0] <= query.high]
        return (results[::-1] if query.reverse else results)[:query.count]

    def select_each(self, query, aggregators):
        """A result has a value for each aggregator."""
        columns = [dict(self.select(replace(query, count=None, buckets=replace(query.buckets, aggregator=name)))) for name in aggregators]
        times = sorted({time for column in columns for time in column}, reverse=query.reverse)[:query.count]
        return [(time, *(float(column.get(time, OF_NOTHING.get(name, NAN))) for name, column in zip(aggregators, columns))) for time in times]

    def passes(self, text):
        name, _, values = text.partition("=")
        among = self.labels.get(name.rstrip("!"), "") in values.strip("()").split(",")
        return among != name.endswith("!")


class Model:
    def __init__(self):
        self.keys = {}

    def at(self, key):
        if key not in self.keys:
            raise Refused("the key does not exist")
        return self.keys[key]

    def name_of(self, series):
        return next((key for key, other in self.keys.items() if other is series), None)

    def create(self, key, options):
        if key in self.keys:
            raise Refused("key already exists")
        self.keys[key] = Series(**options)
        return "OK"

    def alter(self, key, options):
        series = self.at(key)
        bound = series.bound()
        vars(series).update(options)
        series.forget_hidden(bound)
        return "OK"

    def add(self, key, time, value, policy, options):
        return self.keys.setdefault(key, Series(**options)).add(time, value, policy)

    def increase(self, key, time, amount, options):
        series = self.keys.setdefault(key, Series(**options))
        newest = series.newest()
        if newest is not None and (time < newest or math.isnan(series.samples[newest])):
            raise Refused("TSDB")
        return series.add(time, series.samples.get(newest, 0) + amount, "LAST")

    def create_rule(self, source_key, key, buckets):
        source, destination = self.keys.get(source_key), self.keys.get(key)
        if not source or not destination or source is destination or source.source or destination.source or destination.rules:
            raise Refused("TSDB")
        source.rules.append(Rule(buckets, destination, source.newest() + 1 if source.samples else 0))
        destination.source = source
        return "OK"

    def delete_rule(self, source_key, key):
        source, destination = self.keys.get(source_key), self.keys.get(key)
        if not source or not destination or destination.source is not source:
            raise Refused("TSDB")
        source.rules = [rule for rule in source.rules if rule.destination is not destination]
        destination.source = None
        return "OK"

    def drop(self, key):
        if key not in self.keys:
            return 0
        for rule in self.keys[key].rules:
            rule.destination.source = None
        if self.keys[key].source:
            self.delete_rule(self.name_of(self.keys[key].source), key)
        del self.keys[key]
        return 1

    def rename(self, key, new):
        if key not in self.keys:
            raise Refused("no such key")
        if key != new:
            self.drop(new)
            self.keys[new] = self.keys.pop(key)
        return "OK"

    def copy(self, key, new):
        if key not in self.keys:
            return 0
        old = self.keys[key]
        self.drop(new)
        self.keys[new] = Series(old.retention, old.policy, old.ignore, old.labels, dict(old.samples))
        return 1

    def find(self, filters):
        return {key: series for key, series in sorted(self.keys.items()) if all(map(series.passes, filters))}

    def groups(self, filters, query, label, reducer):
        """For each value of the label: its keys and its samples."""
        groups = {}
        for key, series in self.find(filters).items():
            if label in series.labels:
                keys, values = groups.setdefault(series.labels[label], ([], {}))
                keys.append(key)
                for time, value in series.select(query):
                    values.setdefault(time, []).append(value)

        def reduced(values):
            seen = values if reducer in OF_ALL else [value for value in values if not math.isnan(value)]
            return float((OF_NUMBERS | OF_ALL)[reducer](seen) if seen or reducer == "count" else NAN)
        return {name: (keys, [(time, reduced(values[time])) for time in sorted(values, reverse=query.reverse)][:query.count])
                for name, (keys, values) in sorted(groups.items())}
