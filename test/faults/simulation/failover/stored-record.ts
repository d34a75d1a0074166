/** Reads the arbiter's record for the judges. It shares no code with the product's reader. */

export interface StoredRecord {
  readonly nonce: string;
  readonly epochNumber: number;
  readonly primaryNodeId: string;
  readonly holders: readonly string[];
  readonly isPaused: boolean;
}

export function parseStoredRecord(text: string): StoredRecord {
  const { nonce, epoch, primary, holders, pause } = JSON.parse(text) as {
    nonce: string;
    epoch: { number: number };
    primary: string;
    holders: string[];
    pause: { isPaused: boolean };
  };
  return { nonce, epochNumber: epoch.number, primaryNodeId: primary, holders, isPaused: pause.isPaused };
}
