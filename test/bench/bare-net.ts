/** A bare socket that answers: bare-net.ts [VALUE-BYTES] */
import { type AddressInfo, createServer } from 'node:net';
import { answerBarely } from './bare-answer.ts';

const server = createServer({ noDelay: true }, answerBarely(Number(process.argv[2] ?? 32)));
server.listen(0, '127.0.0.1', () =>
  console.log(`ready at http://127.0.0.1:${(server.address() as AddressInfo).port}`),
);
