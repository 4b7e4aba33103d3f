//! Gets an image from docker, podman or skopeo.

use super::archive::ImageArchive;
use super::cache::ImageCache;
use super::catalog;
use super::name::ImageName;
use super::stream::{ContentDigest, announce};
use std::fs::File;
use std::io::{self, Error, ErrorKind, Read, Seek};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

const TOOLS: [&str; 3] = ["docker", "podman", "skopeo"];
/// The variable that lists those of [`TOOLS`] that may be asked.
const VARIABLE: &str = "SEEDFAST_IMAGE_TOOLS";
const LONGEST_QUERY: Duration = Duration::from_secs(60);
const LONGEST_COPY: Duration = Duration::from_secs(3_600);

fn text(mut file: File) -> io::Result<String> {
    let mut bytes = Vec::new();
    file.rewind()?;
    file.take(1 << 20).read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).trim().to_owned())
}

/// Runs a tool. If it fails, the error has its last line.
fn run(
    cache: &ImageCache,
    tool: &str,
    arguments: &[&str],
    output: File,
    limit: Duration,
) -> io::Result<File> {
    let errors = cache.unnamed_file()?;
    let mut command = Command::new(tool);
    let mut child = command
        .args(arguments)
        .stdin(Stdio::null())
        .stdout(output.try_clone()?)
        .stderr(errors.try_clone()?)
        .spawn()?;
    let began = Instant::now();
    while child.try_wait()?.is_none() {
        if began.elapsed() > limit {
            child.kill().and_then(|()| child.wait())?;
            return Err(Error::other(format!("it has not ended within {limit:?}")));
        }
        std::thread::sleep(Duration::from_millis(5));
    }
    match child.wait()? {
        status if status.success() => Ok(output),
        status => {
            Err(Error::other(format!("{:.200}", text(errors)?.lines().last().unwrap_or(&status.to_string()))))
        }
    }
}

/// Returns a text that changes whenever the name comes to mean another image.
fn identify(cache: &ImageCache, tool: &str, name: &ImageName) -> io::Result<String> {
    let arguments: &[&str] = match tool {
        "skopeo" => &["inspect", "--raw", &name.in_registry()],
        _ => &["image", "inspect", "--format", "{{.Id}}", &name.text],
    };
    text(run(cache, tool, arguments, cache.unnamed_file()?, LONGEST_QUERY)?)
}

fn copy(cache: &ImageCache, tool: &str, name: &ImageName) -> io::Result<Option<ContentDigest>> {
    announce(format_args!("getting {} from {tool}", name.text));
    let scratch = cache.scratch()?;
    let path = scratch.path().join("image");
    let copied = if tool == "skopeo" {
        // A conversion to OCI's format would drop the health check.
        let arguments = ["copy", &name.in_registry(), &format!("dir:{}", path.display())];
        run(cache, tool, &arguments, cache.unnamed_file()?, LONGEST_COPY)
    } else {
        // A docker from a snap cannot itself open a file in a hidden directory.
        run(cache, tool, &["save", &name.text], File::create(&path)?, LONGEST_COPY)
    };
    copied.map_err(|why| {
        Error::other(format!("{tool} cannot save it ({why}); list an archive of it in `images`"))
    })?;
    let archive = ImageArchive::open(cache, &path)?;
    // Without a tag, docker saves all images of the repository. For a digest, it saves no name.
    let image = match catalog::select(&archive, Some(name))? {
        None => catalog::select(&archive, None)?,
        named => named,
    };
    image.map(|image| cache.import(&archive, &image, &name.text)).transpose()
}

/// Brings an image into the cache, or returns what each installed tool has replied. Only skopeo asks a registry.
pub(super) fn fetch(
    cache: &ImageCache,
    name: &ImageName,
    may_pull: bool,
) -> io::Result<Result<ContentDigest, Vec<String>>> {
    let tools = std::env::var(VARIABLE).unwrap_or_else(|_| TOOLS.join(","));
    let mut replies = Vec::new();
    for tool in tools.split([',', ' ']).filter(|tool| !tool.is_empty() && (may_pull || *tool != "skopeo")) {
        if !TOOLS.contains(&tool) {
            return Err(Error::other(format!("{VARIABLE} has `{tool}`; list only {}", TOOLS.join(", "))));
        }
        match identify(cache, tool, name) {
            Ok(identity) => {
                let key = format!("{tool} {} {identity}", name.text);
                return Ok(cache.remember(&key, || copy(cache, tool, name))?.ok_or(replies));
            }
            Err(why) if why.kind() == ErrorKind::NotFound => {}
            Err(why) => replies.push(format!("{tool}: {why}")),
        }
    }
    Ok(Err(replies))
}
