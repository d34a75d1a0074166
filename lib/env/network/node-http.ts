/**
 * node:http and node:https, loaded without `import`. An `import` would also load the Node.js WebSocket
 * client. Loading that client takes a third of the run time of a short CLI command. `import type` is
 * harmless.
 */
export const http = process.getBuiltinModule('node:http');
export const https = process.getBuiltinModule('node:https');
