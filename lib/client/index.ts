/**
 * What a program on Node.js gets from `import … from 'shiplog'`: the client, and the calls of operators to
 * single nodes.
 */
export * from '../connect/index.ts';
export { TransportError } from '../env/transport.ts';
export { type Access, type AccessOptions, openAccess } from './access.ts';
export { ExportDownload, type ExportDownloadOptions } from './export-download.ts';
export { type FoundPrimary, findPrimary } from './find-primary.ts';
export {
  type ImportAccount,
  type ImportEnd,
  ImportUpload,
  type ImportUploadOptions,
} from './import-upload.ts';
export { ShiplogClient, type ShiplogClientOptions } from './shiplog-client.ts';
export { type StatusDocument } from './status-document.ts';
