#!/usr/bin/python3
import json
import sys

import psycopg2  # type: ignore[import-untyped]

APPEND = "INSERT INTO lists VALUES (%s, %s) ON CONFLICT (k) DO UPDATE SET v = lists.v || excluded.v"
db = None
for operation in map(json.loads, sys.stdin):
    after_error = "fail"
    try:
        if db is None or db.closed:
            db = psycopg2.connect("host=postgres dbname=postgres sslmode=disable gssencmode=disable")
            db.isolation_level = sys.argv[1]
        with db, db.cursor() as sql:
            if operation["f"] == "setup":
                sql.execute("CREATE TABLE IF NOT EXISTS lists (k int PRIMARY KEY, v int[])")
            for step in operation["value"] or []:
                if step[0] == "append":
                    sql.execute(APPEND, [step[1], [step[2]]])
                else:
                    sql.execute("SELECT (SELECT v FROM lists WHERE k = %s)", [step[1]])
                    step[2] = sql.fetchone()[0]
            after_error = "info"  # The end of this block sends the COMMIT.
        print(json.dumps({"type": "ok", "value": operation["value"]}))
    except psycopg2.Error as error:
        print(json.dumps({"type": "fail" if error.pgcode == "40001" else after_error, "error": str(error)}))
