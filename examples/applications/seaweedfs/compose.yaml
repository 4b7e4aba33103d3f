x-app: &app
  image: local/seaweedfs
  restart: unless-stopped

services:
  storage:
    <<: *app
    command: server -ip=storage -ip.bind=0.0.0.0 -dir=/data -master.peers=none -master.volumeSizeLimitMB=8 -volume.preStopSeconds=0
    volumes: [/data]
    healthcheck:
      test: busybox wget -qO /dev/null http://127.0.0.1:9333/dir/assign
      interval: 1s
      retries: 60
  web:
    <<: *app
    command: filer -ip=web -ip.bind=0.0.0.0 -port=8000 -master=storage:9333
    configs: [{ source: filer, target: /etc/seaweedfs/filer.toml }]
    depends_on:
      storage: { condition: service_healthy }
      db: { condition: service_healthy }
    healthcheck:
      test: busybox wget -qO /dev/null http://127.0.0.1:8000/healthz
      interval: 1s
      retries: 60
  # It follows the filer's changes in a stream of gRPC, and copies each file.
  worker:
    <<: *app
    command: filer.backup -filer=web:8000 -filerPath=/files
    configs: [{ source: replication, target: /etc/seaweedfs/replication.toml }]
    volumes: [backup:/backup]
    depends_on:
      web: { condition: service_healthy }
  db:
    image: local/redis
    command: --appendonly yes --appendfsync always --protected-mode no
    volumes: [/data]
    restart: unless-stopped
    healthcheck:
      test: [CMD, redis-cli, ping]
      interval: 1s

volumes:
  backup:

configs:
  filer:
    content: 'redis2 = { enabled = true, address = "db:6379" }'
  replication:
    content: 'sink.local = { enabled = true, directory = "/backup" }'
