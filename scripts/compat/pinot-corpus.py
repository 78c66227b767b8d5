#!/usr/bin/env python3
"""Checks the expected results of the Pinot corpus against equivalent DuckDB queries ("twins").

Fails if a result differs, or if a case has neither a twin nor a reason for omitting it.
"""
import collections
import datetime
import decimal
import hashlib
import ipaddress
import json
import math
import pathlib
import re
import sys
import urllib.parse
import uuid
import zlib

import duckdb

CORPUS = pathlib.Path(__file__).parents[2] / "broker/httpapi/testdata/pinot"
# Maps each Pinot type to its DuckDB type and its default dimension value.
TYPES = {
    "INT": ("INTEGER", "-2147483648"), "LONG": ("BIGINT", "-9223372036854775808"), "FLOAT": ("FLOAT", "-inf"),
    "STRING": ("VARCHAR", "null"), "TIMESTAMP": ("TIMESTAMP", "1970-01-01"), "BYTES": ("BLOB", ""), "BOOLEAN": ("BOOLEAN", "false"),
}
NO_TWIN = re.compile(r"none: \w")


def attribute(make):
    """Returns a function that formats an attribute of make(text), or returns None if it is unset or
    the text is invalid.
    """
    def get(text, name):
        try:
            value = getattr(make(text), name)
        except ValueError:
            return None
        return None if value is None else value.hex() if isinstance(value, bytes) else str(value)
    return get


# Python UDFs for functions that DuckDB lacks, with their argument and result types.
FUNCTIONS = {
    "digest": (lambda name, data: hashlib.new(name, data).hexdigest(), "VARCHAR BLOB VARCHAR"),
    "adler32": (lambda data: zlib.adler32(data), "BLOB BIGINT"),
    "crc32": (lambda data: zlib.crc32(data), "BLOB BIGINT"),
    "to_charset": (lambda text, charset: text.encode(charset, "replace"), "VARCHAR VARCHAR BLOB"),
    "from_charset": (lambda data, charset: data.decode(charset), "BLOB VARCHAR VARCHAR"),
    "to_twos_complement": (lambda n: n.to_bytes(max(n, ~n).bit_length() // 8 + 1, "big", signed=True), "BIGINT BLOB"),
    "from_twos_complement": (lambda data: int.from_bytes(data, "big", signed=True), "BLOB BIGINT"),
    "form_encode": (lambda text, safe: urllib.parse.quote_plus(text, safe), "VARCHAR VARCHAR VARCHAR"),
    "form_decode": (lambda text: urllib.parse.unquote_plus(text), "VARCHAR VARCHAR"),
    "url": (attribute(urllib.parse.urlsplit), "VARCHAR VARCHAR VARCHAR"),
    "uuid_of": (attribute(uuid.UUID), "VARCHAR VARCHAR VARCHAR"),
    "address": (attribute(ipaddress.ip_address), "VARCHAR VARCHAR VARCHAR"),
    "address_of": (lambda packed: str(ipaddress.ip_address(packed)), "BLOB VARCHAR"),
    "subnet": (attribute(lambda text: ipaddress.ip_network(text, strict=False)), "VARCHAR VARCHAR VARCHAR"),
    "in_network": (lambda a, n: ipaddress.ip_address(a) in ipaddress.ip_network(n, strict=False), "VARCHAR VARCHAR BOOLEAN"),
}


def load(db):
    shop = json.loads((CORPUS / "shop.json").read_text())
    fields = shop["schema"]["dimensionFieldSpecs"] + [dict(f, defaultNullValue="0") for f in shop["schema"]["metricFieldSpecs"]]
    stored, filled = [], []
    for f in fields:
        name, (typ, default) = f["name"], TYPES[f["dataType"]]
        value, default = name, f"'{f.get('defaultNullValue', default)}'::{typ}"
        if typ == "BLOB":
            value = f"unhex({name}[3:])"
        if not f.get("singleValueField", True):
            value, typ, default = f"translate({name}, '{{}}', '[]')", typ + "[]", f"[{default}]"
        stored.append(f"{value}::{typ} AS {name}")
        filled.append(f"coalesce({name}, {default}) AS {name}")
    db.execute(f"CREATE TABLE texts (segment INT, place INT, {', '.join(f['name'] + ' VARCHAR' for f in fields)})")
    rows = [[segment, place, *row] for segment, rows in enumerate(shop["segments"]) for place, row in enumerate(rows)]
    db.executemany(f"INSERT INTO texts VALUES ({', '.join('?' * len(rows[0]))})", rows)
    db.execute(f"CREATE TABLE stored AS SELECT {', '.join(stored)} FROM texts")
    db.execute(f"CREATE TABLE shop AS SELECT {', '.join(filled)} FROM stored")
    for name, (function, signature) in FUNCTIONS.items():
        *arguments, result = map(duckdb.sqltype, signature.split())
        db.create_function(name, function, arguments, result, null_handling="special")
    db.execute((CORPUS / "twins.sql").read_text())


def alike(got, want):
    if got is None or want is None or isinstance(got, bool) or isinstance(want, bool):
        return got is want
    if isinstance(got, (list, tuple)):
        return isinstance(want, list) and len(got) == len(want) and all(map(alike, got, want))
    if isinstance(got, datetime.datetime):
        return got == datetime.datetime.strptime(want, "%Y-%m-%d %H:%M:%S.%f")
    if isinstance(got, bytes):
        return got.hex() == want
    if isinstance(got, (float, decimal.Decimal)):
        return want == "NaN" if math.isnan(got) else math.isclose(got, float(want), rel_tol=1e-14 if isinstance(want, int) else 1e-9)
    return got == want


def cases():
    """Yields each case's location, query, expected result and twin (the equivalent DuckDB query).

    If a comment gives a reason for omitting twins, the reason applies until the next comment.
    """
    for path in sorted(CORPUS.glob("*.txt")):
        reason = ""
        for n, line in enumerate(path.read_text().splitlines(), 1):
            if line.startswith("#"):
                reason = line.partition(" <= ")[2]
            elif line:
                query, _, rest = line.partition(" => ")
                want, _, twin = rest.partition(" <= ")
                yield f"{path.name}:{n}", query, want, twin or reason


def difference(db, query, want, twin):
    """Describes how a twin's result differs from the expected result, or returns None."""
    twin, want = query if twin == "same" else twin, json.loads(re.sub(r"^((\S+:)?[A-Z_]+ )+", "", want))
    if not re.match("(SELECT|SET) ", query):
        twin, want = "SELECT " + twin, [[want]]
    try:
        got = db.execute(twin).fetchall()
    except duckdb.Error as error:
        got = error
    return None if alike(got, want) else f"{twin}\n DuckDB {got}\n corpus {want}"


def main():
    db, counts = duckdb.connect(config={"autoinstall_known_extensions": False, "error_on_division_by_zero": False}), collections.Counter()
    load(db)
    for place, query, want, twin in cases():
        kind, fault = "have a reason why not", None
        if want.startswith("ERROR "):
            kind = "are refusals"
        elif not twin:
            fault = "there is no twin, and no reason (<= none: why)"
        elif not NO_TWIN.match(twin):
            kind, fault = "agree", difference(db, query, want, twin)
        if fault:
            kind = "fail"
            print(f"{place}: {fault}")
        counts[kind] += 1
    print(f"{counts.total()} cases compared with DuckDB {duckdb.__version__}: " + ", ".join(f"{n} {kind}" for kind, n in counts.most_common()))
    return counts["fail"] > 0 or counts["agree"] == 0


sys.exit(main())
