import { fstatSync, writeFileSync } from 'node:fs';
import { Writable } from 'node:stream';
import { isatty } from 'node:tty';

const DESCRIPTOR = 1;

/**
 * Returns a stream for standard output that writes each chunk whole, or else emits an error.
 *
 * `process.stdout` does so for terminals, pipes and sockets. For a file it makes one system call for each chunk
 * and ignores the count, so it silently drops the end of a chunk that fills the disk.
 */
export function openStandardOutput(): Writable {
  const target = fstatSync(DESCRIPTOR);
  if (isatty(DESCRIPTOR) || target.isFIFO() || target.isSocket()) return process.stdout;
  return new Writable({
    write(chunk: Buffer, _encoding, done) {
      try {
        // This call continues after a short write, and so meets the error that caused it.
        writeFileSync(DESCRIPTOR, chunk);
      } catch (error) {
        return done(error as Error);
      }
      done();
    },
  });
}
