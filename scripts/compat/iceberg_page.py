"""Runs the Python examples in docs/querying/iceberg.md and checks their documented output.

usage: iceberg_page.py PAGE LAKE ENDPOINT, where LAKE is the URL that replaces s3://lake.
"""

import contextlib
import glob
import importlib
import io
import os
import sys

import duckdb


def connection(endpoint, key, secret):
    con = duckdb.connect(config={"allow_unsigned_extensions": "true"})
    for name in ("avro", "httpfs", "iceberg"):
        package = os.path.dirname(importlib.import_module("duckdb_extension_" + name).__file__)
        con.execute(f"LOAD '{glob.glob(os.path.join(package, 'extensions', '*', name + '.duckdb_extension'))[0]}'")
    con.execute(f"CREATE SECRET (TYPE s3, KEY_ID '{key}', SECRET '{secret}', REGION 'us-east-1', "
                f"ENDPOINT '{endpoint.split('://')[1]}', URL_STYLE 'path', USE_SSL false)")
    return con


def main(page, lake, endpoint):
    key, secret = os.environ["AWS_ACCESS_KEY_ID"], os.environ["AWS_SECRET_ACCESS_KEY"]
    duckdb.set_default_connection(connection(endpoint, key, secret))
    names = {"s3": {"s3.endpoint": endpoint, "s3.access-key-id": key, "s3.secret-access-key": secret, "s3.region": "us-east-1"}}
    with open(page, encoding="utf-8") as f:
        blocks = f.read().split("```")
    ran = 0
    for i, block in enumerate(blocks):
        if not block.startswith("python\n"):
            continue
        out, want = io.StringIO(), blocks[i + 2][1:]
        with contextlib.redirect_stdout(out):
            exec(block[len("python\n"):].replace("s3://lake", lake), names)
        if out.getvalue() != want:
            sys.exit(f"{block}\nprints\n{out.getvalue()}\nnot\n{want}")
        ran += 1
    if ran == 0:
        sys.exit("the page contains no Python code block")


main(*sys.argv[1:])
