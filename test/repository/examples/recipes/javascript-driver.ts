/** Runs the commands of recipe-driver.ts on the JavaScript client. */
import { type Client, connect } from '../../../../lib/client/index.ts';
import { type ClientOptions, type Command, type Driver, type Write, failureOf } from './recipe-driver.ts';

export class JavaScriptDriver implements Driver {
  readonly #db: Client;

  /** This client has no level `step`. Its option `fresh` comes closest. */
  constructor({ urls, read, timeoutMs = 60_000 }: ClientOptions) {
    this.#db = connect(urls, {
      timeout: `${timeoutMs}ms`,
      ...(read === 'step' ? { fresh: true } : { read }),
    });
  }

  async run(command: Command): Promise<unknown> {
    try {
      return await this.#execute(command);
    } catch (error) {
      const { code, retryAfterS, extra } = error as {
        code: string;
        retryAfterS?: number;
        extra?: { operation?: number };
      };
      // The client may send a single write as a batch.
      const operation = command.call === 'batch' ? extra?.operation : undefined;
      return failureOf(code, { operation, retryAfterS });
    }
  }

  async kill(): Promise<void> {}

  async #execute(command: Command): Promise<unknown> {
    const db = this.#db;
    switch (command.call) {
      case 'entry':
        return entryOf(await db.entryBytes(command.key));
      case 'getMany':
        return (await db.entriesBytes(command.keys)).map(entryOf);
      case 'setIf':
        return (await db.set(command.key, Buffer.from(command.hex!, 'hex'), optionsOf(command))).position;
      case 'delete':
        return db.del(command.key, optionsOf(command));
      case 'touch': {
        const { ttl = 'never', ...condition } = optionsOf(command);
        return db.touch(command.key, ttl, condition);
      }
      case 'incr':
        return Number(await db.incr(command.key, optionsOf(command)));
      case 'batch': {
        const { results } = await db.batch(command.operations.map(operationOf));
        return results.map((result) => ('value' in result ? Number(result.value) : result.outcome));
      }
      default:
        throw new Error(`the scenario has no ${command.call}`);
    }
  }
}

function entryOf(entry: { value: Uint8Array; position: string } | undefined): object | null {
  return entry ? { hex: Buffer.from(entry.value).toString('hex'), position: entry.position } : null;
}

function optionsOf({ ttlMs, windowMs, max, ifAbsent, ifPosition }: Write) {
  return {
    ...(ttlMs !== undefined && { ttl: `${ttlMs}ms` }),
    ...(windowMs !== undefined && { window: `${windowMs}ms` }),
    ...(max !== undefined && { max }),
    ...(ifAbsent && { ifAbsent }),
    ...(ifPosition !== undefined && { ifPosition }),
  };
}

type Operation = Parameters<Client['batch']>[0][number];

function operationOf(write: Write): Operation {
  const { ifPosition, ...options } = optionsOf(write);
  const name = { setIf: 'set', delete: 'del', touch: 'touch', incr: 'incr', check: 'check' }[write.call];
  return {
    [name]: write.key,
    ...options,
    ...(write.hex !== undefined && { value: Buffer.from(write.hex, 'hex') }),
    ...(ifPosition !== undefined && { ifMatch: ifPosition }),
  } as Operation;
}
