include: [../common.yaml]

x-app: &app
  image: local/linkcheck
  environment: { MOJO_MODE: production }
  configs: [{ source: settings, target: /linkcheck/linkcheck.conf }]
  restart: unless-stopped
  depends_on:
    db: { condition: service_healthy }

services:
  web:
    <<: *app
    command: daemon -l http://*:8000
    healthcheck:
      test: busybox wget -qO /dev/null http://127.0.0.1:8000/links
      interval: 1s
  worker:
    <<: *app
    command: minion worker

configs:
  settings:
    content: "{pg => 'postgresql://postgres@db/postgres', secrets => ['example']}"
