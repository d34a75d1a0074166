/** The properties of one error code, such as its HTTP status. */
interface ErrorKind {
  readonly status: number;
  readonly title: string;
  /** True if the request was not executed, and sending the same request again later may succeed. */
  readonly retryable: boolean;
}

/** The stable error codes. Only this table defines their HTTP statuses and titles. */
export const ERROR_KINDS = {
  // These errors are caused by the request.
  'bad-request': { status: 400, title: 'The request is malformed', retryable: false },
  'bad-key': { status: 400, title: 'The key is not acceptable', retryable: false },
  'bad-json': { status: 400, title: 'The body is not the JSON that is expected', retryable: false },
  'bad-form': { status: 400, title: 'The form body is not exactly one field named value', retryable: false },
  'bad-utf8': { status: 400, title: 'The text is not valid UTF-8', retryable: false },
  'export-incomplete': { status: 400, title: 'The export is not complete', retryable: false },
  'unknown-parameter': { status: 400, title: 'The query has an unknown parameter', retryable: false },
  'too-few-members': {
    status: 400,
    title: 'The cluster is smaller than what the request asks for',
    retryable: false,
  },
  'token-required': {
    status: 401,
    title: 'The request needs an access token that this node knows',
    retryable: false,
  },
  'scope-required': { status: 403, title: 'The access token does not allow this', retryable: false },
  'prefix-required': { status: 403, title: 'The access token is limited to other keys', retryable: false },
  'certificate-required': {
    status: 403,
    title: 'The certificate of the client does not allow this',
    retryable: false,
  },
  'foreign-origin': { status: 403, title: 'A page of another origin may not change data', retryable: false },
  'foreign-host': { status: 403, title: 'The Host header does not name this node', retryable: false },
  'not-found': { status: 404, title: 'There is nothing by this name', retryable: false },
  'no-such-route': { status: 404, title: 'There is nothing at this path', retryable: false },
  'method-not-allowed': { status: 405, title: 'This path does not take this method', retryable: false },
  'binary-value': { status: 406, title: 'The value is not UTF-8 text', retryable: false },
  'head-timeout': { status: 408, title: 'The request head did not arrive in time', retryable: true },
  'body-timeout': { status: 408, title: 'The body did not arrive in time', retryable: true },
  'history-diverged': {
    status: 409,
    title: 'The histories of the two nodes have diverged',
    retryable: false,
  },
  'chain-mismatch': { status: 409, title: 'The same position has another checksum here', retryable: false },
  'follower-ahead': {
    status: 409,
    title: 'The follower holds operations that this node does not have',
    retryable: false,
  },
  'duplicate-node': { status: 409, title: 'Another live stream has this node id', retryable: true },
  'not-a-number': { status: 409, title: 'The value is not a number that can be added to', retryable: false },
  'out-of-range': { status: 409, title: 'The number would leave the range of counters', retryable: false },
  // No client repeats a 409. One that has gathered calls sends them apart, so that its deletes still succeed.
  'quota-exceeded': { status: 409, title: 'The access token has used up its quota', retryable: false },
  'damages-collection': { status: 409, title: 'The write would damage a large collection', retryable: false },
  'evictable-queue': { status: 409, title: 'A bound would evict the jobs of this queue', retryable: false },
  'promotion-refused': { status: 409, title: 'The promotion was refused', retryable: false },
  'promotion-under-way': {
    status: 409,
    title: 'Another change of the primary is under way',
    retryable: true,
  },
  'position-gone': {
    status: 410,
    title: 'The log no longer reaches back to this position',
    retryable: false,
  },
  'position-compacted': {
    status: 410,
    title: 'The log no longer has the changes after this position',
    retryable: false,
  },
  'position-lost': { status: 410, title: 'This position is in no surviving history', retryable: false },
  'not-archived': { status: 410, title: 'The archive does not have this moment', retryable: false },
  'length-required': { status: 411, title: 'The request has no body', retryable: false },
  'precondition-failed': { status: 412, title: 'The condition does not hold', retryable: false },
  'value-too-large': { status: 413, title: 'The value is too large', retryable: false },
  'batch-too-large': { status: 413, title: 'The batch is too large', retryable: false },
  'answer-too-large': { status: 413, title: 'The answer would be too large', retryable: false },
  'unsupported-media-type': { status: 415, title: 'This content type is not supported', retryable: false },
  'range-not-satisfiable': { status: 416, title: 'The range lies outside the file', retryable: false },
  'expectation-failed': { status: 417, title: 'Only Expect: 100-continue is understood', retryable: false },
  'other-cluster': { status: 421, title: 'This node belongs to another cluster', retryable: false },
  'idempotency-key-reused': {
    status: 422,
    title: 'Another request came under this idempotency key',
    retryable: false,
  },
  'limit-reached': { status: 429, title: 'The counter is at its limit', retryable: true },
  'head-too-large': { status: 431, title: 'The request head is too large', retryable: false },
  // These errors are caused by the state of the node or the cluster.
  'not-ready': { status: 503, title: 'This node has no consistent state yet', retryable: true },
  'not-primary': { status: 503, title: 'This node is not the primary', retryable: true },
  'no-primary': { status: 503, title: 'The primary can not be reached', retryable: true },
  'read-only-replica': {
    status: 503,
    title: 'This replica is configured to reject writes',
    retryable: false,
  },
  'too-few-replicas': {
    status: 503,
    title: 'Fewer replicas can confirm a write than the server requires',
    retryable: true,
  },
  'outdated-member': {
    status: 503,
    title: 'A node or a gateway runs a release that is too old',
    retryable: true,
  },
  'not-in-step': { status: 503, title: 'This node may be behind the others', retryable: true },
  'position-not-reached': {
    status: 503,
    title: 'This node does not show this position yet',
    retryable: true,
  },
  overloaded: { status: 503, title: 'Too much is waiting already', retryable: true },
  stopping: { status: 503, title: 'This node is stopping', retryable: true },
  'outcome-unknown': {
    status: 504,
    title: 'It is not known whether the write was carried out',
    retryable: false,
  },
  'not-shown-yet': {
    status: 504,
    title: 'The write was carried out, but this node does not show it yet',
    retryable: false,
  },
  'ack-timeout': {
    status: 504,
    title: 'Fewer replicas than asked for have confirmed in time',
    retryable: false,
  },
  timeout: { status: 504, title: 'The node did not get there in time', retryable: true },
  'disk-full': { status: 507, title: 'The disk is full', retryable: true },
  internal: { status: 500, title: 'The node failed', retryable: false },
  'peer-protocol': { status: 502, title: 'The peer sent something that does not fit', retryable: true },
  'archive-failed': { status: 502, title: 'The archive can not be reached', retryable: true },
  'archive-damaged': {
    status: 502,
    title: 'An object of the archive is missing or damaged',
    retryable: false,
  },
  'archive-key-needed': { status: 502, title: 'The archive needs a key that is not here', retryable: false },
  // The errors below are failures of the node itself. A client sees their code, but never their message.
  'log-damaged': { status: 500, title: 'The log is damaged', retryable: false },
  'log-poisoned': {
    status: 500,
    title: 'A write to disk failed; the log takes no more writes',
    retryable: false,
  },
  'store-failed': { status: 500, title: 'SQLite reported an error', retryable: false },
  'row-damaged': { status: 503, title: 'The stored row of a key is damaged', retryable: true },
  'data-directory-in-use': {
    status: 500,
    title: 'Another process uses the data directory',
    retryable: false,
  },
  'data-directory-invalid': { status: 500, title: 'The data directory can not be used', retryable: false },
  'bad-config': { status: 500, title: 'The configuration is wrong', retryable: false },
  'bad-flag': { status: 500, title: 'The command line is wrong', retryable: false },
  'no-such-address': { status: 500, title: 'This machine does not have the address', retryable: true },
  'port-in-use': { status: 500, title: 'The port is taken', retryable: false },
} as const satisfies Record<string, ErrorKind>;

export type ErrorCode = keyof typeof ERROR_KINDS;

export function isErrorCode(code: unknown): code is ErrorCode {
  return typeof code === 'string' && Object.hasOwn(ERROR_KINDS, code);
}

/**
 * Says why a working node has refused a write. Other writes may succeed meanwhile, so a request that merges several is
 * worth halving. A wait may mend a lack of `space`, but never a fault of the `request`.
 */
export type Refusal = 'request' | 'space';

const SPACE_CODES: readonly ErrorCode[] = ['disk-full', 'quota-exceeded'];
/** These go by the status, so that a client also knows the codes of newer nodes. */
const REQUEST_STATUSES = [400, 403, 409, 413];

/** Returns undefined for an error that any other write would meet too, such as an outage or a wrong configuration. */
export function refusalFor(error: {
  readonly code: ErrorCode;
  readonly status: number;
}): Refusal | undefined {
  if (error.code === 'bad-config') return undefined;
  if (SPACE_CODES.includes(error.code)) return 'space';
  return REQUEST_STATUSES.includes(error.status) || error.code === 'row-damaged' ? 'request' : undefined;
}
