import { once } from 'node:events';
import { Worker } from 'node:worker_threads';
import { expect } from 'chai';

const ENGINE = new URL('../../../../lib/redis/evaluator/lua/engine.ts', import.meta.url).href;
/** Scripts run in a thread, as in the gateway: V8's own stack is larger there than in the main thread. */
const THREAD = `
  const { parentPort, workerData } = require('node:worker_threads');
  import(workerData.engine).then(async ({ loadEngine }) => {
    const engine = await loadEngine({}, { memoryMib: 64 });
    try {
      engine(workerData.source);
      parentPort.postMessage('no error');
    } catch (error) {
      parentPort.postMessage(error.message);
    }
  });`;

describe("Lua's C stack", () => {
  it('ends a script whose error handlers overflow it', async () => {
    // Each handler runs on top of a failed call. 17 such calls are just too many.
    const source = `
      local calls = 0
      local function fail()
        calls = calls + 1
        if calls <= 17 then cjson.decode(('['):rep(1001)) end
      end
      xpcall(fail, fail)`;
    expect(await errorOf(source)).to.equal("it has overflowed Lua's C stack");
  });

  it("ends a script whose pattern recurses beyond V8's stack", async () => {
    expect(await errorOf("string.match(('a'):rep(1e6), ('a?'):rep(1e6))")).to.contain('call stack size');
  });
});

async function errorOf(source: string): Promise<string> {
  const worker = new Worker(THREAD, { eval: true, execArgv: [], workerData: { engine: ENGINE, source } });
  try {
    const [message] = (await once(worker, 'message')) as [string];
    return message;
  } finally {
    await worker.terminate();
  }
}
