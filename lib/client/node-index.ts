/**
 * What a program on Node.js gets from `import … from 'shiplog'`: the client, and the calls of operators to
 * single nodes.
 */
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
