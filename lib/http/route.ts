import { assert } from '../base/errors.ts';
import type { Scope } from '../protocol/access-token.ts';
import type { PrefixRule } from './access/prefix-rules.ts';
import type { RouteParameters } from './request/stray-input.ts';

/** Declares a route. A `DataCall` adds a handler that needs no Koa, and a `KoaRoute` one that does. */
export interface Route extends RouteParameters {
  /** GET includes HEAD. */
  readonly methods: readonly string[];
  /** If it ends in a slash, as `/get/` does, a key or a name follows it (see request/request-target.ts). */
  readonly path: string;
  /** An `open` route needs neither a token nor a certificate. */
  readonly scope: Scope | 'open';
  /** Without a rule, the route refuses a token that is limited to prefixes. */
  readonly prefixRule?: PrefixRule;
}

export class RouteTable<Entry extends Route> {
  readonly #byPath = new Map<string, Map<string, Entry>>();

  constructor(routes: readonly Entry[]) {
    for (const route of routes) {
      const byMethod = this.#byPath.get(route.path) ?? new Map<string, Entry>();
      this.#byPath.set(route.path, byMethod);
      for (const method of methodsOf(route)) {
        assert(route.scope !== undefined, `${method} ${route.path} declares no scope`);
        assert(!byMethod.has(method), `${method} ${route.path} is declared twice`);
        byMethod.set(method, route);
      }
    }
  }

  find(method: string, path: string): Entry | undefined {
    return this.#byPath.get(path)?.get(method);
  }

  methodsAt(path: string): readonly string[] {
    return [...(this.#byPath.get(path)?.keys() ?? [])].toSorted();
  }
}

export function methodsOf({ methods }: Route): readonly string[] {
  return methods.flatMap((method) => (method === 'GET' ? ['GET', 'HEAD'] : [method]));
}
