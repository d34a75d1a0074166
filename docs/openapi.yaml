openapi: 3.1.0
info:
  title: Shiplog
  version: '1'
  summary: A replicated key-value store over HTTP
  license: { name: MIT, identifier: MIT }
  description: |
    These are the calls for clients. Any node takes them: a replica answers reads itself, and forwards writes
    to the primary. The calls that change the cluster, and those between nodes, are not described here.

    - **Keys** are 1 to 1,024 bytes of UTF-8. In a path, percent-encode the whole key: `a/b` and `a%2Fb` are
      the same key.
    - **Values** are up to 16 MiB of any bytes. A value that is not UTF-8 is *binary*. In JSON it has the member
      `base64` in place of `value`.
    - **Positions** name a point in the log. Pass a write's position as `min` to read that write on any node.
    - **Errors** are problem documents (RFC 9457) with a stable `code`. After `503` or `507`, nothing was
      written. After `500`, `502`, `504` or a broken connection, a write may have been carried out: repeat it
      with the same `Idempotency-Key`.
    - **Streams** of the type `application/x-ndjson` have one JSON object a line. Their schema describes one
      line. The status is sent before the first line, so only the last line tells whether the call succeeded.

    `HEAD` works wherever `GET` does. An unknown query parameter is an error. So is a write's parameter in
    another place or spelling than described here. Later releases may add members to answers, and error codes.
servers:
  - url: '{node}'
    variables:
      node:
        default: http://localhost:4455
        description: The URL of any node, or of a load balancer in front of the nodes.
tags:
  - { name: keys, description: Read and write one key. }
  - { name: bulk, description: 'Read, write, list and delete many keys.' }
  - { name: changes, description: 'Follow changes, look at past ones, and take them back.' }
  - { name: node, description: Ask a node about itself. }

