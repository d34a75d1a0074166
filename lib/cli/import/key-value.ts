/** A record as a parser reads it from a file. The node validates the key and the value. */
export interface KeyValue {
  readonly key: unknown;
  readonly value: unknown;
}
