# The shop of ../stack. `image` has the path of an archive where you would write a name, such as `postgres:17`.

x-shop: &shop
  image: ./images/shop.tar
  environment:
    DB: db
    CACHE: cache
    BUG: ${SHOP_BUG:-none}
  depends_on:
    migrate: { condition: service_completed_successfully }
    cache: { condition: service_healthy }

x-api: &api
  <<: *shop
  command: python3 api.py 0.0.0.0 8000
  healthcheck:
    test: python3 -c "import socket; socket.create_connection(('localhost', 8000))"
    interval: 2s

services:
  db:
    image: ./images/postgres.tar
    volumes:
      - db-data:/var/lib/postgresql/data
    healthcheck:
      test: pg_isready --host localhost
      interval: 2s

  migrate:
    image: ./images/postgres.tar
    command: psql --host db --username postgres --set ON_ERROR_STOP=1 --file /schema.sql
    volumes:
      - ../stack/schema.sql:/schema.sql:ro
    depends_on:
      db: { condition: service_healthy }

  cache:
    image: ./images/redis.tar
    command: redis-server --protected-mode no --appendonly yes --appendfsync always
    healthcheck:
      test: redis-cli -e ping
      interval: 2s

  api1: *api
  api2: *api

  worker:
    <<: *shop
    command: python3 worker.py
    restart: on-failure

  # Its image has the test commands, in /opt/antithesis/test/v1/orders. They wait for its message.
  tests:
    image: ./images/shop-tests.tar
    command:
      - sh
      - -ec
      - |
        echo '{"antithesis_setup": {"status": "complete"}}' >>"$${ANTITHESIS_OUTPUT_DIR:-/tmp}/sdk.jsonl"
        exec sleep infinity
    volumes:
      - tests-state:/state
    depends_on:
      api1: { condition: service_healthy }
      api2: { condition: service_healthy }

volumes:
  db-data:
  tests-state:
