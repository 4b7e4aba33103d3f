//! What `seedfast init` detects in a project of Node.

use crate::projects::{
    ProjectFile, ProjectKind, ProjectNeeds, ProjectProgram, ProjectSuite, ProjectView, any_test, entry,
    interpreted, interpreter, pattern, tool_command,
};
use serde_json::Value;
use std::collections::BTreeMap;

/// The file by which each tool for migrations is recognised, and its command.
const MIGRATIONS: &[(&str, &str)] = &[
    ("prisma/migrations", "prisma migrate deploy"),
    ("prisma/schema.prisma", "prisma db push"),
    ("knexfile.js", "knex migrate:latest"),
    ("knexfile.ts", "knex migrate:latest"),
    ("drizzle.config.ts", "drizzle-kit migrate"),
    (".sequelizerc", "sequelize db:migrate"),
];
/// How deeply scripts of `package.json` may call each other.
const MAX_SCRIPT_DEPTH: usize = 4;
const WITHOUT_TYPE_CHECKS: &str =
    "env.TS_NODE_TRANSPILE_ONLY = \"true\"  # or the types are checked at each start\n";

pub(super) const KIND: ProjectKind = ProjectKind {
    name: "Node",
    manifests: &["package.json"],
    tools: "node npm npx yarn pnpm jest vitest mocha ava tape",
    endings: &[".js", ".mjs", ".cjs", ".ts", ".mts"],
    environment,
    suite,
    other_suites,
    suites_for,
    program,
    migration,
    ..ProjectKind::NONE
};

fn environment(project: &dyn ProjectView, needs: &mut ProjectNeeds) -> BTreeMap<String, String> {
    let manifest = package_manifest(project);
    let lists = |key: &&str| manifest[*key].as_object().is_some_and(|packages| !packages.is_empty());
    if ["dependencies", "devDependencies"].iter().any(lists) && !project.join("node_modules").is_dir() {
        let managers = [("pnpm-lock.yaml", "pnpm"), ("yarn.lock", "yarn")];
        let manager =
            managers.iter().find(|(lock, _)| project.join(lock).exists()).map_or("npm", |(_, name)| name);
        needs.lacks.push(match ["..", "../.."].iter().find(|top| project.join(top).join("node_modules").is_dir()) {
            Some(top) => format!("the packages are in {top}/node_modules, which nodes do not see: run `seedfast init {top}`"),
            None => format!("there is no node_modules: run `{manager} install`"),
        });
    }
    interpreter("node", "include/node", "nodejs", needs)
}

