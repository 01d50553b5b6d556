# Six nodes, and a one-shot service that forms them into a cluster:
#
#   export STARLING_PASSWORD=...
#   docker compose up --build --detach
#   docker compose logs create
#
# The first run of `create` introduces the nodes by container IP address. When recreated containers get new addresses, the
# nodes find each other by hostname. A primary that is stopped first fails over to its replica, within stop_grace_period,
# so restarting the nodes one at a time (`docker compose restart node1`) does not disturb clients.
#
# Ports are published to this machine only. To serve other machines, remove "127.0.0.1:" and set cluster-announce-ip to an
# address that the clients can reach.

x-node: &node
  build: .
  image: starling-kv
  init: true
  restart: unless-stopped
  stop_grace_period: 20s
  environment:
    REDISCLI_AUTH: &password ${STARLING_PASSWORD:?choose a password for the cluster}
  networks: [flock]

services:
  node1:
    <<: *node
    command: >-
      node --port 7000 --dir /data --cluster-enabled yes --cluster-node-timeout 5000
      --requirepass "${STARLING_PASSWORD}" --masterauth "${STARLING_PASSWORD}"
      --shutdown-on-sigterm failover --cluster-announce-hostname node1
    ports: ["127.0.0.1:7000:7000"]
    volumes: [data1:/data]
    healthcheck:
      test: [CMD, python, -c, "from starling.tools.admin.access import access; from starling.tools.admin.client import Client; Client(('127.0.0.1', 7000), access()).call('PING')"]
      interval: 2s
      timeout: 3s
      retries: 15

  node2:
    <<: *node
    command: >-
      node --port 7001 --dir /data --cluster-enabled yes --cluster-node-timeout 5000
      --requirepass "${STARLING_PASSWORD}" --masterauth "${STARLING_PASSWORD}"
      --shutdown-on-sigterm failover --cluster-announce-hostname node2
    ports: ["127.0.0.1:7001:7001"]
    volumes: [data2:/data]
    healthcheck:
      test: [CMD, python, -c, "from starling.tools.admin.access import access; from starling.tools.admin.client import Client; Client(('127.0.0.1', 7001), access()).call('PING')"]
      interval: 2s
      timeout: 3s
      retries: 15

  node3:
    <<: *node
    command: >-
      node --port 7002 --dir /data --cluster-enabled yes --cluster-node-timeout 5000
      --requirepass "${STARLING_PASSWORD}" --masterauth "${STARLING_PASSWORD}"
      --shutdown-on-sigterm failover --cluster-announce-hostname node3
    ports: ["127.0.0.1:7002:7002"]
    volumes: [data3:/data]
    healthcheck:
      test: [CMD, python, -c, "from starling.tools.admin.access import access; from starling.tools.admin.client import Client; Client(('127.0.0.1', 7002), access()).call('PING')"]
      interval: 2s
      timeout: 3s
      retries: 15

  node4:
    <<: *node
    command: >-
      node --port 7003 --dir /data --cluster-enabled yes --cluster-node-timeout 5000
      --requirepass "${STARLING_PASSWORD}" --masterauth "${STARLING_PASSWORD}"
      --shutdown-on-sigterm failover --cluster-announce-hostname node4
    ports: ["127.0.0.1:7003:7003"]
    volumes: [data4:/data]
    healthcheck:
      test: [CMD, python, -c, "from starling.tools.admin.access import access; from starling.tools.admin.client import Client; Client(('127.0.0.1', 7003), access()).call('PING')"]
      interval: 2s
      timeout: 3s
      retries: 15

  node5:
    <<: *node
    command: >-
      node --port 7004 --dir /data --cluster-enabled yes --cluster-node-timeout 5000
      --requirepass "${STARLING_PASSWORD}" --masterauth "${STARLING_PASSWORD}"
      --shutdown-on-sigterm failover --cluster-announce-hostname node5
    ports: ["127.0.0.1:7004:7004"]
    volumes: [data5:/data]
    healthcheck:
      test: [CMD, python, -c, "from starling.tools.admin.access import access; from starling.tools.admin.client import Client; Client(('127.0.0.1', 7004), access()).call('PING')"]
      interval: 2s
      timeout: 3s
      retries: 15

  node6:
    <<: *node
    command: >-
      node --port 7005 --dir /data --cluster-enabled yes --cluster-node-timeout 5000
      --requirepass "${STARLING_PASSWORD}" --masterauth "${STARLING_PASSWORD}"
      --shutdown-on-sigterm failover --cluster-announce-hostname node6
    ports: ["127.0.0.1:7005:7005"]
    volumes: [data6:/data]
    healthcheck:
      test: [CMD, python, -c, "from starling.tools.admin.access import access; from starling.tools.admin.client import Client; Client(('127.0.0.1', 7005), access()).call('PING')"]
      interval: 2s
      timeout: 3s
      retries: 15

  create:
    image: starling-kv
    networks: [flock]
    restart: "no"
    environment:
      REDISCLI_AUTH: *password
    # On a second start the nodes are a cluster already, and there is nothing to create.
    entrypoint: [sh, -c]
    command:
      - >-
        starling check node1:7000 ||
        starling create node1:7000 node2:7001 node3:7002 node4:7003 node5:7004 node6:7005 --replicas 1 --yes
    depends_on:
      node1: {condition: service_healthy}
      node2: {condition: service_healthy}
      node3: {condition: service_healthy}
      node4: {condition: service_healthy}
      node5: {condition: service_healthy}
      node6: {condition: service_healthy}

networks:
  flock:

volumes:
  data1:
  data2:
  data3:
  data4:
  data5:
  data6:
