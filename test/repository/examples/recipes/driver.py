"""Runs the commands of recipe-driver.ts on examples/shiplog.py, each in a thread of its own."""

import json
import sys
import threading
import time

from shiplog import Client, ShiplogError

options = json.loads(sys.argv[1])
db = Client(options["urls"], token=options.get("token"), timeout=options["timeoutMs"] / 1000)
output_mutex = threading.Lock()
release_requested = threading.Event()


def emit(command, **message):
    with output_mutex:
        print(json.dumps({"id": command["id"], **message}), flush=True)


def hex_of(value):
    return None if value is None else value.hex()


def pairs_of(entries):
    return [(key, hex_of(value)) for key, value in entries]


def hold_lock(command):
    ttl, wait = command["ttlMs"] / 1000, command["waitMs"] / 1000
    with db.lock(command["key"], ttl=ttl, wait=wait) as lock:
        emit(command, event=lock.fence)
        while not release_requested.is_set():
            lock.check()
            time.sleep(0.01)


def execute(command):
    call, key = command["call"], command.get("key")
    if call == "get":
        return hex_of(db.get(key))
    if call == "set":
        ttl = command["ttlMs"] / 1000 if "ttlMs" in command else None
        return db.set(key, bytes.fromhex(command["hex"]), ttl)
    if call == "delete":
        return db.delete(key)
    if call == "incr":
        return db.incr(key)
    if call == "list":
        return pairs_of(db.list(key))
    if call == "lock":
        return hold_lock(command)
    if call == "release":
        return release_requested.set()
    for position, changes in db.watch(key, command.get("after")):
        emit(command, event={"position": position, "changes": pairs_of(changes)})


def answer(command):
    try:
        emit(command, result=execute(command))
    except ShiplogError as error:
        emit(command, error=error.code)
    except Exception as error:
        emit(command, error=repr(error))


for line in sys.stdin:
    threading.Thread(target=answer, args=[json.loads(line)], daemon=True).start()
