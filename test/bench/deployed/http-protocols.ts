/** The HTTP requests of etcd and Webdis, for the load generators. */
import { httpAnswerParser } from '../../../lib/tools/load-generator/http-protocol.ts';
import { KEY_PREFIX, type Protocol, keyAt, templateOf } from '../../../lib/tools/load-generator/protocol.ts';

const ETCD_CALLS = { get: 'range', set: 'put', del: 'deleterange' } as const;
/** etcd takes keys in base64. This prefix and a key's digits are valid base64 as they stand. */
const ETCD_PREFIX = 'YmVuY2g6';

export function etcdProtocol(valueBytes: number): Protocol {
  return {
    template(kind) {
      const row = etcdRow(0, valueBytes);
      const { key } = row;
      const body = JSON.stringify(kind === 'set' ? row : { key });
      const text = request(`POST /v3/kv/${ETCD_CALLS[kind]}`, body);
      return { bytes: Buffer.from(text), digitsAt: text.indexOf(key) + ETCD_PREFIX.length };
    },
    parser: httpAnswerParser,
  };
}

export function etcdRow(index: number, valueBytes: number): { readonly key: string; readonly value: string } {
  return { key: keyAt(index).replace(KEY_PREFIX, ETCD_PREFIX), value: btoa('v'.repeat(valueBytes)) };
}

export function webdisProtocol(valueBytes: number, ttlS?: number): Protocol {
  const setPath = ttlS === undefined ? `/SET/${keyAt(0)}` : `/SETEX/${keyAt(0)}/${ttlS}`;
  const requests = {
    // With `.txt`, Webdis returns the bare value, or 404.
    get: request(`GET /GET/${keyAt(0)}.txt`),
    set: request(`PUT ${setPath}`, 'v'.repeat(valueBytes)),
    del: request(`GET /DEL/${keyAt(0)}`),
  };
  return { template: (kind) => templateOf(requests[kind], Buffer.alloc(0)), parser: httpAnswerParser };
}

function request(methodAndPath: string, body = ''): string {
  const length = body === '' ? '' : `Content-Length: ${body.length}\r\n`;
  return `${methodAndPath} HTTP/1.1\r\nHost: 127.0.0.1\r\n${length}\r\n${body}`;
}
