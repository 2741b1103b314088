# Three members and four workers. See docs/run/containers.md.
x-node: &node
  image: holt
  restart: unless-stopped
  stop_grace_period: 30s
  environment:
    HOLT_CONNECT: m1:7001,m2:7001,m3:7001
    HOLT_SECRET: ${HOLT_SECRET:?write it into the file .env}
  healthcheck:
    test: holt eval 'assert(node:ready { timeout = 2 })'

services:
  m1:
    <<: *node
    command: run /fleet/member.lua --name m1 --listen 0.0.0.0:7001 --advertise m1:7001 --insecure --data data
    volumes: [".:/fleet:ro", "m1:/var/lib/holt"]
  m2:
    <<: *node
    command: run /fleet/member.lua --name m2 --listen 0.0.0.0:7001 --advertise m2:7001 --insecure --data data
    volumes: [".:/fleet:ro", "m2:/var/lib/holt"]
  m3:
    <<: *node
    command: run /fleet/member.lua --name m3 --listen 0.0.0.0:7001 --advertise m3:7001 --insecure --data data
    volumes: [".:/fleet:ro", "m3:/var/lib/holt"]
  worker:
    <<: *node
    command: run /fleet/worker.lua
    volumes: [".:/fleet:ro"]
    depends_on: [m1, m2, m3]
    deploy: { replicas: 4 }

volumes: { m1: {}, m2: {}, m3: {} }
