# The keys of images and Compose projects that this release added.
. ./common

mkdir -p tree/app archive
echo of the image >tree/app/text
tar -C tree -cf archive/layer.tar app
layer=$(sha256sum <archive/layer.tar | cut -d ' ' -f 1)
cat >archive/config.json <<END
{"architecture":"amd64","os":"linux","rootfs":{"type":"layers","diff_ids":["sha256:$layer"]},
 "config":{"Entrypoint":["/bin/cat"],"Cmd":["text"],"WorkingDir":"/app"}}
END
echo '[{"Config":"config.json","RepoTags":["shop-web:latest"],"Layers":["layer.tar"]}]' >archive/manifest.json
tar -C archive -cf images.tar config.json layer.tar manifest.json

top='faults = []
images = ["images.tar"]
machine_paths = ["/usr", "/bin", "/lib", "/lib64"]'
for setting in 'init = false 0' 'init = true 1'; do
    printf '%s\n' "$top" '[test.one]' 'image = { built = "absent", alias = "shop-web" }' \
        'entrypoint = ["/bin/sh", "-c", "test $$ = 1"]' "${setting% *}" >one.toml
    campaign "${setting##* }"
done

printf '%s\n' "$top" 'faults_for = "1s"' '[server.one]' 'image = "shop-web"' 'entrypoint = "/bin/sleep 1000"' \
    'ready = { command = "/bin/true", inherit = true }' >one.toml
holds

cat >compose.yaml <<'END'
services:
  web:
    image: shop-web
    entrypoint: ["/bin/sh", "-c", "test -e /extra || echo omitted; exec sleep 1000"]
    privileged: true
    volumes: ["./tree:/extra"]
END
cat >one.toml <<END
$top
warm_up = "1s"
faults_for = "1s"
compose = "compose.yaml"
omit = [{ service = "web", keys = ["privileged"], mounts = ["/extra"] }]
judges.rule.at_end = "omitted"
END
holds
