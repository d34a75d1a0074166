/**
 * Variables that Kubernetes (for each Service of a namespace) and Docker (for each link) set in every
 * container. A service called `shiplog`, or `shiplog-primary`, gives them names that begin like those of
 * options:
 *
 *   SHIPLOG_SERVICE_HOST=10.96.0.7        SHIPLOG_SERVICE_PORT=4455        SHIPLOG_SERVICE_PORT_HTTP=4455
 *   SHIPLOG_PORT=tcp://10.96.0.7:4455     SHIPLOG_PORT_4455_TCP=tcp://…    SHIPLOG_PORT_4455_TCP_ADDR=10.96.0.7
 *   SHIPLOG_NAME=/web/shiplog             SHIPLOG_ENV_PATH=/usr/bin        (Docker only)
 */
const BY_NAME = /^SHIPLOG_(\w+_)?(SERVICE_HOST|SERVICE_PORT(_\w+)?|PORT_\d+_(TCP|UDP|SCTP)(_\w+)?|ENV_\w+)$/;
/** These may also be options: then their values tell. */
const BY_VALUE: readonly (readonly [name: RegExp, value: RegExp])[] = [
  [/^SHIPLOG_(\w+_)?PORT$/, /^(tcp|udp|sctp):\/\//],
  [/^SHIPLOG_(\w+_)?NAME$/, /^\/[^/]+\/[^/]+$/],
];

/** Whether this was set for a service, and not for this node. */
export function isServiceVariable(name: string, value: string): boolean {
  return BY_NAME.test(name) || BY_VALUE.some(([names, values]) => names.test(name) && values.test(value));
}
