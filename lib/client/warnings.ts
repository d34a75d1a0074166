/** Tells a program of the arguments that the client accepts, although they may be a mistake. */

/** A program that passes its data as options must not fill the log, or this set. */
const WARNINGS_MAX = 100;
const warnedTopics = new Set<string>();

/** Emits a warning, unless the process has had one on the same topic. */
export function warnOnce(message: string, topic = message): void {
  if (warnedTopics.has(topic) || warnedTopics.size >= WARNINGS_MAX) return;
  warnedTopics.add(topic);
  if (typeof globalThis.process?.emitWarning === 'function') process.emitWarning(`Shiplog: ${message}`);
  else console.warn(`Shiplog: ${message}`);
}

/** Lets each warning appear again, so that a test does not depend on earlier tests. */
export function forgetWarnings(): void {
  warnedTopics.clear();
}
