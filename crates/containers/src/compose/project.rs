//! Combines the files of a project: `.env`, `include`, `extends`, overrides and profiles.

use super::long_form::{self, join_path, with_main_key};
use super::problems::{ComposeProblem, ProblemList, ServiceOmission};
use super::service::ComposeService;
use super::variables::{Interpolator, VariableMap};
use super::yaml::{self, YamlNode, YamlValue};
use super::{ComposeFiles, ComposePlace, ComposeProject, ComposeRequest, ComposeResult, keys};
use std::collections::{BTreeMap, BTreeSet};

const DEFAULT_NAMES: [&str; 4] = ["compose.yml", "compose.yaml", "docker-compose.yml", "docker-compose.yaml"];
const PROJECT_NAME: &str = "COMPOSE_PROJECT_NAME";
/// The length at which a chain of `include` or `extends` counts as a cycle.
const MAX_CHAIN: usize = 16;

/// Reads a project.
///
/// # Errors
/// The first place that is invalid, or that needs what a simulation lacks.
pub fn load(request: &ComposeRequest, files: &mut dyn ComposeFiles) -> ComposeResult<ComposeProject> {
    let project = read(request, files, false)?;
    let Some(ComposeProblem { error, remedy }) = project.problems.first() else { return Ok(project) };
    let advice = remedy.as_ref().and_then(|ServiceOmission { service, keys, .. }| {
        Some(format!(
            ": add ignore = [{:?}] or without = [{service:?}] to the table `compose`",
            keys.first()?
        ))
    });
    Err(error.place.error(error.what.clone() + &advice.unwrap_or_default()))
}

/// Reads a project with all of its [`problems`](ComposeProject::problems), including the mounts that nodes cannot have.
///
/// # Errors
/// The place at which its files cannot be read any further, if that is the only problem.
pub fn examine(request: &ComposeRequest, files: &mut dyn ComposeFiles) -> ComposeResult<ComposeProject> {
    read(request, files, true)
}

/// Returns the files that `COMPOSE_FILE` names in the user's shell, or else in the `.env` of the working directory.
pub fn named_files(files: &mut dyn ComposeFiles) -> Vec<String> {
    let mut loader = ProjectLoader::new(files, false);
    // Reading the project reports a mistake in that file.
    _ = loader.add_variables(&[], ".", &ComposePlace::default());
    let separator = loader.variable("COMPOSE_PATH_SEPARATOR").filter(|separator| !separator.is_empty());
    let list = loader.variable("COMPOSE_FILE").unwrap_or_default();
    let paths = list.split(separator.as_deref().unwrap_or(":")).filter(|path| !path.is_empty());
    paths.map(|path| loader.files.project_path(&join_path(".", path))).collect()
}

fn read(
    request: &ComposeRequest,
    files: &mut dyn ComposeFiles,
    checks_paths: bool,
) -> ComposeResult<ComposeProject> {
    let mut loader = ProjectLoader::new(files, checks_paths);
    let mut project = ComposeProject::default();
    match read_services(request, &mut loader, &mut project) {
        Err(error) if loader.problems.found.is_empty() => return Err(error),
        Err(error) => loader.problems.add(error),
        Ok(()) => {}
    }
    Ok(ComposeProject { unset_variables: loader.unset, problems: loader.problems.found, ..project })
}

fn read_services(
    request: &ComposeRequest,
    loader: &mut ProjectLoader<'_>,
    project: &mut ComposeProject,
) -> ComposeResult<()> {
    let origin = ComposePlace::default();
    let first = request.files.first().ok_or_else(|| origin.error("name a Compose file"))?;
    let directory = join_path(".", &format!("{first}/.."));
    let mut paths = Vec::from_iter(request.files.iter().map(|path| join_path(".", path)));
    if request.finds_override && DEFAULT_NAMES.iter().any(|name| paths[0] == join_path(&directory, name)) {
        let overrides = DEFAULT_NAMES.map(|name| join_path(&directory, &name.replace('.', ".override.")));
        paths.extend(overrides.into_iter().find(|path| loader.files.exists(path)));
    }
    loader.add_variables(&request.env_files, &directory, &origin)?;
    let name = loader.project_name(request, &paths, &directory)?;
    loader.variables.insert(PROJECT_NAME.to_owned(), name.clone());
    let model = loader.merged(&paths, &directory, &origin, 0)?;
    let active = loader.active_services(request, &model)?;
    let ComposeProject { services, irrelevant_keys, .. } = project;
    let own = loader.variables.clone();
    for node in &active {
        loader.variables = loader.of_included.remove(&node.key).unwrap_or_else(|| own.clone());
        let omissions = request.omissions.iter().filter(|omission| omission.service == node.key);
        loader.problems.current = ServiceOmission {
            service: node.key.clone(),
            keys: omissions.clone().flat_map(|one| &one.keys).chain(&request.ignored_keys).cloned().collect(),
            mounts: omissions.flat_map(|one| &one.mounts).cloned().collect(),
        };
        let scope = ServiceScope { request, project: &name, model: &model, active: &active };
        let checked = keys::check_service(node, &mut loader.problems, irrelevant_keys);
        match checked.and_then(|()| ComposeService::read(node, &scope, loader)) {
            Ok(service) => services.push(service),
            Err(error) => loader.problems.add(error),
        }
    }
    let networks = services.iter().map(|service| &service.names.networks);
    if networks.clone().any(|own| networks.clone().any(|other| own.is_disjoint(other))) {
        irrelevant_keys.insert("networks (all services reach each other)".to_owned());
    }
    Ok(())
}

