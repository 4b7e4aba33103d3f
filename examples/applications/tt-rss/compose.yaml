include: [../common.yaml]

x-app: &app
  image: local/tt-rss
  init: true
  configs: [{ source: settings, target: /etc/tt-rss/database.php }]
  volumes: [locks:/var/lib/tt-rss, cache:/var/cache/tt-rss]
  restart: unless-stopped
  depends_on:
    schema: { condition: service_completed_successfully }

services:
  web:
    <<: *app
    command: php -S 0.0.0.0:8000
  worker:
    <<: *app
    command: php update.php --daemon
  schema:
    image: local/tt-rss
    command: >
      psql -q -h db -U postgres -f /usr/share/dbconfig-common/data/tt-rss/install/pgsql
      -c "INSERT INTO ttrss_user_prefs (owner_uid, pref_name, value) VALUES (1, 'ENABLE_API_ACCESS', 'true')"
    depends_on:
      db: { condition: service_healthy }

volumes:
  locks:
  cache:

configs:
  settings:
    content: |
      <?php
      [$$dbtype, $$dbserver, $$dbport, $$dbuser, $$dbname, $$dbpass] = ['pgsql', 'db', 5432, 'postgres', 'postgres', ''];
      define('DAEMON_SLEEP_INTERVAL', 60);
