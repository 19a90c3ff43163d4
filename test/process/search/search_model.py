"""Random documents, queries and aggregations, and what SQLite answers to them (docs/using/search-queries.md).

Each query is drawn once and printed twice: for Cairn and as SQL. The terms come from the tokenizer of this file."""
import collections
import json
import math
import re
import sqlite3
import statistics
import struct

from search_cluster import hits_of, hset, rows_of

PREFIX = "d:"
PLAIN_SCHEMA = ("color TAG SORTABLE INDEXMISSING tags TAG SEPARATOR ; INDEXEMPTY INDEXMISSING code TAG CASESENSITIVE "
                "price AS cost NUMERIC SORTABLE INDEXMISSING qty NUMERIC weight NUMERIC place GEO INDEXMISSING")
TEXT_SCHEMA = " title TEXT SORTABLE INDEXMISSING body TEXT"
TABLES = """
CREATE TABLE doc (__key TEXT PRIMARY KEY, color TEXT, tags TEXT, code TEXT, cost REAL, qty REAL, weight REAL, place TEXT,
                  title TEXT, body TEXT, lon REAL, lat REAL) WITHOUT ROWID;
CREATE TABLE term (field TEXT, term TEXT, key TEXT, at INTEGER, PRIMARY KEY (field, term, key, at)) WITHOUT ROWID;
CREATE INDEX term_of_key ON term (key);"""

STOP_WORDS = set("a is the an and are as at be but by for if in into it no not of on or such that their then there these they this to was will with".split())
COLORS = ["red", "Red", "RED", "green", "grey", "blue", "dark blue", "Dark Red", "black"]
TAGS = ["new", "NEW", "news", "renew", "sale", "wholesale", "a,b", "x-ray", "me@example.org", "5*", "a|b", "{c}", "Größe", "ЧАЙ", "two words", "the"]
CODES = [letter + str(i) for letter in "cC" for i in range(20)] + ["L" * 300 + end for end in ("a", "b", "ab")]  # longer than a term
PRICES = ["0", "-0", "1", "1.0", "-1", "0.1", "0.30000000000000004", "0.3", "2.5", "1e3", "1000", "-1e300", "1e300", "1e-300", "9007199254740992",
          "inf", "-inf", *(str(i) for i in range(2, 12))]
WORDS = ["stone", "Stones", "STONE", "milestone", "store", "path", "paths", "hill", "uphill", "north", "snake_case", "x42", "École", "école",
         "Ёлка", "e\\-mail", "mail", "river"]
GAPS = [" ", " ", " ", ", ", ". ", "-", "\t", " (", "/", " the ", " of a "]
CENTRES = [(13.4, 52.5), (179.99, -16.5), (-179.99, -16.5), (0.0, 0.0), (20.0, 84.9)]
UNITS = {"m": 1, "km": 1000, "mi": 1609.34, "ft": 0.3048}
EARTH_RADIUS = 6372797.560856


def words_of(value):
    words = re.findall(r"(?:\\.|[0-9A-Za-z_]|[^\x00-\x7f])+", value)
    return [word for word in (re.sub(r"\\(.)", r"\1", word).lower() for word in words) if word not in STOP_WORDS]


def terms_of(field, value):
    if field in ("title", "body"):
        return words_of(value)
    tags = [tag.strip() for tag in value.split(";" if field == "tags" else ",")]
    return tags if field == "code" else [tag.lower() for tag in tags]


def metres(lon, lat, other_lon, other_lat):
    if lon is None:
        return None
    across, up = (math.sin(math.radians(a - b) / 2) for a, b in ((lon, other_lon), (lat, other_lat)))
    return 2 * EARTH_RADIUS * math.asin(min(1, math.sqrt(up * up + math.cos(math.radians(lat)) * math.cos(math.radians(other_lat)) * across * across)))


def aggregate(finish):
    """For SQLite: `finish` gets the arguments of all rows."""
    class Rows(list):
        def step(self, *values):
            self.append(values)

        def finalize(self):
            return finish(self)
    return Rows


def present(rows):
    return sorted(row[0] for row in rows if row[0] is not None)


