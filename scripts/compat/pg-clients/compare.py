"""compare.py ALLUVIUM_PORT POSTGRES_PORT FILE…: checks that both servers return the same result
types.
"""
import sys

import psycopg2

here, there = (psycopg2.connect(host="127.0.0.1", port=p, user="admin", password="secret", dbname="alluvium") for p in sys.argv[1:3])


def ask(con, statement):
    """Returns the result's columns and types, the command tag, or the SQLSTATE."""
    con.autocommit = True
    with con.cursor() as cur:
        try:
            cur.execute(statement)
        except psycopg2.Error as e:
            return e.pgcode
        return [(d.name, d.type_code) for d in cur.description] if cur.description else cur.statusmessage


count = wrong = 0
for path in sys.argv[3:]:
    with open(path) as f:
        for statement in f.read().split("\n----\n"):
            count += 1
            ours, theirs = ask(here, statement), ask(there, statement)
            if ours != theirs:
                wrong += 1
                print(f"{statement}\n  here       {ours}\n  PostgreSQL {theirs}", file=sys.stderr)
assert wrong == 0, f"{wrong} of {count} statements differ"
print(count, "statements of Grafana, Superset, Tableau and DBeaver answer as PostgreSQL does")
