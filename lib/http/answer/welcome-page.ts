import { commandLine } from '../../env/observe/command-line.ts';
import type { NodeStatus } from '../../protocol/status-document.ts';

/** Returns the text of `GET /`: a one-screen summary of the node and its API. */
export function welcomePage({ name, role, version, url }: NodeStatus): string {
  return `Shiplog ${version}, a replicated key-value store over HTTP.
This is ${name}, a ${role}, at ${url}

Try:
  ${commandLine(['curl', `${url}/set/greeting`], {})} -d "value=hello"
  ${commandLine(['curl', `${url}/get/greeting`], {})}

Calls:
  POST   /set/<key>   stores the body: any bytes, one JSON string, or the form field "value" (PUT does the same)
  GET    /get/<key>   answers the value; as a JSON string with "Accept: application/json"
  DELETE /del/<key>   removes the key            POST   /incr/<key>   adds 1 to a number, or ?by=
         ?ack=1       on a write: answered when a replica has it too (memory, local, a number, all)
         ?ttl=30m     on /set: the key expires then; POST /touch/<key>?ttl=30m renews that
         ?min=<pos>   answered when this node shows that Shiplog-Position
  GET    /keys?prefix=a/   lists keys, /watch follows them   POST /batch, /mget   many keys at once
  GET    /status      positions, members and followers of this node, as JSON
  GET    /healthz     200 while this node works      /readyz?max_lag=5s   200 while it is fresh enough too
  GET    /primary     200 on the primary             /replica?max_lag=5s  200 on a fresh replica
  GET    /metrics     for Prometheus             /wal?after=0         the log, as a stream without end
  GET    /snapshot    all keys as a SQLite file  /export             all keys as lines of JSON, for /import

A key is everything after /get/, /set/, /del/ or /incr/: 1 to 1024 bytes of UTF-8, percent-encoded where a URL needs it.
Errors are application/problem+json; "code" is stable, "detail" says what to do. All calls: /openapi.json
`;
}
