"""A Shiplog client on the standard library of Python 3.9 or newer. Copy this file into your project.

`python3 shiplog.py [URL ...]` runs the tour at the end of the file.
"""

import base64
import collections
import contextlib
import http.client
import itertools
import json
import logging
import os
import random
import selectors
import ssl
import sys
import threading
import time
import urllib.parse
import uuid

# A call leaves a silent node after this long. Later attempts wait longer, so a slow node can still answer.
FIRST_SILENCE_SECONDS = 2
# While reads go to another node, the client checks this often whether the first URL is healthy again.
RETURN_CHECK_SECONDS = 3
# A watch leaves a node after three missed heartbeats. This interval applies if the node announces none.
HEARTBEAT_SECONDS = 5
# A holder trusts its lock for this share of the TTL, because the cluster's clock may run faster than its own.
SAFE_TTL_SHARE = 0.95
LOCK_POLL_SECONDS = 0.5
IDLE_CONNECTIONS_MAX = 16
# A response that was cut off raises one of these errors. ValueError stands for half a line of JSON.
BROKEN_RESPONSE = (OSError, http.client.HTTPException, ValueError)
JSON_BODY = {"Content-Type": "application/json"}

# `position` is that of the key's last write. Pass it as `if_position` to write only if the key is unchanged.
Entry = collections.namedtuple("Entry", "value position")


class ShiplogError(Exception):
    """`code` is the code of a node's error, `timeout`, `lock-held`, `lock-lost` or `outcome-unknown`.

    After `outcome-unknown` a write may have happened, or may still happen. After any other code it has not.
    After `limit-reached`, `retry_after` has the seconds until the counter expires, if it does.
    If a batch fails at one of its operations, `operation` has that index.
    """

    def __init__(self, code, detail, status=None, retry_after=None, operation=None):
        super().__init__(f"{code}: {detail}")
        self.code = code
        self.status = status
        self.retry_after = retry_after
        self.operation = operation


