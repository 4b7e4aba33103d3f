//! The images in an archive, by OCI's `index.json` and by Docker's `manifest.json`. Docker 25 and later write both.

use super::archive::ImageArchive;
use super::config::{ConfigDocument, parse};
use super::damaged;
use super::name::ImageName;
use super::stream::ContentDigest;
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Error};

const NAME_ANNOTATIONS: [&str; 2] = ["io.containerd.image.name", "org.opencontainers.image.ref.name"];
const MOST_MANIFESTS: usize = 4_096;
const PLATFORM: &str = "linux/amd64";

#[derive(Deserialize)]
struct BlobDescriptor {
    digest: String,
    annotations: Option<BTreeMap<String, String>>,
}

/// An index, which has manifests, or a manifest, which has the other fields.
#[derive(Deserialize)]
struct OciDocument {
    manifests: Option<Vec<BlobDescriptor>>,
    config: Option<BlobDescriptor>,
    layers: Option<Vec<BlobDescriptor>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct DockerManifest {
    config: String,
    repo_tags: Option<Vec<String>>,
    layers: Option<Vec<String>>,
}

/// A member of an archive, with the digest that a manifest states for it.
pub(super) struct ArchiveBlob {
    pub(super) member: String,
    pub(super) digest: Option<ContentDigest>,
}

impl ArchiveBlob {
    fn of(archive: &ImageArchive, descriptor: &BlobDescriptor) -> io::Result<Self> {
        let digest = ContentDigest::parse(&descriptor.digest)?;
        // Skopeo's `dir:` has its blobs at the top.
        let directory = if archive.has(digest.hex()) { "" } else { "blobs/sha256/" };
        Ok(ArchiveBlob { member: format!("{directory}{}", digest.hex()), digest: Some(digest) })
    }

    pub(super) fn read(&self, archive: &ImageArchive) -> io::Result<Vec<u8>> {
        let bytes = archive.document(&self.member)?;
        self.digest.iter().try_for_each(|stated| ContentDigest::of(&bytes).verify(stated, &self.member))?;
        Ok(bytes)
    }
}

/// All that refers to an image.
#[derive(Clone, Default)]
struct ImageAliases {
    names: Vec<String>,
    /// The digests of its manifest, and of the indexes that lead to that.
    digests: Vec<ContentDigest>,
}

pub(super) struct ListedImage {
    aliases: ImageAliases,
    /// The digest of its configuration, which has those of all layers.
    pub(super) digest: ContentDigest,
    platform: String,
    variant: Option<String>,
    pub(super) config: ArchiveBlob,
    pub(super) layers: Vec<ArchiveBlob>,
}

impl ListedImage {
    fn new(
        archive: &ImageArchive,
        aliases: ImageAliases,
        config: ArchiveBlob,
        layers: Vec<ArchiveBlob>,
    ) -> io::Result<Self> {
        let bytes = config.read(archive)?;
        let ConfigDocument { os, architecture, variant, .. } = parse(&bytes, &config.member)?;
        let platform = format!("{os}/{architecture}");
        Ok(ListedImage { aliases, digest: ContentDigest::of(&bytes), platform, variant, config, layers })
    }

    /// Whether a name means this image. Most tools store only a tag in a layout, whose `stem` then counts as the repository.
    fn has_name(&self, name: &ImageName, stem: &str) -> bool {
        match &name.digest {
            Some(digest) => self.digest == *digest || self.aliases.digests.contains(digest),
            None => self
                .aliases
                .names
                .iter()
                .any(|own| name.matches(own) || name.matches(&format!("{stem}:{own}"))),
        }
    }
}

fn read_oci(archive: &ImageArchive, top: &str) -> io::Result<Vec<ListedImage>> {
    let mut images = Vec::new();
    let mut pending = vec![(ArchiveBlob { member: top.to_owned(), digest: None }, ImageAliases::default())];
    let mut count = 0;
    while let Some((blob, mut aliases)) = pending.pop() {
        let bytes = blob.read(archive)?;
        aliases.digests.push(ContentDigest::of(&bytes));
        let document: OciDocument = parse(&bytes, &blob.member)?;
        for descriptor in document.manifests.iter().flatten().rev() {
            count += 1;
            if count > MOST_MANIFESTS {
                return Err(damaged(format_args!("there are more than {MOST_MANIFESTS} manifests")));
            }
            let mut aliases = aliases.clone();
            let name = NAME_ANNOTATIONS.iter().find_map(|key| descriptor.annotations.as_ref()?.get(*key));
            aliases.names.extend(name.map(|name| format!("{name:.512}")));
            // An index lists all platforms, also those that were not pulled.
            let blob = ArchiveBlob::of(archive, descriptor)?;
            pending.extend(archive.has(&blob.member).then_some((blob, aliases)));
        }
        let config = document.config.map(|config| ArchiveBlob::of(archive, &config)).transpose()?;
        if let Some(config) = config.filter(|config| archive.has(&config.member)) {
            let layers = document.layers.iter().flatten().map(|layer| ArchiveBlob::of(archive, layer));
            images.push(ListedImage::new(archive, aliases, config, layers.collect::<io::Result<_>>()?)?);
        }
    }
    Ok(images)
}

fn read_docker(archive: &ImageArchive, manifest: DockerManifest) -> io::Result<ListedImage> {
    // Only the name of the configuration states its digest.
    let hex = manifest.config.trim_end_matches(".json").rsplit(['/', ':']).next().unwrap_or_default();
    let digest = ContentDigest::parse(&format!("sha256:{hex}")).ok();
    let aliases = ImageAliases { names: manifest.repo_tags.unwrap_or_default(), digests: Vec::new() };
    let layers = manifest.layers.into_iter().flatten().map(|member| ArchiveBlob { member, digest: None });
    ListedImage::new(archive, aliases, ArchiveBlob { member: manifest.config, digest }, layers.collect())
}

/// Returns the images of an archive. One that has several names may occur several times.
pub(super) fn read(archive: &ImageArchive) -> io::Result<Vec<ListedImage>> {
    let mut images = if archive.has("index.json") { read_oci(archive, "index.json")? } else { Vec::new() };
    if archive.has("manifest.json") {
        let bytes = archive.document("manifest.json")?;
        if bytes.trim_ascii_start().starts_with(b"{") {
            images.extend(read_oci(archive, "manifest.json")?);
        } else {
            for manifest in
                parse::<Vec<DockerManifest>>(&bytes, "manifest.json")?.into_iter().take(MOST_MANIFESTS)
            {
                images.push(read_docker(archive, manifest)?);
            }
        }
    }
    // These are attestations and signatures.
    images.retain(|image| !matches!(&*image.platform, "unknown/unknown" | "/"));
    if images.is_empty() {
        return Err(Error::other(
            "no index.json or manifest.json leads to an image; write the archive with `docker save`, or extract that of \
             `docker export` into a directory",
        ));
    }
    Ok(images)
}

fn joined(texts: BTreeSet<String>) -> String {
    Vec::from_iter(texts.into_iter().take(12)).join(", ")
}

/// Lists the names of images.
pub(super) fn names(images: &[ListedImage]) -> String {
    let name = |image: &ListedImage| {
        image.aliases.names.first().cloned().unwrap_or_else(|| image.digest.to_string())
    };
    joined(images.iter().map(name).collect())
}

/// Returns the image of a name for this platform or, without a name, the only one.
pub(super) fn select(archive: &ImageArchive, name: Option<&ImageName>) -> io::Result<Option<ListedImage>> {
    let stem = archive.path.file_prefix().unwrap_or_default().to_string_lossy();
    let mut images = read(archive)?;
    images.retain(|image| name.is_none_or(|name| image.has_name(name, &stem)));
    let others = BTreeSet::from_iter(
        images.extract_if(.., |image| image.platform != PLATFORM).map(|image| image.platform),
    );
    if images.is_empty() && !others.is_empty() {
        return Err(Error::other(format!(
            "it is built for {}; get it with `docker pull --platform {PLATFORM}`, or build it with that option",
            joined(others)
        )));
    }
    // Higher variants need instructions that the simulated processor may lack.
    let lowest = images.iter().map(|image| image.variant.clone()).min().flatten();
    images.retain(|image| image.variant == lowest);
    if name.is_none() && images.iter().any(|image| image.digest != images[0].digest) {
        return Err(Error::other(format!(
            "there are several images ({}); select one as PATH:NAME",
            names(&images)
        )));
    }
    Ok(images.into_iter().next())
}
