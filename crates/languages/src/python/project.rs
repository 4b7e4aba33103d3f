//! What `seedfast init` detects in a project of Python.

use crate::projects::{
    CONTAINERS_PLUGIN, ProjectFile, ProjectKind, ProjectNeeds, ProjectProgram, ProjectSuite, ProjectView,
    any_test, entry, interpreted, lack_of, listens, mentions, names_in, pattern, port, search_path,
    tool_command,
};
use std::collections::BTreeMap;
use std::env;
use std::path::PathBuf;

/// The file by which each tool for migrations is recognised, and its command.
const MIGRATIONS: &[(&str, &str)] = &[
    ("alembic.ini", "python3 -m alembic upgrade head"),
    ("migrations/alembic.ini", "python3 -m flask db upgrade"),
];
/// The modules of Testcontainers that a plugin replaces, and the addresses that it returns.
const CONTAINERS: [(&str, &str); 3] = [
    ("postgres", "postgresql://postgres@127.0.0.1:5432/postgres"),
    ("mysql", "mysql://root@127.0.0.1:3306/test"),
    ("redis", "redis://127.0.0.1:6379/0"),
];

pub(super) const KIND: ProjectKind = ProjectKind {
    name: "Python",
    manifests: &["pyproject.toml", "requirements.txt", "setup.py", "Pipfile"],
    tools: "python python3 pytest py.test django-admin manage.py uv poetry pipenv pdm hatch tox nox",
    endings: &[".py"],
    environment,
    suite,
    suites_for,
    program,
    migration,
    ..ProjectKind::NONE
};

/// Projects of Flask often have a `manage.py` too.
fn is_django(project: &dyn ProjectView) -> bool {
    project.text("manage.py").to_lowercase().contains("django")
}

fn migration(project: &dyn ProjectView) -> Option<String> {
    tool_command(project, MIGRATIONS).or(is_django(project).then(|| "python3 manage.py migrate".to_owned()))
}

/// Gives the fixtures of pytest the address of a server where they ask Testcontainers for one.
fn without_containers(command: &str, files: &[ProjectFile]) -> ProjectSuite {
    let used = CONTAINERS.iter().filter(|(module, _)| any_test(files, &format!("testcontainers.{module}")));
    let keys: String = used
        .map(|(module, url)| format!("env.CLUSTER_{}_URL = \"{url}\"\n", module.to_uppercase()))
        .collect();
    if keys.is_empty() || !command.contains("pytest") {
        return ProjectSuite::new(command);
    }
    // Only as a module does pytest find a plugin in the current directory.
    let command = pattern!(r"(\S*python\S* -m )?(coverage run .*?-m )?\S*\bpytest\b")
        .replace(command, "python3 -m pytest -p cluster_containers");
    ProjectSuite {
        keys,
        file: Some((CONTAINERS_PLUGIN, include_str!("cluster_containers.py"))),
        ..ProjectSuite::new(command)
    }
}

/// Leaves out the tools that create environments, which needs the network. Nodes have the environment in their `PATH`.
fn suites_for(project: &dyn ProjectView, files: &[ProjectFile], command: &str) -> Vec<ProjectSuite> {
    let wrapper = pattern!(
        r"\b(uv|poetry|pipenv|pdm) run (--(extra|group|with|python|env-file|project|package|directory) \S+ |--\S* )*"
    );
    let own = without_containers(&wrapper.replace(command, ""), files);
    let detected = suite(project, files)
        .filter(|_| pattern!(r"\b(tox|nox|hatch|make|just) ").is_match(&format!("{command} ")));
    [own].into_iter().chain(detected).collect()
}

/// Returns the project's own environment, or else the active one, that of its workspace, or that of Poetry or Pipenv.
fn python_environment(project: &dyn ProjectView) -> Option<PathBuf> {
    let whole = project.canonicalize().ok()?;
    let mut candidates = vec![whole.join(".venv")];
    candidates.extend(names_in(project).iter().map(|name| whole.join(name)));
    candidates.extend(env::var_os("VIRTUAL_ENV").map(PathBuf::from));
    let workspaces = whole.ancestors().take(3).filter(|top| top.join("uv.lock").exists());
    candidates.extend(workspaces.map(|top| top.join(".venv")));
    let manifest = project.text("pyproject.toml");
    let name = match pattern!(r#"(?m)^name *= *["']([\w.-]+)"#).captures(&manifest) {
        Some(found) => found[1].to_lowercase().replace(['_', '.'], "-"),
        None => whole.file_name()?.to_string_lossy().into_owned(),
    };
    for (lock, store) in
        [("poetry.lock", ".cache/pypoetry/virtualenvs"), ("Pipfile", ".local/share/virtualenvs")]
    {
        let store = env::home_dir().unwrap_or_default().join(store);
        let is_own = |entry: &&String| {
            let suffix = entry.strip_prefix(&name).unwrap_or_default();
            project.join(lock).exists() && pattern!(r"^-.{8}(-py.*)?$").is_match(suffix)
        };
        candidates.extend(names_in(&store).iter().filter(is_own).map(|entry| store.join(entry)));
    }
    // Many shells always have the base environment of conda active.
    candidates.extend(env::var_os("CONDA_PREFIX").map(PathBuf::from));
    candidates.into_iter().find(|top| top.join("pyvenv.cfg").is_file() || top.join("conda-meta").is_dir())
}

