/** The `formats` field of `GET /status`. It covers the formats that begin without a client asking for them. */
export interface FormatsStatus {
  /** The names of the formats that nodes and gateways may write. */
  readonly allowed: readonly string[];
  /** The names of the formats that wait for `shiplog upgrade finish`. */
  readonly waiting: readonly string[];
  /** The names of the members and of this node's followers that were last seen without one of its formats. */
  readonly olderNodes: readonly string[];
}
