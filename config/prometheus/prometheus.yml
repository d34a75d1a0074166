# Give each cluster one job, with a name that begins with "shiplog", because the alerts count primaries by job.
# Paths are relative to this file.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: shiplog
    authorization:
      # This file holds a token of the scope "monitor", without the name of the scope before it.
      credentials_file: shiplog.token
    # For nodes with certificates:
    # scheme: https
    # tls_config: { ca_file: ca.pem }
    static_configs:
      - targets: ['127.0.0.1:4455', '127.0.0.1:4466']

  # For Redis gateways with --metrics-port 9121. The name of their job has to begin with "redis-gateway".
  # - job_name: redis-gateway
  #   static_configs:
  #     - targets: ['127.0.0.1:9121']
