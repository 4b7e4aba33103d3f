services:
  db:
    image: local/postgres
    command: -c shared_buffers=4MB -c max_connections=30
    volumes: [/var/lib/postgresql]
    restart: unless-stopped
    healthcheck:
      test: [CMD, pg_isready, -h, localhost]
      interval: 1s
      retries: 30
  # The outside web site that the workers fetch from.
  site:
    image: local/tools
    command: busybox httpd -f -h /site
    init: true
    volumes: [./site:/site:ro]
    restart: unless-stopped
