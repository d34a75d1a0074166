# Each probe costs an emulated node a TLS handshake. These values are apart, because the chart of 1.1.0 lacks them.
livenessProbe: { periodSeconds: 30, timeoutSeconds: 20 }
readinessProbe: { periodSeconds: 8, timeoutSeconds: 8, failureThreshold: 4 }
