//! `seedfast init`, and the campaigns of what it writes.

use crate::cluster_file::in_directory;
use crate::fakes::{Scratch, read_text};
use crate::lifecycle::assert_in_order;

const RUN: &str = "run cluster.toml --jobs 1 --no-shrink --rerun 0 --seeds";

/// A web server that answers 500 for ever after a crash, if it is built with `FRAGILE=1`.
const SERVER: &str = r#"
#include <arpa/inet.h>
#include <signal.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>
int main(void) {
    int is_locked = mkdir("lock", 0700) && FRAGILE, listener = socket(AF_INET, SOCK_STREAM, 0), on = 1;
    struct sockaddr_in address = { AF_INET, htons(7070) };
    signal(SIGPIPE, SIG_IGN);
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    if (bind(listener, (void *)&address, sizeof address) || listen(listener, 9)) return 1;
    for (char line[99];;) {
        FILE *client = fdopen(accept(listener, 0, 0), "r");
        while (fgets(line, sizeof line, client) && line[0] != '\r') {}
        dprintf(fileno(client), "HTTP/1.1 %d X\r\n\r\n", is_locked ? 500 : 200);
        fclose(client);
    }
}"#;

fn project(files: &[(&str, &str)]) -> Scratch {
    let scratch = Scratch::new("init");
    for (path, text) in files {
        std::fs::create_dir_all(scratch.0.join(path).parent().unwrap()).unwrap();
        scratch.put(path, text);
    }
    scratch
}

/// Checks that the report or the draft has each part, and none of those that begin with `!`.
#[track_caller]
fn finds(files: &[(&str, &str)], parts: &[&str]) {
    let scratch = project(files);
    scratch.put("cluster-test.sh", "mine");
    let all =
        in_directory(&scratch, "init --no-trial").exits(0).out + &read_text(scratch.file("cluster.toml"));
    for part in parts {
        assert_eq!(all.contains(part.trim_start_matches('!')), !part.starts_with('!'), "{part}: {all}");
    }
    assert_eq!(read_text(scratch.file("cluster-test.sh")), "mine");
}

#[test]
fn the_sample_holds_until_its_sync_is_deleted_and_is_never_overwritten() {
    let unfinished = "# An unfinished draft. While it has this line, `seedfast init` replaces it.\n";
    let scratch = project(&[("cluster.toml", unfinished)]);
    assert!(!in_directory(&scratch, "init").exits(0).out.contains("to do"));
    assert_eq!(read_text(scratch.file("cluster.schema.json")), in_directory(&scratch, "schema").out);
    in_directory(&scratch, &format!("{RUN} 0..4")).exits(0);
    let edited = read_text(scratch.file("cluster.toml")).replace("sync entries", "");
    scratch.put("cluster.toml", &edited);
    in_directory(&scratch, &format!("{RUN} 0..50")).exits(1).prints("no entry is lost");
    in_directory(&scratch, "init").exits(2).notes("cluster.toml exists");
    assert_eq!(read_text(scratch.file("cluster.toml")), edited);
}

#[test]
fn the_written_test_finds_a_service_that_does_not_recover() {
    let main =
        "func main() {\nhttp.HandleFunc(\"GET /stock\", stock)\nhttp.ListenAndServe(\":7070\", nil)\n}";
    // C stands in for Go, which the machine need not have.
    let scratch = project(&[("go.mod", ""), ("cmd/shop/main.go", main), ("bin/app.c", SERVER)]);
    in_directory(&scratch, "init").exits(0).prints("go build -o bin/app ./cmd/shop");
    for (code, seeds, text) in [(0, "0..2", "HELD"), (1, "0..50", "app:7070/stock has failed")] {
        let mut compiler = std::process::Command::new("cc");
        compiler
            .args(["bin/app.c", "-o", "bin/app", &format!("-DFRAGILE={code}")])
            .current_dir(scratch.path());
        assert!(compiler.status().unwrap().success());
        in_directory(&scratch, &format!("{RUN} {seeds}")).exits(code).prints(text);
    }
}

