# A complete cluster on one machine, with a volume as its deep store. See deploy/README.md for
# usage.
name: alluvium

x-role: &role
  image: alluvium
  pull_policy: never # build the image locally with `make image`
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  stop_grace_period: 30s

x-secret: &secret
  ALLUVIUM_CLUSTER_SECRET: ${ALLUVIUM_CLUSTER_SECRET:?set it to a random string shared by all nodes}
  ALLUVIUM_DEEP_STORE: file:///var/lib/deep-store

x-controller: &controller
  <<: *role
  command: [controller]
  environment:
    <<: *secret
    ALLUVIUM_ADMIN_PASSWORD: ${ALLUVIUM_ADMIN_PASSWORD:?set it to the password for the admin user}
    ALLUVIUM_PEERS: Controller_controller-0_9000=controller-0:9001=controller-0:9002,Controller_controller-1_9000=controller-1:9001=controller-1:9002,Controller_controller-2_9000=controller-2:9001=controller-2:9002

x-follower: &follower
  <<: *role
  environment:
    <<: *secret
    ALLUVIUM_CONTROLLERS: controller-0:9002,controller-1:9002,controller-2:9002

# Each node advertises its host name to the others, so the host name must match the service name.
services:
  controller-0:
    <<: *controller
    hostname: controller-0
    volumes: ["controller-0:/var/lib/alluvium", "deep-store:/var/lib/deep-store"]
    ports: ["127.0.0.1:9000:9000"]
  controller-1:
    <<: *controller
    hostname: controller-1
    volumes: ["controller-1:/var/lib/alluvium", "deep-store:/var/lib/deep-store"]
  controller-2:
    <<: *controller
    hostname: controller-2
    volumes: ["controller-2:/var/lib/alluvium", "deep-store:/var/lib/deep-store"]
  server-0:
    <<: *follower
    command: [server]
    hostname: server-0
    volumes: ["server-0:/var/lib/alluvium", "deep-store:/var/lib/deep-store"]
  server-1:
    <<: *follower
    command: [server]
    hostname: server-1
    volumes: ["server-1:/var/lib/alluvium", "deep-store:/var/lib/deep-store"]
  minion:
    <<: *follower
    command: [minion]
    hostname: minion
    volumes: ["deep-store:/var/lib/deep-store"]
  broker:
    <<: *follower
    command: [broker]
    hostname: broker
    volumes: ["deep-store:/var/lib/deep-store"]
    ports: ["127.0.0.1:8099:8099", "127.0.0.1:5433:5433"]

volumes:
  controller-0:
  controller-1:
  controller-2:
  server-0:
  server-1:
  deep-store:
