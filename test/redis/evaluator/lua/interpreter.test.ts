import { expect } from 'chai';
import { loadEngine } from '../../../../lib/redis/evaluator/lua/engine.ts';
import { encodeValue } from '../../../../lib/redis/evaluator/lua/abi.ts';
import { loadInterpreter } from '../../../../lib/redis/evaluator/lua/interpreter.ts';
import { GATEWAY_LIMITS } from '../../../../lib/redis/gateway/limits.ts';
import { type Reply, type RespVersion, encodeReply } from '../../../../lib/redis/evaluator/resp/reply.ts';
import { type Interpreter, View } from '../../../../lib/redis/evaluator/view/view.ts';
import { onlyCompiled } from '../../../../lib/redis/evaluator/lua/script-cache.ts';
import { RECORDED_SCRIPTS } from './recorded-scripts.ts';

describe('the Lua interpreter', () => {
  let interpreter: Interpreter;

  before(async () => {
    interpreter = await loadInterpreter(GATEWAY_LIMITS.script.lua);
  });

  function run(source: string, seed = 1): string {
    const view = new View({ items: new Map(), nowMs: 0 }, interpreter);
    const reply = interpreter(view, { source, keys: ['key'], args: ['argument'], seed });
    return encodeReply(reply, 3).replaceAll('\r\n', ' ').trimEnd();
  }

  for (const [topic, recorded] of Object.entries(RECORDED_SCRIPTS)) {
    it(`replies as Valkey does: ${topic}`, () => {
      expect(recorded.map(({ script }) => ({ script, reply: run(script) }))).to.deep.equal(recorded);
    });
  }

  it('gives a script maps, sets and doubles in the version that it has chosen', async () => {
    const reply: Reply = [{ map: [['a', '1']] }, { set: ['b'] }, { double: 1.5 }];
    let version: RespVersion;
    const engine = await loadEngine(
      {
        runCommand: () => encodeValue(reply, version),
        callHost: () => encodeValue(null, 2),
        onSetResp: (chosen) => void (version = chosen),
      },
      GATEWAY_LIMITS.script.lua,
    );
    const seenIn = (chosen: RespVersion): string =>
      engine(`redis.setresp(${chosen}) return cjson.encode(redis.call('any'))`) as string;
    expect(seenIn(2)).to.equal('[["a","1"],["b"],"1.5"]');
    expect(seenIn(3)).to.equal('[{"map":{"a":"1"}},{"set":{"b":true}},{"double":1.5}]');
  });

  it('draws the same random numbers only for the same seed', () => {
    const [first, other, again] = [7, 8, 7].map((seed) => run('return math.random(1e9)', seed));
    expect(first).to.equal(again).and.not.equal(other);
  });

  it('keeps no setting of a script for the next', () => {
    const probe =
      "return {cjson.encode(1/3), true, type(redis.call('get', 'a')), collectgarbage('setpause', 200)}";
    const expected = run(probe);
    run("cjson.encode_number_precision(3) redis.setresp(3) collectgarbage('setpause', 900) error()");
    expect(run(probe)).to.equal(expected);
  });

  it('tells scripts apart after it has dropped the compiled ones', () => {
    const padding = `--${'x'.repeat(200_000)}`;
    const sources = ['', 'syntax error', ...[1, 2, 3, 4, 5].map((number) => `return ${number} ${padding}`)];
    const replies = sources.map((source) => run(source));
    expect(replies.toSpliced(1, 1)).to.deep.equal(['_', ':1', ':2', ':3', ':4', ':5']);
    expect(sources.flatMap((source) => [run(source), run(source)])).to.deep.equal(
      replies.flatMap((reply) => [reply, reply]),
    );
  });

  it('compiles a script with a shebang without running it', () => {
    expect(run(onlyCompiled('#!lua flags=no-writes\nreturn 1'))).to.equal('_');
  });

  it("refuses what it can't do as Valkey does", () => {
    expect(run("return struct.pack('i16', 1)")).to.contain('only integers of 1 to 8 bytes');
    expect(run('return cmsgpack.pack({1e30})')).to.contain('within 64 bits');
    expect(run("return cmsgpack.unpack('\\207' .. ('\\255'):rep(8))")).to.contain('within 64 bits');
    expect(run('return cjson.encode({[2^40] = 1})')).to.contain('excessively sparse array');
    expect(run('redis.set_repl(redis.REPL_NONE)')).to.contain('only REPL_ALL');
    expect(run("redis.acl_check_cmd('get', 'a')")).to.contain('not supported');
    expect(run('local t = {} t[1] = t return t')).to.contain('-ERR reached lua stack limit');
  });

  it('ends a script that catches the error of its step limit', () => {
    expect(() => run('pcall(function() while true do end end) return 1')).to.throw('used up');
  });

  describe('when a command has an internal error', () => {
    class FaultyView extends View {
      override time(): never {
        throw new TypeError('an internal error');
      }
    }

    function runFaulty(source: string): Reply {
      const view = new FaultyView({ items: new Map(), nowMs: 0 }, interpreter);
      return interpreter(view, { source, keys: [], args: [], seed: 1 });
    }

    for (const call of ["redis.call('time')", "redis.pcall('time')", "pcall(redis.call, 'time')"]) {
      it(`throws at ${call}, so that the earlier writes don't count`, () => {
        expect(() => runFaulty(`redis.call('set', 'a', 1) ${call} return 1`)).to.throw('an internal error');
        expect(run('return 1')).to.equal(':1');
      });
    }

    it('lets a run that has missed a row be repeated', () => {
      expect(() => runFaulty("redis.call('get', 'missing') redis.call('time')")).not.to.throw();
    });
  });
});
