/** The environment variables that a kubelet gives to a container. */
import type { KubernetesServer } from '../../../support/kubernetes-server.ts';
import { type Container, type FieldReference, type Pod, unsupported } from './api-objects.ts';

type Variables = Record<string, string>;

export function variablesOf(api: KubernetesServer, pod: Pod, container: Container): Variables {
  if (pod.spec.enableServiceLinks) unsupported('enableServiceLinks');
  if (container.envFrom !== undefined) unsupported('envFrom');
  const variables = { ...api.variables };
  for (const { name, value = '', valueFrom } of container.env ?? []) {
    variables[name] =
      valueFrom === undefined
        ? expand(value, variables)
        : fieldOf(pod, valueFrom.fieldRef ?? unsupported(`the source of the variable ${name}`));
  }
  return variables;
}

/** Replaces each `$(NAME)`. As in Kubernetes, a reference to an unknown variable stays as it is. */
export function expand(text: string, variables: Readonly<Variables>): string {
  return text.replaceAll(/\$\((\w+)\)/g, (reference, name: string) => variables[name] ?? reference);
}

export function fieldOf({ metadata }: Pod, { fieldPath }: FieldReference): string {
  const fields: Variables = { 'metadata.name': metadata.name, 'metadata.namespace': metadata.namespace };
  return fields[fieldPath] ?? unsupported(`the field ${fieldPath}`);
}
