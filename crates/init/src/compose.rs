//! Writes the cluster file of a Compose project.

use super::settings::repository;
use super::sources::{collect, names_in, pattern, port, read, route, uses_http};
use super::{CLUSTER_FILE, ClusterDraft, machine, quoted, quoted_array};
use seedfast_containers::compose::{
    ComposeFiles, ComposeRequest, ComposeService, examine, join_path, named_files, omissions,
};
use seedfast_languages::projects::ProjectKind;
use std::path::Path;

/// The names of the file, in the order in which Compose prefers them.
const NAMES: [&str; 4] = ["compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"];
const HTTP_PORTS: [u16; 5] = [80, 3000, 5000, 8000, 8080];
/// The images that serve HTTP/1 on any of those ports.
const WEB_SERVERS: [&str; 4] = ["nginx", "httpd", "caddy", "wordpress"];
/// The ports of images whose services often publish none.
const IMAGE_PORTS: [(&str, u16); 6] = [
    ("postgres", 5432),
    ("redis", 6379),
    ("mysql", 3306),
    ("mariadb", 3306),
    ("mongo", 27017),
    ("nginx", 80),
];

struct ProjectDirectory<'a>(&'a Path);

impl ComposeFiles for ProjectDirectory<'_> {
    fn exists(&self, path: &str) -> bool {
        self.0.join(path).is_file()
    }

    fn has_path(&self, path: &str) -> bool {
        self.0.join(self.project_path(path)).exists()
    }

    fn project_path(&self, path: &str) -> String {
        if let Ok(below) = Path::new(path).strip_prefix("~") {
            return std::env::home_dir().unwrap_or_default().join(below).display().to_string();
        }
        match self.0.canonicalize().ok().and_then(|top| Path::new(path).strip_prefix(top).ok()) {
            Some(below) => join_path(".", &below.to_string_lossy()),
            None => path.to_owned(),
        }
    }

    fn text(&mut self, path: &str) -> Result<String, String> {
        if self.exists(path) { Ok(read(&self.0.join(path))) } else { Err("there is no such file".to_owned()) }
    }

    fn private_text(&mut self, path: &str) -> Result<String, String> {
        self.text(path)
    }

    // Only names and ports are written.
    fn conceal(&mut self, _: &str, _: &str) {}

    fn variable(&mut self, name: &str) -> Option<String> {
        match name {
            "PWD" => Some(self.0.canonicalize().ok()?.to_str()?.to_owned()),
            _ => std::env::var(name).ok(),
        }
    }

    fn directory_name(&mut self, path: &str) -> String {
        let whole = self.0.join(path).canonicalize().unwrap_or_default();
        whole.file_name().unwrap_or_default().to_string_lossy().into_owned()
    }
}

/// Returns the port and the path of a request that the service is known to answer in HTTP/1.
fn http_request(service: &ComposeService, project: &Path) -> Option<(u16, String)> {
    let ports = service.ports();
    let check = service.lifecycle.health_check.as_ref().and_then(|check| check.command.as_ref());
    let check = check.map(|words| words.join(" ")).unwrap_or_default();
    let url = pattern!(r"http://(?:localhost|127\.0\.0\.1|0\.0\.0\.0)(?::(\d+))?(/[\w/.-]*)?");
    let checked = url.captures(&check).filter(|_| !check.contains("http2")).and_then(|url| {
        let port = url.get(1).map_or("80", |port| port.as_str()).parse().ok()?;
        // Another port may be bound to the loopback address.
        ports.contains(&port).then(|| (port, url.get(2).map_or("/", |path| path.as_str()).to_owned()))
    });
    let usual = ports.iter().copied().find(|port| HTTP_PORTS.contains(port));
    let Some(context) = service.build_context() else {
        let is_web_server = WEB_SERVERS.contains(&repository(&service.image));
        return checked
            .or(usual.filter(|port| is_web_server || *port == 80).map(|port| (port, "/".to_owned())));
    };
    let endings: Vec<&str> = ProjectKind::all().flat_map(|kind| kind.endings).copied().collect();
    let sources = collect(&project.join(context), &endings);
    let source =
        String::from_iter(sources.iter().filter(|file| !file.is_test()).map(|file| file.text.as_str()));
    // Services may share their sources, so the port has to fit too.
    let own = port(&source).filter(|port| ports.contains(port)).or(usual);
    own.zip(route(&source).filter(|_| uses_http(&source)).map(str::to_owned)).or(checked)
}

