#!/usr/bin/env python3
"""Generates rows.jsonl and builds this directory's segments from it with Apache Pinot.

    PINOT_CLASSPATH='/opt/pinot/lib/*:/opt/pinot/plugins/pinot-input-format/pinot-json/*' ./make.py

The checked-in segments were built by Pinot 1.5.1. A column named KEY_ENCODING holds the values of
KEY in rows.jsonl, stored with that encoding.
"""
import json, os, random, subprocess, tempfile

HERE = os.path.dirname(os.path.abspath(__file__))
TYPES = dict(id="INT", int="INT", long="LONG", float="FLOAT", double="DOUBLE", bool="BOOLEAN", time="TIMESTAMP",
             decimal="BIG_DECIMAL", text="STRING", word="STRING", json="JSON", bytes="BYTES", hash="BYTES")
LISTS = {k + "s": TYPES[k] for k in ("int", "long", "float", "double", "bool", "time", "text", "hash")}
CODECS = ("PASS_THROUGH", "SNAPPY", "ZSTANDARD", "LZ4", "GZIP")


def make_rows(n):
    r = random.Random(1)
    words = ["", "a", "Zürich", "東京", "two words", "x=y, z", "🙂"]
    one = dict(
        int=lambda: r.choice([-2**31, 2**31 - 1, r.randint(-40, 40), r.randint(0, 9)]),
        long=lambda: r.choice([-2**63, 2**63 - 1, r.randint(-40, 40) * 10**15]),
        float=lambda: r.randint(-99, 99) / 8, double=lambda: r.randint(-30, 30) / 10, bool=lambda: r.random() < .5,
        time=lambda: 1700000000000 + r.randint(0, 50) * 1001,
        decimal=lambda: r.choice(["0", "-1.5", "12345678901234567890.123", "0.001", "1000"]),
        text=lambda: r.choice(words) * r.randint(1, 5), word=lambda: r.choice(words),
        json=lambda: json.dumps({"a": [r.randint(0, 3)]}, separators=(",", ":")),
        bytes=lambda: "00ff" * r.randint(1, 3) + "00", hash=lambda: "%02x0000" % r.randint(0, 20))
    for i in range(n):
        row = {"id": i // 3, "map": {"k": i % 4}}
        row.update((k, f()) for k, f in one.items())
        row.update((k, [one[k[:-1]]() for _ in range(r.randint(1, 3))]) for k in LISTS)
        row = {k: v for k, v in row.items() if k in ("id", "map") or r.random() > .1}
        if i == 100:  # one row has values larger than a Pinot chunk
            row["text"], row["texts"] = "long " * 1000, ["a", "long " * 1000]
        yield row


class Segment:
    def __init__(self, name, version, rows):
        self.name, self.version, self.rows = name, version, rows
        self.schema = {"schemaName": "samples", "dimensionFieldSpecs": []}
        self.index = {"nullHandlingEnabled": True, "varLengthDictionaryColumns": [], "createInvertedIndexDuringSegmentGeneration": True}
        self.fields, self.names = [], []

    def add(self, key, how, encoding="DICTIONARY", **indexes):
        name = key + "_" + how
        if key == "map":
            kids = {k: {"name": k, "dataType": t, "fieldType": "DIMENSION"} for k, t in (("key", "STRING"), ("value", "INT"))}
            self.schema["complexFieldSpecs"] = [{"name": name, "dataType": "MAP", "fieldType": "COMPLEX", "childFieldSpecs": kids}]
        else:
            self.schema["dimensionFieldSpecs"].append(
                {"name": name, "dataType": TYPES.get(key) or LISTS[key], "singleValueField": key in TYPES, "maxLength": 10000})
        self.fields.append({"name": name, "encodingType": encoding, "indexes": indexes})
        self.names.append(name)
        if how == "varlength":
            self.index["varLengthDictionaryColumns"].append(name)

    def raw(self, key, version, codec):
        self.add(key, f"raw{version}_{codec.lower()}", "RAW", forward={
            "rawIndexWriterVersion": version, "compressionCodec": codec, "targetDocsPerChunk": 47, "targetMaxChunkSize": "4K"})

    def some(self):
        for key in ("id", "long", "word", "ints"):
            self.add(key, "dict")
        self.add("text", "varlength")
        self.add("texts", "entries", forward={"compressionCodec": "MV_ENTRY_DICT"})
        self.add("int", "inverted", forward={"disabled": True}, inverted={})
        return self

    def write(self, folder):
        table = {"tableName": "samples", "tableType": "OFFLINE", "segmentsConfig": {"replication": "1"}, "tenants": {}, "metadata": {},
                 "tableIndexConfig": self.index, "fieldConfigList": self.fields}
        rows = ({n: row.get(n.split("_")[0]) for n in self.names} for row in self.rows)
        for part, docs in (("schema", [self.schema]), ("table", [table]), ("rows", rows)):
            with open(f"{folder}/{self.name}.{part}.json", "w") as f:
                f.writelines(json.dumps(d) + "\n" for d in docs)


def segments(rows):
    every = Segment("every", "v3", rows).some()
    for key in [*TYPES, *LISTS]:
        if key + "_dict" not in every.names:
            every.add(key, "dict")
        for version in (2, 3, 4, 5):
            for codec in CODECS if key in ("long", "text", "ints", "texts") else ["LZ4"] if version in (2, 4, 5) else []:
                every.raw(key, version, codec)
    for codec in ("DELTA", "DELTADELTA"):
        every.raw("int", 2, codec)
        every.raw("long", 4, codec)
    every.add("word", "größe.x")
    every.add("map", "raw", "RAW")
    yield every
    for name, version in (("few", "v3"), ("old", "v1")):
        few = Segment(name, version, rows[:20]).some()
        for key, version, codec in (("int", 2, "DELTA"), ("double", 3, "SNAPPY"), ("text", 2, "PASS_THROUGH"), ("texts", 4, "PASS_THROUGH"),
                                    ("longs", 5, "LZ4"), ("decimal", 4, "GZIP"), ("bytes", 3, "ZSTANDARD")):
            few.raw(key, version, codec)
        yield few
    refused = Segment("refused", "v3", rows[:20])
    refused.add("id", "dict")
    refused.add("text", "clp", "RAW")
    refused.fields[-1]["compressionCodec"] = "CLP"
    refused.add("ints", "inverted", forward={"disabled": True}, inverted={})
    yield refused


rows = list(make_rows(150))
with open(HERE + "/rows.jsonl", "w") as f:
    f.writelines(json.dumps(row, ensure_ascii=False, separators=(",", ":")) + "\n" for row in rows)
with tempfile.TemporaryDirectory() as folder:
    args = []
    for s in segments(rows):
        s.write(folder)
        args += [s.name, s.version]
    opens = [f"--add-opens=java.base/{p}=ALL-UNNAMED" for p in ("java.nio", "sun.nio.ch", "java.lang", "jdk.internal.misc")]
    subprocess.run(["java", "-Xmx512m", "-XX:TieredStopAtLevel=1", "-Dsun.jnu.encoding=UTF-8", *opens, "-cp", os.environ["PINOT_CLASSPATH"],
                    HERE + "/MakeSegment.java", folder, HERE, *args], check=True, env={**os.environ, "LC_ALL": "C.UTF-8"})
