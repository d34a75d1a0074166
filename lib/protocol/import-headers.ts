/** The request headers with which Shiplog's own programs qualify `POST /import`. */

/** Asks for the primary and its position. The request has no body, and a replica redirects it. */
export const PROBE_HEADER = 'shiplog-probe';

/** Says that the client has checked its input, which may have no records, like an empty Redis database. */
export const ALLOW_EMPTY_HEADER = 'shiplog-allow-empty';
