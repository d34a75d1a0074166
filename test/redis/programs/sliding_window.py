"""Threads compete for the grants of pyrate-limiter through two ports, until the key `stop` exists.

Prints the number of rounds. The requests of a round carry the same time: the library does not count grants
that are newer than a request, so its limit is not exact with racing clocks.
"""

import sys
from concurrent.futures import ThreadPoolExecutor

import redis
from pyrate_limiter import Rate, RateItem, RedisBucket
from redis.backoff import NoBackoff
from redis.retry import Retry

RATE = Rate(limit=6, interval=1000)
START_MS = 1_700_000_000_000
ROUND_MS = 400
# A round has four requests, and the window covers three rounds.
EXPECTED_GRANTS = [4, 2, 0]

# Without retries, every error and every closed connection shows.
clients = [
    redis.Redis("127.0.0.1", int(port), retry=Retry(NoBackoff(), 0), socket_timeout=30)
    for port in sys.argv[1:] * 2
]
buckets = [RedisBucket.init([RATE], client, "window") for client in clients]

rounds = 0
with ThreadPoolExecutor(len(buckets)) as pool:
    while not clients[0].exists("stop"):
        request = RateItem("visitor", START_MS + rounds * ROUND_MS)
        grants = sum(pool.map(lambda bucket: bucket.put(request), buckets))
        assert grants == EXPECTED_GRANTS[rounds % 3], f"round {rounds} has {grants} grants"
        buckets[0].leak(request.timestamp)
        clients[0].incr("rounds:pyrate")
        rounds += 1

assert buckets[1].count() == RATE.limit, "the set does not hold exactly the last window"
print(rounds)
