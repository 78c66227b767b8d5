"""Runs the query-related files of PostgreSQL 15's regression suite on Alluvium and on PostgreSQL.

Each statement runs on both servers and is classified by the two outcomes (see Verdict). The
expected output that comes with the suite is not used. Both databases must be empty.

A statement that Alluvium rejects is rolled back on PostgreSQL, so the two databases stay equal and
later statements remain comparable. A statement is not counted if it fails because of an earlier
rejection, or if it reads a table whose contents have diverged.

The exit status is 1 if there is a defect that differences.txt does not list, or if the totals miss
MIN_EQUAL or MAX_SILENT.
"""
import argparse
import collections
import dataclasses
import enum
import hashlib
import pathlib
import re
import sys

from psycopg import pq

FILES = """boolean char varchar text int2 int4 int8 float4 float8 numeric uuid strings regex date
time timetz timestamp timestamptz interval horology expressions select select_into select_distinct
select_distinct_on select_implicit select_having subselect union case join aggregates groupingsets
window with limit arrays json jsonb jsonb_jsonpath rowtypes tsrf insert insert_conflict update delete
merge returning""".split()

MIN_EQUAL = 0.83
MAX_SILENT = 0.003

SESSION = "SET TimeZone = 'America/Los_Angeles'; SET DateStyle = 'ISO, MDY'"

# Type OIDs that Alluvium may return in place of PostgreSQL's: text for name, text[] for name[], and
# record for the row type of a view.
FIRST_USER_OID = 16384
SUBSTITUTE_TYPES = {19: 25, 1003: 1009, FIRST_USER_OID: 2249}


class Verdict(enum.Enum):
    EQUAL = "equal"  # the same result, or the same SQLSTATE
    SUBSTITUTE_TYPE = "same values, with text for name or record for a row type"
    UNSPECIFIED = "different, where SQL does not specify the result"
    TIMEOUT = "timed out"
    UNSUPPORTED = "rejected with 0A000"
    OTHER_CODE = "rejected by both, with different codes"
    LENIENT = "accepted, but rejected by PostgreSQL"
    MISREPORTED = "unsupported, but reported as the user's mistake"
    SILENT = "silent difference"
    INTERNAL = "XX000"


DEFECTS = (Verdict.MISREPORTED, Verdict.SILENT, Verdict.INTERNAL)

TOKEN = re.compile(
    r"""(?P<comment>--[^\n]*|/\*(?:/\*.*?\*/|.)*?\*/)
      | (?P<string>[eE]'(?:[^'\\]|\\.|'')*'|'[^']*'|(?P<tag>\$(?:[A-Za-z_]\w*)?\$).*?(?P=tag))
      | (?P<meta>\\[^\n]*)
      | "[^"]*" | \w+ | .""",
    re.S | re.X,
)
PLANNER = re.compile(
    r"explain\b|(re)?set (local |session )?(enable_|\w*work_mem|\w*parallel|\w+_cost|jit|geqo|\w+_collapse_limit|hash_mem|plan_cache)"
)
# Matches statements whose results depend on the clock, randomness or physical storage. Only their
# result columns are compared, not their rows.
UNSTABLE = re.compile(
    r"\b(now|random|gen_random_uuid|current_time(stamp)?|localtime(stamp)?|\w+_timestamp\(\)|ctid|tableoid|pg_\w+_size)(?!\w)"
)
TRANSACTION = re.compile(r"(begin|start|commit|end|rollback|abort|savepoint|release)\b")
CREATED = re.compile(
    r"(?:create\b.*?\b(?:table|view|function|procedure|aggregate|type|domain|sequence|index|schema|role|user)"
    r"(?: if not exists)?|prepare|declare|alter .*?\b(?:add(?: column)?|rename .*?to)|select .*?\binto(?: temp\w*)?(?: table)?) (?:\w+\.)?(\w+)"
)
WRITTEN = re.compile(r"\b(?:insert into|update|delete from|merge into|copy|(?:alter|create(?: temp\w*)?) (?:table|view)) (?:only )?(\w+)")