/// Returns the step of a script that starts a runner, without the linters, containers and coverage around it.
fn runner_in(project: &dyn ProjectView, scripts: &Value, name: &str, depth: usize) -> Option<String> {
    let script = scripts[name].as_str().filter(|_| depth < MAX_SCRIPT_DEPTH)?;
    let mut directory = String::new();
    pattern!(r"&&|\|\||;").split(script).find_map(|step| {
        if step.trim().starts_with("cd ") {
            directory += &format!("{} && ", step.trim());
            return None;
        }
        // Addresses and secrets are left to `env`.
        let preparation = |before: &str| {
            let kept =
                pattern!(r#"\b[A-Z]\w*=("[^"]*"|'[^']*'|\S+) |\bdotenv (\S+ )*?-- |\benv-cmd (-[fe] \S+ )*"#);
            let kept = kept.find_iter(before).map(|found| found.as_str());
            directory.clone() + &String::from_iter(kept.filter(|part| !project.may_hold_secret(part)))
        };
        if let Some(call) = pattern!(r"^(.*?)\b(?:npm|pnpm|yarn)(?: run)?(?: -\S+)* ([\w:-]+)").captures(step)
            && scripts[&call[2]].is_string()
        {
            return Some(preparation(&call[1]) + &runner_in(project, scripts, &call[2], depth + 1)?);
        }
        let runner = pattern!(
            r"(?:^| |\.bin/)((?:jest|vitest|mocha|ava|tape|node .*(?:jest(?:\.js)?|--test)|tsx .*--test)(?: .*|$))"
        );
        let runner = runner.captures(step)?.get(1)?;
        if project.may_hold_secret(runner.as_str()) {
            return Some(format!("npm run {}", project.shell_word(name)));
        }
        let flags = pattern!(
            r" --coverage\.\w+ [^-\s]\S*| --(coverage|watch|watchAll|experimental-test-coverage)\b\S*"
        );
        Some(preparation(&step[..runner.start()]) + flags.replace_all(runner.as_str(), "").trim())
    })
}

fn suite(project: &dyn ProjectView, files: &[ProjectFile]) -> Option<ProjectSuite> {
    let manifest = package_manifest(project);
    let scripts = &manifest["scripts"];
    let command = other_suites(project).into_iter().next().map(|suite| suite.command);
    let listed = ["vitest", "jest", "mocha", "ava"]
        .into_iter()
        .find(|name| manifest["devDependencies"][*name].is_string());
    let implied = any_test(files, "node:test").then_some("node --test").or(listed);
    let scripted = scripts["test"].as_str().filter(|script| !script.contains("no test specified"));
    let command = command.or(implied.or(scripted.map(|_| "npm test")).map(str::to_owned))?;
    let steps = ["pretest", "test"].map(|name| scripts[name].as_str().unwrap_or_default()).join(" && ");
    let builds = pattern!(r"\b(tsc|build)\b").is_match(&steps)
        && !format!("{steps}{}", scripts["tsc"]).contains("noEmit");
    let is_built = ["dist", "build", "lib", "out"].iter().any(|name| project.join(name).is_dir());
    let lack = (builds && !is_built)
        .then(|| "the tests follow a build, whose output is missing: run `npm test` once".to_owned());
    Some(ProjectSuite { lack, ..suite_of(command) })
}

fn suite_of(command: String) -> ProjectSuite {
    let keys = if command.contains("ts-node") { WITHOUT_TYPE_CHECKS } else { "" };
    ProjectSuite { keys: keys.to_owned(), ..ProjectSuite::new(command) }
}

/// Returns the runners of all scripts for tests.
fn other_suites(project: &dyn ProjectView) -> Vec<ProjectSuite> {
    let scripts = &package_manifest(project)["scripts"];
    let others = scripts.as_object().into_iter().flat_map(|scripts| scripts.keys());
    let others = others.map(String::as_str).filter(|name| name.starts_with("test"));
    let names = ["test:integration", "test", "test:e2e"].into_iter().chain(others);
    names.filter_map(|name| runner_in(project, scripts, name, 0)).map(suite_of).collect()
}

/// A script may fail on a node before its runner, as when it starts containers. That runner is then tried alone.
fn suites_for(project: &dyn ProjectView, _: &[ProjectFile], command: &str) -> Vec<ProjectSuite> {
    let scripts = &package_manifest(project)["scripts"];
    let call = pattern!(r"^(.*?)\b(npm|pnpm|yarn)(?: run| exec)? ([\w:-]+)(?: --)?( .*|)$").captures(command);
    let alone = call.and_then(|call| {
        let name = &call[3];
        let runner =
            if scripts[name].is_null() { name.to_owned() } else { runner_in(project, scripts, name, 0)? };
        let is_same = &call[2] == "npm" && scripts[name] == runner && scripts[format!("pre{name}")].is_null();
        (!is_same).then(|| format!("{}{runner}{}", &call[1], &call[4]))
    });
    [command.to_owned()].into_iter().chain(alone).map(suite_of).collect()
}

fn program(project: &dyn ProjectView, files: &[ProjectFile]) -> ProjectProgram {
    let scripts = &package_manifest(project)["scripts"];
    let main = entry(files, &|file| !file.path.contains(".config."));
    let source = main.map_or("", |file| &file.text);
    let Some(start) = scripts["start"].as_str() else {
        return interpreted(
            main.map(|file| format!("node {}", project.shell_word(&file.path))).unwrap_or_default(),
            source,
        );
    };
    let is_built = scripts["build"].is_null()
        || ["dist", "build", ".next"].iter().any(|name| project.join(name).exists());
    // Without npm in between, the service itself receives the signals, and starts sooner. Variables may be secret.
    let command = if start.contains('=') || project.may_hold_secret(start) { "npm start" } else { start };
    ProjectProgram {
        lack: (!is_built).then(|| "the project is not built: run `npm run build`".to_owned()),
        port: start.starts_with("next ").then_some(3000),
        ..interpreted(command.to_owned(), &format!("{start}\n{source}"))
    }
}

/// Returns `package.json`, or null.
fn package_manifest(project: &dyn ProjectView) -> Value {
    serde_json::from_str(&project.text("package.json")).unwrap_or_default()
}

fn migration(project: &dyn ProjectView) -> Option<String> {
    let scripts = &package_manifest(project)["scripts"];
    let script = ["db:migrate", "migrate:up", "migrate"].into_iter().find(|name| scripts[*name].is_string());
    tool_command(project, MIGRATIONS).or(script.map(|name| format!("npm run {name}")))
}
