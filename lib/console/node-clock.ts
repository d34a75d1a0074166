/** Tells the time by the node's clock, which decides when keys expire. The browser's clock may be wrong. */
import { readableDuration } from '../base/readable-units.ts';

/** The browser's clock stands in until a status has told the time. */
let originMs = Date.now() - performance.now();

/** @param timeMs the time in a status that has just arrived. */
export function setNodeTime(timeMs: number): void {
  originMs = timeMs - performance.now();
}

export function nodeTime(): Date {
  return new Date(originMs + performance.now());
}

/** Returns the time until a deadline, such as `6d 23h`. */
export function timeLeft(expires: string): string {
  const ms = Date.parse(expires) - nodeTime().getTime();
  return ms < 1_000 ? '0s' : readableDuration(ms);
}

export function hasPassed(expires: string): boolean {
  return new Date(expires) <= nodeTime();
}