@dataclasses.dataclass
class Statement:
    file: str
    line: int
    sql: str
    code: str  # normalized SQL: lower case, single spaces, no comments, emptied string literals
    copy_data: bytes = b""

    @property
    def key(self):
        """Identifies the statement in differences.txt, independently of its line number."""
        return f"{self.file}:{hashlib.sha256(' '.join(self.sql.split()).encode()).hexdigest()[:8]}"


def read_statements(corpus, name):
    """Splits a file into statements as psql does. Meta-commands are not run, except the one that
    sets the data file name.
    """
    text = (corpus / "sql" / f"{name}.sql").read_text()
    pos, start, depth, code, data_file = 0, None, 0, [], None
    while pos < len(text):
        token = TOKEN.match(text, pos)
        pos = token.end()
        if token["meta"]:
            if path := re.match(r"\\set filename .*'/(data/.*)'", token[0]):
                data_file = corpus / path[1]
            if token[0].startswith("\\g"):
                start, code = None, []
        elif token["comment"] or token[0].isspace():
            code.append(" ")
        elif token[0] != ";" or depth > 0:
            start = token.start() if start is None else start
            depth = max(0, depth + (token[0] == "(") - (token[0] == ")"))
            code.append("''" if token["string"] else token[0].lower())
        elif start is not None:
            s = Statement(name, text.count("\n", 0, start) + 1, text[start : token.start()], " ".join("".join(code).split()))
            start, code = None, []
            if ":'filename'" in s.sql:
                s.sql, s.copy_data = s.sql.replace(":'filename'", "STDIN"), data_file.read_bytes()
            elif re.match(r"copy .* from stdin", s.code):
                end = text.index("\n\\.", pos) + 1
                s.copy_data, pos = text[text.index("\n", pos) + 1 : end].encode(), end
            yield s


@dataclasses.dataclass
class Outcome:
    sqlstate: str = ""  # empty on success
    message: str = ""  # the error message, or the command tag on success
    columns: list = dataclasses.field(default_factory=list)  # (name, type OID)
    rows: list = dataclasses.field(default_factory=list)


class Connection:
    """A libpq connection that returns values in text format, exactly as the server sent them."""

    def __init__(self, dsn, timeout):
        self.conn = pq.PGconn.connect(dsn.encode())
        if self.conn.status != pq.ConnStatus.OK:
            sys.exit(self.conn.error_message.decode())
        self.conn.notice_handler = lambda _: None
        self.run(f"{SESSION}; SET statement_timeout = '{timeout}s'")

    @property
    def in_transaction(self):
        return self.conn.transaction_status != pq.TransactionStatus.IDLE

    def run(self, sql, copy_data=b""):
        result, copied = self.conn.exec_(sql.encode()), []
        if result.status in (pq.ExecStatus.COPY_IN, pq.ExecStatus.COPY_OUT):
            if result.status == pq.ExecStatus.COPY_IN:
                self.conn.put_copy_data(copy_data)
                self.conn.put_copy_end()
            else:
                while (line := self.conn.get_copy_data(0))[0] > 0:
                    copied.append((bytes(line[1]),))
            result = self.conn.get_result()
            while self.conn.get_result():
                pass
        if self.conn.status != pq.ConnStatus.OK:
            sys.exit(f"lost the connection during: {sql}")
        if result.status == pq.ExecStatus.FATAL_ERROR:
            fields = (pq.DiagnosticField.SQLSTATE, pq.DiagnosticField.MESSAGE_PRIMARY)
            return Outcome(*(result.error_field(f).decode(errors="replace") for f in fields))
        fields = range(result.nfields)
        return Outcome(
            message=result.command_status.decode(),
            # Each server assigns its own OIDs to row types.
            columns=[(result.fname(f).decode(), min(result.ftype(f), FIRST_USER_OID)) for f in fields],
            rows=copied or [tuple(result.get_value(r, f) for f in fields) for r in range(result.ntuples)],
        )

    def execute(self, s, undo=False):
        """Runs a statement so that its failure does not abort an open transaction."""
        if TRANSACTION.match(s.code) or not (undo or self.in_transaction):
            return self.run(s.sql, s.copy_data)
        nested = self.in_transaction
        self.run("SAVEPOINT regress" if nested else "BEGIN")
        outcome = self.run(s.sql, s.copy_data)
        if undo or outcome.sqlstate:
            self.run("ROLLBACK TO regress" if nested else "ROLLBACK")
        if nested:
            self.run("RELEASE regress")
        return outcome