class Client:
    """Calls the nodes at `urls`, and never reads older data than it has seen. Threads may share a client.

    Keys are str. Values are bytes, and `set` also takes str. Durations are seconds.
    `ack` applies to all writes but those of locks; by default the cluster decides.
    `ca_file` names the CA of the nodes' certificates; by default the system's CAs apply.
    `read` is the read level: "current", "step", "any", or a bound on the data's age such as "2s". By default
    the node decides. Each method that reads takes a `read` of its own.

    A write with `if_absent` or `if_position` raises `precondition-failed` if that condition is false.
    """

    def __init__(self, urls, token=None, timeout=15, ack=None, ca_file=None, read=None):
        self._nodes = [_Node(url, ca_file) for url in urls]
        if not self._nodes or any(node.url.scheme not in ("http", "https") for node in self._nodes):
            raise ValueError("expected a list of URLs that begin with http:// or https://")
        self._headers = {"Authorization": f"Bearer {token.strip()}"} if token else {}
        self._timeout = timeout
        self._ack = ack
        self._read = read
        self._reader = self._writer = 0
        self._next_return_check = 0
        self._position = None
        self._position_mutex = threading.Lock()

    def get(self, key, read=None):
        """Returns the value, or None if the key does not exist."""
        entry = self.entry(key, read)
        return entry.value if entry else None

    def entry(self, key, read=None):
        """Returns an Entry, or None if the key does not exist."""
        with _ignoring("not-found"):
            response = self._call("GET", _path("get", key), {"read": read})
            return Entry(response.body, _position_of_key(response))
        return None

    def get_many(self, keys, read=None):
        """Reads up to 4,096 keys at one position. Returns an Entry for each, or None if it does not exist."""
        if not keys:
            return []
        body = json.dumps({"keys": keys}).encode()
        response = self._call("POST", "/mget", {"bytes": "base64", "read": read}, body, JSON_BODY)
        found = json.loads(response.body)["values"]
        return [Entry(_value_of(each), each["position"]) if "position" in each else None for each in found]

    def set(self, key, value, ttl=None, if_absent=False, if_position=None):
        """Returns the position of the write, or None with ack="memory"."""
        query = {"ttl": _duration(ttl), "ack": self._ack}
        condition = _condition(if_position, if_absent)
        return _position_of_key(self._call("PUT", _path("set", key), query, _bytes_of(value), condition))

    def delete(self, key, if_position=None):
        """Returns whether the key existed."""
        with _ignoring("not-found"):
            self._call("DELETE", _path("del", key), {"ack": self._ack}, headers=_condition(if_position))
            return True
        return False

    def touch(self, key, ttl, if_position=None):
        """Gives a key a new TTL, or none if `ttl` is None. Returns whether the key exists."""
        query = {"ttl": _duration(ttl) or "never", "ack": self._ack}
        with _ignoring("not-found"):
            self._call("POST", _path("touch", key), query, headers=_condition(if_position))
            return True
        return False

    def incr(self, key, by=1, window=None, max=None):
        """Adds to a counter exactly once, and returns the new number.

        The counter expires `window` after its first increment. Raises `limit-reached`, and adds nothing, if
        the number would exceed `max`.
        """
        query = {"by": by, "window": _duration(window), "max": max, "ack": self._ack}
        return int(self._call("POST", _path("incr", key), query).body)

    def batch(self, operations):
        """Applies all operations or none. Returns a dict for each, with `outcome` and `position`.

        An operation is a dict as `POST /batch` takes it, such as {"set": key, "value": b"1", "ifAbsent": True},
        {"del": key}, {"touch": key, "ttl": 60}, {"incr": key, "by": 1} or {"check": key, "ifMatch": position}.
        The result of an increment also has the new number, as `value`.
        """
        body = json.dumps({"operations": [_json_operation(each) for each in operations]}).encode()
        results = json.loads(self._call("POST", "/batch", {"ack": self._ack}, body, JSON_BODY).body)["results"]
        return [{**each, "value": int(each["value"])} if "value" in each else each for each in results]

    def list(self, prefix, read=None):
        """Yields (key, value) for each key that begins with `prefix`, in order."""
        query = {"prefix": prefix, "values": "true", "bytes": "base64", "read": read}
        while True:
            page = json.loads(self._call("GET", "/keys", query, headers={"Accept": "application/json"}).body)
            for entry in page["keys"]:
                yield entry["key"], _value_of(entry)
            if page.get("next") is None:
                return
            query["after"] = page["next"]

    def watch(self, prefix, after=None, read=None):
        """Yields (position, changes) without end. A change is (key, value); a deleted key has the value None.

        Without `after`, the first changes are the keys as they are. Each later change comes once and in
        order, also through a failover. To resume in another process, save the position and pass it as
        `after`. Save it also if there are no changes, because old positions fall out of the log.
        After `position-lost` or `position-compacted`, drop what you have built and watch without `after`.
        """
        node = self._reader
        while True:
            start = {"after": after} if after else {"initial": "true"}
            query = {"prefix": prefix, "bytes": "base64", "read": read, **start}
            response = self._call("GET", "/watch", query, first_node=node)
            with response:
                for after, changes in _batches_of(response):
                    self._note_position(after)
                    yield after, changes
            node = response.node + 1
            _pause()

    @contextlib.contextmanager
    def lock(self, key, ttl=30, wait=15, ack=None):
        """Holds the lock `key` during a `with` block, and renews it in the background.

        Raises `lock-held` if the lock is not free within `wait`, and `lock-lost` if it ends before the block.
        `ack` is "step" by default, which works on the last node that is left, or 1 if the cluster lacks that level.
        """
        lock = Lock(self, key, ttl, ack)
        lock._acquire(wait)
        try:
            yield lock
            lock.check()
        finally:
            lock._release()

    def _call(self, method, path, query=(), body=None, headers=(), timeout=None, first_node=None):
        """Tries the nodes in turn until one gives a final answer, or the time is up."""
        is_write = method != "GET" and path != "/mget"
        query = dict(query)
        headers = {**self._headers, **dict(headers)}
        if is_write:
            # All attempts carry the same key, so the cluster carries out the write at most once.
            headers["Idempotency-Key"] = str(uuid.uuid4())
            headers.setdefault("Content-Type", "application/octet-stream")
        else:
            query["read"] = query.get("read") or self._read
            # At every level, the node waits until it has all that this client has seen.
            if path != "/watch" or "initial" in query:
                query["min"] = self._position
            if path != "/watch":
                self._check_first_node(method, path, query, body, headers)
        if first_node is None:
            first_node = self._writer if is_write else self._reader
        started = time.monotonic()
        deadline = started + (self._timeout if timeout is None else timeout)
        may_have_happened = False
        error = ShiplogError("timeout", "no time was left for an attempt")

        for node in itertools.count(first_node):
            now = time.monotonic()
            if now >= deadline:
                break
            node %= len(self._nodes)
            silence = min(max(FIRST_SILENCE_SECONDS, now - started), deadline - now)
            try:
                response = _send(self._nodes[node], method, path, query, body, headers, silence)
            except _NoAnswer as failure:
                may_have_happened |= is_write and failure.was_connected
                error = ShiplogError("timeout", f"no answer from {self._nodes[node].url.hostname}: {failure}")
                _pause()
                continue
            error = _error_in(response)
            if error is None or error.code in ("not-found", "precondition-failed"):
                # These answers settle the outcome, because a repeated write gets the answer of the first.
                response.node = node
                if is_write:
                    self._writer = node
                elif node != first_node or path == "/watch":
                    # A read that has not moved leaves this alone, or it could undo a return to the first URL.
                    self._reader = node
                self._note_position(response.getheader("Shiplog-Position"))
                if error:
                    raise error
                return response
            if error.code == "position-lost" and not is_write:
                self._forget_position(query.get("min"))
            may_have_happened |= is_write and error.status >= 500 and error.status not in (503, 507)
            if not _is_worth_a_retry(error, is_write):
                break
            _pause()

        if may_have_happened:
            raise ShiplogError("outcome-unknown", f"the write may have happened ({error})") from error
        raise error

    def _check_first_node(self, method, path, query, body, headers):
        """Repeats a read at the first URL in the background, and sends later reads there if it succeeds."""
        if self._reader == 0 or time.monotonic() < self._next_return_check:
            return
        self._next_return_check = time.monotonic() + RETURN_CHECK_SECONDS
        # A node that is cut off would pass the check at the level "any".
        query = {**query, "read": "current" if query["read"] == "any" else query["read"]}

        def check():
            with contextlib.suppress(_NoAnswer):
                error = _error_in(_send(self._nodes[0], method, path, query, body, headers, FIRST_SILENCE_SECONDS))
                if error is None or error.code == "not-found":
                    self._reader = 0

        threading.Thread(target=check, daemon=True).start()

    def _note_position(self, position):
        with self._position_mutex:
            if position and (not self._position or _order_of(position) > _order_of(self._position)):
                self._position = position

    def _forget_position(self, lost_position):
        with self._position_mutex:
            if self._position == lost_position:
                self._position = None


