/** `shiplog/testing` gives a program's tests a throw-away store: a real node in a temporary directory. */
import { ShiplogError } from '../base/errors.ts';
import { type Client, type ConnectOptions, connect } from '../client/index.ts';
import type { Config } from '../config/schema.ts';
import { NodeProcess } from './node-process.ts';

/** A test cannot set these options, because a test store is always one node on a free loopback port. */
const FIXED_OPTIONS = [
  'dataDir',
  'host',
  'port',
  'advertise',
  'follow',
  'peers',
  'certFile',
  'keyFile',
  'clientCaFile',
] as const;

/**
 * A test store takes the same options as the configuration file of `shiplog serve`. The exceptions are the
 * data directory, network addresses and TLS files (see `FIXED_OPTIONS`).
 */
export interface TestStoreOptions
  extends Partial<Omit<Config, (typeof FIXED_OPTIONS)[number]>>, Pick<ConnectOptions, 'token' | 'timeout'> {
  /** The Node.js program that runs the node. The default is the one that runs the tests. */
  readonly execPath?: string | undefined;
}

/** A client that is connected to a node of its own. */
export interface TestStore extends Client, AsyncDisposable {
  /** The node's URL, for code under test that connects by itself. */
  readonly url: string;
  /** The node's temporary data directory. */
  readonly dataDir: string;
  /** Stops the node and removes its data. Later calls of this client fail at once. */
  close(): Promise<void>;
}

/**
 * Starts an empty store, and resolves when it takes writes. The store and its data also disappear when the
 * test process ends without closing it.
 * @throws ShiplogError `bad-config` for a wrong option or an old Node.js, or the node's start-up error.
 */
export async function startTestStore(options: TestStoreOptions = {}): Promise<TestStore> {
  checkOptions(options);
  const { token, timeout, execPath = process.execPath, ...nodeOptions } = options;
  const node = new NodeProcess(execPath, nodeOptions);
  const close = (): Promise<void> => node.stop();
  const { url, directory } = await node.listening;
  try {
    const client = connect(url, { token, timeout, fetch: fetchWhileRunning(node) });
    return Object.assign(client, { url, dataDir: directory, close, [Symbol.asyncDispose]: close });
  } catch (error) {
    await close();
    throw error;
  }
}

function checkOptions(options: unknown): void {
  // Some test runners pass a callback or a context to a hook, as in `beforeEach(startTestStore)`.
  if (typeof options !== 'object' || options === null) {
    throw new ShiplogError(
      'bad-config',
      `startTestStore got ${typeof options}, expected an object of options`,
    );
  }
  const fixed = FIXED_OPTIONS.filter((name) => (options as Partial<Config>)[name] !== undefined);
  if (fixed.length > 0) {
    throw new ShiplogError(
      'bad-config',
      `startTestStore takes no ${fixed.join(', ')}: a test store is a single node that speaks HTTP, and ` +
        'chooses its own port and directory (see its url and dataDir)',
    );
  }
  if (typeof fetch !== 'function') {
    throw new ShiplogError(
      'bad-config',
      "startTestStore needs the global fetch, which jsdom lacks: use the test environment 'node'",
    );
  }
}

/**
 * Returns a `fetch` that refuses all requests after the node has ended. The refusal has a status that the
 * client does not retry. Without the refusal, a late call would wait for its whole timeout, or reach another
 * store that has taken over the port.
 */
function fetchWhileRunning(node: NodeProcess): NonNullable<ConnectOptions['fetch']> {
  return async (url, init) => {
    if (node.endReason === undefined) return fetch(url, init);
    const { code, message } = node.endReason;
    return Response.json({ code, detail: message }, { status: 410 });
  };
}
