/** The environment variables of a process. */
export type Variables = Readonly<Record<string, string | undefined>>;

/** Returns a variable's value. An empty one counts as unset: service managers clear variables that way. */
export function variable(variables: Variables, name: string): string | undefined {
  return variables[name] === '' ? undefined : variables[name];
}
