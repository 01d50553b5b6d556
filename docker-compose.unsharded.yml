# A cluster that looks like one standalone Redis to any client. It starts as one primary with two replicas, and can
# grow to three shards. docs/containers.md is the manual.
#
#   export STARLING_PASSWORD=... COMPOSE_FILE=docker-compose.unsharded.yml
#   docker compose up --build --detach
#   REDISCLI_AUTH=$STARLING_PASSWORD redis-cli
#
# Clients on this machine connect to 127.0.0.1:6379, 6380 or 6381, and other containers to redis:6379.

# A name of its own keeps the volumes apart from those of docker-compose.yml.
name: starling-unsharded

x-container: &container
  image: ${STARLING_IMAGE:-starling-kv}
  pull_policy: never # node1 builds it.
  init: true
  read_only: true
  tmpfs: [/tmp, /data] # Otherwise Docker would make an anonymous volume for /data.
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  environment:
    REDISCLI_AUTH: &password ${STARLING_PASSWORD:?choose a password for the cluster}

x-node: &node
  <<: *container
  tmpfs: [/tmp]
  networks:
    default: {aliases: [redis]} # This name leads to all running nodes.
  restart: unless-stopped
  # A primary that is stopped first hands over to a replica, for up to shutdown-timeout (10 s).
  stop_grace_period: 20s
  environment:
    REDISCLI_AUTH: *password
    STARLING_REQUIREPASS: *password
    STARLING_MASTERAUTH: *password
    STARLING_CLUSTER_SECRET: # Passed on if it is set.
  # A node's command gives this script its name, its published port for the tools, and any further directives.
  # `--appendonly yes` keeps the AOF with a further `--save ""`.
  entrypoint:
    - sh
    - -ec
    - |
      name=$$0 published_port=$$1
      shift
      exec starling node --dir /data --appendonly yes --shutdown-on-sigterm failover --metrics-port 9121 \
        --cluster-enabled yes --cluster-node-timeout 5000 --cluster-announce-hostname $$name --port 7000 \
        --cluster-shards 1 --cluster-seeds "node1:7000 node2:7000 node3:7000" --cluster-write-acks 1 \
        --standalone-port 6379 --standalone-replica-port 6380 --sentinel-port 26379 \
        --cluster-settle-ms 2000 --cluster-external-port 7001 --cluster-announce-client-port $$published_port \
        --cluster-announce-client-ipv4 ${STARLING_PUBLISH_IP:-127.0.0.1} --activedefrag yes "$$@"
  # A node is "starting" until it has loaded its data and the cluster is up. From then on it only has to answer,
  # so that other nodes' failures do not make it unhealthy. Bash costs a fraction of starting Python.
  healthcheck:
    test:
      - CMD
      - bash
      - -ec
      - |
        expect() {
          exec 3<>/dev/tcp/127.0.0.1/9121
          printf 'GET %s HTTP/1.0\r\n\r\n' "$$1" >&3
          grep -q "$$2" <&3
        }
        if [ ! -e /tmp/started ]; then
          expect /ready '^HTTP/1.1 200'
          expect /metrics '^redis_cluster_state 1'
          touch /tmp/started
        fi
        expect /live '^HTTP/1.1 200'
    interval: 5s
    timeout: 30s
    retries: 6
    start_period: 1h

x-further-node: &further
  <<: *node
  profiles: [grow]

