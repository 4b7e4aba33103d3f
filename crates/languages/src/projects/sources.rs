//! The code of a project, and what it shows in any language.

use std::collections::BTreeMap;
use std::path::Path;

/// The plugin that a draft may bring. It names every database, so a later draft must not read it.
pub const CONTAINERS_PLUGIN: &str = "cluster_containers.py";
pub const MOST_ENTRIES: usize = 20_000;
/// The ports that a program is more likely to connect to than to listen on.
const DATABASE_PORTS: [u16; 8] = [2379, 3306, 4222, 5432, 5672, 6379, 9092, 27017];

/// Returns a regular expression that is compiled once.
#[doc(hidden)]
#[macro_export]
macro_rules! __pattern {
    ($text:literal) => {{
        use $crate::projects::Regex;
        static COMPILED: std::sync::LazyLock<Regex> =
            std::sync::LazyLock::new(|| Regex::new($text).expect("the pattern is valid"));
        &*COMPILED
    }};
}
pub use __pattern as pattern;

/// Returns the names in a directory, in order.
pub fn names_in(directory: &Path) -> Vec<String> {
    let entries = directory.read_dir().into_iter().flatten().flatten().take(MOST_ENTRIES);
    let mut names = Vec::from_iter(entries.filter_map(|entry| entry.file_name().into_string().ok()));
    names.sort();
    names
}

pub struct ProjectFile {
    /// The path below the project.
    pub path: String,
    /// Its lines, except comments. The directives of Go stay.
    pub text: String,
}

impl ProjectFile {
    pub fn is_test(&self) -> bool {
        self.path.split(['/', '_', '.']).any(|word| matches!(word, "test" | "tests" | "spec" | "conftest"))
    }
}

/// Whether a text has one of the fragments that `|` separates.
pub fn mentions(text: &str, fragments: &str) -> bool {
    fragments.split('|').any(|fragment| text.contains(fragment))
}

pub fn listens(text: &str) -> bool {
    // These contain a fragment by chance.
    let text = text.replace("reserve(", "").replace("observe(", "").replace("EventListener", "");
    mentions(
        &text,
        "listen(|Listen|Server(|Server::|serve(|start_server|run_app|app.run(|uvicorn|Run(\":|Start(\":|gin.Default(|gin.New(|rocket::",
    )
}

/// Returns the first number that may be a port, in a line that listens or else in one that has an address.
pub fn port(text: &str) -> Option<u16> {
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

pub fn uses_http(text: &str) -> bool {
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

/// Returns a path that answers `GET` without parameters. A health check comes last, since it exercises the least.
pub fn route(text: &str) -> Option<&str> {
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

/// Returns the variables that the code reads, each with whether its line has a default.
pub fn variables_read_by(code: &[ProjectFile]) -> BTreeMap<&str, bool> {
    let access = pattern!(
        r#"(?i:env)\w*(?:\.get|\.fetch|::var|!)?(?:[(\[] *["']|\.)([A-Z][A-Z0-9_]+)\b["'\])]*( *(?:,|\|\||\?\?|or|\.unwrap_or\() *(?:["']\w|\d))?"#
    );
    let lines = code.iter().flat_map(|file| file.text.lines()).filter(|line| mentions(line, "env|Env|ENV"));
    let mut names = BTreeMap::new();
    for found in lines.flat_map(|line| access.captures_iter(line)) {
        let name = found.get(1).map_or("", |name| name.as_str());
        *names.entry(name).or_insert(true) &= found.get(2).is_some();
    }
    names
}