def deviation(rows):
    values = present(rows)
    return statistics.stdev(values) if len(values) > 1 else 0.0 if values else None


def quantile(rows):
    values = present(rows)
    return values[max(0, math.ceil(rows[0][1] * len(values)) - 1)] if values else None


def first_value(rows):
    """A row is the value, the number to sort by, and its place."""
    return min(rows, key=lambda row: (row[1] is None, row[1] or 0, row[2]))[0]


class Documents:
    """The hashes under the prefix, and their tables."""
    returned = ["color", "note", "qty", "AS", "pieces"]

    def __init__(self, chance, count):
        self.chance, self.hashes = chance, {}
        self.keys = [PREFIX + chance.choice(["%d", "%d", "{a}%d", "é%d"]) % i for i in range(count)]
        self.points = [(round((lon + chance.uniform(-spread, spread) + 180) % 360 - 180, 6), round(min(85, lat + chance.uniform(-spread, spread)), 6))
                       for lon, lat in CENTRES for spread in (0.001, 0.05, 3) for _ in range(3)]
        self.db = sqlite3.connect(":memory:", isolation_level=None)
        self.db.executescript(TABLES)
        self.db.create_function("metres", 4, metres)
        self.db.create_function("fold", 1, lambda value: value and value.lower())
        for name, arity, finish in (("deviation", 1, deviation), ("quantile", 2, quantile), ("first_by", 3, first_value),
                                    ("to_list", 1, lambda rows: json.dumps(sorted(set(present(rows)))))):
            self.db.create_aggregate(name, arity, aggregate(finish))

    def sentence(self, most):
        pick = self.chance.choice
        return "".join(pick(WORDS) + pick(GAPS) for _ in range(self.chance.randrange(most))) + pick(WORDS)

    def fields(self, share):
        chance, pick = self.chance, self.chance.choice
        drawn = {"color": pick(COLORS), "tags": pick([";", " ; "]).join(chance.sample(TAGS, chance.randrange(4))), "code": pick(CODES),
                 "price": pick(PRICES), "qty": "many" if chance.random() < 0.02 else str(chance.randint(-3, 12)),
                 "weight": str(chance.randint(-20, 200) / 4), "place": "nowhere" if chance.random() < 0.01 else "%f,%f" % pick(self.points),
                 "title": self.sentence(3), "body": self.sentence(12), "note": pick(["short", "long " * 20])}
        return {name: value for name, value in drawn.items() if chance.random() < share} or {"note": "alone"}

    def passes_filter(self, key, fields):
        return True

    def content(self, fields):
        """What FT.SEARCH shows of a document without RETURN."""
        return fields

    def put(self, key, fields):
        self.db.execute("DELETE FROM doc WHERE __key = ?", (key,))
        self.db.execute("DELETE FROM term WHERE key = ?", (key,))
        self.hashes.pop(key, None)
        if not fields:
            return
        self.hashes[key] = fields
        if not self.passes_filter(key, fields):
            return
        try:
            numbers = [float(fields[name]) if name in fields else None for name in ("price", "qty", "weight")]
            point = [float(part) for part in fields["place"].split(",")] if "place" in fields else [None, None]
        except ValueError:
            return  # the index leaves it out
        self.db.execute("INSERT INTO doc VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)",
                        [key, *map(fields.get, ("color", "tags", "code")), *numbers, *map(fields.get, ("place", "title", "body")), *point])
        self.db.executemany("INSERT INTO term VALUES (?, ?, ?, ?)", [(name, term, key, at) for name in ("color", "tags", "code", "title", "body")
                                                                     if name in fields for at, term in enumerate(terms_of(name, fields[name]))])

    def change(self, key):
        """Changes the model, and returns the commands that do the same."""
        old, kind = self.hashes.get(key), self.chance.random()
        if old is None:
            self.put(key, self.fields(0.8))
            return [["DEL", key], hset(key, self.hashes[key])]
        if kind < 0.6:
            fields = self.fields(0.3)
            self.put(key, {**old, **fields})
            return [hset(key, fields)]
        if kind < 0.85:
            gone = list(self.fields(0.3))
            self.put(key, {name: value for name, value in old.items() if name not in gone})
            return [["HDEL", key, *gone]]
        self.put(key, None)
        return [self.chance.choice([["DEL", key], ["SET", key, "no hash"]])]

    def ask(self, sql):
        return self.db.execute(sql).fetchall()

    def counts(self):
        """(indexed, left out)."""
        indexed = self.ask("SELECT count(*) FROM doc")[0][0]
        return indexed, sum(self.passes_filter(*one) for one in self.hashes.items()) - indexed

    def tags(self, field):
        return [term for term, in self.ask("SELECT DISTINCT term FROM term WHERE field = '%s' ORDER BY term" % field)]


class FilteredDocuments(Documents):
    """Hashes with a vector, in an index with a FILTER."""
    on, filter = "HASH", "!(@weight > 40) && !startswith(@__key, 'd:é1')"
    schema = PLAIN_SCHEMA + " vec VECTOR FLAT 6 TYPE FLOAT32 DIM 3 DISTANCE_METRIC L2"
    text_schema = TEXT_SCHEMA

    def vector(self):
        """The bytes of these numbers are ASCII, so a blob is text too. Their distances are exact, and often equal."""
        return struct.pack("<3f", *self.chance.choices([0, 0.5, 0.75, 2, 2.5, 3, 8, 10], k=3)).decode()

    def fields(self, share):
        return {**super().fields(share), **({"vec": self.vector()} if self.chance.random() < share else {})}

    def passes_filter(self, key, fields):
        return float(fields.get("weight", 0)) <= 40 and not key.startswith("d:é1")


class JsonDocuments(FilteredDocuments):
    """The same values as JSON documents. Some are so large that they have several rows."""
    on, returned = "JSON", ["color", "$.note", "AS", "note", "qty", "AS", "pieces"]
    schema = ("$.color AS color TAG SORTABLE INDEXMISSING $.tags[*] AS tags TAG INDEXEMPTY INDEXMISSING $..code AS code TAG CASESENSITIVE "
              '$["price"] AS cost NUMERIC SORTABLE INDEXMISSING $.qty AS qty NUMERIC $.weight AS weight NUMERIC '
              "$.place AS place GEO INDEXMISSING $.vec AS vec VECTOR HNSW 8 TYPE FLOAT64 DIM 3 DISTANCE_METRIC L2 M 16")
    text_schema = " $.title AS title TEXT SORTABLE INDEXMISSING $.body AS body TEXT"

    def fields(self, share):
        fields = {name: value for name, value in super().fields(share).items() if "inf" not in value or name != "price"}
        if self.chance.random() < 0.15:
            fields["body"] = " ".join(self.sentence(12) for _ in range(150))
        return fields or {"note": "alone"}

    @staticmethod
    def value(name, text):
        if name == "tags":
            return text.split(";")
        if name == "vec":
            return list(struct.unpack("<3f", text.encode()))
        return float(text) if name in ("price", "weight") else int(text) if name == "qty" and text != "many" else text

    def content(self, fields):
        return {"$": {name: self.value(name, text) for name, text in fields.items()}}

    def change(self, key):
        """Gives the change of the hash as commands on the document."""
        def text(value):
            return json.dumps(value, ensure_ascii=False)
        *first, (command, _, *words) = super().change(key)
        if command == "HDEL" and key not in self.hashes:
            return [["JSON.DEL", key]]
        if command == "HDEL":
            return [self.chance.choice([["JSON.DEL", key, "$." + name], ["JSON.MERGE", key, "$", text({name: None})]]) for name in words]
        if command != "HSET":
            return [[command, key, *words]]
        values = {name: self.value(name, value) for name, value in zip(words[::2], words[1::2])}
        if first:
            return first + [["JSON.SET", key, "$", text(values)]]
        return self.chance.choice([[["JSON.MERGE", key, "$", text(values)]], [["JSON.SET", key, "$." + name, text(values[name])] for name in values]])


def quoted(value):
    return "'%s'" % value.replace("'", "''")


def real(number):
    return repr(float(number)).replace("inf", "9e999")


