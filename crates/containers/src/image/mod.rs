//! Finds container images, and unpacks them into a cache. Sources: the OCI image specification 1.1, and Docker's 1.3.
//!
//! ```text
//! reference ─► archive, directory or tool ─► catalog ─► each layer: numbered files and a table ─► one index of all
//! ```
//!
//! No name of an image ever becomes a path on the machine, and no link is created there. Names, links, owners and modes
//! exist only in the index, so an entry cannot reach outside its image, and unpacking needs no privilege.
//!
//! # Names and limits
//!
//! `image` is a name, an archive, an OCI layout or a directory, and `shop.tar:web` selects one of several images in an
//! archive. The tools inherit the user's environment, and only skopeo contacts a registry. In a layout `shop` that
//! stores only the tag `v1`, the image is `shop:v1`. A name with `@sha256:` needs an archive that has kept that
//! manifest, which `docker save` may not. The cache is `seedfast/images` in `$XDG_CACHE_HOME` or `~/.cache`.
//!
//! - An image has at most 32 GiB, 2 million entries and 500 layers, which may be compressed with gzip or zstd. A node
//!   cannot be saved as an image.
//! - An image's devices and extended attributes, including file capabilities, are left out.

mod archive;
mod cache;
mod catalog;
mod config;
mod directory;
mod index;
mod layer;
mod merge;
mod name;
pub(crate) mod scratch;
pub(crate) mod search;
mod stream;
mod tools;

pub use cache::{CachedImage, ImageCache};
pub use config::{ImageConfig, ImageHealthCheck};
pub use index::{ImageIndex, IndexEntry};

use std::io::Error;
use std::path::{Path, PathBuf};

/// How a user has specified an image.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ImageReference<'a> {
    /// A name, or the path of an archive or a directory. `PATH:NAME` selects one of several images.
    PathOrName(&'a str),
    /// A name, even if there is such a path.
    Name(&'a str),
    /// The name of an image that Compose builds, which no registry has.
    Built(&'a str),
}

impl<'a> ImageReference<'a> {
    /// Returns it as it was written.
    pub fn text(self) -> &'a str {
        let (Self::PathOrName(text) | Self::Name(text) | Self::Built(text)) = self;
        text
    }
}

/// What to look for, and where.
pub struct ImageRequest<'a> {
    /// The image.
    pub reference: ImageReference<'a>,
    /// The directory to which a relative path refers.
    pub directory: &'a Path,
    /// The archives and layouts in which a name is looked up first.
    pub archives: &'a [PathBuf],
    /// The digest that the image had in an earlier run. If it can be found, it takes precedence over the reference.
    pub pinned: Option<&'a str>,
}

impl ImageRequest<'_> {
    /// Returns the image, and unpacks it unless the cache has it. Progress goes to the standard error.
    ///
    /// # Errors
    /// One sentence about the image.
    pub fn load(&self) -> Result<CachedImage, String> {
        search::OpenArchives::default().load(self, None)
    }
}

/// Returns the error for contents that break the format.
fn damaged(what: impl std::fmt::Display) -> Error {
    Error::other(format!("{:.300}; save the image again, as with `docker save`", what.to_string()))
}
