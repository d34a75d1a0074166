# Two Shiplog nodes with automatic failover, and a witness as their arbiter; docs/operate/containers.md describes them.
#
#   cd config/docker && docker compose up --build --wait
name: shiplog

x-container: &container
  image: shiplog
  # The service `tokens` builds the image. It is in no registry.
  pull_policy: never
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ['no-new-privileges:true']

x-server: &server
  <<: *container
  restart: unless-stopped
  # A primary takes up to 12 s to wait for a replica and hand over to it, and then up to 12 s to stop.
  stop_grace_period: 25s

x-member: &member
  <<: *server
  # Compose stops the witness last, so a primary that stops can still hand over.
  depends_on:
    witness: { condition: service_healthy }

x-member-options: &member-options
  SHIPLOG_PEERS: http://node1:4455,http://node2:4455
  SHIPLOG_FIRST_PRIMARY: http://node1:4455
  SHIPLOG_TOKEN_FILE: /etc/shiplog/tokens
  SHIPLOG_ARBITER: http://witness:4455/shiplog
  SHIPLOG_ARBITER_CREDENTIALS_FILE: /etc/shiplog/witness-token
  SHIPLOG_ACK_DEFAULT: step

services:
  # This service makes the access tokens at the first start, and ends.
  tokens:
    <<: *container
    build:
      context: ../..
      dockerfile: config/docker/Dockerfile
    network_mode: none
    healthcheck: { disable: true }
    entrypoint: [sh, -ec]
    command:
      - |
        umask 077
        test -s /etc/shiplog/tokens || shiplog token new >/etc/shiplog/tokens
        test -s /etc/shiplog/witness-token || shiplog token new client-write >/etc/shiplog/witness-token
        test -s /etc/shiplog/redis-token || sed -n '/^client-write /{p;q}' /etc/shiplog/tokens >/etc/shiplog/redis-token
        test -s /etc/shiplog/redis-password || node -p 'crypto.randomUUID()' >/etc/shiplog/redis-password
    volumes:
      - tokens:/etc/shiplog

  witness:
    <<: *server
    depends_on:
      tokens: { condition: service_completed_successfully }
    environment:
      SHIPLOG_NAME: witness
      SHIPLOG_ADVERTISE: http://witness:4455
      SHIPLOG_TOKEN_FILE: /etc/shiplog/witness-token
    volumes:
      - witness:/var/lib/shiplog
      - tokens:/etc/shiplog:ro

  node1:
    <<: *member
    environment:
      <<: *member-options
      SHIPLOG_NAME: node1
      SHIPLOG_ADVERTISE: http://node1:4455
    ports:
      - 127.0.0.1:4455:4455
    volumes:
      - node1:/var/lib/shiplog
      - tokens:/etc/shiplog:ro

  node2:
    <<: *member
    environment:
      <<: *member-options
      SHIPLOG_NAME: node2
      SHIPLOG_ADVERTISE: http://node2:4455
    ports:
      - 127.0.0.1:4466:4455
    volumes:
      - node2:/var/lib/shiplog
      - tokens:/etc/shiplog:ro

  # The gateway for Redis clients starts with `--profile redis`.
  redis:
    <<: *server
    profiles: [redis]
    depends_on:
      node1: { condition: service_healthy }
    command: [redis, --host, 0.0.0.0, --port, '6379', --password-file, /etc/shiplog/redis-password]
    healthcheck:
      test: [CMD, node, -e, "net.connect(6379, '127.0.0.1').end()"]
    environment:
      SHIPLOG_URL: http://node1:4455,http://node2:4455
      SHIPLOG_TOKEN_FILE: /etc/shiplog/redis-token
    ports:
      - 127.0.0.1:6379:6379
    volumes:
      - tokens:/etc/shiplog:ro

volumes:
  tokens:
  witness:
  node1:
  node2:
