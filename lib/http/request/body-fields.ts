/**
 * Guesses which fields a client has meant to send in a body. The guess ignores `Content-Type`, because curl
 * labels every body as a form. It also reads JSON that is cut off, or that has lost its quotes in a shell.
 */
export type Field = readonly [name: string, value: string];

export const LIKE_JSON = /^\s*'?[{[]/;
const PART_HEAD = /; name="([^"]*)"\r\n(?:.+\r\n){0,4}\r\n/g;

export function fieldsIn(body: string): readonly Field[] {
  if (!LIKE_JSON.test(body)) return formFieldsIn(body.replaceAll(PART_HEAD, '&$1='));
  try {
    const fields: Field[] = [];
    JSON.parse(body, (name, value: string | number | boolean | object | null) => {
      if (value !== null) fields.push([name, typeof value === 'object' ? '{}' : String(value)]);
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

function formFieldsIn(form: string): readonly Field[] {
  return [...new URLSearchParams(form.replaceAll(/[\r\n]/g, '&'))];
}
