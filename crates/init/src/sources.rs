//! Reads the text of a project, and guesses from it how its service is reached.

pub(super) use seedfast_languages::projects::{
    ProjectFile, listens, mentions, names_in, pattern, port, route, uses_http, variables_read_by,
};

use seedfast_campaign::text::shell_word;
use seedfast_campaign::{decode_leniently, is_secret_name};
use seedfast_languages::projects::{CONTAINERS_PLUGIN, MOST_ENTRIES, ProjectView};
use std::collections::VecDeque;
use std::ops::Deref;
use std::path::Path;

const MOST_FILES: usize = 1_000;
const LARGEST_FILE: u64 = 256 << 10;
const FOREIGN_DIRECTORIES: [&str; 4] = ["node_modules", "target", "vendor", "site-packages"];
/// These are skipped only at the top. Further down they are packages, such as `com/example` and `config/env`.
const SIDE_DIRECTORIES: [&str; 8] =
    ["example", "examples", "docs", "bench", "benchmarks", "dist", "build", "coverage"];

/// Returns the text of a small file, and an empty one for anything else.
pub(super) fn read(path: &Path) -> String {
    let is_small = path.metadata().is_ok_and(|file| file.is_file() && file.len() <= LARGEST_FILE);
    let bytes = is_small.then(|| std::fs::read(path).ok()).flatten();
    decode_leniently(&bytes.unwrap_or_default())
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

/// Whether a file prepares the tests, unlike their cases and their sample data.
pub(super) fn prepares_tests(file: &ProjectFile) -> bool {
    let name = file.path.rsplit('/').next().unwrap_or_default().to_lowercase();
    let has_cases = mentions(&file.text, "def test|func Test|\nit(| it(|\ntest(| test(|describe|test]|@Test");
    let is_support =
        mentions(&name, "__init__|helper|util|setup|config|settings|common|fixture|base|env|db|application");
    file.is_test()
        && (name == "conftest.py" || file.text.contains("func TestMain(") || (is_support && !has_cases))
}

/// Returns the hosts in `shop:8000` and in `"shop", 8000`.
fn hosts_with_port(text: &str, port: u16) -> Vec<&str> {
    let port = port.to_string();
    let address = pattern!(r#"(?://|["'])([a-z0-9][a-z0-9.-]*)(?::|["'], *(?:port *[=:] *)?)(\d+)"#);
    let lines = text.lines().filter(|line| line.contains(&port));
    let found = lines.flat_map(|line| address.captures_iter(line)).filter(|found| found[2] == port);
    found.filter_map(|found| Some(found.get(1)?.as_str())).filter(|host| *host != "port").collect()
}

/// Returns the hosts at which tests, or clients that they import, call a port. There are none if they start the service.
pub(super) fn hosts_called_by_tests(code: &[ProjectFile], port: u16) -> Vec<&str> {
    let tests = || code.iter().filter(|file| file.is_test());
    if tests().any(|file| listens(&file.text) || mentions(&file.text, "Popen(|spawn(|TestClient|test_client"))
    {
        return Vec::new();
    }
    let is_imported = |file: &ProjectFile| {
        let module = Path::new(&file.path).file_stem().unwrap_or_default().to_string_lossy();
        let mut lines = tests().flat_map(|test| test.text.lines());
        lines.any(|line| mentions(line, "import|require") && line.contains(&*module))
    };
    code.iter()
        .map(|file| (file, hosts_with_port(&file.text, port)))
        .filter(|(file, hosts)| {
            !hosts.is_empty() && (file.is_test() || (!listens(&file.text) && is_imported(file)))
        })
        .flat_map(|(_, hosts)| hosts)
        .collect()
}

/// A project as the languages see it.
pub(super) struct ProjectFolder<'a>(pub(super) &'a Path);

impl Deref for ProjectFolder<'_> {
    type Target = Path;

    fn deref(&self) -> &Path {
        self.0
    }
}

impl ProjectView for ProjectFolder<'_> {
    fn read(&self, path: &Path) -> String {
        read(path)
    }

    fn shell_word(&self, word: &str) -> String {
        shell_word(word)
    }

    /// Whether a command may contain a secret: after the name of one, or in a URL.
    fn may_hold_secret(&self, command: &str) -> bool {
        let names = pattern!(r"--[\w-]+|\w+=").find_iter(command);
        command.contains("://")
            || names.map(|name| name.as_str()).any(|name| !name.contains("NoTests") && is_secret_name(name))
    }
}

#[cfg(test)]
mod tests {
    use super::ProjectFolder;
    use seedfast_languages::projects::ProjectKind;
    use serde_json::json;

    #[test]
    fn only_the_runner_is_taken_from_a_script() {
        let directory = tempfile::tempdir().unwrap();
        let node = ProjectKind::all().find(|kind| kind.name == "Node").unwrap();
        for (script, expected) in [
            (
                "eslint . && docker compose up -d && c8 node --test test/; docker compose down",
                "node --test test/",
            ),
            ("cross-env NODE_ENV=test API_KEY=x jest --coverage -i", "NODE_ENV=test jest -i"),
            ("npm run lint && pnpm unit", "vitest run"),
            (
                "cd api && DB=pg dotenv -e .env.test -- ./node_modules/.bin/jest",
                "cd api && DB=pg dotenv -e .env.test -- jest",
            ),
            ("vitest --coverage.provider v8 --passWithNoTests", "vitest --passWithNoTests"),
            ("jest --token abc", "npm run test"),
            ("xo && c8 ava --serial", "ava --serial"),
            ("nyc tape 'test/*.js'", "tape 'test/*.js'"),
            ("yarn jest", "jest"),
            ("npm test", "npm test"),
        ] {
            let scripts = json!({ "test": script, "lint": "eslint jest.config.js", "unit": "vitest run" });
            std::fs::write(directory.path().join("package.json"), json!({ "scripts": scripts }).to_string())
                .unwrap();
            let suite = (node.suite)(&ProjectFolder(directory.path()), &[]).unwrap();
            assert_eq!(suite.command, expected, "{script}");
        }
    }
}
