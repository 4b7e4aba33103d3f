//! Reads the text of a project, and guesses from it how its service is reached.

use seedfast_campaign::__private::is_secret_name;
use seedfast_campaign::scenario_files::decode;
use std::collections::VecDeque;
use std::path::Path;

/// The plugin that a draft may bring. It names every database, so a later draft must not read it.
pub(super) const CONTAINERS_PLUGIN: &str = "cluster_containers.py";
const MOST_FILES: usize = 1_000;
const MOST_ENTRIES: usize = 20_000;
const LARGEST_FILE: u64 = 256 << 10;
const FOREIGN_DIRECTORIES: [&str; 4] = ["node_modules", "target", "vendor", "site-packages"];
/// These are skipped only at the top. Further down they are packages, such as `com/example` and `config/env`.
const SIDE_DIRECTORIES: [&str; 8] =
    ["example", "examples", "docs", "bench", "benchmarks", "dist", "build", "coverage"];
/// The ports that a program is more likely to connect to than to listen on.
const DATABASE_PORTS: [u16; 8] = [2379, 3306, 4222, 5432, 5672, 6379, 9092, 27017];

/// Returns a regular expression that is compiled once.
macro_rules! pattern {
    ($text:literal) => {{
        static COMPILED: std::sync::LazyLock<regex_lite::Regex> =
            std::sync::LazyLock::new(|| regex_lite::Regex::new($text).expect("the pattern is valid"));
        &*COMPILED
    }};
}
pub(super) use pattern;

/// Returns the text of a small file, and an empty one for anything else.
pub(super) fn read(path: &Path) -> String {
    let is_small = path.metadata().is_ok_and(|file| file.is_file() && file.len() <= LARGEST_FILE);
    is_small.then(|| decode(&std::fs::read(path).ok()?)).flatten().unwrap_or_default()
}

/// Returns `package.json`, or null.
pub(super) fn package_manifest(project: &Path) -> serde_json::Value {
    serde_json::from_str(&read(&project.join("package.json"))).unwrap_or_default()
}

/// Returns the names in a directory, in order.
pub(super) fn names_in(directory: &Path) -> Vec<String> {
    let entries = directory.read_dir().into_iter().flatten().flatten().take(MOST_ENTRIES);
    let mut names = Vec::from_iter(entries.filter_map(|entry| entry.file_name().into_string().ok()));
    names.sort();
    names
}

pub(super) struct ProjectFile {
    /// The path below the project.
    pub(super) path: String,
    /// Its lines, except comments. The directives of Go stay.
    pub(super) text: String,
}

impl ProjectFile {
    pub(super) fn is_test(&self) -> bool {
        self.path.split(['/', '_', '.']).any(|word| matches!(word, "test" | "tests" | "spec" | "conftest"))
    }

    /// Whether a file among the tests prepares them, unlike their cases and their sample data.
    pub(super) fn prepares_tests(&self) -> bool {
        let name = self.path.rsplit('/').next().unwrap_or_default().to_lowercase();
        let has_cases =
            mentions(&self.text, "def test|func Test|\nit(| it(|\ntest(| test(|describe|test]|@Test");
        let is_support = mentions(
            &name,
            "__init__|helper|util|setup|config|settings|common|fixture|base|env|db|application",
        );
        name == "conftest.py" || self.text.contains("func TestMain(") || (is_support && !has_cases)
    }
}

/// Returns the files with one of some endings, the shallow ones first.
pub(super) fn collect(project: &Path, endings: &[&str]) -> Vec<ProjectFile> {
    let mut files = Vec::new();
    let mut pending = VecDeque::from(names_in(project));
    for _ in 0..MOST_ENTRIES {
        let Some(path) = pending.pop_front().filter(|_| files.len() < MOST_FILES) else { break };
        let whole = project.join(&path);
        let name = path.rsplit('/').next().unwrap_or(&path);
        if name.starts_with('.')
            || name == CONTAINERS_PLUGIN
            || FOREIGN_DIRECTORIES.contains(&name)
            || SIDE_DIRECTORIES.contains(&path.as_str())
            || whole.join("pyvenv.cfg").exists()
            || whole.join("conda-meta").exists()
        {
            continue;
        }
        if whole.is_dir() && !whole.is_symlink() && pending.len() < MOST_ENTRIES {
            pending.extend(names_in(&whole).iter().map(|name| format!("{path}/{name}")));
        } else if endings.iter().any(|ending| name.ends_with(ending)) {
            let is_code = |line: &&str| {
                line.starts_with("//go:")
                    || !["//", "# "].iter().any(|mark| line.trim_start().starts_with(mark))
            };
            files.push(ProjectFile {
                text: read(&whole).split_inclusive('\n').filter(is_code).collect(),
                path,
            });
        }
    }
    files
}

