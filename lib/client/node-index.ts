/**
 * The entry point of `shiplog` on Node.js. It exports all of `shiplog/client`, and the calls that operators
 * make to single nodes. Everything that this file imports must run on Node.js 20.
 */
export * from './index.ts';
export { TransportError } from '../env/network/transport.ts';
export type { FailoverPauseOutcome, FailoverStatus } from '../protocol/failover-document.ts';
export { type Access, type AccessOptions, openAccess } from './admin/access.ts';
export { ExportDownload, type ExportDownloadOptions } from './admin/export-download.ts';
export { type FoundPrimary, findPrimary } from './admin/find-primary.ts';
export {
  type ImportAccount,
  type ImportEnd,
  ImportUpload,
  type ImportUploadOptions,
} from './admin/import-upload.ts';
export { ShiplogClient, type ShiplogClientOptions } from './admin/shiplog-client.ts';
export { type StatusDocument } from './admin/status-document.ts';
