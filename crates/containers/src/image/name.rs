//! The names of images: `[HOST/]PATH[:TAG][@DIGEST]`.

use super::stream::ContentDigest;
use std::io::{self, Error};

#[derive(Debug)]
pub(super) struct ImageName {
    /// The name as it was written.
    pub(super) text: String,
    /// The digest of an index, a manifest or a configuration. With it, the rest of the name has no meaning.
    pub(super) digest: Option<ContentDigest>,
}

impl ImageName {
    pub(super) fn parse(text: &str) -> io::Result<Self> {
        // No tool may take a name for an option.
        let is_valid = text.starts_with(|first: char| first.is_ascii_alphanumeric())
            && text.chars().all(|letter| letter.is_ascii_alphanumeric() || "._-/:@+".contains(letter));
        if !is_valid {
            return Err(Error::other(
                "it is neither an existing path nor a name such as `postgres:16`; correct it",
            ));
        }
        let digest =
            text.split_once('@').map(|(_, digest)| digest).or(text.starts_with("sha256:").then_some(text));
        Ok(ImageName { text: text.to_owned(), digest: digest.map(ContentDigest::parse).transpose()? })
    }

    pub(super) fn of_digest(digest: &ContentDigest) -> Self {
        ImageName { text: digest.to_string(), digest: Some(digest.clone()) }
    }

    /// Whether another spelling means the same repository and tag.
    pub(super) fn matches(&self, other: &str) -> bool {
        let canonical = |name| {
            // Podman puts `localhost/` before what it has built.
            let defaults = ["localhost/", "index.docker.io/", "docker.io/", "library/"];
            split_tag(
                defaults.iter().fold(name, |name: &str, prefix| name.strip_prefix(prefix).unwrap_or(name)),
            )
        };
        canonical(&self.text) == canonical(other)
    }

    /// Returns the name for skopeo, which refuses a tag beside a digest.
    pub(super) fn in_registry(&self) -> String {
        match self.text.split_once('@') {
            Some((name, digest)) => format!("docker://{}@{digest}", split_tag(name).0),
            None => format!("docker://{}", self.text),
        }
    }
}

fn split_tag(name: &str) -> (&str, &str) {
    // A colon before a slash belongs to the port of a host.
    name.rsplit_once(':').filter(|(_, tag)| !tag.contains('/')).unwrap_or((name, "latest"))
}
