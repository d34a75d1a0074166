/**
 * Loads node:http and node:https with `getBuiltinModule`. An `import` would also load the WebSocket client of
 * Node.js, which takes a third of the run time of a short CLI command. Importing only types is harmless.
 */
export const http = process.getBuiltinModule('node:http');
export const https = process.getBuiltinModule('node:https');
