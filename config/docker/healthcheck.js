/**
 * The image's health check. It exits with 0 if the node in this container answers 200 at /healthz, and else
 * with 1. The container engine keeps what it prints.
 */
import { text } from 'node:stream/consumers';

const DEFAULT_PORT = 4455;
const TIMEOUT_MS = 5_000;

const request = {
  host: process.env.SHIPLOG_HOST,
  // Docker's links and Kubernetes may set this variable to a URL, which the node ignores too.
  port: Number(process.env.SHIPLOG_PORT) || DEFAULT_PORT,
  path: '/healthz',
  agent: false,
  // The node's certificate need not name the local address. The request carries no secret.
  rejectUnauthorized: false,
};

try {
  // A node with a certificate closes a plain connection without a response.
  const response = await get('http').catch(() => get('https'));
  console.log(response.statusCode, (await text(response)).trim());
  process.exitCode = response.statusCode === 200 ? 0 : 1;
} catch (error) {
  console.log(`no answer on port ${request.port}: ${error.message}`);
  process.exitCode = 1;
}

function get(protocol) {
  // An `import` of node:http would also load `fetch`, which takes longer than all the rest.
  const client = process.getBuiltinModule(protocol);
  const options = { ...request, signal: AbortSignal.timeout(TIMEOUT_MS) };
  return new Promise((resolve, reject) => client.get(options, resolve).once('error', reject));
}