class Lock:
    """A lock that `Client.lock` has taken. Call `check` before each step of the work.

    A process can be paused right after a check. So send `fence` along with the work: each new holder has a
    greater one, and the resource that the lock protects can refuse smaller ones.
    """

    def __init__(self, client, key, ttl, ack):
        self.fence = None
        self._client = client
        self._key = key
        self._ttl = ttl
        self._ack = ack
        self._etag = None
        self._safe_until = 0
        self._renewal_error = None
        self._is_released = threading.Event()
        self._renewer = threading.Thread(target=self._keep_renewing, daemon=True)

    def check(self):
        """Raises `lock-lost` if another client may have the lock."""
        if self._renewal_error or self._is_released.is_set() or self._seconds_left() <= 0:
            raise ShiplogError("lock-lost", f"{self._key} is no longer held") from self._renewal_error

    def _acquire(self, wait):
        deadline = time.monotonic() + wait
        while True:
            with _ignoring("precondition-failed"):
                self._write({"If-None-Match": "*"})
            # A confirmation that took longer than the TTL does not count: the key may have expired.
            if self._seconds_left() > 0:
                break
            if time.monotonic() >= deadline:
                raise ShiplogError("lock-held", f"{self._key} was not acquired within {wait} s")
            _pause(LOCK_POLL_SECONDS)
        self.fence = _order_of(self._etag.strip('"'))
        self._renewer.start()

    def _keep_renewing(self):
        try:
            while not self._is_released.wait(self._seconds_left() - self._ttl * 2 / 3):
                self._write({"If-Match": self._etag}, timeout=self._seconds_left())
        except ShiplogError as error:
            self._renewal_error = error

    def _write(self, condition, timeout=None):
        # The time counts from before the first attempt, because a retry may get that attempt's answer.
        sent = time.monotonic()
        query = {"ttl": _duration(self._ttl), "ack": self._ack or "step"}
        try:
            response = self._client._call("PUT", _path("set", self._key), query, b"held", condition, timeout)
        except ShiplogError as error:
            if self._ack or error.code != "bad-request":
                raise
            self._ack = 1
            return self._write(condition, timeout)
        if not response.getheader("ETag"):
            raise ShiplogError("lock-lost", "got no ETag; check the lock's ack, and any proxy")
        self._etag = response.getheader("ETag")
        self._safe_until = sent + self._ttl * SAFE_TTL_SHARE

    def _release(self):
        self._is_released.set()
        # A running renewal changes the ETag, which keeps the delete from removing another holder's lock.
        self._renewer.join()
        try:
            with _ignoring("not-found", "precondition-failed"):
                self._client._call("DELETE", _path("del", self._key), headers={"If-Match": self._etag})
        except ShiplogError as error:
            logging.getLogger(__name__).warning("%s was not released, and will expire: %s", self._key, error)

    def _seconds_left(self):
        return self._safe_until - time.monotonic()