def with_term(fields, test):
    return "__key IN (SELECT key FROM term WHERE field IN (%s) AND %s)" % (", ".join(map(quoted, fields)), test)


EITHER, BOTH, TIGHT = range(3)
Clause = collections.namedtuple("Clause", "query sql binds", defaults=[TIGHT])  # its SQL is never NULL


class Query:
    """Draws the words of a query."""

    def __init__(self, documents, with_text):
        self.chance, self.points, self.parameters = documents.chance, documents.points, []
        self.text_fields = ["title", "body"] if with_text else []
        self.leaves = [self.tag] * 4 + [self.interval] * 2 + [self.comparison, self.circle, self.missing] + [self.words] * (4 if with_text else 0)

    def draw(self):
        return Clause("*", "1") if self.chance.random() < 0.06 else self.tree(self.chance.choice([0, 1, 1, 2, 2, 3]))

    def options(self):
        return (["PARAMS", len(self.parameters), *self.parameters] if self.parameters else []) + ["DIALECT", 2]

    def tree(self, depth):
        kind = self.chance.random()
        if depth == 0 or kind < 0.1:
            return self.chance.choice(self.leaves)()
        if kind < 0.3:
            inner = self.tree(depth - 1)
            return Clause("-" + self.bracketed(inner, TIGHT + inner.query.startswith("-")), "NOT (%s)" % inner.sql)
        binds, blank, word = (BOTH, " ", " AND ") if kind < 0.65 else (EITHER, self.chance.choice([" | ", "|"]), " OR ")
        parts = [self.tree(depth - 1) for _ in range(self.chance.choice([2, 2, 3]))]
        return Clause(blank.join(self.bracketed(part, binds) for part in parts), word.join("(%s)" % part.sql for part in parts), binds)

    def bracketed(self, clause, binds):
        return "(%s)" % clause.query if clause.binds < binds or self.chance.random() < 0.2 else clause.query

    def literal(self, value, written=None):
        if self.chance.random() > 0.15 or re.search(r"[a-z]-", value):  # a parameter is cut into words
            return written or value
        self.parameters += ["p%d" % len(self.parameters), value]
        return "$" + self.parameters[-2]

    def pattern(self, term, fold):
        """The term, or a part of it with stars: (query, test of SQL)."""
        def escaped(part):
            return re.sub(r"([^\w])", r"\\\1", part)
        kind = self.chance.choice(["whole"] * 5 + ["prefix", "prefix", "suffix", "infix"])
        size = self.chance.randint(2, max(2, len(term)))
        part = {"whole": term, "prefix": term[:size], "suffix": term[-size:], "infix": term[1:size + 1]}[kind].strip()
        if kind == "whole" or len(part) < 2:
            return self.literal(term, escaped(term)), "term = " + quoted(fold(term))
        form, test = {"prefix": ("%s*", "instr(term, %s) = 1"), "suffix": ("*%s", "substr(term, -%d) = %%s" % len(part)),
                      "infix": ("*%s*", "instr(term, %s) > 0")}[kind]
        return form % escaped(part), test % quoted(fold(part))

    def tag(self):
        field, values, fold = self.chance.choice([("color", COLORS, str.lower), ("tags", TAGS, str.lower), ("code", CODES, str)])
        if field == "tags" and self.chance.random() < 0.05:
            return Clause('@tags:{""}', with_term([field], "term = ''"))
        parts = [self.pattern(self.chance.choice(values + ["unheard"]), fold) for _ in range(self.chance.choice([1, 1, 1, 2, 3]))]
        return Clause("@%s:{%s}" % (field, " | ".join(query for query, _ in parts)), with_term([field], "(%s)" % " OR ".join(test for _, test in parts)))

    def numbers(self, count):
        field = self.chance.choice(["cost", "qty", "weight"])
        values = {"cost": PRICES, "qty": range(-4, 14), "weight": [-5, 0, 0.25, 7.3, 12.5, 30, 50]}[field]
        return field, [str(self.chance.choice(values)) for _ in range(count)]

    def interval(self):
        field, bounds = self.numbers(2)
        low, high = sorted(bounds, key=float)
        if self.chance.random() < 0.25:
            return Clause("@%s:[%s]" % (field, self.literal(low)), "%s IS %s" % (field, real(low)))
        low, high = self.chance.choice([(low, high), (low, high), ("-inf", high), (low, "+inf")])
        opens = [self.chance.choice(["", "", "("]) for _ in range(2)]
        return Clause("@%s:[%s%s %s%s]" % (field, opens[0], self.literal(low), opens[1], self.literal(high)),
                      "coalesce(%s %s %s AND %s %s %s, 0)" % (field, ">" if opens[0] else ">=", real(low), field, "<" if opens[1] else "<=", real(high)))

    def comparison(self):
        field, (value,) = self.numbers(1)
        sign = self.chance.choice(["==", "!=", "<", "<=", ">", ">="])
        return Clause("@%s%s%s" % (field, sign, self.literal(value)), "coalesce(%s %s %s, %d)" % (field, sign, real(value), sign == "!="))

    def circle(self):
        while True:  # until no point is so near the edge that rounding decides
            (lon, lat), unit = self.chance.choice(CENTRES + self.points), self.chance.choice(list(UNITS))
            radius = round(10 ** self.chance.uniform(1.5, 7) / UNITS[unit], 3)
            reach = radius * UNITS[unit]
            if all(abs(metres(*point, lon, lat) - reach) > 1 for point in self.points):
                return Clause("@place:[%s %f %s %s]" % (self.literal("%f" % lon), lat, self.literal(str(radius)), unit),
                              "coalesce(metres(lon, lat, %f, %f) <= %r, 0)" % (lon, lat, reach))

    def missing(self):
        field = self.chance.choice(["color", "tags", "cost", "place"] + self.text_fields[:1])
        return Clause("ismissing(@%s)" % field, field + " IS NULL")

    def word(self, fields):
        query, test = self.pattern(self.chance.choice(WORDS + ["unheard"]).replace("\\", ""), str.lower)
        return Clause(query, with_term(fields, test))

    def phrase(self, fields):
        written = self.chance.choice([" ", " ", " the "]).join(self.chance.choice(WORDS) for _ in range(self.chance.choice([2, 2, 2, 3])))
        first, *others = words_of(written)
        follows = "".join(" AND EXISTS (SELECT 1 FROM term next WHERE (next.field, next.term, next.key, next.at) = (term.field, %s, term.key, term.at + %d))"
                          % (quoted(word), i) for i, word in enumerate(others, 1))
        return Clause('"%s"' % written, with_term(fields, "term = " + quoted(first) + follows))

    def words(self):
        fields = self.chance.choice([[], [], ["title"], ["body"], ["body", "title"]])
        parts = [self.chance.choice([self.word, self.word, self.phrase])(fields or self.text_fields) for _ in range(self.chance.choice([1, 1, 2]))]
        blank, word = self.chance.choice([(" ", " AND "), (" the ", " AND "), (" | ", " OR ")])
        query = parts[0].query if len(parts) == 1 else "(%s)" % blank.join(part.query for part in parts)
        return Clause("@%s:%s" % ("|".join(fields), query) if fields else query, word.join(part.sql for part in parts))


