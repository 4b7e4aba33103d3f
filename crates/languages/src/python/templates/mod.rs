//! What a command line of Python runs, and how a template gets its hook. Source: "Command line and environment" in the
//! manual of Python.
//!
//! Most of the CPU time of a seed with Python goes into importing the same libraries again, for each client, test and
//! restart. So a job keeps *templates*: frozen interpreters that have imported a program's libraries. `execve`
//! continues in a fork of one. The script, and the modules beside it or in `PYTHONPATH`, always run after the fork,
//! with the node's clock, process id and random bytes, and under its faults.
//!
//! Set `SEEDFAST_LOG_STARTS=1` for `seedfast` to see how each program started. `SEEDFAST_COLD_START=1` in a program's
//! `env` turns its cache off.
//!
//! # A start
//!
//! A template has the leading imports of the script and its modules, up to the first statement that is no definition,
//! such as `load_dotenv()`. For Uvicorn, Gunicorn, Celery and arq, that includes the application's. It is built outside
//! the run, so a hit and a miss give the same trace.
//!
//! The template ends before any import that has a side effect, or in which a module outside the standard library reads
//! a clock, a process id or random bytes, or looks for the program, as through `sys.path` or `__main__`. The program
//! executes the remaining imports itself, so no crash point is lost. The standard library renews its state as after any
//! fork, but other handlers of `os.register_at_fork` run only for the program's own forks.
//!
//! A fork keeps the seed of `hash()`, so no template is used twice in one run. A server's nth restart has the same one
//! in all seeds, and a client draws one of three. A job keeps at most 96 templates and 512 MiB.
//!
//! # What starts cold
//!
//! - Every runtime but CPython. Node.js, Go and the JVM have threads before they load the program, and do not survive a
//!   fork.
//! - Servers during the warm-up, a node's starts after its 16th in a run, and one in 32 other starts.
//! - Python with options other than `-bBOqsu`, with a `sitecustomize` of its own, with gevent or eventlet, or under
//!   `max_memory`.
//! - A process whose standard streams are files, sockets or terminals.
//! - A start whose interpreter or libraries were copied with `files`, or written by the node. That includes an editable
//!   installation whose directory is copied.
//! - The runner of a suite, which the shared boot holds instead.
//!
//! # Limits
//!
//! The guards do not see the following differences. A failure that one of them causes is checked against cold starts
//! (`crates/linux/src/cluster/executor/cold_starts.rs`).
//!
//! - Libraries are imported before the program's own definitions, which include decorators and calls of classes. If one
//!   of those changes what a later import does, set `SEEDFAST_COLD_START`. The same holds for the modules that Celery
//!   and asyncio load at their first use.
//! - A value that native code reads while it is imported, such as the key of a hash table, stays that of the template.
//!   So does one that a library reads through an attribute of another name, as in `self.clock()`.
//! - During its import, a library finds the program neither in `sys.modules` nor on the stack. Handlers of
//!   `pthread_atfork` run for the template's forks.
//! - `gc.get_objects()` omits the objects of the template, and `/proc/self/environ` shows the `PYTHONPATH` of the hook.
//!
//! Libraries in `PYTHONPATH` count as the program, and are not cached. A program that is installed counts as a library.
//! The workers of `uvicorn --workers` import the application themselves. Arguments and variables that differ in each
//! seed need a template for each seed.

mod imports;
mod statements;

use crate::starts::{HOOK_DIRECTORY, HOOK_SIGNAL, SourceTree, TemplatePlan, TemplatePlanner};
use imports::{ImportPlan, ImportScan};

const BYTECODE: &str = "__pycache__";
const SEARCH_PATH: &str = "PYTHONPATH";
/// The options without a value that change neither the search for modules nor whether the hook runs.
const PLAIN_OPTIONS: &str = "bBOqsu";
/// These replace parts of the standard library, and search all objects for those that exist already.
const PATCHERS: [&str; 2] = ["gevent", "eventlet"];

/// A server that imports the application which its command line names.
struct PythonLauncher {
    name: &'static str,
    /// What it imports on the way.
    modules: &'static [&'static str],
    /// Returns the application's module, if an argument or the next one names it.
    application: for<'a> fn(&'a str, &'a str) -> Option<&'a str>,
    /// The beginnings of the arguments and variables with which it may change the process before that.
    settings: &'static [&'static str],
}

const LAUNCHERS: [PythonLauncher; 4] = [
    PythonLauncher {
        name: "uvicorn",
        modules: &[
            "uvicorn.loops.auto",
            "uvicorn.protocols.http.auto",
            "uvicorn.protocols.websockets.auto",
            "uvicorn.lifespan.on",
        ],
        application: |word, _| module_before(word, ':'),
        settings: &["--env-file", "--app-dir", "--log-config", "UVICORN_"],
    },
    PythonLauncher {
        name: "gunicorn",
        modules: &["gunicorn.app.wsgiapp", "gunicorn.glogging", "gunicorn.workers.sync"],
        application: |word, _| module_before(word, ':').or(word.ends_with(".wsgi").then_some(word)),
        settings: &[
            "-c",
            "--c",
            "-e",
            "--env",
            "--pythonpath",
            "--paste",
            "--log-config",
            "-u",
            "--user",
            "GUNICORN_",
        ],
    },
    PythonLauncher {
        name: "celery",
        modules: &["celery.bin.celery"],
        application: |word, next| {
            let value = if matches!(word, "-A" | "--app") { next } else { word.strip_prefix("--app=")? };
            value.split(':').next()
        },
        settings: &["--workdir", "--loader", "--config"],
    },
    PythonLauncher {
        name: "arq",
        modules: &["arq.cli"],
        application: |word, _| module_before(word, '.'),
        settings: &["--custom-log-dict"],
    },
];