class _Node:
    """The address of a node, and the idle connections to it."""

    def __init__(self, url, ca_file):
        self.url = urllib.parse.urlsplit(url)
        self._tls = ssl.create_default_context(cafile=ca_file) if self.url.scheme == "https" else None
        # The connections are kept by process id, because a forked process must not use those of its parent.
        self._idle = collections.defaultdict(list)

    def take_connection(self, timeout):
        with contextlib.suppress(IndexError):
            while True:
                connection = self._idle[os.getpid()].pop()
                if not _was_closed(connection):
                    connection.sock.settimeout(timeout)
                    return connection
                connection.close()
        if self._tls:
            return http.client.HTTPSConnection(self.url.netloc, timeout=timeout, context=self._tls)
        return http.client.HTTPConnection(self.url.netloc, timeout=timeout)

    def keep_connection(self, connection):
        idle = self._idle[os.getpid()]
        if connection.sock and len(idle) < IDLE_CONNECTIONS_MAX:
            idle.append(connection)
        else:
            connection.close()


def _was_closed(connection):
    """An idle connection is readable only if the node has closed it."""
    with selectors.DefaultSelector() as selector:
        selector.register(connection.sock, selectors.EVENT_READ)
        return bool(selector.select(0))


class _NoAnswer(Exception):
    def __init__(self, cause, was_connected):
        super().__init__(cause)
        self.was_connected = was_connected


def _send(node, method, path, query, body, headers, silence):
    """Makes one attempt. Reads the response into its `body`, except for the stream of a watch."""
    connection = node.take_connection(silence)
    parameters = urllib.parse.urlencode({name: value for name, value in query.items() if value is not None})
    target = f"{node.url.path.rstrip('/')}{path}?{parameters}".removesuffix("?")
    socket = None
    try:
        if connection.sock is None:
            connection.connect()
        socket = connection.sock
        # With this header the response owns the socket, so closing a watch closes its connection.
        closing = {"Connection": "close"} if path == "/watch" else {}
        connection.request(method, target, body, {**headers, **closing})
        response = connection.getresponse()
        if path == "/watch" and response.status == 200:
            socket.settimeout(3 * HEARTBEAT_SECONDS)
            response.socket = socket
            return response
        with response:
            response.body = response.read()
    except (OSError, http.client.HTTPException) as cause:
        connection.close()
        raise _NoAnswer(cause, was_connected=socket is not None) from cause
    node.keep_connection(connection)
    return response


def _batches_of(response):
    """Yields the complete batches of a watch's stream. Ends when the watch should go on at another node."""
    heartbeat = float(response.getheader("Shiplog-Heartbeat", HEARTBEAT_SECONDS))
    changes = []
    with contextlib.suppress(*BROKEN_RESPONSE):
        for index, text in enumerate(response):
            line = json.loads(text)
            # The node stops, is overloaded, or can't confirm that it is current (`not-in-step`).
            if line.get("status") == 503:
                return
            if "status" in line:
                raise _error_of(line["status"], text)
            if "key" in line:
                changes.append((line["key"], _value_of(line)))
            # Only the last line of a batch has a position. After an earlier break, all lines come again.
            if "position" in line:
                # The announced interval holds from the first position on.
                response.socket.settimeout(3 * heartbeat)
                yield line["position"], changes
                changes = []
            # A heartbeat with `step` warns that the node may be cut off from the cluster.
            if "step" in line and "key" not in line and index > 0:
                return


