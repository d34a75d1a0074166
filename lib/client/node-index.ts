/** The entry point of `shiplog` on Node.js: the portable client, plus the operator calls to single nodes. */
export * from './index.ts';
export { TransportError } from '../env/network/transport.ts';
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
