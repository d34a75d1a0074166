/**
 * An internal option of `GET /watch`, for a client that needs to know how keys have changed, but not their values.
 * It is a header.
 */

/**
 * Names a percent-encoded prefix. Outside it, the watch sends only the beginning of a value, and adds the field
 * `kept` if the log says which part of the row a put has kept. It also sends a position as soon as it has
 * read the old log.
 */
export const OUTLINE_HEADER = 'shiplog-outline-except';
/** This holds the mark of a collection's type. */
export const OUTLINE_VALUE_BYTES = 32;
