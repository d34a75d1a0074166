"""Threads take turns at a lock through the given ports, until the key `stop` exists. Prints the number of turns."""

import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

inside = threading.Lock()


def take_turns(port):
    # Without retries, every error and every closed connection shows.
    client = redis.Redis("127.0.0.1", int(port), retry=Retry(NoBackoff(), 0), socket_timeout=30)
    turns = 0
    while not client.exists("stop"):
        with client.lock("lock", timeout=60, sleep=0.005):
            if not inside.acquire(blocking=False):
                raise RuntimeError("the lock is held twice")
            client.set("turns", int(client.get("turns") or 0) + 1)
            inside.release()
        turns += 1
        time.sleep(0.005)
    return turns


with ThreadPoolExecutor(4) as pool:
    print(sum(pool.map(take_turns, sys.argv[1:] * 2)))
