"""Celery's calls on a backlog. library-program.ts describes the input and the output."""

import json
import os
import signal
import subprocess
import sys
from itertools import islice

from celery import Celery

# With a third argument, the program is a worker that stops after so many tasks.
port, database, *worker_arguments = sys.argv[1:]
url = f"redis://127.0.0.1:{port}/{database}"
app = Celery("site", broker=url, backend=url)
# This sender has no backend, so it subscribes to no result.
sender = Celery("sender", broker=url, set_as_current=False)
redis = app.backend.client
runs = []


@app.task(name="report")
def report(number):
    runs.append(number)
    if len(runs) == int(worker_arguments[0]):
        os.kill(os.getpid(), signal.SIGTERM)
    if number % 10 == 0:
        raise OSError("no printer")


def pile(size):
    share = size // 4
    with sender.producer_or_acquire() as producer:
        for number in range(2 * share):
            # Every other task has a time, which is due by now.
            sender.send_task("report", [number], countdown=0.001 if number % 2 else None, producer=producer)
    for number in range(share):
        app.backend.mark_as_done(f"done-{number}", number)
        app.backend.mark_as_failure(f"failed-{number}", OSError("no printer"))


def result_keys():
    return redis.scan_iter("celery-task-meta-*", count=1000)


def count(_):
    return {"waiting": redis.llen("celery"), "taken": redis.hlen("unacked"), "results": len(set(result_keys()))}


def send(number):
    sender.send_task("report", [number])


def work(count):
    command = [sys.executable, __file__, port, database, str(count)]
    output = subprocess.run(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, check=True).stdout
    return json.loads(output.splitlines()[-1])


def forget(count):
    """Reads and forgets so many results of each kind, and returns how many were right."""
    right_count = 0
    for number in range(count):
        done, failed = app.AsyncResult(f"done-{number}"), app.AsyncResult(f"failed-{number}")
        right_count += done.result == number and failed.failed()
        done.forget()
        failed.forget()
    return right_count


def delete_results(_):
    """Celery has no call for all results, and waits for their expiry. So this uses its backend's client."""
    keys = result_keys()
    while some := list(islice(keys, 1000)):
        redis.delete(*some)


def purge(_):
    return app.control.purge()


if worker_arguments:
    try:
        app.worker_main(["--quiet", "worker", "--pool", "solo"])
    finally:
        os.write(1, f"{json.dumps(runs)}\n".encode())
else:
    for line in sys.stdin:
        name, number = line.split()
        try:
            print("=", json.dumps(globals()[name](int(number))), flush=True)
        except Exception as error:
            print("!", repr(error), flush=True)