/// Returns what the test requests of a service: only a connection, unless its protocol is known.
fn target(service: &ComposeService, project: &Path) -> Option<String> {
    if let Some((port, path)) = http_request(service, project) {
        return Some(format!("{}:{port}{path}", service.name));
    }
    let image = repository(&service.image);
    // With a command of its own, it may be a client from the server's image.
    let program = service.process.command.iter().flatten().next();
    let is_server = service.process.entrypoint.is_none()
        && program.is_none_or(|word| word.starts_with('-') || word == image || word.ends_with("-server"));
    let usual = IMAGE_PORTS.iter().find(|(name, _)| is_server && *name == image).map(|(_, port)| *port);
    let of_the_web = service.ports().into_iter().find(|port| HTTP_PORTS.contains(port));
    Some(format!("{}:{}", service.name, of_the_web.or(service.port()).or(usual)?))
}

/// Returns the archives and layouts of container images in a directory.
pub(super) fn archives(project: &Path) -> Vec<String> {
    let mut names = names_in(project);
    names.retain(|name| project.join(name).join("oci-layout").is_file() || name.starts_with("images.tar"));
    names
}

/// Returns the files that `COMPOSE_FILE` selects for a project.
pub(super) fn selected_files(project: &Path) -> Vec<String> {
    named_files(&mut ProjectDirectory(project))
}

/// Returns what `docker compose` would read in a directory, and the value of the key `compose` for that.
fn request(project: &Path) -> Option<(ComposeRequest, String)> {
    let mut request = ComposeRequest::default();
    request.files = selected_files(project);
    let Some(first) = request.files.first() else {
        let file = NAMES.into_iter().find(|name| project.join(name).is_file())?;
        request.files.push(file.to_owned());
        request.finds_override = true;
        return Some((request, quoted(file)));
    };
    // An array is not followed by an override file, just as with the variable.
    let files = quoted_array(&request.files);
    let beside_first = join_path(".", &format!("{first}/../.env"));
    if beside_first == ".env" || !project.join(".env").is_file() {
        return Some((request, files));
    }
    // Compose reads both files, and that of the working directory has precedence.
    request.env_files = vec![beside_first, ".env".to_owned()];
    request.env_files.retain(|path| project.join(path).is_file());
    let value = format!("{{ file = {files}, env_file = {} }}", quoted_array(&request.env_files));
    Some((request, value))
}

pub(super) fn draft(project: &Path) -> Option<ClusterDraft> {
    let (request, value) = request(project)?;
    let mut draft = ClusterDraft::new(format!("the Compose project of {}", request.files.join(", ")));
    draft.settings +=
        &format!("compose = {value}  # each service is a server, into which faults are injected\n");
    let archives = archives(project);
    if !archives.is_empty() {
        draft.settings += &format!("images = {}\n", quoted_array(&archives));
    } else if let Some(tool) = machine::container_tool() {
        draft
            .lacks
            .push(format!("unless the images exist, run `{tool} compose build` and `{tool} compose pull`"));
    } else {
        draft.settings += "images = [\"images.tar\"]\n";
        draft.lacks.push("neither docker nor podman is installed: bring the images from another machine, with `docker save -o images.tar IMAGE..`".to_owned());
    }
    let mut targets = Vec::new();
    match examine(&request, &mut ProjectDirectory(project)) {
        Ok(loaded) => {
            targets.extend(loaded.services.iter().filter_map(|service| target(service, project)));
            draft.lacks.extend(loaded.problems.iter().map(ToString::to_string));
            let tables = omissions(&loaded.problems);
            if !tables.is_empty() {
                draft.lacks.push(format!(
                    "to run without those parts, add this to the end of {CLUSTER_FILE}:\n{tables}"
                ));
            }
        }
        Err(error) => draft.lacks.push(error.to_string()),
    }
    if !targets.iter().any(|target| target.contains('/')) {
        let list = if targets.is_empty() { &mut draft.lacks } else { &mut draft.notes };
        list.push(format!(
            "no route for GET was found: add HOST:PORT/PATH to the test's command in {CLUSTER_FILE}"
        ));
    }
    draft.test_requests(&targets);
    Some(draft)
}
