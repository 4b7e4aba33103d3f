//! Whole Compose projects in memory. The expected values are those of `docker-compose config`.

use seedfast_containers::compose::{ComposeFiles, ComposeRequest, ComposeService, ServiceMountSource, load};

/// Texts by their paths, and variables of the shell as `$NAME`.
struct Texts<'a>(&'a [(&'a str, &'a str)]);

impl ComposeFiles for Texts<'_> {
    fn exists(&self, path: &str) -> bool {
        self.0.iter().any(|(own, _)| *own == path)
    }

    fn text(&mut self, path: &str) -> Result<String, String> {
        Ok(self.0.iter().find(|(own, _)| *own == path).ok_or("absent")?.1.to_owned())
    }

    fn private_text(&mut self, path: &str) -> Result<String, String> {
        self.text(path)
    }

    fn conceal(&mut self, _: &str, _: &str) {}

    fn variable(&mut self, name: &str) -> Option<String> {
        self.text(&format!("${name}")).ok()
    }

    fn directory_name(&mut self, _: &str) -> String {
        "My Shop".to_owned()
    }
}

fn services(files: &[(&str, &str)]) -> Result<Vec<ComposeService>, String> {
    let mut request = ComposeRequest::default();
    request.files = vec![files[0].0.into()];
    request.finds_override = true;
    load(&request, &mut Texts(files)).map(|project| project.services).map_err(|error| error.to_string())
}

fn variables(service: &ComposeService) -> String {
    Vec::from_iter(service.process.environment.iter().map(|(name, value)| format!("{name}={value}")))
        .join("|")
}

#[test]
fn variables_come_from_the_shell_then_from_files_then_from_defaults() {
    let compose = "
x-common: &common { A: anchor, B: 1.10 }
services:
  a:
    build: .
    command: sh -c 'echo $$A' \"\" b\\ c && d
    env_file: [a.env, { path: absent.env, required: false }]
    environment:
      <<: *common
      A: $ONE ${TWO} ${EMPTY:-${NONE-x}} ${EMPTY-y}${TWO:+z} $5
      TWO:
      GONE:
";
    let read = services(&[
        ("compose.yaml", compose),
        ("$ONE", "shell"),
        (".env", "ONE=file\n# comment\nexport TWO = 2 # comment\nEMPTY=\n"),
        ("a.env", "A=lost\nGONE=1\nC='$ONE\\n'\nD=\"$TWO\\t\\$C\n\"\nE=a#$C"),
    ])
    .unwrap();
    assert_eq!(variables(&read[0]), "A=shell 2 x z $5|B=1.1|C=$ONE\\n|D=2\t$C\n|E=a#$ONE\\n|TWO=2");
    assert_eq!(read[0].process.command.as_ref().unwrap(), &["sh", "-c", "echo $A", "", "b c"]);
    assert_eq!(read[0].image, "myshop-a");
}

#[test]
fn files_are_included_extended_and_overridden() {
    let compose = "
include: [db/compose.yaml]
services:
  web:
    extends: { file: base/base.yaml, service: base }
    environment: [B=2]
    volumes: [./old:/data]
    links: [db:store]
  tool: { image: t, profiles: [tools] }
";
    let base = "services: { base: { image: w, user: u, command: [a], environment: { A: 1, B: 1 }, volumes: [.:/src] } }";
    let overrides = "
services:
  web: { user: !reset null, command: [b], volumes: [../new:/data] }
  db: { environment: !override [D=1] }
";
    let read = services(&[
        ("compose.yaml", compose),
        ("compose.override.yaml", overrides),
        ("base/base.yaml", base),
        ("db/compose.yaml", "services: { db: { image: 'db:$TAG', environment: [C=1] } }"),
        ("db/.env", "TAG=7"),
    ]);
    let [db, web] = &read.unwrap()[..] else { panic!("a service of another profile is active") };
    assert_eq!([&db.image, &variables(db), &variables(web)], ["db:7", "D=1", "A=1|B=2"]);
    assert_eq!((&web.process.user, &web.process.command), (&None, &Some(vec!["b".to_owned()])));
    let binds =
        ["base", "../new"].map(|path| ServiceMountSource::Bind { path: path.into(), may_be_absent: true });
    assert!(web.mounts.iter().map(|mount| &mount.source).eq(&binds));
    assert!(db.names.aliases.contains("store") && web.lifecycle.depends_on["db"] == "started");
}

#[test]
fn each_refusal_has_its_line() {
    let doubling = String::from_iter((1..40).map(|n| format!(", &a{n} [*a{0}, *a{0}]", n - 1)));
    for (line, expected) in [
        ("imgae: b", "no key `imgae`"),
        ("image: b", "also in line 3"),
        ("user: a: b", "not valid YAML"),
        ("user: ${NAME:?who}", "NAME has no value (who)"),
        ("user: ${NAME", "write `$$`"),
        ("platform: linux/arm64", "x86-64"),
        ("networks: { default: { ipv4_address: 1.2.3.4 } }", "ignore = [\"ipv4_address\"]"),
        ("depends_on: [b]", "`b` is not among"),
        ("volumes: [data:/data]", "`data` is not among"),
        ("healthcheck: { interval: 5 }", "with its unit"),
        ("env_file: a.env", "cannot read a.env"),
        ("extends: a", "cycle"),
        ("x-a: &a [*a]", "its own anchor"),
        (&format!("x-a: [&a0 {}{doubling}]", "a".repeat(9_999)), "too deeply"),
    ] {
        let error =
            services(&[("c.yaml", &format!("services:\n  a:\n    image: a\n    {line}\n"))]).unwrap_err();
        assert!(error.starts_with("c.yaml, line 4: ") && error.contains(expected), "{error}");
    }
    assert!(services(&[("c.yaml", "include: [c.yaml]")]).unwrap_err().contains("cycle"));
}
