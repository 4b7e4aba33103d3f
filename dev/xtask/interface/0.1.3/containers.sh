# Container images and Compose files. The image has no programs, so nodes see those of the machine.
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
for image in '"shop-web"' '{ name = "shop-web:latest" }' '{ built = "shop-web" }' '"images.tar"' \
    '"tree"
command = "/bin/cat /app/text"
read_only = true'; do
    printf '%s\n' "$top" 'judges.rule.at_end = "of the image"' '[client.one]' "image = $image" >one.toml
    holds
done
exits 0 seedfast images
prints shop-web

cat >compose.yaml <<'END'
services:
  web:
    build: .
    entrypoint: ["/bin/sh", "-c", "echo $$WORD login with $$TOKEN; exec sleep 1000"]
    environment: { WORD: first, TOKEN: "${TOKEN}" }
    privileged: true
    profiles: [backend]
  unwanted:
    image: absent
END
printf '%s\n' 'services:' '  web:' '    environment: { WORD: second }' >ci.yaml
echo TOKEN=not-for-reports >ci.env
cat >one.toml <<END
$top
warm_up = "1s"
faults_for = "1s"
judges.rule.never = "second login"

[compose]
file = ["compose.yaml", "ci.yaml"]
profiles = ["backend"]
env_file = "ci.env"
name = "shop"
without = ["unwanted"]
ignore = ["privileged"]
END
campaign 1 --out found
prints 'second login with \*\*\*'
cp stdout found/report
exits 1 grep -r not-for-reports found
exits 0 seedfast images --clean

mkdir project
printf '%s\n' 'services:' '  web:' '    image: shop-web' >project/compose.yaml
exits 0 seedfast init project
exits 0 grep -q '^compose = ' project/cluster.toml
