# The image of a Shiplog node; docs/operate/containers.md describes it. Build it in the root of a checkout:
#
#   docker build -f config/docker/Dockerfile -t shiplog .

# The base is Debian or Ubuntu, with Node.js 24.18.1 or newer and npm.
ARG BASE=docker.io/library/node:24-bookworm-slim

FROM ${BASE} AS build
WORKDIR /opt/shiplog
COPY package.json package-lock.json ./
# No install script is needed: SQLite and the compiler come as binaries, and the base has Node.js.
# TypeScript is installed in spite of --omit=dev, because it is an optional peer of Valibot.
RUN npm ci --ignore-scripts --omit=dev --no-audit --no-fund
COPY tsconfig.json tsconfig.build.json ./
COPY bin bin
COPY lib lib
COPY LICENSE ./
COPY docs/openapi.yaml docs/
COPY config/docker/healthcheck.js config/docker/
COPY config/systemd config/systemd
# The last command lets every user read the program, whatever umask the checkout was made with.
RUN sh bin/build --command \
    && rm -rf node_modules/typescript node_modules/@typescript node_modules/.bin/tsc \
    && rm -r lib tsconfig.json tsconfig.build.json \
    && chmod -R a+rX,go-w .

FROM ${BASE}
# A node needs the system's CAs, as for Amazon S3. A slim base has none.
RUN apt-get update \
    && apt-get install -y --no-install-recommends ca-certificates \
    && rm -rf /var/lib/apt/lists/*
# A new named volume gets the owner of the directory that it is mounted on.
RUN groupadd --gid 10001 shiplog \
    && useradd --uid 10001 --gid shiplog --no-create-home --home-dir /nonexistent shiplog \
    && install -d -o shiplog -g shiplog /var/lib/shiplog /etc/shiplog \
    && ln -s /opt/shiplog/bin/shiplog /usr/local/bin/shiplog
COPY --from=build /opt/shiplog /opt/shiplog

# The data is in a subdirectory, because the root of a volume may hold other files, such as lost+found.
ENV SHIPLOG_DATA_DIR=/var/lib/shiplog/node
ENV SHIPLOG_HOST=0.0.0.0
# Kubernetes can check only a numeric user against runAsNonRoot.
USER 10001:10001
WORKDIR /var/lib/shiplog
VOLUME /var/lib/shiplog
EXPOSE 4455

# Failures in the start period don't count. It leaves time to recover the log on a slow disk.
# The timeout includes the start of Node.js, which takes seconds in a throttled container. The request itself may take 5 s.
HEALTHCHECK --interval=10s --timeout=30s --start-period=10m \
    CMD ["node", "/opt/shiplog/config/docker/healthcheck.js"]

# The launcher execs Node.js, so the signals for the container reach the node itself.
ENTRYPOINT ["shiplog"]
CMD ["serve"]