#[test]
fn each_kind_of_project_gets_its_command_and_what_it_lacks() {
    let compose =
        "services:\n  web: { image: shop, ports: ['53:53/udp', '9:8080'] }\n  db: { image: 'postgres:16' }";
    finds(&[("compose.yml", compose), ("go.mod", "")], &["compose = \"compose.yml\"", "web:8080 db:5432"]);
    finds(&[("compose.yaml", "services: [")], &["to do  compose.yaml, line"]);
    let main = "fn main() { TcpListener::bind(\"0.0.0.0:7000\"); }";
    finds(
        &[("Cargo.toml", "package.name = 'shop'"), ("src/main.rs", main)],
        &["debug/shop is not built", "app:7000\""],
    );
    finds(&[("Cargo.toml", ""), ("src/lib.rs", "")], &["no entry point"]);
    let library = "def reserve(login): return login.name";
    finds(
        &[("stock.py", library), ("test_stock.py", "def test_it(): pass")],
        &["[suite.tests]", "-m pytest", "they are a guess"],
    );
    let api = "import redis\napi = FastAPI()\n@api.post('/pay')\n@api.get('/health')\n@api.get('/orders')";
    finds(
        &[("requirements.txt", "fastapi\nredis"), ("shop/web.py", api)],
        &["uvicorn shop.web:api", "[server.redis]", "app:8000/orders", "pip install -r"],
    );
    let package = r#"{ "scripts": { "start": "node web.js" }, "dependencies": { "pg": "8" } }"#;
    let web = "require('pg'); http.createServer(shop).listen(process.env.PORT || 3000)";
    finds(
        &[("package.json", package), ("web.js", web), ("main.py", "")],
        &["\"node web.js\"", "[server.postgres]", "app:3000/", "npm install"],
    );
}

#[test]
fn the_variable_compose_file_selects_the_files() {
    let files = |variables| {
        [
            ("compose.yaml", "services: { cache: { image: redis } }"),
            ("compose.override.yaml", "services: { extra: { image: mongo } }"),
            ("ops/db.yaml", "services: { db: { image: '${IMAGE}' } }"),
            (".env", variables),
        ]
    };
    let both = ["compose = [\"compose.yaml\", \"ops/db.yaml\"]", "cache:6379 db:5432", "!extra"];
    finds(&files("IMAGE=postgres\nCOMPOSE_FILE=compose.yaml:./ops/db.yaml"), &both);
    finds(&files("IMAGE=postgres\nCOMPOSE_PATH_SEPARATOR=,\nCOMPOSE_FILE=compose.yaml,ops/db.yaml"), &both);
    finds(
        &files("IMAGE=postgres\nCOMPOSE_FILE=ops/db.yaml"),
        &["env_file = [\".env\"]", "db:5432", "!cache"],
    );
    finds(&files("COMPOSE_FILE=absent.yaml"), &["to do  cannot read absent.yaml"]);
    finds(&files("COMPOSE_FILE="), &["compose = \"compose.yaml\"", "extra:27017"]);
    let scratch = project(&files("COMPOSE_FILE=ops/db.yaml"));
    let mut init = crate::binary::seedfast(&["init", "--no-trial"]);
    crate::binary::ended(init.env("COMPOSE_FILE", "compose.yaml").current_dir(scratch.path()).output())
        .exits(0);
    assert!(read_text(scratch.file("cluster.toml")).contains("compose = [\"compose.yaml\"]"));
}

#[test]
fn a_service_of_compose_gets_a_request_only_with_evidence_of_http() {
    let compose = "services:
  web: { build: web, ports: [25, 8000] }
  same: { build: web, ports: [50051] }
  pay: { build: { context: ., dockerfile: pay/Dockerfile }, ports: [8080] }
  proxy: { image: haproxy, ports: [5000] }
  api: { image: api, ports: [9000], healthcheck: { test: 'curl -f http://localhost:9000/up' } }";
    finds(
        &[("compose.yaml", compose), ("web/a.py", "@app.route('/a')"), ("pay/a.go", "grpc.NewServer()")],
        &["web:8000/a same:50051 pay:8080 proxy:5000 api:9000/up"],
    );
}

/// Runs `init` for a runner in an unknown language, whose one test is a script. Returns the report and the draft.
fn tried(script: &str, files: &[(&str, &str)]) -> String {
    let scratch = project(files);
    let report = "<testcase name='a'>$result</testcase>";
    scratch.put(
        "runner",
        format!("({script}) || result='<error message=\"status 500\"/>'\necho \"{report}\" >$1"),
    );
    in_directory(&scratch, "init -- bash runner r.xml").exits(0).out
        + &read_text(scratch.file("cluster.toml"))
}

#[test]
fn the_trial_finds_the_name_the_port_and_the_protocol_of_a_server() {
    let script = r"exec 3<>/dev/tcp/store/7777 && printf '*1\r\n$4\r\nPING\r\n' >&3 && read <&3";
    let compose = [("compose.yaml", "services: { db: { image: postgres } }")];
    let text = tried(script, &compose);
    assert_in_order(&text, &["Redis at store:7777", "--port 7777", "junit = \"r.xml\""]);
    assert!(text.contains("1 passed") || text.contains("Redis is not installed"), "{text}");
    assert!(!text.contains("[server.db]") && !text.contains("stand-in"), "{text}");
}

