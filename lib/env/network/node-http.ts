/**
 * Node's HTTP without `import`: for the list of its exports Node would load its WebSocket client, too, which
 * is a third of the time that a short command takes. Types are imported as ever.
 */
export const http = process.getBuiltinModule('node:http');
export const https = process.getBuiltinModule('node:https');
