"""Runs the commands of recipe-driver.ts on examples/shiplog.py, each in a thread of its own."""

import json
import sys
import threading
import time

from shiplog import Client, ShiplogError

options = json.loads(sys.argv[1])
db = Client(options["urls"], token=options.get("token"), timeout=options["timeoutMs"] / 1000, read=options.get("read"))
output_mutex = threading.Lock()
release_requested = threading.Event()


def emit(command, **message):
    with output_mutex:
        print(json.dumps({"id": command["id"], **message}), flush=True)


def hex_of(value):
    return None if value is None else value.hex()


def pairs_of(entries):
    return [(key, hex_of(value)) for key, value in entries]


def entry_of(entry):
    return entry and {"hex": entry.value.hex(), "position": entry.position}


def seconds_of(command, name):
    return command[name] / 1000 if name in command else None


def operation_of(command):
    fields = {
        {"setIf": "set", "delete": "del"}.get(command["call"], command["call"]): command["key"],
        "value": bytes.fromhex(command["hex"]) if "hex" in command else None,
        "ttl": seconds_of(command, "ttlMs"),
        "window": seconds_of(command, "windowMs"),
        "max": command.get("max"),
        "ifAbsent": command.get("ifAbsent"),
        "ifMatch": command.get("ifPosition"),
    }
    return {name: value for name, value in fields.items() if value is not None}


def hold_lock(command):
    ttl, wait = command["ttlMs"] / 1000, command["waitMs"] / 1000
    with db.lock(command["key"], ttl=ttl, wait=wait) as lock:
        emit(command, event=lock.fence)
        while not release_requested.is_set():
            lock.check()
            time.sleep(0.01)


def execute(command):
    call, key = command["call"], command.get("key")
    read, ttl, position = command.get("read"), seconds_of(command, "ttlMs"), command.get("ifPosition")
    if call == "get":
        return hex_of(db.get(key, read))
    if call == "entry":
        return entry_of(db.entry(key, read))
    if call == "getMany":
        return [entry_of(entry) for entry in db.get_many(command["keys"], read)]
    if call == "set":
        db.set(key, bytes.fromhex(command["hex"]), ttl)
        return None
    if call == "setIf":
        return db.set(key, bytes.fromhex(command["hex"]), ttl, command.get("ifAbsent"), position)
    if call == "delete":
        return db.delete(key, position)
    if call == "touch":
        return db.touch(key, ttl, position)
    if call == "incr":
        return db.incr(key, window=seconds_of(command, "windowMs"), max=command.get("max"))
    if call == "batch":
        results = db.batch([operation_of(each) for each in command["operations"]])
        return [each.get("value", each["outcome"]) for each in results]
    if call == "list":
        return pairs_of(db.list(key, read))
    if call == "lock":
        return hold_lock(command)
    if call == "release":
        return release_requested.set()
    for position, changes in db.watch(key, command.get("after"), read):
        emit(command, event={"position": position, "changes": pairs_of(changes)})


def answer(command):
    try:
        emit(command, result=execute(command))
    except ShiplogError as error:
        details = {"operation": error.operation, "retryAfterS": error.retry_after}
        emit(command, error=error.code, details=details)
    except Exception as error:
        emit(command, error=repr(error))


for line in sys.stdin:
    threading.Thread(target=answer, args=[json.loads(line)], daemon=True).start()
