import { writeFile } from 'node:fs/promises';
import { setTimeout } from 'node:timers/promises';
import { expect } from 'chai';
import { type Arbiter, UnfitArbiterError } from '../../lib/arbiter/arbiter.ts';
import { rejectionOf } from '../env/rejection.ts';
import { makeTemporaryDirectory } from '../env/temporary-directory.ts';
import type { NodeProcess } from '../support/node-process.ts';
import { startLoneNode } from '../support/start-lone-node.ts';
import { NO_ABORT, WRONG_SECRET, arbiterSuite, closingAfterEach, openWith } from './arbiter-suite.ts';

const WRITE_TOKEN = 'w'.repeat(32);
const READ_TOKEN = 'r'.repeat(32);
const FILES = {
  tokens: `client-write ${WRITE_TOKEN}\nclient-read ${READ_TOKEN}\nreplication ${'p'.repeat(32)}\n`,
  write: `client-write ${WRITE_TOKEN}\n`,
  read: READ_TOKEN,
  wrong: WRONG_SECRET,
};

describe('a Shiplog witness as the arbiter', () => {
  const closing = closingAfterEach();
  const nodes: NodeProcess[] = [];
  let directory: Awaited<ReturnType<typeof makeTemporaryDirectory>>;
  let witness: NodeProcess;

  async function startNode(name: string, ...flags: string[]): Promise<NodeProcess> {
    const node = await startLoneNode({
      dataDirectory: `${directory.path}/${name}`,
      // At this default, a write that names no ack level would not be readable at once.
      flags: ['--token-file', `${directory.path}/tokens`, '--ack-default', 'memory', ...flags],
    });
    nodes.push(node);
    return node;
  }

  function open(key: string, file: keyof typeof FILES = 'write', node = witness): Promise<Arbiter> {
    return openWith({ arbiter: `${node.url}/${key}`, arbiterCredentialsFile: `${directory.path}/${file}` });
  }

  before(async () => {
    directory = await makeTemporaryDirectory();
    for (const [name, text] of Object.entries(FILES)) await writeFile(`${directory.path}/${name}`, text);
    witness = await startNode('witness');
  });
  after(async () => {
    await Promise.all(nodes.map((node) => node.kill()));
    await directory.remove();
  });

  arbiterSuite({
    open,
    remove: async (name) => {
      const headers = { authorization: `Bearer ${WRITE_TOKEN}` };
      return (await fetch(`${witness.url}/del/${name}?ack=local`, { method: 'DELETE', headers })).text();
    },
    intruder: { open: (name) => open(name, 'wrong'), refusal: /401 token-required.*arbiterCredentialsFile/ },
  });

  it('fails `verify` if the token may only read', async () => {
    const arbiter = await closing(open('shop', 'read'));
    expect((await rejectionOf(arbiter.verify(NO_ABORT))).message).to.match(
      /403 scope-required.*client-write/,
    );
  });

  // This test comes last, because it gives the witness a replica.
  describe('that is part of a cluster', () => {
    it('is refused, as the replica and as the primary', async () => {
      const replica = await startNode('replica', '--follow', witness.url);
      const onReplica = await closing(open('shop', 'write', replica));
      expect(await rejectionOf(onReplica.verify(NO_ABORT))).to.be.instanceOf(UnfitArbiterError);

      const onPrimary = await closing(open('shop'));
      let error: unknown;
      // The primary lists the replica as a member once that has confirmed a write.
      while ((error = await onPrimary.verify(NO_ABORT).catch((error: unknown) => error)) === undefined) {
        await setTimeout(50);
      }
      expect(error).to.be.instanceOf(UnfitArbiterError);
    });
  });
});