paths:
  /get/{key}:
    parameters:
      - $ref: '#/components/parameters/key'
    get:
      operationId: getValue
      tags: [keys]
      summary: Read a value
      description: |
        Text comes as `text/plain`, or as a JSON string if `Accept` prefers JSON. A binary value comes as
        `application/octet-stream`, or fails with `406` if `Accept` excludes that type. To get the bytes of
        any value, accept only `application/octet-stream`.
      security: [{ token: [client-read] }, {}]
      parameters:
        - $ref: '#/components/parameters/min'
        - $ref: '#/components/parameters/wait'
        - $ref: '#/components/parameters/read'
        - $ref: '#/components/parameters/ifMatch'
        - $ref: '#/components/parameters/ifNoneMatch'
      responses:
        '200':
          description: The value.
          headers:
            Shiplog-Position: { $ref: '#/components/headers/Position' }
            Shiplog-Expires: { $ref: '#/components/headers/Expires' }
            Shiplog-Step: { $ref: '#/components/headers/Step' }
            ETag: { $ref: '#/components/headers/ETag' }
          content:
            application/octet-stream: { schema: { $ref: '#/components/schemas/Bytes' } }
            text/plain: { schema: { type: string } }
            application/json: { schema: { type: string } }
        '304':
          description: The value still has the ETag in `If-None-Match`.
          headers:
            Shiplog-Position: { $ref: '#/components/headers/Position' }
            Shiplog-Expires: { $ref: '#/components/headers/Expires' }
            Shiplog-Step: { $ref: '#/components/headers/Step' }
            ETag: { $ref: '#/components/headers/ETag' }
        '404': { $ref: '#/components/responses/NoSuchKey' }
        '406': { $ref: '#/components/responses/BinaryValue' }
        '412': { $ref: '#/components/responses/PreconditionFailed' }
        4XX: { $ref: '#/components/responses/Refused' }
        5XX: { $ref: '#/components/responses/Failed' }

  /set/{key}:
    parameters:
      - $ref: '#/components/parameters/key'
      - name: ttl
        in: query
        description: |
          How long the key lives: a duration, `never`, or `keep` for the deadline that the key has. The default
          is `never`.
        schema: { type: string, examples: [30m, keep] }
      - $ref: '#/components/parameters/ack'
      - $ref: '#/components/parameters/timeout'
      - $ref: '#/components/parameters/min'
      - $ref: '#/components/parameters/wait'
      - $ref: '#/components/parameters/ifMatch'
      - $ref: '#/components/parameters/ifNoneMatch'
      - $ref: '#/components/parameters/idempotencyKey'
      - $ref: '#/components/parameters/fill'
    # A generator picks one body type for an operation, so bytes and text each get one of the two methods.
    put:
      operationId: setBytes
      tags: [keys]
      summary: Store any bytes
      description: The node treats `PUT` and `POST` alike, and goes by `Content-Type`. Without one, it takes bytes.
      security: [{ token: [client-write] }, {}]
      requestBody:
        required: true
        content:
          application/octet-stream: { schema: { $ref: '#/components/schemas/Bytes' } }
      responses:
        '200': { $ref: '#/components/responses/Written' }
        '307': { $ref: '#/components/responses/Redirect' }
        '412': { $ref: '#/components/responses/PreconditionFailed' }
        4XX: { $ref: '#/components/responses/Refused' }
        5XX: { $ref: '#/components/responses/Failed' }
    post:
      operationId: setText
      tags: [keys]
      summary: Store text
      description: The text must be UTF-8. A JSON body is exactly one string. The node also takes a `ValueForm`.
      security: [{ token: [client-write] }, {}]
      requestBody:
        required: true
        content:
          # The form is not listed: given two schemas, Orval sends JSON without its type, and so stores the quotes.
          text/plain: { schema: { type: string } }
          application/json: { schema: { type: string } }
      responses:
        '200': { $ref: '#/components/responses/Written' }
        '307': { $ref: '#/components/responses/Redirect' }
        '412': { $ref: '#/components/responses/PreconditionFailed' }
        4XX: { $ref: '#/components/responses/Refused' }
        5XX: { $ref: '#/components/responses/Failed' }

  /del/{key}:
    parameters:
      - $ref: '#/components/parameters/key'
    delete:
      operationId: deleteKey
      tags: [keys]
      summary: Delete a key
      security: [{ token: [client-write] }, {}]
      parameters:
        - $ref: '#/components/parameters/ack'
        - $ref: '#/components/parameters/timeout'
        - $ref: '#/components/parameters/min'
        - $ref: '#/components/parameters/wait'
        - $ref: '#/components/parameters/ifMatch'
        - $ref: '#/components/parameters/ifNoneMatch'
        - $ref: '#/components/parameters/idempotencyKey'
      responses:
        '200': { $ref: '#/components/responses/Written' }
        '307': { $ref: '#/components/responses/Redirect' }
        '404': { $ref: '#/components/responses/NoSuchKey' }
        '412': { $ref: '#/components/responses/PreconditionFailed' }
        4XX: { $ref: '#/components/responses/Refused' }
        5XX: { $ref: '#/components/responses/Failed' }

  /touch/{key}:
    parameters:
      - $ref: '#/components/parameters/key'
    post:
      operationId: touchKey
      tags: [keys]
      summary: Give a key another deadline, and keep its value
      security: [{ token: [client-write] }, {}]
      parameters:
        - name: ttl
          in: query
          required: true
          description: 'How long the key lives from now on: a duration, or `never`.'
          schema: { type: string, examples: [30m] }
        - $ref: '#/components/parameters/ack'
        - $ref: '#/components/parameters/timeout'
        - $ref: '#/components/parameters/min'
        - $ref: '#/components/parameters/wait'
        - $ref: '#/components/parameters/ifMatch'
        - $ref: '#/components/parameters/ifNoneMatch'
        - $ref: '#/components/parameters/idempotencyKey'
      responses:
        '200': { $ref: '#/components/responses/Written' }
        '307': { $ref: '#/components/responses/Redirect' }
        '404': { $ref: '#/components/responses/NoSuchKey' }
        '412': { $ref: '#/components/responses/PreconditionFailed' }
        4XX: { $ref: '#/components/responses/Refused' }
        5XX: { $ref: '#/components/responses/Failed' }

  /incr/{key}:
    parameters:
      - $ref: '#/components/parameters/key'
    post:
      operationId: increment
      tags: [keys]
      summary: Add to a number
      description: A missing key counts as 0. `window` and `max` together make a rate limit.
      security: [{ token: [client-write] }, {}]
      parameters:
        - name: by
          in: query
          description: How much to add. It may be negative. The default is 1.
          schema: { type: integer, format: int64 }
        - name: max
          in: query
          description: The node adds nothing if the result would be greater.
          schema: { type: integer, format: int64 }
        - name: ttl
          in: query
          description: How long the key lives, if this call creates it.
          schema: { $ref: '#/components/schemas/Duration' }
        - name: window
          in: query
          description: In place of `ttl`. A key without a deadline also starts again from 0, and gets one.
          schema: { $ref: '#/components/schemas/Duration' }
        - $ref: '#/components/parameters/ack'
        - $ref: '#/components/parameters/timeout'
        - $ref: '#/components/parameters/min'
        - $ref: '#/components/parameters/wait'
        - $ref: '#/components/parameters/ifMatch'
        - $ref: '#/components/parameters/ifNoneMatch'
        - $ref: '#/components/parameters/idempotencyKey'
      responses:
        '200':
          description: The new number. In JSON it is a string, because many parsers round large numbers.
          headers:
            Shiplog-Position: { $ref: '#/components/headers/Position' }
            Shiplog-Ack: { $ref: '#/components/headers/Ack' }
            Shiplog-Replayed: { $ref: '#/components/headers/Replayed' }
            Shiplog-Warning: { $ref: '#/components/headers/Warning' }
            Shiplog-Step: { $ref: '#/components/headers/Step' }
            ETag: { $ref: '#/components/headers/ETag' }
          content:
            text/plain: { schema: { $ref: '#/components/schemas/Digits' } }
            application/json: { schema: { $ref: '#/components/schemas/Digits' } }
        '307': { $ref: '#/components/responses/Redirect' }
        '409':
          description: The value is `not-a-number`, the result would be `out-of-range`, or the token gets `quota-exceeded`.
          headers:
            Shiplog-Position: { $ref: '#/components/headers/Position' }
            Shiplog-Step: { $ref: '#/components/headers/Step' }
          content:
            application/problem+json: { schema: { $ref: '#/components/schemas/Problem' } }
        '412': { $ref: '#/components/responses/PreconditionFailed' }
        '429': { $ref: '#/components/responses/LimitReached' }
        4XX: { $ref: '#/components/responses/Refused' }
        5XX: { $ref: '#/components/responses/Failed' }

  /batch:
    post:
      operationId: writeBatch
      tags: [bulk]
      summary: Set, delete, increment and touch many keys, all or none
      description: A batch has up to 24 MiB. Conditions are judged by the state before the batch.
      security: [{ token: [client-write] }, {}]
      parameters:
        - $ref: '#/components/parameters/ack'
        - $ref: '#/components/parameters/timeout'
        - $ref: '#/components/parameters/min'
        - $ref: '#/components/parameters/wait'
        - $ref: '#/components/parameters/idempotencyKey'
        - $ref: '#/components/parameters/fill'
        - name: Shiplog-Turn
          in: header
          description: |
            Waits until no other client has the reservation for a key that the batch writes with a condition. After a `412`, the
            primary keeps the reservation for the given time, at most 1 s. The next batch names it, as in `50ms; id=ID`, or gives it
            back with `0ms; id=ID`. With `1000ms; id=ID; renew`, a batch only extends the reservation, for up to 30 s in all.
            This header is experimental, and may change with any release.
          schema: { type: string, examples: [50ms] }
      requestBody:
        required: true
        content:
          application/json: { schema: { $ref: '#/components/schemas/BatchRequest' } }
      responses:
        '200':
          description: All operations were carried out.
          headers:
            Shiplog-Position: { $ref: '#/components/headers/Position' }
            Shiplog-Ack: { $ref: '#/components/headers/Ack' }
            Shiplog-Replayed: { $ref: '#/components/headers/Replayed' }
            Shiplog-Warning: { $ref: '#/components/headers/Warning' }
            Shiplog-Step: { $ref: '#/components/headers/Step' }
          content:
            application/json: { schema: { $ref: '#/components/schemas/BatchResponse' } }
        '307': { $ref: '#/components/responses/Redirect' }
        '412': { $ref: '#/components/responses/PreconditionFailed' }
        '429': { $ref: '#/components/responses/LimitReached' }
        4XX: { $ref: '#/components/responses/Refused' }
        5XX: { $ref: '#/components/responses/Failed' }

  /mget:
    post:
      operationId: getValues
      tags: [bulk]
      summary: Read many keys at one position
      description: If the values exceed 16 MiB, the call fails with `413`, and `fits` says how many keys to ask for.
      security: [{ token: [client-read] }, {}]
      parameters:
        - $ref: '#/components/parameters/bytes'
        - $ref: '#/components/parameters/min'
        - $ref: '#/components/parameters/wait'
        - $ref: '#/components/parameters/read'
        - name: values
          in: query
          description: With `false`, the answer omits the values, which may then take 256 MiB. A missing key still has a null `value`.
          schema: { type: boolean }
        - name: facts
          in: query
          description: With `true`, the answer also has `timeMs` and `failover`, and `keys` may be empty.
          schema: { type: boolean }
        - name: absence
          in: query
          description: With `true`, each missing key has `absentSince`.
          schema: { type: boolean }
      requestBody:
        required: true
        content:
          application/json: { schema: { $ref: '#/components/schemas/ValuesRequest' } }
      responses:
        '200':
          description: The values, in the order of the keys.
          headers:
            Shiplog-Position: { $ref: '#/components/headers/Position' }
            Shiplog-Step: { $ref: '#/components/headers/Step' }
          content:
            application/json: { schema: { $ref: '#/components/schemas/ValuesResponse' } }
        '406': { $ref: '#/components/responses/BinaryValue' }
        4XX: { $ref: '#/components/responses/Refused' }
        5XX: { $ref: '#/components/responses/Failed' }

  /keys:
    parameters:
      - $ref: '#/components/parameters/prefix'
      - $ref: '#/components/parameters/from'
      - $ref: '#/components/parameters/before'
      - $ref: '#/components/parameters/min'
      - $ref: '#/components/parameters/wait'
    get:
      operationId: listKeys
      tags: [bulk]
      summary: List or count keys
      description: |
        Keys are ordered by their UTF-8 bytes. Send `Accept: application/json`: without it, the answer is plain
        text, with one percent-encoded key a line.
      security: [{ token: [client-read] }, {}]
      parameters:
        # OpenAPI leaves Accept to the client, but some generated clients send none, and then expect JSON.
        - name: Accept
          in: header
          required: true
          description: Chooses JSON or plain text.
          schema: { type: string, default: application/json }
        - name: limit
          in: query
          description: The most keys in one page. The default is 1,000.
          schema: { type: integer, minimum: 1, maximum: 10000 }
        - name: after
          in: query
          description: Continues behind this key. Pass the `next` of the page before.
          schema: { type: string }
        - name: reverse
          in: query
          description: Lists the last key first.
          schema: { type: boolean }
        - name: delimiter
          in: query
          description: Keys that contain it after the prefix become one entry of `prefixes`.
          schema: { type: string, minLength: 1 }
        - name: values
          in: query
          description: Includes the values. It needs JSON.
          schema: { type: boolean }
        - name: types
          in: query
          description: Includes the type and size of each value. It needs JSON, and excludes `values`.
          schema: { type: boolean }
        - name: count
          in: query
          description: Counts the keys of the range. It excludes `limit`, `after`, `reverse`, `delimiter`, `values` and `types`.
          schema: { type: boolean }
        - name: pages
          in: query
          description: Includes the pages of the Redis gateway's large collections, which are hidden otherwise.
          schema: { type: boolean }
        - name: rows
          in: query
          description: Is internal. The Redis gateway's FLUSHDB uses it to list keys in the order of their rows.
          schema: { type: string }
        - $ref: '#/components/parameters/bytes'
        - $ref: '#/components/parameters/read'
      responses:
        '200':
          description: One page of keys, or their number.
          headers:
            Shiplog-Position: { $ref: '#/components/headers/Position' }
            Shiplog-Step: { $ref: '#/components/headers/Step' }
            Link:
              description: The URL of the next page, with `rel="next"`. The last page has no such header.
              schema: { type: string }
            Shiplog-Warning: { $ref: '#/components/headers/Warning' }
          content:
            application/json: { schema: { $ref: '#/components/schemas/KeyPage' } }
            text/plain: { schema: { type: string } }
        '406': { $ref: '#/components/responses/BinaryValue' }
        4XX: { $ref: '#/components/responses/Refused' }
        5XX: { $ref: '#/components/responses/Failed' }
    delete:
      operationId: deleteKeys
      tags: [bulk]
      summary: Delete all keys in a range
      description: The node deletes in batches. If the call fails, some keys are deleted, and you can send it again.
      security: [{ token: [client-write] }, {}]
      parameters:
        - $ref: '#/components/parameters/all'
        - $ref: '#/components/parameters/ack'
        - $ref: '#/components/parameters/timeout'
        - $ref: '#/components/parameters/progress'
      responses:
        '200':
          description: A line `progress` at most every second, then `done` or `failed`.
          headers:
            Shiplog-Position: { $ref: '#/components/headers/OptionalPosition' }
            Shiplog-Step: { $ref: '#/components/headers/Step' }
            Shiplog-Warning: { $ref: '#/components/headers/Warning' }
          content:
            application/x-ndjson: { schema: { $ref: '#/components/schemas/DeletionLine' } }
        '307': { $ref: '#/components/responses/Redirect' }
        4XX: { $ref: '#/components/responses/Refused' }
        5XX: { $ref: '#/components/responses/Failed' }

  /usage:
    get:
      operationId: getUsage
      tags: [bulk]
      summary: Sum up keys and bytes by folder
      description: The node reads every key under the prefix while writes go on, so the sums are not of one moment.
      security: [{ token: [client-read] }, {}]
      parameters:
        - $ref: '#/components/parameters/prefix'
        - name: delimiter
          in: query
          description: Ends the name of a folder. The default is `/`.
          schema: { type: string, minLength: 1 }
        - name: limit
          in: query
          description: The most folders to list. The default is 100.
          schema: { type: integer, minimum: 1, maximum: 1000 }
        - $ref: '#/components/parameters/min'
        - $ref: '#/components/parameters/wait'
        - $ref: '#/components/parameters/read'
      responses:
        '200':
          description: The largest folders and the ten largest keys, largest first.
          headers:
            Shiplog-Step: { $ref: '#/components/headers/Step' }
            Shiplog-Warning: { $ref: '#/components/headers/Warning' }
          content:
            application/json: { schema: { $ref: '#/components/schemas/UsageReport' } }
        4XX: { $ref: '#/components/responses/Refused' }
        5XX: { $ref: '#/components/responses/Failed' }

  /export:
    get:
      operationId: exportKeys
      tags: [bulk]
      summary: Read all keys and values at one position
      security: [{ token: [client-read] }, {}]
      parameters:
        - $ref: '#/components/parameters/prefix'
        - $ref: '#/components/parameters/min'
        - $ref: '#/components/parameters/wait'
        - $ref: '#/components/parameters/read'
        - $ref: '#/components/parameters/readProgress'
      responses:
        '200':
          description: A header, a line for each key, and a footer. An export without its footer is incomplete.
          headers:
            Shiplog-Position: { $ref: '#/components/headers/Position' }
            Shiplog-Step: { $ref: '#/components/headers/Step' }
            Shiplog-Warning: { $ref: '#/components/headers/Warning' }
          content:
            application/x-ndjson: { schema: { $ref: '#/components/schemas/ExportLine' } }
        4XX: { $ref: '#/components/responses/Refused' }
        5XX: { $ref: '#/components/responses/Failed' }

  /import:
    post:
      operationId: importKeys
      tags: [bulk]
      summary: Write any number of keys
      description: |
        The node writes in batches. If the import fails, exactly the first `lines` lines were written. To
        continue, send the same body with that number as `skip`.
      security: [{ token: [client-write] }, {}]
      parameters:
        - name: skip
          in: query
          description: The number of lines to leave out.
          schema: { type: integer, format: int64, minimum: 0 }
        - name: id
          in: query
          description: A name under which `GET /import` reports the result. A new import ends one of the same name.
          schema: { $ref: '#/components/schemas/ImportId' }
        - $ref: '#/components/parameters/ack'
        - $ref: '#/components/parameters/timeout'
        - $ref: '#/components/parameters/min'
        - $ref: '#/components/parameters/wait'
        - $ref: '#/components/parameters/progress'
      requestBody:
        required: true
        description: The lines of an export, or at least one of your own. The node also takes them as `application/x-ndjson`.
        content:
          # With the type application/x-ndjson, a generated client would send the body as one JSON document.
          application/octet-stream:
            schema:
              type: string
              format: binary
              contentMediaType: application/x-ndjson
              contentSchema: { $ref: '#/components/schemas/ImportLine' }
      responses:
        '200':
          description: A line `progress` at most every second, then `done` or `failed`.
          headers:
            Shiplog-Position: { $ref: '#/components/headers/OptionalPosition' }
            Shiplog-Step: { $ref: '#/components/headers/Step' }
            Shiplog-Warning: { $ref: '#/components/headers/Warning' }
          content:
            application/x-ndjson: { schema: { $ref: '#/components/schemas/ImportProgressLine' } }
        '307': { $ref: '#/components/responses/Redirect' }
        4XX: { $ref: '#/components/responses/Refused' }
        5XX: { $ref: '#/components/responses/Failed' }
    get:
      operationId: getImport
      tags: [bulk]
      summary: Ask how far an import came
      description: Only a node that ran or forwarded the import knows it, until it restarts. Others answer `404`.
      security: [{ token: [client-write] }, {}]
      parameters:
        - name: id
          in: query
          required: true
          description: The name that the import was given.
          schema: { $ref: '#/components/schemas/ImportId' }
      responses:
        '200':
          description: The state of the import.
          headers:
            Shiplog-Position: { $ref: '#/components/headers/Position' }
            Shiplog-Step: { $ref: '#/components/headers/Step' }
          content:
            application/json: { schema: { $ref: '#/components/schemas/ImportState' } }
        4XX: { $ref: '#/components/responses/Refused' }
        '503': { $ref: '#/components/responses/Failed' }

  /snapshot:
    get:
      operationId: getSnapshot
      tags: [bulk]
      summary: Download the whole table as an SQLite file
      description: >-
        The file ends with the SHA-256 of its other bytes, as 64 hex digits, which a restore checks.
        A token that is limited to prefixes gets no snapshot.
      security: [{ token: [client-read] }, {}]
      parameters:
        - $ref: '#/components/parameters/min'
        - $ref: '#/components/parameters/wait'
        - $ref: '#/components/parameters/read'
        - $ref: '#/components/parameters/ifMatch'
        - $ref: '#/components/parameters/ifNoneMatch'
        - name: Range
          in: header
          description: The rest of an interrupted transfer. It counts only together with `If-Range` or `If-Match`.
          schema: { type: string, examples: [bytes=4096-] }
        - name: If-Range
          in: header
          description: The ETag of the file whose transfer was interrupted.
          schema: { type: string }
      responses:
        '200':
          description: The whole file.
          headers:
            Shiplog-Position: { $ref: '#/components/headers/Position' }
            Shiplog-Step: { $ref: '#/components/headers/Step' }
            ETag: { $ref: '#/components/headers/SnapshotETag' }
          content:
            application/vnd.sqlite3: { schema: { $ref: '#/components/schemas/Bytes' } }
        '206':
          description: The part of the file that `Range` asks for.
          headers:
            Shiplog-Position: { $ref: '#/components/headers/Position' }
            Shiplog-Step: { $ref: '#/components/headers/Step' }
            ETag: { $ref: '#/components/headers/SnapshotETag' }
            Content-Range:
              description: The bytes that are sent, and the size of the file.
              required: true
              schema: { type: string }
          content:
            application/vnd.sqlite3: { schema: { $ref: '#/components/schemas/Bytes' } }
        '304':
          description: The file still has the ETag in `If-None-Match`.
          headers:
            Shiplog-Position: { $ref: '#/components/headers/Position' }
            Shiplog-Step: { $ref: '#/components/headers/Step' }
            ETag: { $ref: '#/components/headers/SnapshotETag' }
        4XX: { $ref: '#/components/responses/Refused' }
        5XX: { $ref: '#/components/responses/Failed' }

  /watch:
    get:
      operationId: watch
      tags: [changes]
      summary: Follow the changes of keys
      description: |
        The node sends each change once, in the order of the log. Save the last `position` that you have handled,
        and pass it as `after` to continue on any node. The stream has no end unless you pass `limit` or `wait`.
        If the node can not continue after a position, it answers `410`: begin anew with `initial=true`.
      security: [{ token: [client-read] }, {}]
      parameters:
        - name: prefix
          in: query
          description: Watches the keys that begin with it. Without `prefix` and `key`, the node watches all keys.
          schema: { type: array, items: { type: string }, maxItems: 100 }
        - name: key
          in: query
          description: Watches this key. A watch has at most 100 prefixes and keys in all.
          schema: { type: array, items: { $ref: '#/components/schemas/Key' }, maxItems: 100 }
        - name: after
          in: query
          description: Begins after this position. By default, the watch begins now.
          schema: { $ref: '#/components/schemas/Position' }
        - name: initial
          in: query
          description: In place of `after`. The lines before the first position are the keys as they are.
          schema: { type: boolean }
        - name: values
          in: query
          description: '`false` leaves out the values.'
          schema: { type: boolean }
        - name: limit
          in: query
          description: Ends the stream at the first position after this many changes.
          schema: { type: integer, minimum: 1 }
        - name: wait
          in: query
          description: Ends the stream when no change has come for this long, at most 60 s.
          schema: { $ref: '#/components/schemas/Duration' }
        - name: Last-Event-ID
          in: header
          description: Overrides `after` and `initial`. A browser's `EventSource` sends it when it reconnects.
          schema: { $ref: '#/components/schemas/Position' }
        - $ref: '#/components/parameters/bytes'
        - $ref: '#/components/parameters/min'
        - $ref: '#/components/parameters/read'
      responses:
        '200':
          description: |
            The changes, and a position alone as a heartbeat. After an error, the last line is a problem document.
            With `Accept: text/event-stream`, the same lines are the `data` of server-sent events.
          headers:
            Shiplog-Step: { $ref: '#/components/headers/Step' }
            Shiplog-Heartbeat:
              description: The seconds between two heartbeats. Only a node with an arbiter sends it; others take 5 s.
              schema: { type: integer }
            Shiplog-Warning: { $ref: '#/components/headers/Warning' }
          content:
            application/x-ndjson: { schema: { $ref: '#/components/schemas/WatchLine' } }
            text/event-stream: { schema: { type: string } }
        4XX: { $ref: '#/components/responses/Refused' }
        5XX: { $ref: '#/components/responses/Failed' }

  /history/{key}:
    parameters:
      - $ref: '#/components/parameters/key'
    get:
      operationId: getHistory
      tags: [changes]
      summary: List the writes of a key, newest first
      description: The list goes back as far as the archive or the node's log does.
      security: [{ token: [client-read] }, {}]
      parameters:
        - name: limit
          in: query
          description: The most writes to list. The default is 100.
          schema: { type: integer, minimum: 1, maximum: 10000 }
        - name: until
          in: query
          description: Leaves out later writes. Pass the `next` of the page before to continue.
          schema: { $ref: '#/components/schemas/Moment' }
        - $ref: '#/components/parameters/bytes'
        - $ref: '#/components/parameters/min'
        - $ref: '#/components/parameters/wait'
        - $ref: '#/components/parameters/read'
        - $ref: '#/components/parameters/readProgress'
      responses:
        '200':
          description: A line for each write, then `done` or `failed`.
          headers:
            Shiplog-Position: { $ref: '#/components/headers/Position' }
            Shiplog-Step: { $ref: '#/components/headers/Step' }
            Shiplog-Warning: { $ref: '#/components/headers/Warning' }
          content:
            application/x-ndjson: { schema: { $ref: '#/components/schemas/HistoryLine' } }
        '406': { $ref: '#/components/responses/BinaryValue' }
        4XX: { $ref: '#/components/responses/Refused' }
        5XX: { $ref: '#/components/responses/Failed' }

  /undo:
    post:
      operationId: undo
      tags: [changes]
      summary: Put keys back to what they were at an earlier moment
      description: |
        Name the keys by a range, by `key`, or by `all=yes`. The node writes in batches, so readers can see an
        undo half done. It stops if the client closes the connection, or only its sending side. To finish an
        interrupted undo, send the `to` and `until` of its last line. Locks, the keys under `lock/` that have a
        deadline, stay as they are unless the whole range lies under `lock/`.
      security: [{ token: [client-write] }, {}]
      parameters:
        - name: to
          in: query
          required: true
          description: The moment to go back to.
          schema: { $ref: '#/components/schemas/Moment' }
        - name: until
          in: query
          description: Keys that were written after this moment stay as they are. The default is now.
          schema: { $ref: '#/components/schemas/Moment' }
        - name: dry-run
          in: query
          description: Only counts, and writes nothing.
          schema: { type: boolean }
        - name: earlier-changes
          in: query
          description: Limits `lastChanges` to the changes that began up to `to`.
          schema: { type: boolean }
        - name: key
          in: query
          description: Only this key.
          schema: { $ref: '#/components/schemas/Key' }
        - $ref: '#/components/parameters/prefix'
        - $ref: '#/components/parameters/from'
        - $ref: '#/components/parameters/before'
        - $ref: '#/components/parameters/all'
        - name: bytes
          in: query
          description: Includes samples with binary values. The undo restores such values in any case.
          schema: { type: string, enum: [base64] }
        - $ref: '#/components/parameters/ack'
        - $ref: '#/components/parameters/timeout'
        - $ref: '#/components/parameters/min'
        - $ref: '#/components/parameters/wait'
        - $ref: '#/components/parameters/progress'
      responses:
        '200':
          description: A line `progress` before the first write and then every second, then `done` or `failed`.
          headers:
            Shiplog-Position: { $ref: '#/components/headers/OptionalPosition' }
            Shiplog-Step: { $ref: '#/components/headers/Step' }
            Shiplog-Warning: { $ref: '#/components/headers/Warning' }
          content:
            application/x-ndjson: { schema: { $ref: '#/components/schemas/UndoLine' } }
        '307': { $ref: '#/components/responses/Redirect' }
        4XX: { $ref: '#/components/responses/Refused' }
        5XX: { $ref: '#/components/responses/Failed' }

  /:
    get:
      operationId: getWelcome
      tags: [node]
      summary: Show the most common calls
      description: A request that prefers HTML gets the console instead, and needs no token for it.
      security: [{ token: [client-read] }, {}]
      responses:
        '200':
          description: A page for people.
          content:
            text/plain: { schema: { type: string } }
            text/html: { schema: { type: string } }
        4XX: { $ref: '#/components/responses/Refused' }

  /openapi.json:
    get:
      operationId: getDescription
      tags: [node]
      summary: Get this description
      security: []
      responses:
        '200':
          description: The calls of this node's release.
          content:
            application/json: { schema: { type: object } }
        4XX: { $ref: '#/components/responses/Refused' }

  /status:
    get:
      operationId: getStatus
      tags: [node]
      summary: Get the node's role, positions and members
      security: [{ token: [monitor] }, {}]
      parameters:
        - name: count
          in: query
          description: Adds `keyCount` and `keyCountAgeMs`, unless the token is limited to prefixes.
          schema: { type: boolean }
      responses:
        '200':
          description: The status.
          content:
            application/json: { schema: { $ref: '#/components/schemas/Status' } }
        4XX: { $ref: '#/components/responses/Refused' }

  /traffic:
    get:
      operationId: getTraffic
      tags: [node]
      summary: Get this node's busiest clients and keys, and its slow calls
      description: A token that is limited to prefixes is refused.
      security: [{ token: [client-read] }, {}]
      responses:
        '200':
          description: The traffic of about the last minute.
          content:
            application/json: { schema: { $ref: '#/components/schemas/Traffic' } }
        4XX: { $ref: '#/components/responses/Refused' }

  /metrics:
    get:
      operationId: getMetrics
      tags: [node]
      summary: Get metrics for Prometheus
      description: A token that is limited to prefixes gets no metrics.
      security: [{ token: [monitor] }, {}]
      responses:
        '200':
          description: The metrics, in the text format of Prometheus.
          content:
            text/plain: { schema: { type: string } }
        4XX: { $ref: '#/components/responses/Refused' }

  /livez:
    get:
      operationId: checkLiveness
      tags: [node]
      summary: Check that the process answers, whatever the state of its data
      security: []
      responses:
        '200': { $ref: '#/components/responses/CheckPassed' }
        4XX: { $ref: '#/components/responses/Refused' }

  /healthz:
    get:
      operationId: checkHealth
      tags: [node]
      summary: Check that the node has recovered, has a sound log, and answers reads
      security: []
      responses:
        '200': { $ref: '#/components/responses/CheckPassed' }
        '503': { $ref: '#/components/responses/CheckFailed' }
        4XX: { $ref: '#/components/responses/Refused' }

  /readyz:
    get:
      operationId: checkReadiness
      tags: [node]
      summary: Check that the node is healthy, and not far behind
      security: []
      parameters:
        - $ref: '#/components/parameters/maxLag'
        - $ref: '#/components/parameters/step'
      responses:
        '200': { $ref: '#/components/responses/CheckPassed' }
        '503': { $ref: '#/components/responses/CheckFailed' }
        4XX: { $ref: '#/components/responses/Refused' }

  /primary:
    get:
      operationId: checkPrimary
      tags: [node]
      summary: Check that the node is a healthy primary
      security: []
      responses:
        '200': { $ref: '#/components/responses/CheckPassed' }
        '503': { $ref: '#/components/responses/CheckFailed' }
        4XX: { $ref: '#/components/responses/Refused' }

  /replica:
    get:
      operationId: checkReplica
      tags: [node]
      summary: Check that the node is a ready replica
      security: []
      parameters:
        - $ref: '#/components/parameters/maxLag'
        - $ref: '#/components/parameters/step'
      responses:
        '200': { $ref: '#/components/responses/CheckPassed' }
        '503': { $ref: '#/components/responses/CheckFailed' }
        4XX: { $ref: '#/components/responses/Refused' }

