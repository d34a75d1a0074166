/** Replacements for `fetch`, and responses for them to return. */
import { once } from 'node:events';
import type { ConnectOptions } from '../../lib/client/index.ts';

export type Fetch = NonNullable<ConnectOptions['fetch']>;

/** Never responds, and fails when the request is aborted. */
export const silent: Fetch = async (_url, { signal }) => {
  await once(signal!, 'abort');
  throw signal!.reason;
};

/** Returns a node's response to a successful read or write of one key. */
export function success(body = 'OK'): Response {
  return new Response(body, { headers: { 'shiplog-position': '1.aaaa-1' } });
}

export function problem(status: number, code: string): Response {
  return Response.json({ code, detail: `the detail of ${code}` }, { status });
}

/** Returns a `fetch` that returns or throws the given outcomes in order, and then repeats the last. */
export function inOrder(...outcomes: readonly (Response | Error)[]): Fetch & { count: number } {
  const next = async (): Promise<Response> => {
    const outcome = outcomes[Math.min(counting.count, outcomes.length - 1)]!;
    counting.count += 1;
    if (outcome instanceof Error) throw outcome;
    return new Response(await outcome.clone().text(), outcome);
  };
  const counting = Object.assign(next, { count: 0 });
  return counting;
}
