#!/usr/bin/python3 -S
import json
import socket
import sys
from base64 import b64decode, b64encode

for operation in map(json.loads, sys.stdin):
    f, value = operation["f"], operation["value"]
    numbers = [operation.get("key"), *(value if f == "cas" else [None, value])]
    key, old, new = (b64encode(str(number).encode()).decode() for number in numbers)
    compare = [{"key": key, "target": "VALUE", "value": old}] if f == "cas" else []
    step = {"request_range": {"key": key}} if value is None else {"request_put": {"key": key, "value": new}}
    body = json.dumps({"compare": compare, "success": [step]})
    try:
        # Importing `http.client` at each restart would take longer than all requests of a seed.
        with socket.create_connection((sys.argv[1], 2379)) as etcd:
            etcd.sendall(f"POST /v3/kv/txn HTTP/1.0\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
            reply = json.loads(etcd.makefile("rb").read().partition(b"\r\n\r\n")[2])
    except (OSError, ValueError) as error:
        reply = {"message": str(error)}
    if reply.get("succeeded"):
        pairs = reply["responses"][0].get("response_range", {}).get("kvs")
        print(json.dumps({"type": "ok", "value": int(b64decode(pairs[0]["value"])) if pairs else None}))
    else:
        # Only a comparison that was false has a header.
        print(json.dumps({"type": "fail" if "header" in reply else "info", "error": reply.get("message")}))
