/** Describes the names, types and labels in an answer of `/metrics`. */
export function* metricFacts(text: string): Generator<string> {
  for (const [, name, type] of text.matchAll(/^# TYPE (\w+) (\w+)$/gm)) yield `${name} is a ${type}`;
  for (const [, name, labels] of text.matchAll(/^(\w+)\{(.*)\} /gm)) {
    for (const [, label] of labels!.matchAll(/(\w+)="(?:[^"\\]|\\.)*"/g)) yield `${name} has label ${label}`;
  }
}
