/**
 * Guesses which fields a client has meant to send in a body. The guess ignores `Content-Type`, because curl
 * labels every body as a form. It also reads JSON that is cut off, or that has lost its quotes in a shell.
 */
export type Field = readonly [name: string, value: string];

export const LIKE_JSON = /^\s*'?[{[]/;
const PART_HEAD = /; name="([^"]*)"\r\n(?:.+\r\n){0,4}\r\n/g;
const JSON_TOKEN = /"(?:[^"\\]|\\.)*"?|[{}[\]]|[^"{}[\]]+/gs;

/** Leaves out the fields of JSON that ask for nothing: those that are null, false or empty. */
export function fieldsIn(body: string): readonly Field[] {
  if (!LIKE_JSON.test(body)) return formFieldsIn(body.replaceAll(PART_HEAD, '&$1='));
  try {
    const fields: Field[] = [];
    JSON.parse(body, (name, value: string | number | boolean | object | null) => {
      if (typeof value !== 'object') {
        if (value !== false && value !== '') fields.push([name, String(value)]);
      } else if (Object.keys(value ?? {}).length > 0) fields.push([name, '{}']);
      return value;
    });
    return fields;
  } catch {
    return formFieldsIn(
      body
        .replaceAll(/["'\\\s]/g, '')
        .replaceAll(':', '=')
        .replaceAll(/[{}[\],]/g, '&'),
    );
  }
}

/** Works like `fieldsIn`, but reads only the outermost level of JSON. */
export function outerFieldsIn(body: string): readonly Field[] {
  if (!LIKE_JSON.test(body)) return fieldsIn(body);
  let depth = 0;
  return fieldsIn(
    body.replaceAll(JSON_TOKEN, (token) => {
      if (token === '{' || token === '[') return ++depth === 1 ? token : depth === 2 ? '"…"' : '';
      if (token === '}' || token === ']') return --depth === 0 ? token : '';
      if (depth > 1) return '';
      // If the JSON is cut off, the parts of such a string would pass for fields.
      return token.startsWith('"') && /[{}[\],&]/.test(token) ? '"…"' : token;
    }),
  );
}

function formFieldsIn(form: string): readonly Field[] {
  return [...new URLSearchParams(form.replaceAll(/[\r\n]/g, '&'))];
}