#[test]
fn a_missing_server_is_only_a_comment_unless_a_test_needs_it() {
    let probe = "true </dev/tcp/127.0.0.1/27017";
    let needed = tried(probe, &[]);
    assert!(needed.contains("\n[server.mongodb]"), "{needed}");
    let optional = tried(&format!("{probe}; true"), &[]);
    assert_eq!(optional.contains("\n# [server.mongodb]"), needed.contains("is not installed"), "{optional}");
}

#[test]
fn an_unknown_server_gets_a_table_to_complete_and_the_tests_stay() {
    let compose = [("compose.yaml", "services: { bus: { image: 'nats:2', ports: ['4222:4222'] } }")];
    let text = tried("read </dev/tcp/127.0.0.1/4222", &compose);
    assert_in_order(
        &text,
        &["complete [server.bus]", "# image = \"nats:2\"", "port = 4222", "\n[suite.tests]"],
    );
}

#[test]
fn tests_go_before_compose_and_are_never_dropped_silently() {
    let compose = ("compose.yaml", "services: { notes: { image: 'bitnami/mongodb' } }");
    let package = ("package.json", r#"{ "scripts": { "test": "node --test" } }"#);
    finds(&[compose, package], &["MongoDB at notes:27017", "[suite.tests]", "!compose ="]);
    in_directory(&project(&[compose, package]), "init --no-suite --no-trial")
        .exits(0)
        .prints("the Compose project");
    finds(&[compose, package, ("images.tar", "")], &["compose =", "the tests are not drafted"]);
    let without_database = ("compose.yaml", "services: { api: { image: api, ports: [9000] } }");
    finds(&[without_database, package], &["compose =", "the tests are not drafted"]);
    finds(&[package, ("Shop.csproj", "")], &["a .NET project", "# junit =", "tests of Node are not drafted"]);
    finds(
        &[package, ("composer.json", r#"{ "require": { "predis/predis": "1" } }"#), ("tests/ATest.php", "")],
        &["a PHP project", "phpunit tests --log-junit", "[server.redis]", "composer install"],
    );
    let flask = [
        ("manage.py", "import flask"),
        ("requirements.txt", "psycopg2"),
        ("test_a.py", "def test_a(): pass"),
    ];
    finds(&flask, &["[server.postgres]", "!manage.py"]);
}

#[test]
fn the_words_after_two_dashes_are_a_command() {
    let drafted = |line| in_directory(&project(&[("api/main.py", "")]), &format!("init --no-trial {line}"));
    drafted("-- MODE=a;b uv run pytest --deselect=a[1]")
        .exits(0)
        .prints("`MODE='a;b' pytest --deselect='a[1]'`");
    drafted("--no-suite api").exits(0).prints("seedfast run api/cluster.toml");
    drafted("-- ").exits(2).notes("needs the command");
    drafted("--no-suite -- pytest").exits(2).notes("no --no-suite");
}

#[test]
fn settings_are_taken_over_without_their_secrets() {
    let workflow = "jobs:
  test:
    services: { pg: { image: 'postgres:16', ports: ['5433:5432'], env: { POSTGRES_PASSWORD: hunter } } }
    steps:
      - run: pytest
        env: { DATABASE_URL: 'postgresql+psycopg://ann:hunter@localhost:5433/shop?password=hunter', MODE: ci, API_TOKEN: hunter }";
    let code = "import redis\nos.environ['MODE'], os.environ['API_TOKEN'], os.environ['OTHER']";
    finds(
        &[
            (".github/workflows/ci.yml", workflow),
            (
                ".env",
                "BROKER=redis://:hunter@cache:6380/2\nOTHER=hunter\nDB_PASSWORD=hunter\nDB_NAME=\"a; hunter\"",
            ),
            ("shop.py", code),
            ("alembic.ini", ""),
            ("tests/test_shop.py", "def test_it(): pass"),
        ],
        &[
            "env.DATABASE_URL = \"postgresql+psycopg://ann@127.0.0.1:5433/shop\"",
            "env.BROKER = \"redis://127.0.0.1:6379/2\"",
            "env.MODE = \"ci\"",
            "env.API_TOKEN = \"placeholder",
            "CREATE USER",
            "alembic upgrade head",
            "!hunter",
        ],
    );
}

#[test]
fn each_language_gets_its_runner() {
    let go = "//go:build integration\npackage a\nimport \"github.com/lib/pq\"\nvar url = os.Getenv(\"TEST_DB_URL\")";
    finds(
        &[("go.mod", "require github.com/lib/pq v1"), ("a_test.go", go)],
        &["go test -tags integration ./...", "env.TEST_DB_URL = \"postgresql://"],
    );
    finds(
        &[("Cargo.toml", "dependencies.redis = '1'"), ("src/lib.rs", "use redis::Client;\n#[test]")],
        &["\"cargo test\"", "[server.redis]"],
    );
    finds(&[("Gemfile", ""), ("spec/a_spec.rb", "Redis.new")], &["exec rspec", "junit = ", "bundle add"]);
    finds(
        &[("pom.xml", "mysql-connector-j"), ("src/test/com/example/A.java", "@Test")],
        &["surefire:test", "[server.mysql]"],
    );
    finds(
        &[("package.json", r#"{ "scripts": { "test": "nyc mocha -R dot --exit" } }"#)],
        &["\"mocha -R dot --exit\"", "!junit"],
    );
    finds(
        &[("package.json", r#"{ "scripts": { "test": "mocha -r ts-node/register" } }"#)],
        &["env.TS_NODE_TRANSPILE_ONLY"],
    );
    finds(
        &[("setup.py", ""), ("tests/a_test.py", "class A(TestCase):\n    def test_it(self): pass")],
        &["unittest discover -s tests -p '*test*.py'"],
    );
    let tox = "commands =\n  python -m django test --settings=t.sqlite\n  django-admin test --settings t.postgres\n";
    finds(
        &[("tox.ini", tox), ("test_a.py", "class A(TestCase):\n    def test_it(self): pass")],
        &["django test --noinput --settings=t.postgres"],
    );
    let test = "from testcontainers.redis import RedisContainer\ndef test_it(): pass";
    finds(&[("test_a.py", test)], &["wrote  cluster_containers.py", "env.CLUSTER_REDIS_URL"]);
    let plugin = ("cluster_containers.py", "import psycopg\nURL = 'postgresql://localhost/test'");
    finds(&[("test_a.py", test), plugin], &["kept   cluster_containers.py", "!postgres"]);
}

#[test]
fn the_trial_reports_why_a_draft_fails_and_leaves_nothing_behind() {
    for (status, report) in [(0, "tried  it runs"), (1, "| no licence")] {
        let program = format!("#!/bin/sh\necho no licence\nexit {status}");
        let scratch = project(&[("main.go", "func main() {}"), ("bin/app", &program)]);
        in_directory(&scratch, "init").exits(0).prints(report);
        assert_eq!(scratch.0.read_dir().unwrap().count(), 4);
    }
}

#[test]
fn all_refusals_of_a_compose_project_are_reported() {
    let compose = "services:\n  a: { image: a, privileged: true }\n  b: { image: b, devices: [/dev/fuse] }";
    finds(&[("compose.yaml", compose)], &["compose.yaml, line 2", "compose.yaml, line 3", "[[omit]]"]);
}

#[test]
fn a_declared_database_is_migrated_and_production_stays_out() {
    let compose =
        "services: { db: { image: postgres, volumes: ['./a.sql:/docker-entrypoint-initdb.d/a.sql'] } }";
    finds(
        &[
            ("compose.yaml", compose),
            ("a.sql", ""),
            ("alembic.ini", ""),
            (".env", "DATABASE_URL=postgres://hunter:x@hunter.example.com/hunter?schema=shop"),
            (".env.example", "REGION=north"),
            ("shop.py", "region: str\nOTHER = 'mysql://'"),
            ("test_migrations.py", "def test_it(): migrate()"),
        ],
        &["cat a.sql", "&& python3 -m alembic", "?schema=shop", "env.REGION", "!MySQL", "!hunter"],
    );
}

#[test]
fn the_drafted_keys_of_maven_select_a_method_in_a_module() {
    let runner = r#"[ "${1:--Dtest=A#pays}" = '-Dtest=A#pays' ] || exit
        mkdir -p shop/target/surefire-reports
        echo '<testcase classname="A" name="pays{int}[1]"/>' >shop/target/surefire-reports/TEST-A.xml"#;
    let pom = "<module>shop</module><argLine>";
    let files = [("pom.xml", pom), ("shop/src/test/A.java", "@Test"), ("mvn.sh", runner)];
    finds(&files, &["compile surefire:test", "!forkCount"]);
    let scratch = project(&files);
    in_directory(&scratch, "init --no-trial").exits(0);
    let draft = read_text(scratch.file("cluster.toml"));
    let keys =
        draft.split_inclusive('\n').filter(|line| line.starts_with("junit") || line.starts_with("select"));
    let keys = String::from_iter(keys);
    scratch.put("c.toml", format!("[suite.tests]\ncommand = 'sh mvn.sh'\nfiles = ['mvn.sh']\n{keys}"));
    in_directory(&scratch, "explore c.toml --bound 0 -j1").prints("1 of 1 pass");
}

#[test]
fn the_database_of_a_variable_is_created_and_the_packages_of_pdm_and_hatch_are_named() {
    for (variable, manifest) in [
        ("DATABASE__NAME", "tool.pdm.dev-dependencies.test = ['pytest-shop']"),
        ("SQL_DATABASE", "tool.hatch.envs.default.dependencies = ['pytest-shop']"),
    ] {
        let test = format!("import psycopg, os\ndef test_a(): os.environ['{variable}']");
        let example = format!("{variable}=orders");
        let files = [
            ("pyproject.toml", manifest),
            ("setup.py", "psycopg"),
            ("test_a.py", &test),
            (".env.example", &example),
        ];
        finds(&files, &["CREATE DATABASE \"orders\"", "-e . pytest-shop"]);
    }
}

#[test]
fn a_variable_that_an_error_names_is_supplied_without_copying_a_private_value() {
    let test = "import os, unittest
assert os.path.exists('../.env'), 'SHOP_NAME is required'
key = os.environ['SECRET_KEY']
mode = os.environ['MAIL_MODE']
class Shop(unittest.TestCase):
    def test_nothing(self): pass
    def test_owner(self): os.environ['SHOP_OWNER']";
    let scratch = project(&[
        (".git/HEAD", ""),
        (".env", "SHOP_NAME=private1\n"),
        (".envrc", "SECRET_KEY=private2\nMAIL_MODE=private3\nSHOP_OWNER=private4\n"),
        (".env.example", "MAIL_MODE=console\n"),
        ("api/test_shop.py", test),
    ]);
    let ran = in_directory(&scratch, "init api -- python3 -m unittest").exits(0);
    ran.prints("1 passed").prints("names the variable SHOP_OWNER");
    let draft = read_text(scratch.file("api/cluster.toml"));
    assert_in_order(&draft, &["../.env", r#"MAIL_MODE = "console""#, r#"SECRET_KEY = "placeholder"#]);
    assert!(!draft.contains("private") && !draft.contains(".envrc"), "{draft}");
}

#[test]
fn without_a_trial_servers_get_the_names_that_the_code_uses() {
    let files = [
        ("shop.py", "db = redis.Redis(\"db\")\nHTTPServer((\"\", 8000), Shop)"),
        ("test_shop.py", "class T(TestCase):\n  def test_it(self): import client"),
        ("client.py", "HTTPConnection(\"shop\", 8000)"),
        ("tests/samples/other.py", "REDIS_PORT = 6378"),
        ("compose.yaml", "services: { cache: { image: redis } }"),
    ];
    finds(
        &files,
        &[
            "Redis at db:6379",
            "[server.db]",
            "[server.shop]",
            "[suite.tests]",
            "explore cluster.toml --for 2m",
            "!compose =",
        ],
    );
    in_directory(&project(&files), "init --no-suite --no-trial").exits(0).prints("the Compose project");
}

#[test]
fn without_a_trial_the_code_shows_drivers_ports_logins_and_migrations() {
    let go = [("go.mod", ""), ("a_test.go", "package a\nimport \"github.com/lib/pq\"")];
    finds(&[go[0], go[1], ("db/migrations/1.up.sql", "")], &["[server.postgres]", "find ./db/migrations"]);
    finds(&[go[0], go[1], ("a.go", "//go:embed schema.sql"), ("schema.sql", "")], &["!migrate"]);
    let properties = ("src/test/application.properties", "spring.datasource.url=jdbc:mysql://sql/shop");
    finds(&[("pom.xml", ""), ("src/test/A.java", "@Test"), properties], &["[server.sql]", "`shop`"]);
    let test = "def test_a(): connect('postgresql://clerk:hunter@pg:5433/shop')";
    finds(
        &[("requirements.txt", "psycopg"), ("test_a.py", test)],
        &["PostgreSQL at pg:5433", "CREATE USER \"clerk\"", "127.0.0.1:5433/shop", "!5432", "!hunter"],
    );
}