class Search:
    def __init__(self, documents, with_text):
        chance, query = documents.chance, Query(documents, with_text)
        clause, options, order, self.returned = query.draw(), [], "__key", None
        where, offset, count = "(%s)" % clause.sql, 0, 10
        if chance.random() < 0.5:
            field, direction = chance.choice(["cost", "qty", "color", "code"] + query.text_fields[:1]), chance.choice([[], ["ASC"], ["DESC"]])
            options += ["SORTBY", field, *direction]
            order = "%s %s NULLS LAST, __key" % ("fold(%s)" % field if field in ("color", "title") else field, "".join(direction))
        if chance.random() < 0.8:
            offset, count = chance.choice([(0, 0), (0, 1), (0, 10_000), (0, 10_000), (chance.randrange(30), chance.randint(1, 20)), (95, 10)])
            options += ["LIMIT", offset, count]
        if chance.random() < 0.05:
            keys = chance.choices(documents.keys, k=12)
            options += ["INKEYS", len(keys) + 1, *keys, "outside:1"]
            where += " AND __key IN (%s)" % ", ".join(map(quoted, keys))
        if chance.random() < 0.05:
            options += ["FILTER", "qty", "(0", 8]
            where += " AND qty > 0 AND qty <= 8"
        self.content = chance.random() < (0.03 if count > 100 else 0.5)
        if not self.content:
            options.append("NOCONTENT")
        elif chance.random() < 0.5:
            options += ["RETURN", len(documents.returned), *documents.returned]
            self.returned = {"color": "color", "note": "note", "qty": "pieces"}
        self.command, self.words = "FT.SEARCH", [clause.query, *options, *query.options()]
        self.sql = "SELECT __key FROM doc WHERE %s ORDER BY %s" % (where, order)
        keys = [key for key, in documents.ask(self.sql)]
        self.wanted = len(keys), [(key, self.shown(documents, key)) if self.content else key for key in keys[offset:offset + count]]

    def shown(self, documents, key):
        fields = documents.hashes[key]
        return documents.content(fields) if self.returned is None else {shown: fields[name] for name, shown in self.returned.items() if name in fields}

    def agrees(self, reply):
        total, hits = hits_of(reply, self.content)
        if self.content:
            hits = [(key, {name: json.loads(value) if name == "$" else value for name, value in fields.items()}) for key, fields in hits]
        return (total, hits) == self.wanted


