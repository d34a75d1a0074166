/** A key and its value, parsed from an import file. Neither is validated yet: the node does that. */
export interface KeyValue {
  readonly key: unknown;
  readonly value: unknown;
}