/// Returns the module of a reference such as `shop.main:app`. An address such as `localhost:80` has none.
fn module_before(word: &str, separator: char) -> Option<&str> {
    let (module, attribute) = word.rsplit_once(separator)?;
    attribute.starts_with(char::is_alphabetic).then_some(module)
}

fn variable<'a>(variables: &'a [String], name: &str) -> Option<&'a str> {
    variables.iter().find_map(|variable| variable.strip_prefix(name)?.strip_prefix('='))
}

/// Returns what a template may import for a command, or why the command starts cold.
fn plan_imports(
    tree: &mut dyn SourceTree,
    arguments: &[String],
    variables: &[String],
) -> Result<ImportPlan, &'static str> {
    let is_plain = |word: &&str| {
        word.strip_prefix('-')
            .is_some_and(|all| !all.is_empty() && all.chars().all(|own| PLAIN_OPTIONS.contains(own)))
    };
    let words = Vec::from_iter(arguments.iter().skip(1).map(String::as_str).skip_while(is_plain));
    if arguments.iter().chain(variables).any(|word| PATCHERS.iter().any(|name| word.contains(name))) {
        return Err("it patches the standard library");
    }
    let (program, directory, rest) = match &words[..] {
        _ if variable(variables, "PYTHONSAFEPATH").is_some() => return Err("PYTHONSAFEPATH"),
        ["-m" | "-c", program, rest @ ..] => (*program, ".".to_owned(), rest),
        [script, rest @ ..] if !script.starts_with('-') => {
            let path = tree.real_path(script).ok_or("the script does not exist")?;
            let directory = path.trim_end_matches(|own| own != '/').to_owned();
            (script.rsplit('/').next().unwrap_or(script), directory, rest)
        }
        _ => return Err("the interpreter has an unusual option, or no script"),
    };
    let launcher = LAUNCHERS.iter().find(|launcher| launcher.name == program);
    let search_path = variable(variables, SEARCH_PATH)
        .filter(|all| !all.is_empty())
        .into_iter()
        .flat_map(|all| all.split(':'));
    let directories = launcher.map(|_| ".").into_iter().chain([directory.as_str()]).chain(search_path);
    let directories = Vec::from_iter(directories.map(|own| if own.is_empty() { "." } else { own }));
    // Gunicorn executes such a file without being asked to.
    let has_settings_file = launcher.is_some() && tree.real_path(&format!("{program}.conf.py")).is_some();
    let mut scan = ImportScan::new(tree, &directories)?;
    // Each of these ends at the first statement that imports must not overtake.
    let _ = match words[0] {
        "-m" => scan.run_module(program),
        "-c" => scan.run_text(program),
        script => scan.run_script(script),
    };
    if let Some(launcher) = launcher.filter(|launcher| scan.has_only_imported(launcher.name)) {
        let mut given = rest.iter().copied().chain(variables.iter().map(String::as_str));
        if !has_settings_file && !given.any(|word| launcher.settings.iter().any(|own| word.starts_with(own)))
        {
            let mut pairs = rest.iter().zip(rest.iter().skip(1).chain([&""]));
            let application = pairs.find_map(|(word, next)| (launcher.application)(word, next));
            let _ = launcher
                .modules
                .iter()
                .copied()
                .chain(application)
                .try_for_each(|module| scan.import(module, &[]));
        }
    }
    scan.finish()
}

pub(super) struct PythonTemplates;

impl TemplatePlanner for PythonTemplates {
    fn is_interpreter(&self, path: &str) -> bool {
        let version = path.rsplit_once("/python").map(|(_, version)| version);
        version.is_some_and(|version| version.chars().all(|own| own.is_ascii_digit() || own == '.'))
    }

    fn plan(
        &self,
        tree: &mut dyn SourceTree,
        arguments: &[String],
        variables: &[String],
    ) -> Result<TemplatePlan, &'static str> {
        let ImportPlan { imports, own_modules, own_directories, has_metadata } =
            plan_imports(tree, arguments, variables)?;
        let search_path = Vec::from_iter(variable(variables, SEARCH_PATH));
        // Lists of strings and numbers are the same in JSON and in Python.
        let project = serde_json::json!([own_modules, own_directories, u8::from(has_metadata)]);
        let arguments = serde_json::json!([HOOK_SIGNAL, imports, search_path]);
        // With these, Python finds the hook, and none of the program's own modules.
        let others = variables.iter().filter(|variable| variable.split('=').next() != Some(SEARCH_PATH));
        Ok(TemplatePlan {
            hook_name: "sitecustomize.py",
            hook: format!("{}\nmain(ProgramGuard(*{project}), *{arguments})\n", include_str!("preload.py")),
            variables: others.cloned().chain([format!("{SEARCH_PATH}={HOOK_DIRECTORY}")]).collect(),
            cache_directory: BYTECODE,
        })
    }
}