class Nearest:
    """KNN or VECTOR_RANGE behind a random filter, in FT.SEARCH or FT.AGGREGATE. The answer is the total, and keys with distances."""

    def __init__(self, documents, with_text):
        chance, query = documents.chance, Query(documents, with_text)
        clause, point = query.draw(), struct.unpack("<3f", documents.vector().encode())
        query.parameters += ["point", struct.pack("<3d" if documents.on == "JSON" else "<3f", *point)]
        self.sql = "SELECT __key FROM doc WHERE " + clause.sql
        vectors = {key: documents.hashes[key].get("vec") for key, in documents.ask(self.sql)}
        hits = sorted((sum((a - b) ** 2 for a, b in zip(point, struct.unpack("<3f", vector.encode()))), key.encode())
                      for key, vector in vectors.items() if vector)
        if chance.random() < 0.6:
            k = chance.choice([0, 1, 3, 10, 40, 1000])
            text, hits = "(%s)=>[KNN %s @vec $point AS far]" % (clause.query, query.literal(str(k))), hits[:k]
        else:
            radius = chance.choice([0, 4, 30.25, 100])
            text = "(%s) @vec:[VECTOR_RANGE %s $point]=>{$YIELD_DISTANCE_AS: far}" % (clause.query, query.literal(str(radius)))
            hits = [hit for hit in hits if hit[0] <= radius]
        offset, count = chance.choice([(0, 1000), (0, 5), (2, 7)])
        self.command, options = chance.choice([("FT.SEARCH", ["SORTBY", "far", "RETURN", 1, "far"]),
                                               ("FT.AGGREGATE", ["LOAD", 1, "@__key", "SORTBY", 1, "@far"])])
        self.words = [text, *options, "LIMIT", offset, count, *query.options()]
        self.wanted = len(hits), [(distance, key.decode()) for distance, key in hits[offset:offset + count]]

    def agrees(self, reply):
        if self.command == "FT.SEARCH":
            total, hits = hits_of(reply)
        else:
            total, rows = rows_of(reply)
            hits = [(row["__key"], row) for row in rows]
        return (total, [(float(fields["far"]), key) for key, fields in hits]) == self.wanted


