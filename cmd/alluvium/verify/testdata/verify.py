"""An independent verifier for docs/security/hash-format.md. It uses only the standard library.

Usage: verify.py PUBLIC_KEY.pem EVIDENCE.jsonl [RECEIPT.json]
"""
import hashlib, json, struct, sys
from base64 import b64decode
from collections import Counter, defaultdict

# NIST P-256 (FIPS 186-4, D.1.2.3).
P = 2**256 - 2**224 + 2**192 + 2**96 - 1
N = 0xFFFFFFFF00000000FFFFFFFFFFFFFFFFBCE6FAADA7179E84F3B9CAC2FC632551
G = (0x6B17D1F2E12C4247F8BCE6E563A440F277037D812DEB33A0F4A13945D898C296,
     0x4FE342E2FE1A7F9B8EE7EB4A7C0F9E162BCE33576B315ECECBB6406837BF51F5)


def require(condition, message):
    if not condition:
        sys.exit(message)


def add(p, q):
    if p is None or q is None:
        return p or q
    if p[0] == q[0] and (p[1] + q[1]) % P == 0:
        return None
    slope = (3 * p[0] ** 2 - 3) * pow(2 * p[1], -1, P) if p == q else (q[1] - p[1]) * pow(q[0] - p[0], -1, P)
    x = (slope**2 - p[0] - q[0]) % P
    return x, (slope * (p[0] - x) - p[1]) % P


def multiply(k, p):
    return add(multiply(k >> 1, add(p, p)), p if k & 1 else None) if k else None


def open_envelope(envelope, kind, key):
    der = b64decode(envelope["signature"])
    r, s = integer(der[4 : 4 + der[3]]), integer(der[6 + der[3] :])
    require(0 < r < N and 0 < s < N, "invalid signature")
    z, w = integer(sha((kind + "\n" + envelope["payload"]).encode())), pow(s, -1, N)
    point = add(multiply(z * w % N, G), multiply(r * w % N, (integer(key[-64:-32]), integer(key[-32:]))))
    require(point and point[0] % N == r, "invalid signature")
    return json.loads(envelope["payload"])


def sha(b): return hashlib.sha256(b).digest()
def integer(b): return int.from_bytes(b, "big")
def num(*values): return b"".join(struct.pack(">Q", int(n) % 2**64) for n in values)
def blob(b): return num(len(b)) + b
def text(*values): return b"".join(blob(s.encode()) for s in values)
def binary(s): return blob(b64decode(s))
def counted(items, encode): return num(len(items)) + b"".join(map(encode, items))
def uvarint(n): return bytes([n]) if n < 128 else bytes([n & 127 | 128]) + uvarint(n >> 7)
def varint(n): return uvarint(2 * n if n >= 0 else -2 * n - 1)


def definition(d): return num(d["commit"], d["id"]) + text(d["kind"], d["name"]) + binary(d["body"]) + num(d["dropped"]) + text(d["payer"])
def parent(left, right): return sha(b"\x01" + left + right)
def split(size): return 1 << (size - 1).bit_length() - 1


def tree_root(leaves):
    if len(leaves) == 1:
        return leaves[0]
    k = split(len(leaves))
    return parent(tree_root(leaves[:k]), tree_root(leaves[k:]))


def inclusion_root(index, size, leaf, proof):
    """Returns the root that an inclusion proof implies (RFC 9162, 2.1.3.1)."""
    require((size == 1) == (not proof) and 0 <= index < size, "malformed inclusion proof")
    if size == 1:
        return leaf
    k, sibling = split(size), b64decode(proof[-1])
    if index < k:
        return parent(inclusion_root(index, k, leaf, proof[:-1]), sibling)
    return parent(sibling, inclusion_root(index - k, size - k, leaf, proof[:-1]))


def consistency_roots(older, size, known, proof):
    """Returns the old and the new root that a consistency proof implies (RFC 9162, 2.1.4.1). known is
    the old root while the old tree is a prefix of the subtree, and otherwise None.
    """
    if older == size:
        require(len(proof) == (0 if known else 1), "malformed consistency proof")
        return (known or b64decode(proof[0]),) * 2
    k, sibling = split(size), b64decode(proof[-1])
    if older <= k:
        old, new = consistency_roots(older, k, known, proof[:-1])
        return old, parent(new, sibling)
    old, new = consistency_roots(older - k, size - k, None, proof[:-1])
    return parent(sibling, old), parent(sibling, new)