def outer_level(code):
    """Removes everything in parentheses."""
    while (shorter := re.sub(r"\([^()]*\)", "@", code)) != code:
        code = shorter
    return code


def sort_columns(s, columns):
    """Returns the output columns that ORDER BY begins with. Rows that tie in them may come in any order."""
    clause = re.search(r"\border by (.*?)(?: limit | offset | fetch | for |$)", outer_level(s.code))
    names, found = [name for name, _ in columns], []
    for key in clause[1].split(",") if clause else []:
        word = re.fullmatch(r" ?(?:\w+\.)?(\w+)(?: (?:asc|desc|using|nulls)\b.*)? ?", key)
        if word and word[1].isdigit():
            found.append(int(word[1]) - 1)
        elif word and names.count(word[1]) == 1:
            found.append(names.index(word[1]))
        else:
            break
    return found


def substituted(columns):
    return [(name, SUBSTITUTE_TYPES.get(oid, oid)) for name, oid in columns]


def describe_difference(s, ours, theirs):
    """Returns how two successful outcomes differ, or None."""
    if substituted(ours.columns) != substituted(theirs.columns):
        return f"columns {ours.columns}", f"columns {theirs.columns}"
    if UNSTABLE.search(s.code) or re.search(r"'now'", s.sql):
        return None
    a, b = collections.Counter(ours.rows), collections.Counter(theirs.rows)
    unordered_limit = re.search(r"\b(limit|offset|fetch)\b", s.code) and "order by" not in s.code
    if a != b and not unordered_limit:
        return tuple(f"{len(o.rows)} rows, with {list(extra)[:3]}" for o, extra in ((ours, a - b), (theirs, b - a)))
    keys = sort_columns(s, theirs.columns)
    for x, y in zip(ours.rows, theirs.rows):
        if any(x[k] != y[k] for k in keys):
            return f"in order {x}", f"in order {y}"
    return (ours.message, theirs.message) if ours.message != theirs.message else None


def classify(s, ours, theirs):
    """Returns the verdict and a description of each outcome."""
    errors = tuple(f"{o.sqlstate} {o.message}".strip() for o in (ours, theirs))
    if ours.sqlstate == "XX000":
        return Verdict.INTERNAL, errors
    if not ours.sqlstate and not theirs.sqlstate:
        if difference := describe_difference(s, ours, theirs):
            return Verdict.SILENT, difference
        return (Verdict.EQUAL if ours.columns == theirs.columns else Verdict.SUBSTITUTE_TYPE), (ours.columns, theirs.columns)
    if "57014" in (ours.sqlstate, theirs.sqlstate):
        return Verdict.TIMEOUT, errors
    if ours.sqlstate == theirs.sqlstate:
        return Verdict.EQUAL, None
    if ours.sqlstate == "0A000":
        return Verdict.UNSUPPORTED, errors
    if not ours.sqlstate:
        return Verdict.LENIENT, errors
    return (Verdict.OTHER_CODE if theirs.sqlstate else Verdict.MISREPORTED), errors


