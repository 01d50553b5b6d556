# An addition to docker-compose.yml, with which clients without cluster support reach all shards through any node.
#
#   export STARLING_PASSWORD=... COMPOSE_FILE=docker-compose.yml:docker-compose.one-address.yml
#   docker compose up --build --detach
#   REDISCLI_AUTH=$STARLING_PASSWORD redis-cli
#
# Clients on this machine connect to 127.0.0.1:6379, 6380 or 6381, and other containers to redis:6380.

services:
  node1:
    command: node1 7000 ${STARLING_PORT_PREFIX:-700}0 --standalone-port 6380
    networks: &networks {flock: {aliases: [redis]}}
    ports: ["${STARLING_PUBLISH_IP:-127.0.0.1}:${STARLING_PORT1:-6379}:6380"]
  node2:
    command: node2 7001 ${STARLING_PORT_PREFIX:-700}1 --standalone-port 6380
    networks: *networks
    ports: ["${STARLING_PUBLISH_IP:-127.0.0.1}:${STARLING_PORT2:-6380}:6380"]
  node3:
    command: node3 7002 ${STARLING_PORT_PREFIX:-700}2 --standalone-port 6380
    networks: *networks
    ports: ["${STARLING_PUBLISH_IP:-127.0.0.1}:${STARLING_PORT3:-6381}:6380"]
  node4:
    command: node4 7003 ${STARLING_PORT_PREFIX:-700}3 --standalone-port 6380
    networks: *networks
  node5:
    command: node5 7004 ${STARLING_PORT_PREFIX:-700}4 --standalone-port 6380
    networks: *networks
  node6:
    command: node6 7005 ${STARLING_PORT_PREFIX:-700}5 --standalone-port 6380
    networks: *networks
