//! Looks for an image in archives, directories and tools.

use super::archive::{self, ImageArchive};
use super::cache::{self, CachedImage, ImageCache};
use super::name::ImageName;
use super::stream::ContentDigest;
use super::{ImageReference, ImageRequest, catalog, directory, tools};
use std::collections::btree_map::{BTreeMap, Entry};
use std::io::{self, Error};
use std::path::{Path, PathBuf};

/// The archives that earlier searches have opened, so that each is decompressed once for all of its images.
#[derive(Default)]
pub struct OpenArchives(BTreeMap<String, ImageArchive>);

impl OpenArchives {
    /// Like [`ImageRequest::load`]. `alias` is a second name that the image may have.
    ///
    /// # Errors
    /// One sentence about the image.
    pub fn load(&mut self, request: &ImageRequest<'_>, alias: Option<&str>) -> Result<CachedImage, String> {
        let mut load = || {
            let cache = ImageCache::open()?;
            let pinned = request.pinned.map(ContentDigest::parse).transpose()?;
            let digest = match pinned.filter(|digest| self.fetch_pinned(&cache, request, digest)) {
                Some(digest) => digest,
                None => self.find(&cache, request, alias)?,
            };
            cache.into_image(&digest)
        };
        load().map_err(|why| {
            let pinned = request.pinned.map(|digest| format!(" ({digest:.19})")).unwrap_or_default();
            // The cause may quote a damaged archive.
            let why = why.to_string().replace(char::is_control, " ");
            format!("the image `{:.300}`{pinned} cannot be used: {why:.900}", request.reference.text())
        })
    }

    /// Frees the space of the decompressed copies.
    pub fn close(&mut self) {
        self.0.clear();
    }

    fn open(&mut self, cache: &ImageCache, path: &Path) -> io::Result<&ImageArchive> {
        Ok(match self.0.entry(format!("{path:?} {}", cache::stamp(&path.metadata()?))) {
            Entry::Occupied(open) => open.into_mut(),
            Entry::Vacant(place) => place.insert(ImageArchive::open(cache, path)?),
        })
    }

    /// Returns whether the cache has an image, after a search for it under any name.
    fn fetch_pinned(
        &mut self,
        cache: &ImageCache,
        request: &ImageRequest<'_>,
        digest: &ContentDigest,
    ) -> bool {
        let name = ImageName::of_digest(digest);
        cache.has_image(digest)
            || request
                .archives
                .iter()
                .any(|path| matches!(self.search(cache, path, Some(&name)), Ok(Some(_))))
            || (request.path().is_none()
                && tools::fetch(cache, &name, false).is_ok_and(|found| found.is_ok()))
    }

    fn find(
        &mut self,
        cache: &ImageCache,
        request: &ImageRequest<'_>,
        alias: Option<&str>,
    ) -> io::Result<ContentDigest> {
        let text = request.reference.text();
        let names: io::Result<Vec<_>> = [text].into_iter().chain(alias).map(ImageName::parse).collect();
        let is_path = request.reference == ImageReference::PathOrName(text) && is_surely_path(text);
        for name in names.iter().flatten().filter(|_| !is_path) {
            // A bundle may be replayed without the archives.
            for path in request.archives.iter().filter(|path| request.pinned.is_none() || path.exists()) {
                if !path.exists() {
                    return Err(absent(path));
                }
                if let Some(digest) = self.search(cache, path, Some(name))? {
                    return Ok(digest);
                }
            }
        }
        match request.path() {
            Some((path, _)) if path.is_dir() && !archive::is_layout(&path) => directory::import(cache, &path),
            Some((path, name)) => {
                let found = self.search(cache, &path, name.map(ImageName::parse).transpose()?.as_ref())?;
                found.ok_or_else(|| {
                    Error::other(format!("{}; name one of these", self.contents(cache, &path)))
                })
            }
            None if is_path => Err(absent(&request.directory.join(text))),
            None => {
                let may_pull = request.reference != ImageReference::Built(text);
                let mut replies = Vec::new();
                for name in names? {
                    match tools::fetch(cache, &name, may_pull)? {
                        Ok(digest) => return Ok(digest),
                        Err(more) => replies.extend(more),
                    }
                }
                replies.dedup();
                Err(self.missing(cache, request, replies))
            }
        }
    }

    fn missing(&mut self, cache: &ImageCache, request: &ImageRequest<'_>, replies: Vec<String>) -> Error {
        let mut places =
            Vec::from_iter(request.archives.iter().take(3).map(|path| self.contents(cache, path)));
        places.extend(replies.is_empty().then(|| "there is no docker, podman or skopeo to ask".to_owned()));
        places.extend(replies);
        let command = match request.reference {
            ImageReference::Built(_) => "docker compose build".to_owned(),
            other => format!("docker pull {}", other.text()),
        };
        Error::other(format!(
            "it was not found ({:.500}); run `{command}`, or list an archive of `docker save` in `images`",
            places.join("; ")
        ))
    }

    /// Brings the image of a name from an archive into the cache, or the only one in it.
    fn search(
        &mut self,
        cache: &ImageCache,
        path: &Path,
        name: Option<&ImageName>,
    ) -> io::Result<Option<ContentDigest>> {
        let mut import = || {
            let archive = self.open(cache, path)?;
            let label = name.map_or_else(|| path.display().to_string(), |name| name.text.clone());
            catalog::select(archive, name)?.map(|image| cache.import(archive, &image, &label)).transpose()
        };
        // A compressed archive has to be read to its end before it shows what it holds.
        let found = match path.metadata() {
            Ok(file) if file.is_file() => {
                cache.remember(&format!("{path:?} {} {name:?}", cache::stamp(&file)), import)
            }
            _ => import(),
        };
        found.map_err(|why| Error::other(format!("in {}, {why}", path.display())))
    }

    /// Returns a clause with the names in an archive.
    fn contents(&mut self, cache: &ImageCache, path: &Path) -> String {
        match self.open(cache, path).and_then(catalog::read) {
            Ok(images) => format!("{} has {}", path.display(), catalog::names(&images)),
            Err(why) => format!("{} cannot be read: {why}", path.display()),
        }
    }
}

impl ImageRequest<'_> {
    /// Returns the existing path that the reference stands for, and the name behind it.
    fn path(&self) -> Option<(PathBuf, Option<&str>)> {
        let ImageReference::PathOrName(text) = self.reference else { return None };
        let whole = self.directory.join(text);
        // The sources of an image often lie in a directory of its name.
        let has_sources = ["Dockerfile", "Containerfile"].iter().any(|name| whole.join(name).exists());
        if whole.exists() && (is_surely_path(text) || !has_sources) {
            return Some((whole, None));
        }
        let (path, name) = text.split_once(':')?;
        let found = self.directory.join(path);
        let is_archive = if found.is_file() { is_surely_path(path) } else { archive::is_layout(&found) };
        is_archive.then_some((found, Some(name)))
    }
}

fn absent(path: &Path) -> Error {
    Error::other(format!("{} does not exist; create it with `docker save -o FILE NAME`", path.display()))
}

fn is_surely_path(text: &str) -> bool {
    let path = text.split(':').next().unwrap_or(text);
    path.starts_with(['.', '/']) || [".tar", ".tgz", ".gz", ".zst"].iter().any(|end| path.ends_with(end))
}