/// What a service can refer to.
pub(super) struct ServiceScope<'a> {
    pub(super) request: &'a ComposeRequest,
    pub(super) project: &'a str,
    pub(super) model: &'a YamlNode,
    pub(super) active: &'a [&'a YamlNode],
}

pub(super) struct ProjectLoader<'a> {
    pub(super) files: &'a mut dyn ComposeFiles,
    pub(super) problems: ProblemList,
    /// Whether the paths of the machine that services mount are checked.
    pub(super) checks_paths: bool,
    /// The variables of the `.env` files in force.
    variables: VariableMap,
    /// Those of each service of an included project.
    of_included: BTreeMap<String, VariableMap>,
    unset: BTreeSet<String>,
}

impl<'a> ProjectLoader<'a> {
    fn new(files: &'a mut dyn ComposeFiles, checks_paths: bool) -> Self {
        ProjectLoader {
            files,
            variables: VariableMap::new(),
            of_included: BTreeMap::new(),
            unset: BTreeSet::new(),
            problems: ProblemList::default(),
            checks_paths,
        }
    }

    pub(super) fn variable(&mut self, name: &str) -> Option<String> {
        self.files.variable(name).or_else(|| self.variables.get(name).cloned())
    }

    fn interpolate(&mut self, node: &mut YamlNode) {
        if let YamlValue::Text(text) = &mut node.value {
            let mut unset = BTreeSet::new();
            let expanded =
                Interpolator { lookup: &mut |name| self.variable(name), unset: &mut unset }.expand(text);
            match expanded {
                Ok(expanded) => *text = expanded,
                Err(what) => self.problems.add(node.place.error(what)),
            }
            self.unset.extend(unset);
        }
        node.children_mut().iter_mut().for_each(|child| self.interpolate(child));
    }

    /// Adds the variables of a file, which is an entry of `env_file`, to `defined`. They can refer to those of `service`.
    fn read_env_file(
        &mut self,
        file: &YamlNode,
        service: &VariableMap,
        defined: &mut VariableMap,
    ) -> ComposeResult<()> {
        let path = &file.key;
        keys::check_known(file, "path required format")?;
        if path == "/dev/null" || !(file.flag("required", true)? || self.files.exists(path)) {
            return Ok(());
        }
        let text = self.files.private_text(path);
        let text = text.map_err(|why| file.place.error(format!("cannot read {path}: {why}")))?;
        let lookup = &mut |name: &str| self.variable(name).or_else(|| service.get(name).cloned());
        match file.text_of("format")? {
            None => {
                Interpolator { lookup, unset: &mut BTreeSet::new() }.read_env_file(path, &text, defined)?
            }
            Some("raw") => {
                for line in text
                    .lines()
                    .map(str::trim_start)
                    .filter(|line| !line.is_empty() && !line.starts_with('#'))
                {
                    let given = line.split_once('=').map(|(name, value)| (name.to_owned(), value.to_owned()));
                    defined.extend(given.or_else(|| Some((line.to_owned(), lookup(line)?))));
                }
            }
            Some(_) => return Err(file.needs("`format: raw`, or no format")),
        }
        defined.iter().for_each(|(name, value)| self.files.conceal(name, value));
        Ok(())
    }

    /// Returns the variables of a service's containers.
    pub(super) fn environment(&mut self, service: &YamlNode) -> ComposeResult<VariableMap> {
        let entries = service.entries_of("environment")?;
        let mut own = VariableMap::new();
        for entry in entries {
            let value = service.get("environment").and_then(|all| all.get(&entry.key));
            let value = value.map(YamlNode::text).transpose()?.map(str::to_owned);
            own.extend(value.or_else(|| self.variable(&entry.key)).map(|value| (entry.key.clone(), value)));
        }
        let mut all = VariableMap::new();
        for file in service.entries_of("env_file")? {
            match self.read_env_file(file, &own, &mut all) {
                Err(error) if !self.files.exists(&file.key) => {
                    self.problems.refuse_key("env_file", &error.place, &error.what)
                }
                result => result?,
            }
        }
        // A name without any value removes the variable.
        all.retain(|name, _| entries.iter().all(|entry| entry.key != *name));
        all.extend(own);
        Ok(all)
    }

    /// Reads the `named` files, or else the `.env` of a directory. Variables that are already in force stay.
    fn add_variables(
        &mut self,
        named: &[String],
        directory: &str,
        origin: &ComposePlace,
    ) -> ComposeResult<()> {
        let usual =
            Some(join_path(directory, ".env")).filter(|path| named.is_empty() && self.files.exists(path));
        let mut defined = VariableMap::new();
        for path in named.iter().chain(&usual) {
            let file = YamlNode { key: join_path(".", path), place: origin.clone(), ..YamlNode::default() };
            self.read_env_file(&file, &VariableMap::new(), &mut defined)?;
        }
        defined.append(&mut self.variables);
        self.variables = defined;
        Ok(())
    }

    fn project_name(
        &mut self,
        request: &ComposeRequest,
        paths: &[String],
        directory: &str,
    ) -> ComposeResult<String> {
        let mut name = request.name.clone().or_else(|| self.variable(PROJECT_NAME)).unwrap_or_default();
        for path in paths.iter().rev() {
            for mut document in self.parse(path, &ComposePlace::default())?.into_iter().rev() {
                if let Some(entry) = document.get_mut("name").filter(|_| name.is_empty()) {
                    self.interpolate(entry);
                    name = entry.text()?.to_owned();
                }
            }
        }
        if name.is_empty() {
            name = self.files.directory_name(directory);
        }
        name.retain(|letter| letter.is_ascii_alphanumeric() || letter == '-' || letter == '_');
        Ok(name.trim_start_matches(['-', '_']).to_lowercase())
    }

    fn parse(&mut self, path: &str, origin: &ComposePlace) -> ComposeResult<Vec<YamlNode>> {
        let text = self.files.text(path).map_err(|why| origin.error(format!("cannot read {path}: {why}")))?;
        yaml::parse(path, &text)
    }

    /// Returns the documents of a file, interpolated and in their long form.
    fn documents(
        &mut self,
        path: &str,
        directory: &str,
        origin: &ComposePlace,
    ) -> ComposeResult<Vec<YamlNode>> {
        let mut documents = self.parse(path, origin)?;
        for document in &mut documents {
            document.key = path.to_owned();
            keys::check_known(
                document,
                "services name include volumes networks secrets configs models version",
            )?;
            self.interpolate(document);
            long_form::rewrite(document, directory)?;
            self.declare(document);
        }
        Ok(documents)
    }

    /// Reports the secrets of a document before profiles, overrides and `extends` drop some. What is malformed is
    /// refused only where it is used.
    fn declare(&mut self, document: &YamlNode) {
        for secret in document.entries_of("secrets").unwrap_or_default() {
            if let Ok(Some(path)) = secret.text_of("file") {
                self.files.declare_secret(path);
            }
            if let Ok(Some(name)) = secret.text_of("environment")
                && let Some(value) = self.variables.get(name)
            {
                // Its own name need not reveal what it is.
                self.files.conceal("secret", value);
            }
        }
        for service in document.entries_of("services").unwrap_or_default() {
            self.files.declare_service(&service.key);
            for file in service.entries_of("env_file").unwrap_or_default() {
                self.files.declare_env_file(&file.key);
            }
        }
    }

    fn merged(
        &mut self,
        paths: &[String],
        directory: &str,
        origin: &ComposePlace,
        chain: usize,
    ) -> ComposeResult<YamlNode> {
        let mut model = YamlNode::default();
        for path in paths {
            for document in self.documents(path, directory, origin)? {
                let mut whole = YamlNode::default();
                for include in document.elements_of("include") {
                    whole.merge(self.included(&with_main_key(include, "path"), directory, chain)?);
                }
                whole.merge(document);
                let services =
                    whole.entries_of("services")?.iter().map(|service| self.extended(service, &whole, 0));
                let services = services.collect::<ComposeResult<_>>()?;
                if let Some(section) = whole.get_mut("services") {
                    section.value = YamlValue::Map(services);
                }
                model.merge(whole);
            }
        }
        model.remove_resets();
        Ok(model)
    }

    fn included(&mut self, include: &YamlNode, directory: &str, chain: usize) -> ComposeResult<YamlNode> {
        keys::check_known(include, "path env_file project_directory")?;
        if chain == MAX_CHAIN {
            return Err(include.place.error("files include each other in a cycle: remove one `include`"));
        }
        let resolved = |key| -> ComposeResult<Vec<String>> {
            Ok(include.texts_of(key)?.iter().map(|path| join_path(directory, path)).collect())
        };
        let paths = resolved("path")?;
        let first = paths.first().ok_or_else(|| include.needs("a `path`"))?;
        let directory = resolved("project_directory")?.pop().unwrap_or_else(|| join_path(first, ".."));
        let outer = self.variables.clone();
        self.add_variables(&resolved("env_file")?, &directory, &include.place)?;
        let model = self.merged(&paths, &directory, &include.place, chain + 1)?;
        for service in model.entries_of("services")? {
            self.of_included.entry(service.key.clone()).or_insert_with(|| self.variables.clone());
        }
        self.variables = outer;
        Ok(model)
    }

    /// Returns a service of `document`, merged into the one that it extends.
    fn extended(&mut self, service: &YamlNode, document: &YamlNode, chain: usize) -> ComposeResult<YamlNode> {
        let Some(extends) = service.get("extends") else { return Ok(service.clone()) };
        keys::check_known(extends, "service file")?;
        if chain == MAX_CHAIN {
            return Err(extends.place.error("services extend each other in a cycle: remove one `extends`"));
        }
        let mut other = None::<YamlNode>;
        if let Some(path) = extends.text_of("file")? {
            let merged = other.get_or_insert_default();
            for part in self.documents(path, &join_path(path, ".."), &extends.place)? {
                merged.merge(part);
            }
        }
        let document = other.as_ref().unwrap_or(document);
        let base = definition(document, "services", &extends.required("service")?, extends)?;
        let mut merged = self.extended(base, document, chain + 1)?;
        merged.remove_resets();
        merged.merge(service.clone());
        if let YamlValue::Map(entries) = &mut merged.value {
            entries.retain(|entry| entry.key != "extends");
        }
        Ok(YamlNode { tag: service.tag, ..service.entry(&service.key, merged.value) })
    }

    fn active_services<'m>(
        &mut self,
        request: &ComposeRequest,
        model: &'m YamlNode,
    ) -> ComposeResult<Vec<&'m YamlNode>> {
        let origin = YamlNode::default();
        for name in request.without.iter().chain(request.omissions.iter().map(|omission| &omission.service)) {
            definition(model, "services", name, &origin)?;
        }
        let mut profiles = request.profiles.clone();
        if profiles.is_empty()
            && let Some(listed) = self.variable("COMPOSE_PROFILES")
        {
            profiles.extend(listed.split(',').map(|profile| profile.trim().to_owned()));
        }
        let mut known = vec!["*".to_owned()];
        let mut active = Vec::new();
        for service in model.entries_of("services")? {
            let own = service.texts_of("profiles")?;
            let is_chosen =
                own.is_empty() || profiles.iter().any(|profile| profile == "*" || own.contains(profile));
            if is_chosen && !request.without.contains(&service.key) && replicas(service)? > 0 {
                active.push(service);
            }
            known.extend(own);
        }
        if let Some(profile) = request.profiles.iter().find(|profile| !known.contains(profile)) {
            return Err(origin
                .place
                .error(format!("no service has the profile `{profile}`: correct its name")));
        }
        if active.is_empty() {
            let what = format!("{} starts no service: add one, or choose `profiles`", request.files[0]);
            return Err(origin.place.error(what));
        }
        Ok(active)
    }
}

pub(super) fn replicas(service: &YamlNode) -> ComposeResult<u32> {
    let deployed = service.get("deploy").map_or(Ok(None), |deploy| deploy.count("replicas"))?;
    match (service.count("scale")?, deployed) {
        (Some(scale), Some(deployed)) if scale != deployed => {
            Err(service.needs("either `scale` or `replicas`"))
        }
        (scale, deployed) => Ok(scale.or(deployed).unwrap_or(1)),
    }
}

/// Returns the entry of a top-level section to which `user` refers.
pub(super) fn definition<'m>(
    model: &'m YamlNode,
    section: &str,
    name: &str,
    user: &YamlNode,
) -> ComposeResult<&'m YamlNode> {
    let found = model.entries_of(section)?.iter().find(|entry| entry.key == name);
    found.ok_or_else(|| {
        user.place
            .error(format!("`{name}` is not among the top-level `{section}`: add it, or correct the name"))
    })
}