services:
  node1:
    <<: *node
    build: .
    command: node1 ${STARLING_PORT_PREFIX:-700}0
    ports:
      - ${STARLING_PUBLISH_IP:-127.0.0.1}:${STARLING_PORT1:-6379}:6379
      - ${STARLING_PUBLISH_IP:-127.0.0.1}:${STARLING_PORT_PREFIX:-700}0:7001
    volumes: [data1:/data]
  node2:
    <<: *node
    command: node2 ${STARLING_PORT_PREFIX:-700}1
    ports:
      - ${STARLING_PUBLISH_IP:-127.0.0.1}:${STARLING_PORT2:-6380}:6379
      - ${STARLING_PUBLISH_IP:-127.0.0.1}:${STARLING_PORT_PREFIX:-700}1:7001
    volumes: [data2:/data]
  node3:
    <<: *node
    command: node3 ${STARLING_PORT_PREFIX:-700}2
    ports:
      - ${STARLING_PUBLISH_IP:-127.0.0.1}:${STARLING_PORT3:-6381}:6379
      - ${STARLING_PUBLISH_IP:-127.0.0.1}:${STARLING_PORT_PREFIX:-700}2:7001
    volumes: [data3:/data]

  # These start only with COMPOSE_PROFILES=grow, as spares. `starling scale --nodes 3` drains them again.
  node4:
    <<: *further
    command: node4 ${STARLING_PORT_PREFIX:-700}3 --cluster-ordinal 3
    ports: ["${STARLING_PUBLISH_IP:-127.0.0.1}:${STARLING_PORT_PREFIX:-700}3:7001"]
    volumes: [data4:/data]
  node5:
    <<: *further
    command: node5 ${STARLING_PORT_PREFIX:-700}4 --cluster-ordinal 4
    ports: ["${STARLING_PUBLISH_IP:-127.0.0.1}:${STARLING_PORT_PREFIX:-700}4:7001"]
    volumes: [data5:/data]
  node6:
    <<: *further
    command: node6 ${STARLING_PORT_PREFIX:-700}5 --cluster-ordinal 5
    ports: ["${STARLING_PUBLISH_IP:-127.0.0.1}:${STARLING_PORT_PREFIX:-700}5:7001"]
    volumes: [data6:/data]
  node7:
    <<: *further
    command: node7 ${STARLING_PORT_PREFIX:-700}6 --cluster-ordinal 6
    ports: ["${STARLING_PUBLISH_IP:-127.0.0.1}:${STARLING_PORT_PREFIX:-700}6:7001"]
    volumes: [data7:/data]
  node8:
    <<: *further
    command: node8 ${STARLING_PORT_PREFIX:-700}7 --cluster-ordinal 7
    ports: ["${STARLING_PUBLISH_IP:-127.0.0.1}:${STARLING_PORT_PREFIX:-700}7:7001"]
    volumes: [data8:/data]
  node9:
    <<: *further
    command: node9 ${STARLING_PORT_PREFIX:-700}8 --cluster-ordinal 8
    ports: ["${STARLING_PUBLISH_IP:-127.0.0.1}:${STARLING_PORT_PREFIX:-700}8:7001"]
    volumes: [data9:/data]

  # An idle container for the tools: docker compose exec admin starling top node1:7000
  # It waits for healthy nodes, so `docker compose up --detach` returns only when the cluster is up.
  admin:
    <<: *container
    entrypoint: [sleep, infinity]
    depends_on: &nodes
      node1: &healthy {condition: service_healthy}
      node2: *healthy
      node3: *healthy

  # Continuous backup, which starts only with COMPOSE_PROFILES=archive. docs/archive.md is the manual.
  archive:
    <<: *container
    profiles: [archive]
    restart: unless-stopped
    stop_grace_period: 20s # It stores its last segments for up to 10 s.
    tmpfs: [/tmp]
    volumes: [archive:/data]
    environment:
      REDISCLI_AUTH: ${STARLING_ARCHIVE_PASSWORD:-${STARLING_PASSWORD}}
      ARCHIVE: ${STARLING_ARCHIVE:-/data/archive}
      TMPDIR: /data/tmp # Snapshots need a disk.
      # These are passed on if they are set.
      AWS_ACCESS_KEY_ID:
      AWS_SECRET_ACCESS_KEY:
      AWS_SESSION_TOKEN:
      AWS_REGION:
      AWS_ENDPOINT_URL:
      AWS_SERVER_SIDE_ENCRYPTION:
      AWS_SSE_KMS_KEY_ID:
      AWS_TIMEOUT:
    # The container outlives the archiver, which refuses a new cluster, so that a restore can run in it.
    entrypoint:
      - sh
      - -c
      - |
        mkdir -p "$$TMPDIR"
        trap 'kill $$!; wait $$!; exit 0' TERM INT
        delay=0
        while :; do
          started=$$(date +%s)
          starling archive run redis:7000 "$$ARCHIVE" ${STARLING_ARCHIVE_OPTIONS:-} &
          wait $$!
          touch /tmp/archiver-ended
          delay=$$(($$(date +%s) - started > 60 ? 1 : delay < 30 ? 2 * delay + 1 : 60))
          echo "Not archiving. Trying again in $$delay s. A new cluster needs a new STARLING_ARCHIVE."
          sleep $$delay &
          wait $$!
        done
    healthcheck:
      test: [CMD-SHELL, 'test -z "$$(find /tmp -maxdepth 1 -name archiver-ended -mmin -2)"']
      interval: 10s
    depends_on: *nodes

volumes:
  data1:
  data2:
  data3:
  data4:
  data5:
  data6:
  data7:
  data8:
  data9:
  archive:
