//! Finds the libraries that a program in Python imports first, in the order in which it does so.
//!
//! The scan follows imports into the program's own modules, which are never cached. It ends at the first statement that
//! could change what a later import does. The methods return `None` from there on.

use super::statements::{PythonStatement, statements};
use super::{BYTECODE, PATCHERS};
use crate::starts::SourceTree;
use std::collections::BTreeSet;

/// Maximum number of files in a scan, which each start repeats.
const MOST_SOURCES: usize = 128;
/// The modules that Python imports before the hook could keep it from doing so, or in its place.
const STARTUP_MODULES: [&str; 3] = ["encodings", "sitecustomize", "usercustomize"];

#[derive(Default)]
pub(super) struct ImportPlan {
    /// Each module with the names that are imported from it. The name `-m` stands for running it.
    pub(super) imports: Vec<(String, Vec<String>)>,
    /// The program's own top-level modules. They would hide a library of the same name.
    pub(super) own_modules: BTreeSet<String>,
    /// The other directories beside them, which may be parts of namespace packages.
    pub(super) own_directories: BTreeSet<String>,
    /// Whether the metadata of a package lies there too.
    pub(super) has_metadata: bool,
}

pub(super) struct ImportScan<'a> {
    tree: &'a mut dyn SourceTree,
    /// What precedes the libraries in `sys.path`.
    directories: &'a [&'a str],
    /// The files of the own modules that were entered.
    entered: BTreeSet<String>,
    plan: ImportPlan,
}

fn top_level(module: &str) -> &str {
    module.split('.').next().unwrap_or(module)
}

fn parent(module: &str) -> &str {
    module.rsplit_once('.').unwrap_or_default().0
}

impl<'a> ImportScan<'a> {
    pub(super) fn new(
        tree: &'a mut dyn SourceTree,
        directories: &'a [&'a str],
    ) -> Result<Self, &'static str> {
        let mut plan = ImportPlan::default();
        for directory in directories {
            for (name, is_file) in tree.names(directory).ok_or("PYTHONPATH has an archive")? {
                plan.has_metadata |=
                    [".dist-info", "egg-info"].iter().any(|end| name.to_lowercase().ends_with(end));
                let is_module = match name.rsplit_once('.') {
                    Some((_, extension)) => matches!(extension, "py" | "pyc" | "so"),
                    None => !is_file && tree.real_path(&format!("{directory}/{name}/__init__.py")).is_some(),
                };
                if is_module {
                    plan.own_modules.insert(top_level(&name).to_owned());
                } else if !is_file && !name.contains('.') && name != BYTECODE {
                    plan.own_directories.insert(name);
                }
            }
        }
        if STARTUP_MODULES.iter().any(|name| plan.own_modules.contains(*name)) {
            return Err("it has a `sitecustomize` or the like");
        }
        Ok(ImportScan { tree, directories, entered: BTreeSet::new(), plan })
    }

    pub(super) fn finish(self) -> Result<ImportPlan, &'static str> {
        match &self.plan.imports[..] {
            [] => Err("it does not begin with imports"),
            all if all.iter().any(|(module, _)| PATCHERS.contains(&top_level(module))) => {
                Err("it patches the standard library")
            }
            _ => Ok(self.plan),
        }
    }

    /// Whether the last import was of this library, and no own module came before.
    pub(super) fn has_only_imported(&self, library: &str) -> bool {
        self.entered.is_empty()
            && self.plan.imports.last().is_some_and(|(module, _)| top_level(module) == library)
    }

    pub(super) fn run_script(&mut self, path: &str) -> Option<()> {
        let text = self.tree.text(path)?;
        self.run_text(&text)
    }

    pub(super) fn run_text(&mut self, text: &str) -> Option<()> {
        self.scan(text, "", true)
    }

    pub(super) fn run_module(&mut self, module: &str) -> Option<()> {
        self.import("runpy", &[])?;
        let main = format!("{module}.__main__");
        let Some((path, name)) =
            [&main, module].into_iter().find_map(|name| Some((self.source_of(name)?, name)))
        else {
            return self.import(module, &["-m".to_owned()]);
        };
        self.enter(parent(name))?;
        let text = self.tree.text(&path)?;
        self.scan(&text, parent(name), true)
    }

    pub(super) fn import(&mut self, module: &str, names: &[String]) -> Option<()> {
        let members = Vec::from_iter(names.iter().map(|name| format!("{module}.{name}")));
        // A package needs no `__init__.py`.
        let has_source =
            self.source_of(module).is_some() || members.iter().any(|member| self.source_of(member).is_some());
        if has_source {
            self.enter(module)?;
            return members.iter().try_for_each(|member| self.enter(member));
        }
        if self.plan.own_modules.contains(top_level(module)) {
            return None;
        }
        let import = (module.to_owned(), names.to_vec());
        if !self.plan.imports.contains(&import) {
            self.plan.imports.push(import);
        }
        Some(())
    }

    fn source_of(&mut self, module: &str) -> Option<String> {
        let stem = module.replace('.', "/");
        let mut paths = self
            .directories
            .iter()
            .flat_map(|top| ["/__init__.py", ".py"].map(|end| format!("{top}/{stem}{end}")));
        paths.find(|path| self.tree.real_path(path).is_some())
    }

    /// Scans an own module after its packages, unless that has begun already.
    fn enter(&mut self, module: &str) -> Option<()> {
        if module.is_empty() {
            return Some(());
        }
        self.enter(parent(module))?;
        let Some(path) = self.source_of(module).filter(|path| self.entered.insert(path.clone())) else {
            return Some(());
        };
        let text = self.tree.text(&path).filter(|_| self.entered.len() <= MOST_SOURCES)?;
        self.scan(&text, if path.ends_with("/__init__.py") { module } else { parent(module) }, false)
    }

    fn scan(&mut self, text: &str, package: &str, is_main: bool) -> Option<()> {
        statements(text).into_iter().try_for_each(|statement| match statement {
            PythonStatement::Import { module, names } => {
                let relative = module.trim_start_matches('.');
                let Some(levels) = (module.len() - relative.len()).checked_sub(1) else {
                    return self.import(&module, &names);
                };
                let base = Some((0..levels).fold(package, |below, _| parent(below)))
                    .filter(|base| !base.is_empty())?;
                self.import(format!("{base}.{relative}").trim_end_matches('.'), &names)
            }
            PythonStatement::MainGuard if !is_main => Some(()),
            PythonStatement::MainGuard | PythonStatement::Effect => None,
        })
    }
}
