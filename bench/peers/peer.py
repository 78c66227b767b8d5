"""The protocol between the benchmark and a peer, a database engine that Alluvium is compared with.

Requests are JSON lines on standard input, each answered by one JSON line:

    {"op": "load", "table": T, "files": [...], "columns": [{"name", "type", "low", "list"}],
     "sorted_by": C, "threads": N, "dir": D}   -> {"version", "seconds", "merge_seconds", "bytes"},
                                                  and "pid" if another process does the work
    {"op": "add", "table": T, "files": [...]}  -> {}, after one commit with the rows of the files
    {"op": "run", "sql": Q, "runs": N}         -> {"ms": [...]}
    {"op": "rows", "sql": Q}                   -> {"rows": [[text or null]]}

A failed request returns {"error": text}.
"""

import json
import os
import sys
import time


def sort_table(execute, table, sorted_by, *afterwards):
    """Rewrites a table in the order of sorted_by, unless that is empty, and returns the seconds it took."""
    if not sorted_by:
        return 0
    start = time.perf_counter()
    for sql in (f"CREATE TABLE sorted_copy AS (SELECT * FROM {table} ORDER BY {sorted_by})", f"DROP TABLE {table}",
                f"ALTER TABLE sorted_copy RENAME TO {table}", *afterwards):
        execute(sql)
    return time.perf_counter() - start


def serve(engine):
    """Serves requests until standard input is closed."""
    # Libraries may print to stdout, so responses use a separate descriptor.
    answers = os.fdopen(os.dup(1), "w")
    os.dup2(2, 1)
    for line in sys.stdin:
        try:
            out = answer(engine, json.loads(line))
        except Exception as e:  # report any engine error to the benchmark
            out = {"error": f"{type(e).__name__}: {e}"}
        answers.write(json.dumps(out) + "\n")
        answers.flush()
    if hasattr(engine, "close"):
        engine.close()


def answer(engine, request):
    op = request.pop("op")
    if op == "load":
        return engine.load(**request)
    if op == "add":
        engine.add(**request)
        return {}
    if op == "run":
        return {"ms": [timed(engine, request["sql"]) for _ in range(request["runs"])]}
    if op == "rows":
        return {"rows": engine.rows(request["sql"])}
    raise ValueError(f"unknown request {op}")


def timed(engine, sql):
    start = time.perf_counter()
    engine.run(sql)
    return (time.perf_counter() - start) * 1000


def plain(value):
    """Formats a value as a string, using SQL notation for dates and times."""
    if value is None:
        return None
    return repr(value) if isinstance(value, float) else str(value)