/// Returns the command that creates an environment, if the project has dependencies.
fn python_installer(project: &dyn ProjectView) -> Option<String> {
    let managers = [
        ("uv.lock", "uv sync --all-groups --compile-bytecode"),
        ("poetry.lock", "POETRY_VIRTUALENVS_IN_PROJECT=true poetry install --all-extras --compile"),
        ("Pipfile", "PIPENV_VENV_IN_PROJECT=1 pipenv install --dev"),
    ];
    if let Some(command) = tool_command(project, &managers) {
        return Some(command);
    }
    let mut lists = names_in(project);
    lists.extend(names_in(&project.join("requirements")).iter().map(|name| format!("requirements/{name}")));
    lists.retain(|name| {
        pattern!(r"^((dev|test)[-_])?requirements([-_/](base|local|dev|tests?|testing))?\.txt$")
            .is_match(name)
            && !project.text(name).trim().is_empty()
    });
    let mut packages = String::from_iter(lists.iter().map(|name| format!(" -r {name}")));
    let manifest = project.text("pyproject.toml").replace("dependencies = []", "");
    if manifest.contains("dependencies") || project.join("setup.py").exists() {
        let tables = manifest.parse::<toml::Table>().unwrap_or_default();
        let for_tests = |table: &toml::Value| {
            ["test", "tests", "testing", "dev"].into_iter().find(|name| table.get(name).is_some())
        };
        let extra = tables.get("project").and_then(|table| for_tests(table.get("optional-dependencies")?));
        packages += &extra.map_or(" -e .".to_owned(), |extra| format!(" -e '.[{extra}]'"));
        // Only recent versions of pip install a group by its name.
        let of_tool = |tool: &str, key: &str| tables.get("tool")?.get(tool)?.get(key);
        let groups =
            [tables.get("dependency-groups"), of_tool("pdm", "dev-dependencies"), of_tool("hatch", "envs")];
        let group = groups.into_iter().flatten().find_map(|groups| {
            let group = groups.get(for_tests(groups).unwrap_or("default"))?;
            group.get("dependencies").unwrap_or(group).as_array()
        });
        packages.extend(
            group
                .into_iter()
                .flatten()
                .filter_map(toml::Value::as_str)
                .map(|package| format!(" {}", project.shell_word(package))),
        );
    }
    (!packages.is_empty()).then(|| format!("python3 -m venv .venv && .venv/bin/pip install{packages}"))
}

fn environment(project: &dyn ProjectView, needs: &mut ProjectNeeds) -> BTreeMap<String, String> {
    let mut variables = BTreeMap::new();
    match python_environment(project) {
        // It comes with the project's files.
        Some(top) if top.parent() == project.canonicalize().ok().as_deref() => {}
        Some(top) => variables.extend([search_path(&top)]),
        None => {
            needs.lacks.extend(lack_of("python3", "python3"));
            needs.lacks.extend(
                python_installer(project).map(|command| format!("there is no .venv: run `{command}`")),
            );
        }
    }
    if project.join("src").is_dir() {
        variables.insert("PYTHONPATH".to_owned(), "src".to_owned());
    }
    variables
}

/// Returns the settings with which the scripts of a reusable Django app run its tests, if possible against a server.
fn django_settings(scripts: &str) -> Option<String> {
    let calls = pattern!(r"django(?:-admin)? test\b.* --settings[= ]([\w.]+)(?:\s|$)").captures_iter(scripts);
    calls
        .map(|call| call[1].to_owned())
        .min_by_key(|name| (!name.contains("postgres"), name.contains("sqlite")))
}

