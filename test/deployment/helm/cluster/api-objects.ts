/** The members of Kubernetes' objects that the tests read. The API server fills in the defaults. */

export interface Metadata {
  readonly name: string;
  readonly namespace: string;
  readonly uid: string;
  readonly labels?: Readonly<Record<string, string>>;
  readonly deletionTimestamp?: string;
  readonly deletionGracePeriodSeconds?: number;
}

export interface List<Item> {
  readonly items: readonly Item[];
}

export interface Pod {
  readonly metadata: Metadata;
  readonly spec: {
    readonly hostname?: string;
    readonly serviceAccountName: string;
    readonly enableServiceLinks: boolean;
    readonly securityContext: SecurityContext & {
      readonly fsGroup?: number;
      readonly fsGroupChangePolicy?: 'Always' | 'OnRootMismatch';
    };
    readonly initContainers?: readonly Container[];
    readonly containers: readonly Container[];
    readonly volumes?: readonly Volume[];
  };
  readonly status: {
    readonly podIP?: string;
    readonly conditions?: readonly { readonly type: string; readonly status: string }[];
  };
}

export interface SecurityContext {
  readonly runAsUser?: number;
  readonly runAsGroup?: number;
  readonly readOnlyRootFilesystem?: boolean;
}

export interface Container {
  readonly command?: readonly string[];
  readonly args?: readonly string[];
  readonly env?: readonly {
    readonly name: string;
    readonly value?: string;
    readonly valueFrom?: { readonly fieldRef?: FieldReference };
  }[];
  readonly envFrom?: readonly object[];
  readonly ports?: readonly { readonly name?: string; readonly containerPort: number }[];
  readonly volumeMounts?: readonly {
    readonly name: string;
    readonly mountPath: string;
    readonly subPath?: string;
    readonly readOnly?: boolean;
  }[];
  readonly securityContext?: SecurityContext;
  readonly startupProbe?: Probe;
  readonly livenessProbe?: Probe;
  readonly readinessProbe?: Probe;
  readonly lifecycle?: { readonly preStop?: { readonly sleep?: { readonly seconds: number } } };
}

export interface FieldReference {
  readonly fieldPath: string;
}

export interface Probe {
  readonly httpGet?: { readonly scheme: string; readonly port: string | number; readonly path: string };
  readonly initialDelaySeconds?: number;
  readonly periodSeconds: number;
  readonly timeoutSeconds: number;
  readonly successThreshold: number;
  readonly failureThreshold: number;
}

export interface Volume {
  readonly name: string;
  readonly emptyDir?: object;
  readonly persistentVolumeClaim?: { readonly claimName: string };
  readonly configMap?: KeySelection & { readonly name: string; readonly defaultMode: number };
  readonly secret?: KeySelection & { readonly secretName: string; readonly defaultMode: number };
  readonly projected?: { readonly sources: readonly Projection[]; readonly defaultMode: number };
}

export interface Projection {
  readonly configMap?: KeySelection & { readonly name: string };
  readonly secret?: KeySelection & { readonly name: string };
  readonly serviceAccountToken?: { readonly path: string; readonly expirationSeconds: number };
  readonly downwardAPI?: {
    readonly items: readonly { readonly path: string; readonly fieldRef: FieldReference }[];
  };
}

export interface KeySelection {
  readonly items?: readonly { readonly key: string; readonly path: string }[];
}

/** A ConfigMap, or a Secret. The values of a Secret are in base64. */
export interface KeyValues {
  readonly data: Readonly<Record<string, string>>;
}

export interface EndpointSlice {
  readonly metadata: Metadata;
  readonly ports: readonly { readonly port: number }[] | null;
  readonly endpoints:
    | readonly {
        readonly addresses: readonly string[];
        readonly hostname?: string;
        readonly conditions: { readonly ready: boolean };
      }[]
    | null;
}

/** Returns the path of a namespace's objects in the core API group, such as `pods` or `pods/NAME`. */
export function pathIn(namespace: string, resource: string): string {
  return `/api/v1/namespaces/${namespace}/${resource}`;
}

/** The stand-in refuses what it does not implement, so that no part of a pod is ignored in silence. */
export function unsupported(feature: string): never {
  throw new Error(`the stand-in for the kubelet does not implement ${feature}`);
}
