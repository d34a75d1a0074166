"""A worker or a sender of Celery. site.ts describes the arguments and the output."""

import os
import sys
import time

from celery import Celery

role, port = sys.argv[1:]
login = f"{os.environ['REDIS_USER']}:any@" if "REDIS_USER" in os.environ else ""
url = f"redis://{login}127.0.0.1:{port}/1"
app = Celery("site", broker=url, backend=url)


@app.task(name="report")
def report(job_id):
    time.sleep(0.1)
    if job_id.startswith("parent"):
        report.delay(job_id.replace("parent", "child"))
    # Celery redirects sys.stdout to its log.
    os.write(1, f"ran {job_id}\n".encode())


if role == "work":
    app.worker_main(["--quiet", "worker", "--concurrency", "1", "--hostname", f"worker@{port}"])
else:
    for line in sys.stdin:
        job_id, delay = line.split()
        try:
            report.apply_async([job_id], countdown=int(delay))
            print("sent", job_id, flush=True)
        except Exception as error:
            print("failed", job_id, repr(error), flush=True)