/// Returns a command that discovers the `first` file with tests.
fn unittest_command(project: &dyn ProjectView, first: &ProjectFile) -> String {
    let mut options = String::new();
    // Discovery descends only into packages.
    if let Some((directory, _)) = first.path.rsplit_once('/')
        && !project.join(directory).join("__init__.py").exists()
    {
        options += &format!(" -s {}", project.shell_word(directory));
    }
    // By default, it loads only `test*.py`.
    if pattern!(r"_tests?\.py$").is_match(&first.path) {
        options += " -p '*test*.py'";
    }
    if options.is_empty() {
        "python3 -m unittest".to_owned()
    } else {
        format!("python3 -m unittest discover{options}")
    }
}

fn suite(project: &dyn ProjectView, files: &[ProjectFile]) -> Option<ProjectSuite> {
    let first = files.iter().find(|file| file.is_test() && file.text.contains("def test"))?;
    let configuration =
        ["pyproject.toml", "setup.cfg", "tox.ini", "pytest.ini"].map(|name| project.text(name)).concat();
    let has_pytest = python_environment(project).is_some_and(|top| top.join("bin/pytest").exists());
    let needs_pytest = any_test(files, "pytest|\ndef test|\nasync def test|testcontainers")
        || !any_test(files, "TestCase")
        || configuration.contains("pytest");
    if is_django(project) && !needs_pytest {
        return Some(ProjectSuite::new("python3 manage.py test --noinput"));
    }
    if !needs_pytest && let Some(settings) = django_settings(&(project.text("Makefile") + &configuration)) {
        return Some(ProjectSuite::new(format!("python3 -m django test --noinput --settings={settings}")));
    }
    if needs_pytest || has_pytest {
        let mut command = "python3 -m pytest".to_owned();
        // Coverage makes each of thousands of runs slower.
        if pattern!(r#"addopts *=(\n\s|[^\n])*--cov"#).is_match(&configuration) {
            command += " --no-cov";
        }
        // By default, pytest does not collect `tests.py`.
        if !files.iter().any(|file| mentions(&file.path, "test_|_test.")) {
            command += &format!(" {}", project.shell_word(&first.path));
        }
        let lacks_pytest = python_environment(project).is_some_and(|top| {
            !has_pytest && !project.read(&top.join("pyvenv.cfg")).contains("site-packages = true")
        });
        let lack = lacks_pytest
            .then(|| "the environment has no pytest: install the dependencies of the tests".to_owned());
        return Some(ProjectSuite { lack, ..without_containers(&command, files) });
    }
    Some(ProjectSuite::new(unittest_command(project, first)))
}

fn program(project: &dyn ProjectView, files: &[ProjectFile]) -> ProjectProgram {
    let module = |file: &ProjectFile| {
        project.shell_word(&file.path.trim_start_matches("src/").trim_end_matches(".py").replace('/', "."))
    };
    let served =
        |command: String, source: &str| ProjectProgram { port: Some(8000), ..interpreted(command, source) };
    let is_script = |file: &ProjectFile| {
        file.path != "setup.py"
            && (listens(&file.text)
                || file.text.contains("__main__")
                || mentions(&file.path, "main.py|app.py|__main__"))
    };
    let script = entry(files, &is_script);
    let application = entry(files, &|file| {
        mentions(&file.text, "= Flask(|= flask.Flask(|= FastAPI(|= fastapi.FastAPI(|= Starlette(")
    });
    if is_django(project) {
        served("python3 manage.py runserver --noreload 0.0.0.0:8000".to_owned(), "")
    // A script that starts the application itself may also prepare its database.
    } else if let Some(file) =
        application.filter(|file| !(listens(&file.text) && file.text.contains(".run(")))
    {
        let line = file.text.lines().find(|line| mentions(line, "FastAPI(|Starlette("));
        let server = match line.and_then(|line| line.trim().split([' ', ':']).next()) {
            Some(variable) => format!("uvicorn {}:{}", module(file), project.shell_word(variable)),
            None => format!("flask --app {} run", module(file)),
        };
        served(format!("python3 -m {server} --host 0.0.0.0 --port 8000"), &file.text)
    } else if let Some(file) = application.or(script) {
        let is_in_package =
            file.path.contains('/') && project.join(&file.path).with_file_name("__init__.py").exists();
        let words =
            if is_in_package { format!("-m {}", module(file)) } else { project.shell_word(&file.path) };
        let usual = file.text.contains("Flask(").then(|| port(&file.text).unwrap_or(5000));
        ProjectProgram { port: usual, ..interpreted(format!("python3 {words}"), &file.text) }
    } else {
        interpreted(String::new(), "")
    }
}