def commit_hash(c):
    imported = int(c["importedMicros"])
    b = text("alluvium imported commit 2") + num(imported) if imported else text("alluvium commit 2")
    b += num(c["number"], c["timeMicros"], c["index"])
    b += text(c["author"], c["message"], c["token"]) + num(c["streamed"])
    b += counted(c["definitions"], definition)
    b += num(len(c["tables"]))
    for t in c["tables"]:
        b += num(t["tableId"], int(t["firstSeq"]) >> 46, t["firstSeq"], t["endSeq"], t["schemaVersion"], t["rollback"])
        b += counted(t["blocks"], lambda x: num(x["rows"], x["schemaVersion"]) + binary(x["digest"]))
        b += num(2 * (t["rewrite"] is not None) + (t["removal"] is not None))
        for r in filter(None, [t["removal"], t["rewrite"]]):
            b += num(r["commit"], 2 * r["hasValid"] + r["erased"], r["valid"]) + binary(r["pins"]) + binary(r["partialPins"])
            b += num(r["rows"]) + binary(r["digest"]) + binary(r["rest"]) + num(r["end"])
            b += counted(r["remainders"], lambda x: num(x["first"], x["last"]) + binary(x["digest"]))
    return sha(b"\x00" + b)


def positioned_digests(c, buckets):
    """Yields the first sequence number, schema version and digest of each block in commit c. Also updates
    buckets, which maps table IDs to bucket counts.
    """
    for d in c["definitions"]:
        if d["kind"] == "table" and not d["dropped"]:
            buckets[d["id"]] = json.loads(b64decode(d["body"])).get("buckets", 1)
    for t in c["tables"]:
        seq = int(t["firstSeq"])
        require(seq >> 46 < buckets.get(t["tableId"], 128), f"commit {c['number']}: the table has no such bucket")
        for b in t["blocks"]:
            yield seq, b["schemaVersion"], b64decode(b["digest"])
            seq += int(b["rows"])


def packed(values):
    b = b""
    for i in range(0, len(values), 4096):
        group = values[i : i + 4096]
        low = min(group)
        width = next(w for w in (0, 1, 2, 4, 8) if max(group) - low < 256**w)
        b += bytes([width]) + varint(low) + b"".join((n - low).to_bytes(width, "little") for n in group)
    return b


def decimal(s):
    whole, _, fraction = s.partition(".")
    if s[-1].isdigit() and len(fraction) <= 253 and -(2**63) <= int(whole + fraction) < 2**63:
        return bytes([len(fraction)]) + varint(int(whole + fraction))
    return b"\xff" + uvarint(len(s)) + s.encode()


SCALARS = {"bool": struct.Struct("?").pack, "float32": struct.Struct("<I").pack, "float64": struct.Struct("<Q").pack,
           "interval": lambda v: struct.pack("<iiq", *v), "decimal": decimal}


def column(kind, values):
    nulls = [i for i, v in enumerate(values) if v is None]
    b, values = uvarint(len(nulls)) + packed(nulls), [v for v in values if v is not None]
    if kind.endswith("[]"):
        return b + packed([len(v) for v in values]) + column(kind[:-2], [x for v in values for x in v])
    if kind == "bytes":
        values = [b64decode(v) for v in values]
        return b + packed([len(v) for v in values]) + b"".join(values)
    return b + (packed(values) if kind == "int" else b"".join(map(SCALARS[kind], values)))


def result_hash(result):
    rows = sorted(sha(b"".join(num(0) if v is None else num(1) + text(v) for v in row)) for row in result["rows"])
    return sha(counted(result["columns"], lambda c: text(c["name"], c["type"])) + b"".join(map(blob, rows))).hex()


