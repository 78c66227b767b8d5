"""frames.py PORT: pandas, SQLAlchemy and Ibis write tables and read them back.

overwrite=True is not tested: Ibis 12 sends DROP TABLE without a name, even to PostgreSQL.
"""
import sys

import ibis
import pandas as pd
import sqlalchemy as sa

port = int(sys.argv[1])
frame = pd.DataFrame({"a": [1, 2, 3], "b": ["x", "y", None], "c": [0.5, None, 2.0], "d": pd.to_datetime(["2024-01-01", "2024-06-01", "2024-12-31"])})

engine = sa.create_engine(f"postgresql+psycopg2://admin:secret@127.0.0.1:{port}/alluvium")
frame.to_sql("by_pandas", engine, index=False)
frame.to_sql("by_pandas", engine, index=False, if_exists="append", method="multi")
assert pd.read_sql("select sum(a) as s, count(b) as n from by_pandas", engine).values.tolist() == [[12, 4]]
frame.to_sql("by_pandas", engine, index=False, if_exists="replace")
look = sa.inspect(engine)
assert [c["name"] for c in look.get_columns("by_pandas")] == ["a", "b", "c", "d"]
assert "dear" in look.get_view_names() and look.get_table_comment("orders")["text"] == "what people bought"
assert [i["name"] for i in look.get_indexes("orders")] == ["orders_customer"], look.get_indexes("orders")

con = ibis.postgres.connect(host="127.0.0.1", port=port, user="admin", password="secret", database="alluvium")
made = con.create_table("by_ibis", frame)
assert made.count().execute() == 3
assert made.filter(made.a > 1).c.sum().execute() == 2.0
empty = con.create_table("by_schema", schema=ibis.schema({"a": "int64", "b": "string"}))
assert empty.count().execute() == 0
assert con.execute(ibis.memtable({"a": [1, 2, 3]}).a.sum()) == 6
assert con.create_view("ibis_view", con.table("by_pandas").filter(lambda t: t.a > 1)).count().execute() == 2
con.raw_sql("drop table by_ibis, by_schema, by_pandas cascade")
print("pandas, SQLAlchemy and Ibis", ibis.__version__, "write and read")
