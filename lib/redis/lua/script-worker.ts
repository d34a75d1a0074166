/** The thread of `ScriptThread`. Any error ends it, because the interpreter may be damaged then. */
import { parentPort } from 'node:worker_threads';
import { type Transaction, evaluate } from '../transactions/evaluate.ts';
import type { Rows } from '../transactions/view.ts';
import { loadInterpreter } from './interpreter.ts';

const port = parentPort!;

void loadInterpreter().then((interpreter) => {
  port.on('message', ({ transactions, rows }: { transactions: Transaction[]; rows: Rows }) => {
    port.postMessage(evaluate(transactions, rows, interpreter));
  });
  port.postMessage('ready');
});