class Log:
    """The commits of an evidence file, checked against the root that the file claims."""

    def __init__(self, lines):
        self.size, self.root = lines["log"][0]["size"], b64decode(lines["log"][0]["root"])
        self.commits = {int(c["number"]): c for c in lines["commit"]}
        self.definitions = lines["definition"]
        self.consistency = {x["commit"]: x["proof"] for x in lines["consistency"]}
        self.whole = list(self.commits) == list(range(1, self.size + 1))
        self.leaves = [commit_hash(c) for c in self.commits.values()]
        if self.whole:
            roots = {tree_root(self.leaves)}
        else:
            proofs = {x["commit"]: x["proof"] for x in lines["inclusion"]}
            roots = {inclusion_root(n - 1, self.size, leaf, proofs[n]) for n, leaf in zip(self.commits, self.leaves)}
        require(roots == {self.root}, "a commit does not match the root")

    def extends(self, size, root):
        if size in self.consistency:
            return size <= self.size and consistency_roots(size, self.size, root, self.consistency[size]) == (root, self.root)
        return self.whole and size <= self.size and tree_root(self.leaves[:size]) == root

    def check_totals(self, checkpoint, tables):
        size, digest, tables = checkpoint["commit"], b"", set(tables)
        for d in self.definitions:
            if int(d["commit"]) <= size:
                digest = sha(blob(digest) + definition(d))
        require(digest == b64decode(checkpoint["definitions"] or ""), "a definition is missing or changed")
        for d in self.definitions + [d for c in self.commits.values() for d in c["definitions"]]:
            if d["id"] in tables and not d["dropped"]:
                tables.update(table for table, _ in json.loads(b64decode(d["body"]))["ancestors"])
        found = Counter(t["tableId"] for n, c in self.commits.items() if n <= size for t in c["tables"])
        signed = Counter({int(table): n for table, n in checkpoint["entries"].items()})
        require(found == signed if self.whole else all(found[t] == signed[t] for t in tables), "a commit is missing")


def main(key_file, evidence_file, receipt_file=None):
    key = b64decode("".join(line for line in open(key_file) if "-----" not in line))
    lines = defaultdict(list)
    for line in open(evidence_file, encoding="utf-8"):
        [(kind, x)] = json.loads(line).items()
        lines[kind].append(x)
    log, signed, counted_to, tables, buckets, rows = Log(lines), 0, 0, [], {}, 0
    require(log.whole or receipt_file, "a commit is missing")
    if receipt_file:
        document = json.load(open(receipt_file, encoding="utf-8"))
        r = open_envelope(document, "alluvium receipt 2", key)
        signed, root, tables = r["head"], b64decode(r["root"]), r["tables"]
        require(inclusion_root(r["snapshot"] - 1, signed, b64decode(r["snapshotHash"]), r["inclusion"]) == root, "invalid inclusion proof")
        require(log.extends(signed, root), "the log does not match the receipt")
        require(result_hash(document["result"]) == r["resultHash"], "the result does not match the receipt")
    for x in lines["checkpoint"]:
        checkpoint = open_envelope(x, "alluvium checkpoint 2", key)
        require(log.extends(checkpoint["commit"], b64decode(checkpoint["root"])), "the log does not match the checkpoint")
        log.check_totals(checkpoint, tables)
        counted_to = max(counted_to, checkpoint["commit"])
    require(all(n + 1 in log.commits for n in range(counted_to, log.size)), "a commit is missing")
    require(max(signed, counted_to) == log.size, "the latest commits are not signed")
    bodies = {d["id"]: d["body"] for c in log.commits.values() for d in c["definitions"]}
    for table in {x["table"] for x in lines["schema"]}:
        earlier = sha(b"".join(num(x["version"]) + text(x["text"]) for x in lines["schema"] if x["table"] == table))
        require(earlier.hex() == json.loads(b64decode(bodies[table]))["earlierSchemas"], "a schema does not match its hash")
    digests = {n: set(positioned_digests(c, buckets)) for n, c in log.commits.items()}
    for x in lines["block"]:
        n = len(x["columns"][0]["values"])
        digest = b"\x01" + sha(uvarint(n) + b"".join(column(**c) for c in x["columns"]))
        require((x["firstSeq"], x["schemaVersion"], digest) in digests[x["commit"]], f"commit {x['commit']}: the rows do not match their digest")
        rows += n
    print(f"verified {len(log.commits)} commits and {rows} rows")


if __name__ == "__main__":
    main(*sys.argv[1:])
