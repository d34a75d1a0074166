/** The thread of trailer-thread.ts. Its end closes the file. */
import { parentPort, workerData } from 'node:worker_threads';
import { TrailerWriter } from './snapshot-trailer.ts';

const writer = new TrailerWriter(workerData as string);

parentPort!.on('message', (message: number | 'append') => {
  if (message === 'append') parentPort!.postMessage(writer.append());
  else writer.hashUpTo(message);
});