def compare_file(statements, alluvium, postgres, missing):
    """Yields (statement, verdict, descriptions). Adds the objects that could not be created to missing."""
    diverged = set()
    for s in statements:
        if PLANNER.match(s.code):
            continue
        ours = alluvium.execute(s)
        theirs = postgres.execute(s, undo=bool(ours.sqlstate))
        verdict, descriptions = classify(s, ours, theirs)
        words = set(re.findall(r"\w+", s.code))
        dependent = bool(words & diverged or theirs.sqlstate and set(re.findall(r"\w+", theirs.message.lower())) & missing & words)
        if created := CREATED.match(s.code):
            if ours.sqlstate and (dependent or not theirs.sqlstate):
                missing.add(created[1])
            elif not ours.sqlstate:
                missing.discard(created[1])
        if not ours.sqlstate and s.code.startswith("drop "):
            diverged -= words
        elif not ours.sqlstate and (dependent or verdict not in (Verdict.EQUAL, Verdict.SUBSTITUTE_TYPE)):
            diverged.update(WRITTEN.findall(s.code))
        if not dependent or verdict == Verdict.INTERNAL:
            yield s, verdict, descriptions


def read_documented(path):
    """Returns the section of each statement key in differences.txt."""
    sections, section = {}, None
    for line in path.read_text().splitlines():
        for word in line.partition("#")[0].split():
            if word.startswith("["):
                section = word.strip("[]")
            else:
                sections[word] = section
    return sections


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("corpus", type=pathlib.Path, help="src/test/regress of PostgreSQL 15's source")
    parser.add_argument("--alluvium", required=True, metavar="DSN")
    parser.add_argument("--postgres", required=True, metavar="DSN")
    parser.add_argument("--details", required=True, type=argparse.FileType("w", 1), help="receives every statement that is not equal")
    parser.add_argument("--files", nargs="+", default=FILES, help="run only these files")
    parser.add_argument("--timeout", type=int, default=30, metavar="SECONDS", help="of each statement")
    args = parser.parse_args()

    documented = read_documented(pathlib.Path(__file__).with_name("differences.txt"))
    counts, defects, missing = collections.Counter(), set(), set()
    for name in ["test_setup", *args.files]:
        alluvium, postgres = Connection(args.alluvium, args.timeout), Connection(args.postgres, args.timeout)
        for s, verdict, descriptions in compare_file(read_statements(args.corpus, name), alluvium, postgres, missing):
            if name == "test_setup":
                continue
            if verdict == Verdict.SILENT and documented.get(s.key) == "unspecified":
                verdict = Verdict.UNSPECIFIED
            counts[verdict] += 1
            if verdict in DEFECTS:
                defects.add(s.key)
            if verdict != Verdict.EQUAL:
                note = " (documented)" if s.key in documented else ""
                print(f"## {verdict.value}{note}: {s.key}, line {s.line}\n{s.sql}", file=args.details)
                print(f"   Alluvium:   {descriptions[0]}\n   PostgreSQL: {descriptions[1]}\n", file=args.details)
        alluvium.conn.finish()
        postgres.conn.finish()

    total = sum(counts.values())
    for verdict in Verdict:
        print(f"{counts[verdict]:6} {counts[verdict] / total:7.2%}  {verdict.value}")
    print(f"{total:6} statements; details are in {args.details.name}")
    problems = [f"not documented: {key}" for key in sorted(defects - documented.keys())]
    for key, section in documented.items():
        if key not in defects and section != "unspecified" and key.partition(":")[0] in args.files:
            print(f"no longer differs: {key}")
    if counts[Verdict.INTERNAL]:
        problems.append("there are internal errors")
    if args.files == FILES and counts[Verdict.EQUAL] < MIN_EQUAL * total:
        problems.append(f"fewer than {MIN_EQUAL:.0%} are equal")
    if args.files == FILES and counts[Verdict.SILENT] > MAX_SILENT * total:
        problems.append(f"more than {MAX_SILENT:.1%} differ silently")
    sys.exit("\n".join(problems) or None)


if __name__ == "__main__":
    main()
