/**
 * `bare-net.ts` behind TLS: bare-tls.ts CERTIFICATE KEY VALUE-BYTES [LOG]. With a file as LOG, it syncs each
 * write before it answers.
 */
import { readFileSync } from 'node:fs';
import type { AddressInfo } from 'node:net';
import { createServer } from 'node:tls';
import { answerBarely } from './bare-answer.ts';
import { openBareLog } from './bare-log.ts';

const [certFile, keyFile, valueBytes, logFile] = process.argv.slice(2);
const onConnection = answerBarely(
  Number(valueBytes),
  logFile === undefined ? undefined : openBareLog(logFile),
);
const server = createServer(
  { cert: readFileSync(certFile!), key: readFileSync(keyFile!), noDelay: true },
  onConnection,
);
server.listen(0, '127.0.0.1', () =>
  console.log(`ready at https://127.0.0.1:${(server.address() as AddressInfo).port}`),
);
