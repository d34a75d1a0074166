/**
 * Matches the names of variables that look like options, but come from Kubernetes or Docker.
 *
 * Both set variables in a container to tell it where other services are. A service named `shiplog` or
 * `shiplog-primary` gives variables like these:
 *
 *   SHIPLOG_SERVICE_HOST=10.96.0.7       SHIPLOG_SERVICE_PORT=4455
 *   SHIPLOG_SERVICE_PORT_HTTP=4455       SHIPLOG_PORT_4455_TCP=tcp://…
 *   SHIPLOG_PORT_4455_TCP_ADDR=10.96.0.7
 *   SHIPLOG_ENV_PATH=/usr/bin            (Docker only)
 */
const BY_NAME = /^SHIPLOG_(\w+_)?(SERVICE_HOST|SERVICE_PORT(_\w+)?|PORT_\d+_(TCP|UDP|SCTP)(_\w+)?|ENV_\w+)$/;
/**
 * Patterns for Kubernetes or Docker variables whose names clash with Shiplog's options. Only the value shows
 * whether such a variable is an option: `SHIPLOG_PORT=4455` is one, but `SHIPLOG_PORT=tcp://…` is not.
 */
const BY_VALUE: readonly (readonly [name: RegExp, value: RegExp])[] = [
  [/^SHIPLOG_(\w+_)?PORT$/, /^(tcp|udp|sctp):\/\//],
  [/^SHIPLOG_(\w+_)?NAME$/, /^\/[^/]+\/[^/]+$/],
];

/** Returns true if Kubernetes or Docker set this variable for a service. Such a variable is not an option. */
export function isServiceVariable(name: string, value: string): boolean {
  return BY_NAME.test(name) || BY_VALUE.some(([names, values]) => names.test(name) && values.test(value));
}