/// Whether a text has one of the fragments that `|` separates.
pub(super) fn mentions(text: &str, fragments: &str) -> bool {
    fragments.split('|').any(|fragment| text.contains(fragment))
}

/// Whether a command may contain a secret: after the name of one, or in a URL.
pub(super) fn may_hold_secret(command: &str) -> bool {
    let names = pattern!(r"--[\w-]+|\w+=").find_iter(command);
    command.contains("://")
        || names.map(|name| name.as_str()).any(|name| !name.contains("NoTests") && is_secret_name(name))
}

pub(super) fn listens(text: &str) -> bool {
    // These contain a fragment by chance.
    let text = text.replace("reserve(", "").replace("observe(", "").replace("EventListener", "");
    mentions(
        &text,
        "listen(|Listen|Server(|Server::|serve(|start_server|run_app|app.run(|uvicorn|Run(\":|Start(\":|gin.Default(|gin.New(|rocket::",
    )
}

pub(super) fn uses_http(text: &str) -> bool {
    // A server of HTTP/2 refuses HTTP/1, and it is not known which port is the other's.
    if mentions(
        text,
        "grpc.server(|grpc.aio.server(|grpc.NewServer(|grpc.Server(|tonic::transport::Server|http2.create",
    ) {
        return false;
    }
    let fragments = "http|.route(|flask|fastapi|starlette|django|wsgi|express|fastify|koa|axum|actix|hyper|warp|rocket|gin-gonic|fiber";
    mentions(&text.to_lowercase(), fragments)
}

/// Returns the first number that may be a port, in a line that listens or else in one that has an address.
pub(super) fn port(text: &str) -> Option<u16> {
    let number = |line: &str| {
        let mut numbers =
            line.split(|letter: char| !letter.is_alphanumeric()).filter_map(|word| word.parse().ok());
        numbers.find(|port| (*port == 80 || *port > 1024) && !DATABASE_PORTS.contains(port))
    };
    let has_address = |line: &&str| {
        let mut words = line.split(|letter: char| !letter.is_alphabetic());
        words.any(|word| word.eq_ignore_ascii_case("port")) || mentions(line, "0.0.0.0|Addr|addr|ADDR")
    };
    let listening = text.lines().filter(|line| listens(line) || line.contains("bind("));
    listening.chain(text.lines().filter(has_address)).find_map(number)
}

/// Returns the hosts in `shop:8000` and in `"shop", 8000`.
pub(super) fn hosts_with_port(text: &str, port: u16) -> Vec<&str> {
    let port = port.to_string();
    let address = pattern!(r#"(?://|["'])([a-z0-9][a-z0-9.-]*)(?::|["'], *(?:port *[=:] *)?)(\d+)"#);
    let lines = text.lines().filter(|line| line.contains(&port));
    let found = lines.flat_map(|line| address.captures_iter(line)).filter(|found| found[2] == port);
    found.filter_map(|found| Some(found.get(1)?.as_str())).filter(|host| *host != "port").collect()
}

/// Returns a path that answers `GET` without parameters. A health check comes last, since it exercises the least.
pub(super) fn route(text: &str) -> Option<&str> {
    let is_route = |line: &&str| {
        let line = line.to_lowercase();
        mentions(&line, "get(|\"get |route(|handlefunc(|handle(|path ==|url ==")
            && (line.contains("get") || !mentions(&line, "post|put|delete|patch"))
    };
    let is_plain = |path: &&str| {
        path.starts_with('/')
            && path.chars().all(|letter| letter.is_ascii_alphanumeric() || "/-_".contains(letter))
    };
    let literals = text.lines().filter(is_route).flat_map(|line| line.split(['"', '\'']));
    let paths = literals.map(|literal| literal.trim_start_matches("GET ")).filter(is_plain);
    paths.min_by_key(|path| mentions(path, "health|ready|live|ping"))
}
