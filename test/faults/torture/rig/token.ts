/** The rig sends this admin token with its requests. A node without a token file ignores it. */
export const RIG_TOKEN = 'torture-rig-admin-0123456789abcdefghijklmno';
export const RIG_HEADERS = { authorization: `Bearer ${RIG_TOKEN}` } as const;
