#!/bin/sh
# Builds `images.tar`, in the format of `docker save`, from packages of Debian 12 and conda-forge.
# It needs mmdebstrap, which gets the arguments, and micromamba.
set -eu
umask 022
here=$(realpath "$(dirname "$0")")
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
cd "$scratch"

packages=dash,coreutils,busybox,tzdata,netbase,python3,postgresql-15,redis-server,libminion-perl,libmojo-pg-perl
packages=$packages,tt-rss,dbconfig-no-thanks,php-cgi,php-pgsql
if [ "$(id -u)" = 0 ]; then mode=root; else mode=chrootless; fi
mmdebstrap --quiet --mode=$mode --variant=extract --include=$packages bookworm root "$@"
micromamba create --quiet --yes --prefix "$scratch/conda" --channel conda-forge seaweedfs=4.18

# The packages are only unpacked, so these lines do what their scripts would.
cd root
cp ../conda/bin/weed usr/bin/
mv usr/share/doc/libminion-perl/examples/linkcheck .
rm -rf dev etc/apt var/cache/apt var/lib/apt usr/bin/php-cgi* usr/lib/cgi-bin
(cd usr/share && rm -rf doc i18n javascript/d[io]j* locale man)
(cd usr/lib && rm -rf postgresql/15/lib/bitcode postgresql/15/lib/llvmjit* ./*/libLLVM* ./*/libz3* ./*/gconv)
install -d -m 1777 tmp data run/postgresql var/run/postgresql var/lib/postgresql
printf '%s\n' root:x:0:0::/:/bin/sh www-data:x:33:33::/:/bin/sh postgres:x:999:999::/:/bin/sh >etc/passwd
printf '%s\n' root:x:0: www-data:x:33: postgres:x:999: >etc/group
ln -s php8.2 usr/bin/php
printf 'extension=%s\n' pdo pdo_pgsql pgsql mbstring intl xml dom fileinfo ctype iconv posix >etc/php/8.2/cli/php.ini
printf '%s\n' display_errors=0 log_errors=0 >>etc/php/8.2/cli/php.ini
sed -i "s|%SELF_URL_PATH|http://web:8000/|; s|'syslog')|'')|; /CHECK_FOR_UPDATES/s|true|false|" etc/tt-rss/config.php
chmod -R a+w var/lib/tt-rss var/cache/tt-rss
# This compiles the modules, which each start of a test would do otherwise.
env -i lib/x86_64-linux-gnu/ld-linux-x86-64.so.2 --library-path lib/x86_64-linux-gnu:usr/lib/x86_64-linux-gnu \
    "$PWD/usr/bin/python3" -c 'import encodings.idna, http.client, json, pathlib, typing'
cat >usr/bin/start-postgres <<'END'
#!/bin/sh -e
export PGDATA=/var/lib/postgresql/data
if [ ! -e $PGDATA/PG_VERSION ]; then
    initdb --no-sync --auth=trust --encoding=UTF8 --wal-segsize=1
    echo 'host all all all trust' >>$PGDATA/pg_hba.conf
fi
exec postgres -c listen_addresses='*' "$@"
END
chmod +x usr/bin/start-postgres
cd ..

# All images share one layer, so that it is unpacked once.
tar -cf layer.tar --owner=0 --group=0 -C root .
digest=$(sha256sum layer.tar | cut -d' ' -f1)
manifest=
image() {
    cat >"$1.json" <<END
{"os": "linux", "architecture": "amd64", "rootfs": {"type": "layers", "diff_ids": ["sha256:$digest"]},
 "config": {"Env": ["PATH=/usr/lib/postgresql/15/bin:/usr/bin:/bin"], $2}}
END
    manifest=${manifest:+$manifest,}$(printf '{"Config": "%s.json", "RepoTags": ["local/%s:latest"], "Layers": ["layer.tar"]}' "$1" "$1")
}
image tools '"WorkingDir": "/data"'
image postgres '"Entrypoint": ["start-postgres"], "User": "postgres", "StopSignal": "SIGINT"'
image redis '"Entrypoint": ["redis-server"], "WorkingDir": "/data"'
image linkcheck '"Entrypoint": ["perl", "script/linkcheck"], "WorkingDir": "/linkcheck"'
image tt-rss '"User": "www-data", "WorkingDir": "/usr/share/tt-rss/www"'
image seaweedfs '"Entrypoint": ["weed", "-logtostderr"], "WorkingDir": "/data"'
echo "[$manifest]" >manifest.json
tar -cf "$here/images.tar" -- *.json layer.tar
