/**
 * Loads Node's HTTP modules without `import`, which would also load the WebSocket client. That takes a third
 * of a short command's run time. Type imports are not affected.
 */
export const http = process.getBuiltinModule('node:http');
export const https = process.getBuiltinModule('node:https');