components:
  securitySchemes:
    token:
      type: http
      scheme: bearer
      description: |
        Only a node with a `tokenFile` asks for a token. Each call names the scope that it needs: `client-write`
        includes `client-read`, which includes `monitor`.

        A token may be limited to prefixes. Each key of a call must then begin with one of them, and each range
        must lie within one. Otherwise the node answers `403` `prefix-required`; it never filters an answer.

  parameters:
    key:
      name: key
      in: path
      required: true
      description: The key. Many HTTP clients can not send the keys `.` and `..`; use `/batch` and `/mget` for those.
      schema: { $ref: '#/components/schemas/Key' }
    prefix:
      name: prefix
      in: query
      description: Only keys that begin with it.
      schema: { type: string }
    from:
      name: from
      in: query
      description: Only keys from this one on.
      schema: { type: string }
    before:
      name: before
      in: query
      description: Only keys before this one.
      schema: { type: string }
    all:
      name: all
      in: query
      description: Confirms that all keys are meant. It takes the place of `prefix`, `from` and `before`.
      schema: { type: string, enum: ['yes'] }
    progress:
      name: progress
      in: query
      description: With `false`, the answer is the line `done` alone, or an error with the members of `failed`.
      schema: { type: boolean }
    readProgress:
      name: progress
      in: query
      description: With `false`, there is no line `progress`.
      schema: { type: boolean }
    bytes:
      name: bytes
      in: query
      description: Says that the client understands `base64`. Without it, a binary value is the error `binary-value`.
      schema: { type: string, enum: [base64] }
    ack:
      name: ack
      in: query
      description: |
        How durable the write must be before the node answers. The node's `ackDefault` is the default.

        - `memory`: the primary has accepted it. Imports, undos and deletions of ranges refuse this level.
        - `local`: the primary has synced it.
        - `step`: so has every replica that is in step.
        - A number: as `step`, and at least that many replicas have synced it.
        - `all`: every member has synced it.
      schema: { type: string, pattern: '^(memory|local|step|all|[1-9][0-9]{0,3})$' }
    timeout:
      name: timeout
      in: query
      description: How long to wait for the replicas that `ack` asks for, at most 60 s.
      schema: { $ref: '#/components/schemas/Duration' }
    min:
      name: min
      in: query
      description: The node waits until it shows this position. The header `Shiplog-Min-Position` does the same.
      schema: { $ref: '#/components/schemas/Position' }
    wait:
      name: wait
      in: query
      description: How long to wait for `min` and for current data, at most 60 s.
      schema: { $ref: '#/components/schemas/Duration' }
    read:
      name: read
      in: query
      description: |
        How fresh the result must be. The node's `readDefault` is the default. The header `Shiplog-Read` does the same.

        - `current`: it shows every write acknowledged at `ack=step`. A node that is not in step asks the primary.
        - a duration such as `2s`: it shows every such write that was acknowledged longer ago than that.
        - `any`: the node answers from the data that it has.
        - `step`: the node answers only if it is in step.
      schema:
        anyOf: [{ type: string, enum: [current, any, step] }, { $ref: '#/components/schemas/Duration' }]
    maxLag:
      name: max_lag
      in: query
      description: How far a replica may be behind. The node's `readyLagMs` is the default.
      schema: { $ref: '#/components/schemas/Duration' }
    step:
      name: step
      in: query
      description: The check passes only if the node is in step, or is a read replica that is connected to its upstream.
      schema: { type: boolean }
    ifMatch:
      name: If-Match
      in: header
      description: The call needs one of these ETags, in their quotes. With `*`, the key must exist.
      schema: { type: string }
    ifNoneMatch:
      name: If-None-Match
      in: header
      description: The call needs none of these ETags to match. With `*`, the key must not exist.
      schema: { type: string }
    fill:
      name: Shiplog-Fill
      in: header
      description: Lets the primary answer before the sync, if the write only creates evictable keys under a bound with `,async`.
      schema: { type: string, enum: ['true'] }
    idempotencyKey:
      name: Idempotency-Key
      in: header
      description: |
        A name for this request, such as a random UUID. The write happens once, and a repeat on any node gets the
        first answer. Another request under the same name fails with `422`.
      schema: { type: string, minLength: 1, maxLength: 255 }

  headers:
    Position:
      description: The position of the write, or of the data that the call saw.
      required: true
      schema: { $ref: '#/components/schemas/Position' }
    OptionalPosition:
      description: The position of the write, or of the data that the call saw. Not every such answer has one.
      schema: { $ref: '#/components/schemas/Position' }
    ETag:
      description: The position of the key's last write, for `If-Match`. A deleted or missing key has none.
      schema: { type: string, examples: ['"1.c04d-42"'] }
    SnapshotETag:
      description: The SHA-256 of the file.
      required: true
      schema: { type: string, pattern: '^"sha256-[0-9a-f]{64}"$' }
    Expires:
      description: The key's deadline, if it has one.
      schema: { $ref: '#/components/schemas/Time' }
    Ack:
      description: 'What the write has reached: `memory`, `local`, or the number of replicas that have it.'
      required: true
      schema: { type: string, pattern: '^(memory|local|[0-9]+)$' }
    Replayed:
      description: Present if the answer is that of an earlier request with this `Idempotency-Key`.
      schema: { type: boolean }
    Step:
      description: Present if the answer may be old.
      schema: { $ref: '#/components/schemas/Doubt' }
    Warning:
      description: Present if the node has ignored a part of the request.
      schema: { type: string }
    RetryAfter:
      description: The seconds after which a retry may succeed.
      schema: { type: integer }

  responses:
    Written:
      description: The write is as durable as `ack` asked for.
      headers:
        Shiplog-Position: { $ref: '#/components/headers/Position' }
        Shiplog-Ack: { $ref: '#/components/headers/Ack' }
        Shiplog-Replayed: { $ref: '#/components/headers/Replayed' }
        Shiplog-Warning: { $ref: '#/components/headers/Warning' }
        Shiplog-Step: { $ref: '#/components/headers/Step' }
        ETag: { $ref: '#/components/headers/ETag' }
      content:
        text/plain: { schema: { type: string, examples: [OK] } }
    Redirect:
      description: |
        Send the same request to the primary. A replica redirects writes if its `replicaWrites` is `redirect`.
      headers:
        Location:
          description: The URL of this call on the primary.
          required: true
          schema: { type: string }
        Shiplog-Position: { $ref: '#/components/headers/Position' }
        Shiplog-Step: { $ref: '#/components/headers/Step' }
      content:
        text/plain: { schema: { type: string } }
    NoSuchKey:
      description: The key does not exist, or has expired (`not-found`).
      headers:
        Shiplog-Position: { $ref: '#/components/headers/Position' }
        Shiplog-Replayed: { $ref: '#/components/headers/Replayed' }
        Shiplog-Warning: { $ref: '#/components/headers/Warning' }
        Shiplog-Step: { $ref: '#/components/headers/Step' }
      content:
        application/problem+json: { schema: { $ref: '#/components/schemas/Problem' } }
    BinaryValue:
      description: The value of `key` is binary, and the request admits only text (`binary-value`).
      headers:
        Shiplog-Position: { $ref: '#/components/headers/Position' }
        Shiplog-Step: { $ref: '#/components/headers/Step' }
      content:
        application/problem+json: { schema: { $ref: '#/components/schemas/Problem' } }
    PreconditionFailed:
      description: A condition does not hold, and nothing was written (`precondition-failed`).
      headers:
        Shiplog-Position: { $ref: '#/components/headers/Position' }
        Shiplog-Replayed: { $ref: '#/components/headers/Replayed' }
        Shiplog-Warning: { $ref: '#/components/headers/Warning' }
        Shiplog-Step: { $ref: '#/components/headers/Step' }
        ETag: { $ref: '#/components/headers/ETag' }
      content:
        application/problem+json: { schema: { $ref: '#/components/schemas/Problem' } }
    LimitReached:
      description: The result would be greater than `max`, and nothing was written (`limit-reached`).
      headers:
        Shiplog-Position: { $ref: '#/components/headers/Position' }
        Shiplog-Step: { $ref: '#/components/headers/Step' }
        Retry-After: { $ref: '#/components/headers/RetryAfter' }
      content:
        application/problem+json: { schema: { $ref: '#/components/schemas/Problem' } }
    Refused:
      description: The node refuses the request. `code` says why.
      headers:
        Shiplog-Position: { $ref: '#/components/headers/OptionalPosition' }
        Shiplog-Step: { $ref: '#/components/headers/Step' }
      content:
        application/problem+json: { schema: { $ref: '#/components/schemas/Problem' } }
    Failed:
      description: The node or the cluster can not serve the request now. `code` says why.
      headers:
        Shiplog-Position: { $ref: '#/components/headers/OptionalPosition' }
        Shiplog-Step: { $ref: '#/components/headers/Step' }
        Retry-After: { $ref: '#/components/headers/RetryAfter' }
      content:
        application/problem+json: { schema: { $ref: '#/components/schemas/Problem' } }
    CheckPassed:
      description: The node passes the check.
      content:
        text/plain: { schema: { type: string } }
    CheckFailed:
      description: The node fails the check. The text says why.
      content:
        text/plain: { schema: { type: string } }

  schemas:
    Key:
      description: 1 to 1,024 bytes of UTF-8.
      type: string
      minLength: 1
      maxLength: 1024
    Bytes:
      description: Any bytes.
      type: string
      format: binary
    Base64:
      description: A binary value, in place of `value`. It has the standard alphabet, padding, and no line breaks.
      type: string
      contentEncoding: base64
    Position:
      description: A point in the log.
      type: string
      pattern: '^[0-9]+\.[0-9a-f]{4}-[0-9]+$'
      examples: [1.c04d-42]
    Duration:
      description: A number with the unit `ms`, `s`, `m` or `min`, `h` or `d`.
      type: string
      examples: [500ms, 30s, 1.5h]
    Time:
      type: string
      format: date-time
    Moment:
      description: A time with its zone, a position, or an age by the cluster's clock.
      type: string
      examples: ['2027-01-05T09:30:00Z', 1.c04d-42, 5min ago]
    Digits:
      description: A whole number of 64 bits, as text.
      type: string
      pattern: '^-?[0-9]+$'
    Amount:
      description: A whole number. Beyond 2^53 it must be a string.
      oneOf:
        - { type: integer, format: int64 }
        - $ref: '#/components/schemas/Digits'
    Doubt:
      description: '`behind`: this replica lags. `alone`: this primary is cut off, and may have been replaced.'
      type: string
      enum: [behind, alone]
    ValueForm:
      description: A body for `setText`, sent as `application/x-www-form-urlencoded`.
      type: object
      required: [value]
      properties:
        value: { type: string }

    BatchRequest:
      type: object
      required: [operations]
      properties:
        operations:
          type: array
          minItems: 1
          maxItems: 16384
          items:
            oneOf:
              - $ref: '#/components/schemas/SetOperation'
              - $ref: '#/components/schemas/DeleteOperation'
              - $ref: '#/components/schemas/IncrementOperation'
              - $ref: '#/components/schemas/TouchOperation'
              - $ref: '#/components/schemas/CheckOperation'
    SetOperation:
      description: Stores `value` or `base64`. It takes at most one of `ttl` and `expires`.
      type: object
      required: [set]
      properties:
        set: { $ref: '#/components/schemas/Key' }
        value: { type: string }
        base64: { $ref: '#/components/schemas/Base64' }
        ttl: { type: string, description: 'A duration, `never` or `keep`.' }
        expires: { $ref: '#/components/schemas/Time' }
        ifMatch: { $ref: '#/components/schemas/IfMatch' }
        ifAbsent: { $ref: '#/components/schemas/IfAbsent' }
        ifAbsentSince: { $ref: '#/components/schemas/IfAbsentSince' }
    DeleteOperation:
      type: object
      required: [del]
      properties:
        del: { $ref: '#/components/schemas/Key' }
        force: { type: boolean, description: 'With `true`, the delete is logged even if the key is missing.' }
        ifMatch: { $ref: '#/components/schemas/IfMatch' }
        ifAbsent: { $ref: '#/components/schemas/IfAbsent' }
        ifAbsentSince: { $ref: '#/components/schemas/IfAbsentSince' }
    IncrementOperation:
      description: The members mean the same as the parameters of `/incr`.
      type: object
      required: [incr]
      properties:
        incr: { $ref: '#/components/schemas/Key' }
        by: { $ref: '#/components/schemas/Amount' }
        max: { $ref: '#/components/schemas/Amount' }
        ttl: { $ref: '#/components/schemas/Duration' }
        window: { $ref: '#/components/schemas/Duration' }
        ifMatch: { $ref: '#/components/schemas/IfMatch' }
        ifAbsent: { $ref: '#/components/schemas/IfAbsent' }
        ifAbsentSince: { $ref: '#/components/schemas/IfAbsentSince' }
    CheckOperation:
      description: Writes nothing, and needs a condition. Its result is `absent`, as for any operation without a write.
      type: object
      required: [check]
      properties:
        check: { $ref: '#/components/schemas/Key' }
        ifMatch: { $ref: '#/components/schemas/IfMatch' }
        ifAbsent: { $ref: '#/components/schemas/IfAbsent' }
        ifAbsentSince: { $ref: '#/components/schemas/IfAbsentSince' }
    TouchOperation:
      type: object
      required: [touch, ttl]
      properties:
        touch: { $ref: '#/components/schemas/Key' }
        ttl: { type: string, description: 'A duration, or `never`.' }
        ifMatch: { $ref: '#/components/schemas/IfMatch' }
        ifAbsent: { $ref: '#/components/schemas/IfAbsent' }
        ifAbsentSince: { $ref: '#/components/schemas/IfAbsentSince' }
    IfMatch:
      description: The position that the key's last write must have, without quotes. With `*`, the key must exist.
      type: string
    IfAbsent:
      description: The key must not exist. The node refuses `false`; leave the member out instead.
      type: boolean
    IfAbsentSince:
      description: The key must not exist, and must not have been written after this position.
      type: string
    BatchResponse:
      type: object
      required: [position, ack, results]
      properties:
        position:
          { type: [string, 'null'], description: The position of the batch. It is null at `ack=memory`. }
        ack:
          description: '`memory`, `local`, or the number of replicas that have the batch.'
          oneOf: [{ type: string }, { type: integer }]
        results: { type: array, items: { $ref: '#/components/schemas/OperationResult' } }
    OperationResult:
      type: object
      required: [outcome]
      properties:
        outcome:
          description: A `del` or `touch` of a missing key is `absent`, which is no failure.
          type: string
          enum: [written, absent]
        position:
          { type: [string, 'null'], description: The position of the write. It is null at `ack=memory`. }
        value: { $ref: '#/components/schemas/Digits', description: The new number of an `incr`. }

    ValuesRequest:
      type: object
      required: [keys]
      properties:
        keys:
          description: It may be empty only with `facts=true`.
          type: array
          maxItems: 4096
          items: { $ref: '#/components/schemas/Key' }
    ValuesResponse:
      type: object
      required: [position, values]
      properties:
        position: { $ref: '#/components/schemas/Position' }
        clusterId:
          description: With `facts=true`, the id of the node's cluster.
          type: [string, 'null']
        timeMs:
          description: With `facts=true`, the time with which the cluster compares deadlines, in ms since 1970.
          type: integer
          format: int64
        failover:
          description: With `facts=true`, the state of automatic failover. It is null if the node has no arbiter.
          type: [object, 'null']
          required: [isPaused]
          properties:
            isPaused: { type: boolean }
        hasRedisRoute: { type: boolean, description: 'With `facts=true`, it is present if the node has the inner route for the commands of Redis gateways.' }
        lowestWriteLevel: { type: integer, description: 'With `facts=true`, the write level of the node, which refuses peers with a lower one.' }
        hasFills: { type: boolean, description: 'With `facts=true`, it is present if a bound of the node has `,async`.' }
        allowedFormats:
          description: With `facts=true`, the stored formats that the cluster allows and that all members know.
          type: array
          items: { type: string }
        values: { type: array, items: { $ref: '#/components/schemas/Entry' } }
    KeyPage:
      type: object
      required: [position]
      properties:
        position: { $ref: '#/components/schemas/Position' }
        keys: { type: array, items: { $ref: '#/components/schemas/Entry' } }
        prefixes:
          description: The entries that `delimiter` has folded. Each ends with the delimiter.
          type: array
          items: { type: string }
        next: { type: string, description: The `after` of the next page. The last page has none. }
        count: { type: integer, format: int64, description: 'With `count=true`, in place of `keys`.' }
    Entry:
      type: object
      required: [key]
      properties:
        key: { $ref: '#/components/schemas/Key' }
        value: { type: [string, 'null'], description: It is null if `/mget` finds no such key. }
        base64: { $ref: '#/components/schemas/Base64' }
        position:
          { $ref: '#/components/schemas/Position', description: The position of the key's last write. }
        absentSince:
          { $ref: '#/components/schemas/Position', description: The missing key was not written after this position. }
        expires: { $ref: '#/components/schemas/Time' }
        type: { type: string, description: 'With `types=true`: `string`, `hash`, `set`, `zset`, `list` or `stream`.' }
        bytes: { type: integer, description: 'With `types=true`, the size of a string.' }
        members: { type: integer, description: 'With `types=true`, the size of any other type.' }

    UsageReport:
      type: object
      description: '`total` is the sum of `folders`, `otherFolders` (those beyond the limit) and `direct` (keys in no folder).'
      required: [prefix, delimiter, total, folders, otherFolders, direct, largestKeys]
      properties:
        prefix: { type: string }
        delimiter: { type: string }
        total: { $ref: '#/components/schemas/Usage' }
        folders: { type: array, items: { $ref: '#/components/schemas/Usage' } }
        otherFolders: { $ref: '#/components/schemas/Usage' }
        direct: { $ref: '#/components/schemas/Usage' }
        largestKeys: { type: array, items: { $ref: '#/components/schemas/KeySize' } }
    Usage:
      type: object
      required: [keys, bytes, permanentKeys, permanentBytes]
      properties:
        prefix: { type: string, description: 'In `folders`, what the keys begin with.' }
        count: { type: integer, format: int64, description: 'In `otherFolders`, the number of folders.' }
        keys: { type: integer, format: int64 }
        bytes: { type: integer, format: int64, description: The bytes of keys and values. }
        permanentKeys: { type: integer, format: int64, description: The keys without a deadline. }
        permanentBytes: { type: integer, format: int64 }
    KeySize:
      type: object
      required: [key, bytes]
      properties:
        key: { $ref: '#/components/schemas/Key' }
        bytes: { type: integer, format: int64 }
    DeletionLine:
      type: object
      required: [type, deleted, position]
      properties:
        type: { $ref: '#/components/schemas/LineType' }
        deleted: { type: integer, format: int64, description: The number of keys deleted so far. }
        position: { $ref: '#/components/schemas/Position' }
        step: { $ref: '#/components/schemas/Doubt' }
        code: { $ref: '#/components/schemas/ErrorCode' }
        message: { type: string }
        outcome: { $ref: '#/components/schemas/WriteOutcome' }
    LineType:
      description: A line of the type `failed` has `code` and `message`. The node then breaks the connection.
      type: string
      enum: [progress, done, failed]
    FailureLine:
      type: object
      required: [type, code, message]
      properties:
        type: { type: string, enum: [failed] }
        code: { $ref: '#/components/schemas/ErrorCode' }
        message: { type: string }

    ExportLine:
      oneOf:
        - $ref: '#/components/schemas/ExportHeader'
        - $ref: '#/components/schemas/Row'
        - $ref: '#/components/schemas/ExportFooter'
        - $ref: '#/components/schemas/FailureLine'
    ExportHeader:
      type: object
      required: [type, format, clusterId, position, keys]
      properties:
        type: { type: string, enum: [header] }
        format: { type: integer }
        clusterId: { type: string }
        position: { $ref: '#/components/schemas/Position' }
        keys:
          description: The number of keys in the whole table. For a limited token, only `prefix` is counted.
          type: integer
          format: int64
        prefix: { type: string }
    Row:
      description: A key with its `value` or `base64`.
      type: object
      required: [key]
      properties:
        key: { $ref: '#/components/schemas/Key' }
        value: { type: string }
        base64: { $ref: '#/components/schemas/Base64' }
        expires: { $ref: '#/components/schemas/Time' }
        ttl:
          {
            type: string,
            description: 'Only in an import, in place of `expires`: a duration, `never` or `keep`.',
          }
    ExportFooter:
      type: object
      required: [type, count, position]
      properties:
        type: { type: string, enum: [footer] }
        count: { type: integer, format: int64, description: The number of rows that were sent. }
        pages: { type: integer, format: int64, description: So many of these rows are pages of large collections. Absent if there are none. }
        damaged:
          type: object
          description: The large collections that lack a page. Absent if there are none.
          required: [count, keys]
          properties:
            count: { type: integer, format: int64 }
            keys: { type: array, items: { type: string }, description: The keys of the first ones. }
        position: { $ref: '#/components/schemas/Position' }
    ImportLine:
      oneOf:
        - $ref: '#/components/schemas/ExportHeader'
        - $ref: '#/components/schemas/Row'
        - $ref: '#/components/schemas/DeletedRow'
        - $ref: '#/components/schemas/ExportFooter'
    DeletedRow:
      type: object
      required: [del]
      properties:
        del: { $ref: '#/components/schemas/Key' }
    ImportId:
      type: string
      pattern: '^[A-Za-z0-9_.-]{1,64}$'
    ImportProgressLine:
      type: object
      required: [type, lines, position]
      properties:
        type: { $ref: '#/components/schemas/LineType' }
        lines: { $ref: '#/components/schemas/WrittenLines' }
        position: { $ref: '#/components/schemas/Position' }
        step: { $ref: '#/components/schemas/Doubt' }
        code: { $ref: '#/components/schemas/ErrorCode' }
        message: { type: string }
        line: { $ref: '#/components/schemas/WrongLine' }
        uncertainThroughLine: { $ref: '#/components/schemas/UncertainLine' }
        outcome: { $ref: '#/components/schemas/WriteOutcome' }
        prefixes: { $ref: '#/components/schemas/TokenPrefixes' }
        damaged: { type: array, items: { type: string }, description: The first of the damaged collections that the import has skipped. }
        undo:
          description: >-
            The parameters of the undo that reverts this import, with `position` as `until`. An empty prefix stands for all keys.
            Only an import with an `id` gets it, and only if that undo reverts no other client's write.
          type: object
          required: [prefix, to]
          properties:
            prefix: { type: string }
            to: { $ref: '#/components/schemas/Position' }
    ImportState:
      type: object
      required: [state, lines, position]
      properties:
        state: { type: string, enum: [running, done, failed] }
        lines: { $ref: '#/components/schemas/WrittenLines' }
        position: { $ref: '#/components/schemas/Position' }
        uncertainThroughLine: { $ref: '#/components/schemas/UncertainLine' }
    WrittenLines:
      description: The import has written exactly this many of its first lines.
      type: integer
      format: int64
    WrongLine:
      description: The number of the line that ended the import, counted from 1.
      type: integer
      format: int64
    UncertainLine:
      description: The import's lines up to this one may have been written, too.
      type: integer
      format: int64

    WatchLine:
      anyOf:
        - $ref: '#/components/schemas/Problem'
        - $ref: '#/components/schemas/WatchEvent'
    WatchEvent:
      description: |
        A change, or a position alone. Changes that were written together have one position, on their last line.
      type: object
      properties:
        key: { $ref: '#/components/schemas/Key' }
        value: { type: string }
        base64: { $ref: '#/components/schemas/Base64' }
        expires: { $ref: '#/components/schemas/Time' }
        deleted: { type: string, enum: [request, expired], description: Why the key is gone. }
        position: { $ref: '#/components/schemas/Position' }
        step: { $ref: '#/components/schemas/Doubt' }

    HistoryLine:
      oneOf:
        - $ref: '#/components/schemas/HistoryWrite'
        - $ref: '#/components/schemas/HistoryGap'
        - $ref: '#/components/schemas/HistoryProgress'
        - $ref: '#/components/schemas/HistoryDone'
        - $ref: '#/components/schemas/FailureLine'
    HistoryWrite:
      description: A `set` has `value` or `base64`. `expire` is the primary's deletion of a key after its deadline.
      type: object
      required: [type, position, time]
      properties:
        type: { type: string, enum: [set, delete, expire] }
        position: { $ref: '#/components/schemas/Position' }
        time: { type: [string, 'null'], format: date-time, description: It is null if no log has the write. }
        value: { type: string }
        base64: { $ref: '#/components/schemas/Base64' }
        expires: { $ref: '#/components/schemas/Time' }
    HistoryGap:
      description: The log between these positions is lost, so writes may be missing here.
      type: object
      required: [type, after, through]
      properties:
        type: { type: string, enum: [gap] }
        after: { $ref: '#/components/schemas/Position' }
        through: { $ref: '#/components/schemas/Position' }
    HistoryProgress:
      description: A long search says how far back it has come.
      type: object
      required: [type, position]
      properties:
        type: { type: string, enum: [progress] }
        position: { $ref: '#/components/schemas/Position' }
    HistoryDone:
      type: object
      required: [type, count, since, next]
      properties:
        type: { type: string, enum: [done] }
        count: { type: integer, description: The number of writes that were listed. }
        since: { type: [string, 'null'], format: date-time, description: When the known past begins. }
        next: { type: [string, 'null'], description: The `until` of the next page. }
        earliest: { type: [string, 'null'], description: The earliest position that an undo can go back to. }

    UndoLine:
      type: object
      required: [type, isDryRun, to, toTime, until, positionBefore, position, counts]
      properties:
        type: { $ref: '#/components/schemas/LineType' }
        isDryRun: { type: boolean }
        to: { $ref: '#/components/schemas/Position' }
        toTime: { type: [string, 'null'], format: date-time, description: It is null if `to` was a position. }
        until: { $ref: '#/components/schemas/Position' }
        positionBefore:
          $ref: '#/components/schemas/Position'
          description: An undo to this position takes this undo back.
        position:
          { $ref: '#/components/schemas/Position', description: The position of the last write so far. }
        counts: { $ref: '#/components/schemas/UndoCounts' }
        locksKept:
          { type: integer, description: So many of the `kept` keys are locks. Absent if there are none. }
        phase: { type: string, enum: [reading, writing], description: Only in `progress`. }
        operationsRead: { type: integer, format: int64, description: Only in `progress`. }
        keysFound: { type: integer, format: int64, description: Only in `progress`. }
        samples:
          description: Only in `done`. A few keys of each outcome except `unchanged`.
          type: array
          items: { $ref: '#/components/schemas/UndoSample' }
        warnings:
          description: Only in `done`, if a list or stream changes. Sentences to show to the user.
          type: array
          items: { type: string }
        lastChanges:
          description: Only in `done`, if there is nothing to change. The last changes of the range, newest first.
          type: array
          items: { $ref: '#/components/schemas/RangeChange' }
        earlierChanges:
          description: Only in `done`, if there is nothing to change, and `lastChanges` does not reach as far back as an undo can go.
          type: object
          required: [count, position]
          properties:
            count: { type: integer, description: 'So many were found, but not listed. Older log may have more.' }
            position: { $ref: '#/components/schemas/Position' }
        step: { $ref: '#/components/schemas/Doubt' }
        code: { $ref: '#/components/schemas/ErrorCode' }
        message: { type: string }
    UndoCounts:
      description: What happens to the keys that were written between `to` and `until`.
      type: object
      required: [restored, reverted, deleted, unchanged, expired, kept]
      properties:
        restored: { type: integer, description: 'The key was missing, and is back.' }
        reverted: { type: integer, description: The key has its old value and deadline again. }
        deleted:
          { type: integer, description: 'The key did not exist at `to`, or its old deadline has passed.' }
        unchanged: { type: integer, description: The key already is as it was at `to`. }
        expired: { type: integer, description: 'The key stays gone, because its old deadline has passed.' }
        kept:
          {
            type: integer,
            description: 'The key stays as it is, because it was written after `until`, or is a lock.',
          }
    RangeChange:
      description: Writes of one type, either those of one range delete or undo, or writes that followed each other closely. `key` and `time` are those of the first.
      type: object
      required: [type, count, key, time, positionBefore, position]
      properties:
        type: { type: string, enum: [set, delete] }
        count: { type: integer, format: int64 }
        key: { $ref: '#/components/schemas/Key' }
        time: { $ref: '#/components/schemas/Time' }
        positionBefore: { $ref: '#/components/schemas/Position' }
        position: { $ref: '#/components/schemas/Position' }
    UndoSample:
      description: '`current` and `old` are null where the key is missing.'
      type: object
      required: [key, outcome, current, old]
      properties:
        key: { $ref: '#/components/schemas/Key' }
        outcome: { type: string, enum: [restored, reverted, deleted, unchanged, expired, kept] }
        current: { oneOf: [{ $ref: '#/components/schemas/SampledValue' }, { type: 'null' }] }
        old: { oneOf: [{ $ref: '#/components/schemas/SampledValue' }, { type: 'null' }] }
    SampledValue:
      type: object
      properties:
        value: { type: string }
        base64: { $ref: '#/components/schemas/Base64' }
        isTruncated: { type: boolean, description: Only the beginning of the value is shown. }
        expires: { $ref: '#/components/schemas/Time' }

    Traffic:
      type: object
      required: [windowMs, clients, keys, slowCallMs, slowCalls]
      properties:
        windowMs: { type: integer, description: The time that `clients` and `keys` cover. }
        clients:
          type: array
          items:
            type: object
            required: [token, address, calls, refusals, receivedBytes, sentBytes]
            properties:
              token: { type: [string, 'null'], description: "The token's name, or else its scope." }
              address: { type: [string, 'null'] }
              calls: { type: integer }
              refusals: { type: integer, description: The errors other than 404 and 412. }
              receivedBytes: { type: integer }
              sentBytes: { type: integer }
        keys:
          type: array
          description: A busy node estimates these counts from a sample.
          items:
            type: object
            required: [key, reads, writes]
            properties:
              key: { type: string }
              reads: { type: integer }
              writes: { type: integer }
        tokens:
          type: array
          description: The tokens that share their name with another, in the order of the token file.
          items:
            type: object
            required: [token, idleMs, address, logReaders]
            properties:
              token: { type: string }
              idleMs: { type: [integer, 'null'], description: The time since the last use. }
              address: { type: [string, 'null'] }
              logReaders: { type: array, items: { type: string } }
        slowCallMs: { type: integer }
        slowCalls:
          type: array
          description: The latest slow calls, newest first.
          items:
            type: object
            required: [time, call, key, token, address, status, durationMs, phases]
            properties:
              time: { type: string, format: date-time }
              call: { type: string }
              key: { type: [string, 'null'] }
              token: { type: [string, 'null'] }
              address: { type: [string, 'null'] }
              status: { type: [integer, 'null'] }
              durationMs: { type: integer }
              gateway: { type: string }
              declined: { type: string, description: Why the primary has left the call's Redis transactions to their gateway. }
              phases:
                type: object
                required: [queueMs]
                properties:
                  uploadMs: { type: integer }
                  recallMs: { type: integer }
                  evaluationMs: { type: integer }
                  queueMs: { type: integer }
                  diskMs: { type: integer }
                  replicaMs: { type: integer }
                  primaryMs: { type: integer }

    Status:
      description: These are the members that clients need. The document has more for operators.
      type: object
      required: [name, nodeId, version, role, url, clusterId, positions, inStep, doubt, upstream, members]
      additionalProperties: true
      properties:
        name: { type: string }
        nodeId: { type: string }
        version: { type: string, description: The node's release. }
        role: { type: string, enum: [primary, replica] }
        readReplica: { type: boolean, description: It is true for a replica that is no member and never takes over. Other nodes leave it out. }
        url: { type: string }
        clusterId: { type: [string, 'null'] }
        positions: { $ref: '#/components/schemas/Positions' }
        inStep: { type: boolean, description: Reads on this node see every write acknowledged at `ack=step`. }
        doubt: { oneOf: [{ $ref: '#/components/schemas/Doubt' }, { type: 'null' }] }
        mayBeDeposed: { type: boolean, description: The node is a primary that a replica may have replaced. }
        readDefault: { type: string, enum: [current, any], description: What a read without `read` gets. }
        readBound: { type: string, description: 'With `readDefault` `any`, the greatest age of its data, such as `2s`.' }
        upstream: { oneOf: [{ $ref: '#/components/schemas/Upstream' }, { type: 'null' }] }
        members: { type: array, items: { $ref: '#/components/schemas/Member' } }
        keyCount: { type: [integer, 'null'], description: The number of keys. It may be minutes old. }
        keyCountAgeMs: { type: [integer, 'null'], description: The age of `keyCount`. }
        mayWrite: { type: boolean, description: It is false for a token that may write no keys. Other callers don't get it. }
        mayReadAllKeys: { type: boolean, description: It is false for a monitor's token or a token with prefixes. Other callers don't get it. }
        checks:
          description: The node's own checks. A token with prefixes does not get them.
          type: array
          items: { $ref: '#/components/schemas/Check' }
        token: { $ref: '#/components/schemas/LimitedToken' }
        quotas:
          description: The quotas of tokens. A token with prefixes gets only its own.
          type: array
          items: { $ref: '#/components/schemas/Quota' }
        bounds:
          description: The node's bounds for eviction. A token with prefixes does not get them.
          type: array
          items: { $ref: '#/components/schemas/Bound' }
        formats: { $ref: '#/components/schemas/Formats' }
    Formats:
      description: The stored formats that begin without a call asking for them. Without this member, take none as allowed.
      type: object
      required: [allowed, waiting, olderNodes]
      properties:
        allowed: { type: array, items: { type: string }, description: Nodes and gateways may write these formats. }
        waiting: { type: array, items: { type: string }, description: These wait for `shiplog upgrade finish`. }
        olderNodes: { type: array, items: { type: string }, description: These members and followers lack a format. }
    Bound:
      type: object
      required: [prefix, boundBytes, evictsAll, usedBytes, isCounting, evictedKeys]
      properties:
        prefix: { type: string }
        boundBytes: { type: integer, format: int64 }
        evictsAll: { type: boolean, description: Keys without a deadline are evicted too. }
        isAsync: { type: boolean, description: A write that creates evictable keys may be answered before its sync. Without this member it may not. }
        sparedTtlMs: { type: integer, format: int64, description: A key that expires within this time is not evicted. Without this member it is five minutes. }
        usedBytes: { type: integer, format: int64 }
        isCounting: { type: boolean, description: The node has not yet counted all keys into `usedBytes`. }
        evictedKeys: { type: integer, format: int64, description: The keys that this node has evicted as the primary. }
    Quota:
      type: object
      required: [name, quotaBytes, usedBytes, isCounting, refusals]
      properties:
        name: { type: string }
        quotaBytes: { type: integer, format: int64 }
        usedBytes: { type: integer, format: int64 }
        isCounting: { type: boolean, description: The node has not yet counted all keys into `usedBytes`. }
        refusals: { type: integer, format: int64 }
    Check:
      type: object
      required: [name, verdict, ageMs, cause, remedy]
      properties:
        name: { type: string, examples: [disk-space] }
        verdict: { type: string, enum: [ok, failed, unknown] }
        ageMs: { type: [integer, 'null'], format: int64, description: The time since the last probe. }
        cause: { type: [string, 'null'], description: Why the check does not hold. The wording may change. }
        remedy: { type: [string, 'null'], description: What to do about a failed check. }
    Positions:
      type: object
      required: [durable, visible]
      additionalProperties: true
      properties:
        durable:
          { $ref: '#/components/schemas/Position', description: The node has synced its log up to here. }
        visible:
          { $ref: '#/components/schemas/Position', description: Reads on the node see the log up to here. }
    Upstream:
      description: The node that a replica follows.
      type: object
      required: [url, connected, lagMs]
      additionalProperties: true
      properties:
        url: { type: string }
        connected: { type: boolean }
        lagMs: { type: [number, 'null'] }
    Member:
      type: object
      required: [nodeId, name, url]
      additionalProperties: true
      properties:
        nodeId: { type: string }
        name: { type: string }
        url: { type: string }
    LimitedToken:
      description: The token of the request, if it is limited to prefixes.
      type: object
      required: [name, prefixes]
      properties:
        name: { type: [string, 'null'] }
        prefixes: { $ref: '#/components/schemas/TokenPrefixes' }
    TokenPrefixes:
      description: The prefixes that the token is limited to.
      type: array
      items: { type: string }

    Problem:
      description: An error. Only some errors have the members after `code`.
      type: object
      required: [type, title, status, detail, code]
      properties:
        type: { type: string, examples: ['urn:shiplog:error:not-found'] }
        title: { type: string }
        status: { type: integer }
        detail: { type: string, description: 'What is wrong, and what to do. The wording may change.' }
        code: { $ref: '#/components/schemas/ErrorCode' }
        key: { type: string, description: The key that the error is about. }
        position: { type: [string, 'null'], description: The position that the error is about. }
        operation: { type: integer, description: 'The operation of a batch that failed, counted from 0.' }
        outcome: { $ref: '#/components/schemas/WriteOutcome' }
        turn:
          description: The key reservation that a batch has asked for with `Shiplog-Turn`.
          type: object
          required: [id]
          properties:
            id: { type: string }
            rows: { type: array, items: { type: object }, description: 'The keys that have conditions, as `/mget` shows them.' }
        damaged: { type: array, items: { type: string }, description: The first of the damaged collections that an import has skipped. }
        prefixes: { $ref: '#/components/schemas/TokenPrefixes' }
        fits: { type: integer, description: How many of the keys of `/mget` fit in one answer. }
        deleted: { type: integer, format: int64, description: How many keys of the range were deleted. }
        lines: { $ref: '#/components/schemas/WrittenLines' }
        line: { $ref: '#/components/schemas/WrongLine' }
        uncertainThroughLine: { $ref: '#/components/schemas/UncertainLine' }
        counts: { $ref: '#/components/schemas/UndoCounts' }
        isDryRun: { type: boolean, description: As in `UndoLine`. }
        to: { type: string, description: As in `UndoLine`. }
        toTime: { type: [string, 'null'], format: date-time, description: As in `UndoLine`. }
        until: { type: string, description: As in `UndoLine`. }
        positionBefore: { type: string, description: An undo to this position takes the failed undo back. }
        locksKept: { type: integer, description: As in `UndoLine`. }
        step: { $ref: '#/components/schemas/Doubt' }
        oldest: { type: string, description: The earliest position after which this node can watch. }
        fork: { type: [string, 'null'], description: The last position that survived the failover. }
        earliest: { type: [string, 'null'], description: The earliest position that an undo can go back to. }
        earliestTime: { type: [string, 'null'], format: date-time, description: The time of `earliest`. }
        waitingNodeIds:
          description: Nodes that have no data yet exchange this list. Clients can ignore it.
          type: array
          items: { type: string }
    WriteOutcome:
      description: After `ack-timeout`, this says whether the request wrote anything on the primary.
      type: string
      enum: [written, not-written]
    # The codes are no enum, because a generated client would fail to parse an error that a later release adds.
    ErrorCode:
      type: string
      description: |
        A code never changes its meaning or its status.

        | status | code | meaning |
        |---|---|---|
        | 400 | `bad-request` | The request is malformed. |
        | 400 | `bad-key` | The key is empty, too long, or not UTF-8. |
        | 400 | `bad-json`, `bad-form`, `bad-utf8` | The body is not what its type says. |
        | 400 | `unknown-parameter` | The call has no such query parameter. |
        | 400 | `too-few-members` | `ack` asks for more replicas than the cluster has. |
        | 400 | `export-incomplete` | The imported export lacks lines or its footer. |
        | 401 | `token-required` | The access token is missing or unknown. |
        | 403 | `scope-required`, `certificate-required` | The token or the client certificate does not allow the call. |
        | 403 | `prefix-required` | The call reaches beyond the token's `prefixes`. |
        | 403 | `foreign-host`, `foreign-origin` | The call names another host, or is a write from a page of another origin. |
        | 404 | `not-found`, `no-such-route` | There is no such key or import, or no such path. |
        | 405 | `method-not-allowed` | The path does not take this method. |
        | 406 | `binary-value` | The value of `key` is binary, and the request admits only text. |
        | 408 | `head-timeout`, `body-timeout` | The request came too slowly. Retry. |
        | 409 | `not-a-number`, `out-of-range` | The node can not add to this value. |
        | 409 | `damages-collection` | The write of `key` would leave a large collection without one of its pages. |
        | 409 | `evictable-queue` | The batch would create the list or stream `key` under a bound with `,all`. |
        | 409 | `quota-exceeded` | The write adds data, and the token has used up its quota. Do not repeat it. |
        | 410 | `position-lost` | A failover lost this position. |
        | 410 | `position-compacted` | The log no longer reaches back so far. Watch with `initial=true`. |
        | 410 | `not-archived` | The archive does not have this moment. |
        | 411 | `length-required` | The request has no body. |
        | 412 | `precondition-failed` | A condition does not hold. |
        | 413 | `value-too-large`, `batch-too-large`, `answer-too-large` | Send or ask for less. |
        | 415 | `unsupported-media-type` | The body is compressed, multipart, or in another charset than UTF-8. |
        | 416 | `range-not-satisfiable` | The range lies outside the snapshot. |
        | 417 | `expectation-failed` | `Expect` is not `100-continue`. |
        | 421 | `other-cluster` | The replica and its primary belong to different clusters. |
        | 422 | `idempotency-key-reused` | Another request had this `Idempotency-Key`. |
        | 429 | `limit-reached` | The counter would exceed `max`. |
        | 431 | `head-too-large` | The request has more than 16 KiB or 101 headers. |
        | 500 | `internal`, `store-failed`, `log-damaged`, `log-poisoned` | The node failed. Its log says why. |
        | 502 | `peer-protocol` | Another node sent something invalid. |
        | 502 | `archive-failed`, `archive-damaged`, `archive-key-needed` | The archive can not be read. |
        | 503 | `not-ready`, `stopping`, `overloaded`, `row-damaged` | Retry, or ask another node. |
        | 503 | `not-in-step`, `position-not-reached` | The node is behind. Retry, or ask another node. |
        | 503 | `no-primary`, `not-primary` | There is no primary, or it is changing. Retry. |
        | 503 | `read-only-replica` | This replica rejects writes. Send them to the primary. |
        | 503 | `too-few-replicas` | Too few replicas can confirm a write. Retry. |
        | 503 | `outdated-member` | A node or a gateway runs a release that is too old. |
        | 504 | `ack-timeout` | The write is stored, but too few replicas confirmed it in time. |
        | 504 | `outcome-unknown` | The write may have been carried out. |
        | 504 | `not-shown-yet` | The write was carried out, but this replica lacks it yet. |
        | 507 | `disk-full` | The disk is full. Retry. |
