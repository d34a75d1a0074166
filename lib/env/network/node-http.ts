/**
 * Use these instead of importing node:http and node:https (`import type` is fine). An `import` also loads the
 * WebSocket client, which takes a third of the run time of a short CLI command.
 */
export const http = process.getBuiltinModule('node:http');
export const https = process.getBuiltinModule('node:https');
