/**
 * CI systems pass secrets as text, so an option that expects the path of a file often gets its content. A password can
 * look like any word. So a message shows a path that names no file only if it is clearly a path.
 */
const PATH_FORMS = [
  /^(\.\.?|~|\$\{?\w+\}?)\//,
  /^\/[A-Z]?[a-z\d._-]+(\/[^+=]*)?$/,
  /^[a-z\d._-]+(\/[a-z\d._-]+)+$/,
  /\.(pem|crt|key|token|password|json|txt|env|conf)$/,
];

/** The errors which mean that no file has this name. */
const MISSING_CODES: readonly unknown[] = ['ENOENT', 'ENOTDIR', 'ENAMETOOLONG', 'ERR_INVALID_ARG_VALUE'];

export const SECRET_FOR_PATH =
  'there is no file with the given name, which is not shown because it may be a secret: ' +
  'give the path of the file, such as ./tokens, not its content';

export function mayBeSecret(path: string): boolean {
  const text = path.trim().replace(/^(["'])(.*)\1$/, '$2');
  return text !== '' && (/[\r\n]/.test(text) || !PATH_FORMS.some((form) => form.test(text)));
}

/** Returns true if this error of reading `path` must be replaced by `SECRET_FOR_PATH`, and can't even be its cause. */
export function mayQuoteSecret(error: unknown, path: string): boolean {
  return MISSING_CODES.includes((error as { readonly code?: unknown }).code) && mayBeSecret(path);
}
