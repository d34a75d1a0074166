/**
 * node:http and node:https. Use these instead of importing the modules (`import type` is fine).
 *
 * An `import` would also load the Node.js WebSocket client, which takes a third of the run time of a short
 * CLI command.
 */
export const http = process.getBuiltinModule('node:http');
export const https = process.getBuiltinModule('node:https');
