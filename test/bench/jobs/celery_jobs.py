"""A sender or a worker of Celery. job-program.ts describes the input and the output."""

import os
import sys
import time

from celery import Celery

role, url = sys.argv[1:]
app = Celery("site", broker=url)
app.conf.task_acks_late = True


@app.task(name="report")
def report(_text):
    os.write(1, b".")


if role == "worker":
    app.worker_main(["--quiet", "worker", "--concurrency", "2"])

for line in sys.stdin:
    end_time = time.monotonic() + float(line.split()[0])
    count = 0
    while count == 0 or time.monotonic() < end_time:
        report.delay("x" * 160)
        count += 1
    print("=", count, flush=True)
