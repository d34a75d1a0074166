/**
 * Recognizes the variables that Kubernetes (for each Service) and Docker (for each link) set in every
 * container. For a service named `shiplog` or `shiplog-primary`, they look like options:
 *
 *   SHIPLOG_SERVICE_HOST=10.96.0.7       SHIPLOG_SERVICE_PORT=4455
 *   SHIPLOG_SERVICE_PORT_HTTP=4455       SHIPLOG_PORT=tcp://10.96.0.7:4455
 *   SHIPLOG_PORT_4455_TCP=tcp://…        SHIPLOG_PORT_4455_TCP_ADDR=10.96.0.7
 *   SHIPLOG_NAME=/web/shiplog            SHIPLOG_ENV_PATH=/usr/bin   (these two in Docker only)
 */
const BY_NAME = /^SHIPLOG_(\w+_)?(SERVICE_HOST|SERVICE_PORT(_\w+)?|PORT_\d+_(TCP|UDP|SCTP)(_\w+)?|ENV_\w+)$/;
/**
 * Variables that must be recognized by their value, because their names are also real options. For example,
 * `SHIPLOG_PORT=4455` is an option, but `SHIPLOG_PORT=tcp://…` comes from Kubernetes or Docker.
 */
const BY_VALUE: readonly (readonly [name: RegExp, value: RegExp])[] = [
  [/^SHIPLOG_(\w+_)?PORT$/, /^(tcp|udp|sctp):\/\//],
  [/^SHIPLOG_(\w+_)?NAME$/, /^\/[^/]+\/[^/]+$/],
];

/** Returns true if Kubernetes or Docker set this variable for a service, so that it is not an option. */
export function isServiceVariable(name: string, value: string): boolean {
  return BY_NAME.test(name) || BY_VALUE.some(([names, values]) => names.test(name) && values.test(value));
}
