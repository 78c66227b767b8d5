"""drivers.py PORT: tests psycopg2, psycopg 3 and asyncpg.

Covers type round trips, cursors, COPY, transactions and cancellation.
"""
import asyncio
import datetime as dt
import decimal
import sys
import time
import uuid

import asyncpg
import psycopg
import psycopg2

port = int(sys.argv[1])
url = f"postgresql://admin:secret@127.0.0.1:{port}/alluvium"
row = (1, decimal.Decimal("10.50"), 0.25, True, "ünï", dt.datetime(2024, 2, 29, 12, 30, 1, 5), dt.date(2024, 2, 29),
       uuid.UUID(int=7), ["a", None, 'q"'], b"\x00\xff")
table = "drv (i bigint, n numeric(12,2), f float8, b boolean, t text, ts timestamp, d date, u uuid, l text[], y bytea)"


def seconds(f):
    begin = time.monotonic()
    try:
        f()
    except (psycopg.errors.QueryCanceled, psycopg2.errors.QueryCanceled, asyncio.TimeoutError):
        return time.monotonic() - begin
    raise AssertionError("a long query was not cancelled")


slow = "select count(*) from generate_series(1, 100000) a, generate_series(1, 100000) b"


def psycopg3():
    with psycopg.connect(url, autocommit=True) as con:
        con.execute(f"create table {table}")
        con.execute("insert into drv values (" + ",".join(["%s"] * 10) + ")", row)
        for binary in (False, True):
            got = con.cursor(binary=binary).execute("select * from drv where i = %s and ts >= %s", (1, row[5])).fetchone()
            assert got == row, (binary, got)
        with con.cursor().copy("copy drv (i, t) from stdin") as copy:
            for i in range(2, 5002):
                copy.write_row((i, f"line {i}"))
        with con.transaction(), con.cursor(name="few") as cur:
            cur.itersize = 500
            assert sum(1 for _ in cur.execute("select i from drv order by i")) == 5001
        with con.cursor().copy("copy (select i, t from drv where i < 4 order by i) to stdout") as copy:
            assert [r[0] for r in copy.rows()] == ["1", "2", "3"]
        try:
            with con.transaction():
                con.execute("update drv set t = 'x' where i = 2")
                raise psycopg.Rollback()
        except psycopg.Rollback:
            pass
        assert con.execute("select t from drv where i = 2").fetchone() == ("line 2",)
        with con.pipeline():
            cursors = [con.execute("select %s::int * 2", (i,)) for i in range(20)]
            assert [c.fetchone()[0] for c in cursors] == list(range(0, 40, 2))
        con.execute("set statement_timeout = 300")
        assert seconds(lambda: con.execute(slow)) < 20


def psycopg_2():
    con = psycopg2.connect(url)
    with con, con.cursor() as cur:
        cur.execute("select * from drv where i = any(%s)", ([1, 77],))
        got = cur.fetchone()
        assert got[:7] == row[:7] and got[8] == row[8] and bytes(got[9]) == row[9], got
        cur.execute("select count(*), sum(i) from drv")
        assert cur.fetchone() == (5001, decimal.Decimal(5001 * 5002 // 2))
    con.close()


async def asyncpg_():
    con = await asyncpg.connect(url)
    assert tuple(await con.fetchrow("select * from drv where i = $1", 1)) == row
    async with con.transaction():
        assert [r["i"] async for r in con.cursor("select i from drv order by i limit 120", prefetch=50)] == list(range(1, 121))
    await con.copy_records_to_table("drv", records=[(-1, "c")], columns=["i", "t"])
    assert await con.fetchval("delete from drv where i < 0 returning t") == "c"
    assert (await con.fetchval("select x from drv x where i = 1"))[4] == "ünï"  # a whole row as a composite value
    begin = time.monotonic()
    try:
        await con.fetch(slow, timeout=0.3)
        raise AssertionError("a long query was not cancelled")
    except asyncio.TimeoutError:
        assert time.monotonic() - begin < 20
    assert await con.fetchval("select 1") == 1
    await con.close()


psycopg3()
psycopg_2()
asyncio.run(asyncpg_())
with psycopg.connect(url, autocommit=True) as done:
    done.execute("drop table drv")
print("psycopg2, psycopg", psycopg.__version__, "and asyncpg", asyncpg.__version__, "read and write")