def _is_worth_a_retry(error, is_write):
    if error.code == "position-lost":
        # A write that a failover has discarded left no trace, so it can be sent again.
        return is_write
    # A replica may redirect a write (307). The primary is one of the other URLs.
    return error.status in (307, 408) or (error.status >= 500 and error.status != 507)


def _error_in(response):
    if response.status == 200:
        return None
    seconds = response.getheader("Retry-After", "")
    return _error_of(response.status, response.body, int(seconds) if seconds.isdecimal() else None)


def _error_of(status, body, retry_after=None):
    try:
        problem = json.loads(body)
        return ShiplogError(problem["code"], problem["detail"], status, retry_after, problem.get("operation"))
    except (ValueError, KeyError, TypeError):
        return ShiplogError("peer-protocol", f"got status {status} from a server that is no node", status)


@contextlib.contextmanager
def _ignoring(*codes):
    try:
        yield
    except ShiplogError as error:
        if error.code not in codes:
            raise


def _path(call, key):
    return f"/{call}/{urllib.parse.quote(key, safe='')}"


def _duration(seconds):
    return None if seconds is None else f"{round(seconds * 1000)}ms"


def _condition(if_position, if_absent=False):
    headers = {"If-None-Match": "*"} if if_absent else {}
    return headers if if_position is None else {**headers, "If-Match": f'"{if_position}"'}


def _json_operation(operation):
    fields = dict(operation)
    if "value" in fields:
        fields["base64"] = base64.b64encode(_bytes_of(fields.pop("value"))).decode()
    for name in fields.keys() & {"ttl", "window"}:
        fields[name] = _duration(fields[name]) or "never"
    # As JSON numbers, large ones would be rounded.
    for name in fields.keys() & {"by", "max"}:
        fields[name] = str(fields[name])
    return fields


def _bytes_of(value):
    return value.encode() if isinstance(value, str) else memoryview(value).tobytes()


def _position_of_key(response):
    return response.getheader("ETag", "").strip('"') or None


def _value_of(entry):
    if "base64" in entry:
        return base64.b64decode(entry["base64"])
    return entry["value"].encode() if "value" in entry else None


def _order_of(position):
    """Returns (epoch, LSN) of a position such as `2.9f31-1042`. Later positions compare greater."""
    return int(position.partition(".")[0]), int(position.rpartition("-")[2])


def _pause(mean_seconds=0.1):
    time.sleep(mean_seconds * random.uniform(0.5, 1.5))


def _tour(urls):
    db = Client(urls, token=os.environ.get("EXAMPLE_TOKEN"), ca_file=os.environ.get("EXAMPLE_CA_FILE"))
    prefix = f"example/{uuid.uuid4()}/"

    db.set(prefix + "greeting", "hello", ttl=60)
    print("get:", db.get(prefix + "greeting").decode())
    db.set(prefix + "logo", b"\x89PNG", ttl=60)
    print("bytes:", db.get(prefix + "logo").hex())
    print("counter:", db.incr(prefix + "visits", by=2))
    for key, value in db.list(prefix):
        print("list:", key.removeprefix(prefix), len(value))

    claim = db.set(prefix + "request", "running", ttl=60, if_absent=True)
    db.batch([{"set": prefix + "request", "value": "done", "ttl": 60, "ifMatch": claim}, {"del": prefix + "logo"}])
    request, logo = db.get_many([prefix + "request", prefix + "logo"], read="2s")
    print("batch:", request.value.decode(), "and", "a logo" if logo else "no logo")
    print("rate limit:", db.incr(prefix + "logins", window=60, max=5), "of 5")

    with db.lock(prefix + "lock") as lock:
        lock.check()
        print("lock: held")

    with contextlib.closing(db.watch(prefix + "visits")) as batches:
        next(batches)  # The first batch has the keys as they are.
        db.delete(prefix + "visits")
        key, value = next(change for _, changes in batches for change in changes)
        print("watch:", key.removeprefix(prefix), "deleted" if value is None else "set")


if __name__ == "__main__":
    _tour(sys.argv[1:] or ["http://127.0.0.1:4455", "http://127.0.0.1:4466"])