class Aggregation:
    """Each step wraps the SQL so far. The column `place_` keeps the order of the rows.

    Numbers are multiples of a power of two, so that the order of a sum does not matter. Later steps use no rounded column."""

    def __init__(self, documents, with_text):
        self.chance = chance = documents.chance
        query = Query(documents, with_text)
        clause = query.draw()
        self.columns = {"__key": "key", "color": "text", "qty": "number", "weight": "number"}
        self.steps, self.made = ["LOAD", len(self.columns), *("@" + name for name in self.columns)], 0
        self.sql = self.counted = "SELECT __key, color, qty, weight, __key AS place_ FROM doc WHERE " + clause.sql
        self.compute()
        for share in (0.75, 0.15):
            if chance.random() > share:
                break
            if chance.random() < 0.15:
                self.cut()
            self.group()
            self.compute()
        if "__key" in self.columns or chance.random() < 0.7:
            self.cut()
        self.command, self.words = "FT.AGGREGATE", [clause.query, *self.steps, *query.options()]
        rows = documents.ask("SELECT %s FROM (%s) ORDER BY place_" % (", ".join(self.columns), self.sql))
        self.wanted = (documents.ask("SELECT count(*) FROM (%s)" % self.counted)[0][0],
                       [{name: value for name, value in zip(self.columns, row) if value is not None} for row in rows])

    def named(self, *kinds):
        return [name for name, kind in self.columns.items() if kind in kinds]

    def new_name(self):
        self.made += 1
        return "v%d" % self.made

    def number(self, depth):
        """(expression, SQL), as also from `text` and `condition`."""
        pick, kind = self.chance.choice, self.chance.random()
        if depth == 0:
            name = pick(self.named("number"))
            return "@" + name, name
        inner, sql = self.number(depth - 1)
        if kind < 0.25:
            function = pick(["abs", "floor", "ceil"])
            return "%s(%s)" % (function, inner), "%s(%s)" % (function, sql)
        if kind < 0.35:
            return "(%s / 4)" % inner, "(%s / 4.0)" % sql
        other, other_sql = self.number(0) if kind < 0.7 else (str(self.chance.randint(1, 5)),) * 2
        form = pick(["(%s + %s)", "(%s - %s)", "(%s * %s)", "(%s + %s * 2)", "(%s - %s - 1)"])
        return form % (inner, other), form % (sql, other_sql)

    def text(self):
        name = self.chance.choice(self.named("text"))
        form, sql = self.chance.choice([("%s", "%s"), ("upper(%s)", "upper(%s)"), ("lower(%s)", "lower(%s)"), ("substr(%s, 0, 2)", "substr(%s, 1, 2)")])
        return form % ("@" + name), sql % name

    def condition(self, depth):
        pick, kind = self.chance.choice, self.chance.random()
        if depth and kind < 0.2:
            inner, sql = self.condition(depth - 1)
            return "!(%s)" % inner, "NOT (%s)" % sql
        if depth and kind < 0.6:
            (left, left_sql), (right, right_sql) = self.condition(depth - 1), self.condition(depth - 1)
            sign, word = pick([("&&", "AND"), ("||", "OR")])
            return "(%s %s %s)" % (left, sign, right), "(%s %s %s)" % (left_sql, word, right_sql)
        if kind > 0.9:
            name = pick(self.named("number", "text"))
            return "exists(@%s)" % name, name + " IS NOT NULL"
        if self.named("text") and self.chance.random() < 0.3:
            (left, sql), right = self.text(), quoted(pick(COLORS))
        else:
            (left, sql), right = self.number(self.chance.randrange(2)), self.chance.randint(0, 12)
        sign = pick(["==", "!=", "<", "<=", ">", ">="])
        return "%s %s %s" % (left, sign, right), "coalesce(%s %s %s, 0)" % (sql, sign, right)

    def compute(self):
        for _ in range(self.chance.choice([0, 0, 1, 1, 2])):
            if self.chance.random() < 0.4:
                expression, sql = self.condition(2)
                self.steps += ["FILTER", expression]
                self.sql = self.counted = "SELECT * FROM (%s) WHERE %s" % (self.sql, sql)
            else:
                kind, name = "text" if self.named("text") and self.chance.random() < 0.3 else "number", self.new_name()
                expression, sql = self.text() if kind == "text" else self.number(self.chance.randint(1, 2))
                self.steps += ["APPLY", expression, "AS", name]
                self.sql = "SELECT *, %s AS %s FROM (%s)" % (sql, name, self.sql)
                self.columns[name] = kind

    def reducer(self):
        """(name and arguments, SQL, kind)."""
        pick = self.chance.choice
        number, plain, share = pick(self.named("number")), pick(self.named("number", "text")), pick([0, 0.25, 0.5, 0.75, 1])
        choices = [(["COUNT_DISTINCT", "@" + plain], "count(DISTINCT %s)" % plain, "number"),
                   (["QUANTILE", "@" + number, share], "quantile(%s, %s)" % (number, share), "number"),
                   *(([name, "@" + number], "%s(%s)" % (function, number), kind) for name, function, kind in (
                       ("SUM", "total", "number"), ("MIN", "min", "number"), ("MAX", "max", "number"),
                       ("AVG", "avg", "rounded"), ("STDDEV", "deviation", "rounded")))]
        choices += [(["TOLIST", "@" + name], "to_list(%s)" % name, "list") for name in self.named("text")[:1]]
        if "__key" in self.columns:
            direction, sign = pick([("ASC", ""), ("DESC", "-")])
            choices.append((["FIRST_VALUE", "@__key", "BY", "@" + number, direction], "first_by(__key, %s%s, place_)" % (sign, number), "key"))
        return pick(choices)

    def group(self):
        names = self.named("number", "text")
        by = self.chance.sample(names, min(len(names), self.chance.choice([0, 1, 1, 1, 2])))
        reducers = [(["COUNT"], "count(*)", "number")] + [self.reducer() for _ in range(self.chance.randrange(4))]
        self.steps += ["GROUPBY", len(by), *("@" + name for name in by)]
        self.columns, selected = {name: self.columns[name] for name in by}, list(by)
        for (reducer, *arguments), sql, kind in reducers:
            name = self.new_name()
            self.steps += ["REDUCE", reducer, len(arguments), *arguments, "AS", name]
            self.columns[name] = kind
            selected.append("%s AS %s" % (sql, name))
        self.sql = self.counted = "SELECT %s, row_number() OVER (ORDER BY %s) AS place_ FROM (%s) GROUP BY %s" % (
            ", ".join(selected), ", ".join(name + " NULLS LAST" for name in by) or "NULL", self.sql, ", ".join(by) or "NULL")

    def cut(self):
        """SORTBY, MAX and LIMIT, in each of their orders."""
        chance, names = self.chance, self.named("number", "text", "key")
        by = [(name, chance.choice(["ASC", "DESC"])) for name in chance.sample(names, min(len(names), chance.randint(1, 2)))]
        most, limit = chance.choice([None, chance.randint(1, 25)]), (chance.choice([0, 0, 3, 12]), chance.randint(1, 25))
        sort = ["SORTBY", 2 * len(by), *(word for name, direction in by for word in ("@" + name, direction)), *(["MAX", most] if most else [])]
        steps, by, limit = chance.choice([(sort, by, (0, most or 10)), ([*sort, "LIMIT", *limit], by, limit),
                                          (["LIMIT", *limit, *sort], by, limit), (["LIMIT", *limit], [], limit)])
        self.steps += steps
        order = "".join("%s %s NULLS LAST, " % pair for pair in by) + "place_"
        self.sql = "SELECT %s, row_number() OVER (ORDER BY %s) AS place_ FROM (%s) ORDER BY %d LIMIT %d, %d" % (
            ", ".join(self.columns), order, self.sql, len(self.columns) + 1, *limit)

    def equal(self, name, got, wanted):
        kind = self.columns[name]
        if kind == "rounded":
            return math.isclose(float(got), wanted, rel_tol=1e-9, abs_tol=1e-9)
        return float(got) == wanted if kind == "number" else got == (json.loads(wanted) if kind == "list" else wanted)

    def agrees(self, reply):
        total, rows = rows_of(reply)
        rows = [{name: value for name, value in row.items() if value is not None} for row in rows]
        return (total, len(rows)) == (self.wanted[0], len(self.wanted[1])) and all(
            row.keys() == wanted.keys() and all(self.equal(name, row[name], wanted[name]) for name in row) for row, wanted in zip(rows, self.wanted[1]))
