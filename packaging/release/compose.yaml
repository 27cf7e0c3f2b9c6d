# A highly available Trivet cluster in three containers, for development and tests.
#
#     docker compose up --detach --wait
#     kubectl --kubeconfig trivet/kubeconfig get nodes
name: trivet

x-node: &node
  image: "@IMAGE@"
  privileged: true
  stop_grace_period: 1m
  healthcheck:
    test: [CMD, test, -e, /dev/shm/trivet-ready]
    interval: 2s
    retries: 150

services:
  node1:
    <<: *node
    hostname: node1
    command: [--token-file, /shared/token]
    ports: ["127.0.0.1:16443:16443"]
    volumes: ["node1:/var/lib/trivet", "shared:/shared", "./trivet:/output"]
    # The nodes know each other by address, so the addresses are fixed.
    networks: { nodes: { ipv4_address: 172.30.251.11 } }
  node2:
    <<: *node
    hostname: node2
    command: [--token-file, /shared/token, --join, 172.30.251.11]
    volumes: ["node2:/var/lib/trivet", "shared:/shared"]
    networks: { nodes: { ipv4_address: 172.30.251.12 } }
  node3:
    <<: *node
    hostname: node3
    command: [--token-file, /shared/token, --join, 172.30.251.11]
    volumes: ["node3:/var/lib/trivet", "shared:/shared"]
    networks: { nodes: { ipv4_address: 172.30.251.13 } }

networks:
  nodes:
    ipam: { config: [{ subnet: 172.30.251.0/24 }] }

volumes: { node1: {}, node2: {}, node3: {}, shared: {} }
