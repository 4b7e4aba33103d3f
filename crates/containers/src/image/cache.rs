//! The cache of unpacked images, which all processes of a user share.
//!
//! ```text
//! lock                 shared while an image is in use, exclusive for cleaning
//! v1/layers/DIGEST/    `table`, and the numbered files
//! v1/images/DIGEST/    `config`, `index`, and the `name` under which it was first used
//! v1/known/HASH        the digest that an unchanged archive, directory or tool gave for a name
//! v1/scratch/          what is incomplete. A rename publishes it, so a killed process leaves no half of an image
//! ```

use super::archive::ImageArchive;
use super::catalog::{ArchiveBlob, ListedImage};
use super::config::{ConfigDocument, ImageConfig, parse};
use super::index::{ImageIndex, IndexEntry};
use super::layer::{self, ImageUsage, MOST_BYTES, refused};
use super::scratch::{CacheScratch, remove_abandoned};
use super::stream::{ContentDigest, HashingReader, ProgressReader, announce, decompressed};
use super::{damaged, merge};
use std::fs::{self, DirBuilder, File, Metadata, TryLockError};
use std::io::{self, Error, ErrorKind, Read, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};

/// The directory for this format. Other versions of Seedfast keep theirs beside it.
const VERSION: &str = "v1";
const MOST_LAYERS: usize = 500;

/// The open cache, which cannot be cleaned by another process meanwhile.
pub struct ImageCache {
    directory: PathBuf,
    lock: File,
}

/// An image whose files are in the cache.
pub struct CachedImage {
    /// `sha256:` and the hash of its configuration, which covers all layers.
    pub digest: String,
    /// How its containers start.
    pub config: ImageConfig,
    /// The bytes of its [`ImageIndex`].
    pub index: Vec<u8>,
    layers: Vec<PathBuf>,
    _cache: ImageCache,
}

impl CachedImage {
    /// Returns the file of the machine that has the contents of a regular file.
    pub fn contents(&self, entry: &IndexEntry<'_>) -> PathBuf {
        let [layer, number] = entry.place;
        self.layers[layer as usize].join(number.to_string())
    }
}

/// Returns a text that changes whenever a file does.
pub(super) fn stamp(file: &Metadata) -> String {
    format!("{} {} {} {}.{}\n", file.dev(), file.ino(), file.len(), file.ctime(), file.ctime_nsec())
}

fn open_for_update(path: &Path) -> io::Result<File> {
    File::options().read(true).append(true).create(true).open(path)
}

/// Opens a file, and locks it until it is closed.
fn locked(path: &Path) -> io::Result<File> {
    let file = open_for_update(path)?;
    if file.try_lock().is_err() {
        announce(format_args!("waiting for another process that unpacks the same image"));
        file.lock()?;
    }
    Ok(file)
}

/// Writes bytes with their digest, because an index is used without further checks.
fn write_checked(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut file = File::create(path)?;
    file.write_all(bytes)?;
    file.write_all(ContentDigest::of(bytes).hex().as_bytes())
}

fn read_checked(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = fs::read(path).unwrap_or_default();
    let stated = bytes.split_off(bytes.len().saturating_sub(64));
    if stated != ContentDigest::of(&bytes).hex().as_bytes() {
        return Err(Error::other(format!("{} is damaged; run `seedfast images --clean`", path.display())));
    }
    Ok(bytes)
}

fn size_below(directory: &Path) -> u64 {
    let size = |entry: fs::DirEntry| match entry.metadata() {
        Ok(file) if file.is_dir() => size_below(&entry.path()),
        file => file.map_or(0, |file| file.len()),
    };
    directory.read_dir().into_iter().flatten().flatten().map(size).sum()
}

fn unwritable(directory: &Path, why: &Error) -> Error {
    Error::other(format!(
        "the cache {} cannot be written ({why}); set XDG_CACHE_HOME to another directory",
        directory.display()
    ))
}

impl ImageCache {
    /// Opens `seedfast/images` in `$XDG_CACHE_HOME` or `~/.cache`, and creates it if necessary.
    ///
    /// # Errors
    /// If it cannot be written.
    pub fn open() -> io::Result<Self> {
        let stated = std::env::var_os("XDG_CACHE_HOME").filter(|path| !path.is_empty()).map(PathBuf::from);
        let base = stated.or_else(|| Some(std::env::home_dir()?.join(".cache")));
        let base =
            base.ok_or_else(|| Error::other("there is no home directory for the cache; set XDG_CACHE_HOME"))?;
        let directory = std::path::absolute(base)?.join("seedfast/images");
        let open = || {
            // An image may contain secrets.
            DirBuilder::new().recursive(true).mode(0o700).create(&directory)?;
            let lock = open_for_update(&directory.join("lock"))?;
            let is_alone = lock.try_lock().is_ok();
            remove_abandoned(&directory.join(VERSION).join("scratch"), is_alone);
            lock.unlock()?;
            lock.lock_shared()?;
            for part in ["layers", "images", "known", "scratch"] {
                fs::create_dir_all(directory.join(VERSION).join(part))?;
            }
            Ok(lock)
        };
        let lock = open().map_err(|why| unwritable(&directory, &why))?;
        Ok(ImageCache { directory, lock })
    }

    /// Returns its place on the machine.
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// Returns the length of all its files, in bytes.
    pub fn size(&self) -> u64 {
        size_below(&self.directory)
    }

    /// Returns the name under which each image was first used, and its digest.
    pub fn images(&self) -> Vec<(String, String)> {
        let entries = self.path("images", "").read_dir().into_iter().flatten().flatten();
        let mut images = Vec::from_iter(entries.filter_map(|entry| {
            Some((
                fs::read_to_string(entry.path().join("name")).ok()?,
                format!("sha256:{}", entry.file_name().display()),
            ))
        }));
        images.sort();
        images
    }

    /// Removes all images.
    ///
    /// # Errors
    /// If another process uses any.
    pub fn clean(self) -> io::Result<()> {
        self.lock.unlock()?;
        self.lock.try_lock().map_err(|why| match why {
            TryLockError::WouldBlock => {
                Error::other("another process uses the cache of images; clean it when that has ended")
            }
            TryLockError::Error(why) => why,
        })?;
        // An interruption must leave no image or layer of which files are missing.
        let removed = self.directory.join("removed");
        let _ = fs::remove_dir_all(&removed);
        fs::rename(self.directory.join(VERSION), &removed)?;
        fs::remove_dir_all(removed)
    }

    fn path(&self, part: &str, name: &str) -> PathBuf {
        self.directory.join(VERSION).join(part).join(name)
    }

    pub(super) fn scratch(&self) -> io::Result<CacheScratch> {
        CacheScratch::create(&self.path("scratch", "")).map_err(|why| unwritable(&self.directory, &why))
    }

    pub(super) fn unnamed_file(&self) -> io::Result<File> {
        File::create_new(self.scratch()?.path().join("file"))
    }

    /// Adds the remedy to an error that occurred while a member was read and stored.
    pub(super) fn blame(&self, why: Error, member: &str) -> Error {
        match why.kind() {
            ErrorKind::Unsupported => why,
            _ if why.raw_os_error().is_some() => unwritable(&self.directory, &why),
            _ => damaged(format_args!("{member} is damaged ({:.100})", why.to_string())),
        }
    }

    pub(super) fn has_image(&self, digest: &ContentDigest) -> bool {
        self.path("images", digest.hex()).exists()
    }

    /// Calls `import`, unless its result for this key is known.
    pub(super) fn remember(
        &self,
        key: &str,
        import: impl FnOnce() -> io::Result<Option<ContentDigest>>,
    ) -> io::Result<Option<ContentDigest>> {
        const ABSENT: &str = "absent";
        let path = self.path("known", ContentDigest::of(key.as_bytes()).hex());
        let known = || match &*fs::read_to_string(&path).ok()? {
            ABSENT => Some(None),
            text => ContentDigest::parse(text).ok().filter(|digest| self.has_image(digest)).map(Some),
        };
        let _lock = known().is_none().then(|| locked(&path)).transpose()?;
        if let Some(found) = known() {
            return Ok(found);
        }
        let found = import()?;
        fs::write(&path, found.as_ref().map_or(ABSENT.to_owned(), ContentDigest::to_string))?;
        Ok(found)
    }

    /// Creates a directory atomically, unless it exists or another process creates it meanwhile.
    fn publish(&self, path: &Path, fill: &dyn Fn(&Path) -> io::Result<()>) -> io::Result<()> {
        let _lock = (!path.exists()).then(|| locked(&path.with_extension("lock"))).transpose()?;
        if path.exists() {
            return Ok(());
        }
        // The process that held the lock may have been killed.
        remove_abandoned(&self.path("scratch", ""), false);
        let scratch = self.scratch()?;
        fill(&scratch.path())?;
        fs::rename(scratch.path(), path)
    }

    /// Returns the table of a layer. If it is new, `unpack` fills its directory and supplies the table.
    pub(super) fn layer(
        &self,
        digest: &ContentDigest,
        unpack: &dyn Fn(&Path) -> io::Result<Vec<u8>>,
    ) -> io::Result<Vec<u8>> {
        let path = self.path("layers", digest.hex());
        self.publish(&path, &|directory| write_checked(&directory.join("table"), &unpack(directory)?))?;
        read_checked(&path.join("table"))
    }

    pub(super) fn add_image(
        &self,
        config: &[u8],
        tables: &[Vec<u8>],
        name: &str,
    ) -> io::Result<ContentDigest> {
        let digest = ContentDigest::of(config);
        self.publish(&self.path("images", digest.hex()), &|directory| {
            write_checked(&directory.join("index"), &merge::merge(tables)?)?;
            write_checked(&directory.join("config"), config)?;
            fs::write(directory.join("name"), name)
        })?;
        Ok(digest)
    }

    /// Unpacks the layers of an image that are not here yet, and verifies them.
    pub(super) fn import(
        &self,
        archive: &ImageArchive,
        image: &ListedImage,
        name: &str,
    ) -> io::Result<ContentDigest> {
        if self.has_image(&image.digest) {
            return Ok(image.digest.clone());
        }
        let config = image.config.read(archive)?;
        let digests = parse::<ConfigDocument>(&config, &image.config.member)?.layers()?;
        if digests.len() != image.layers.len() {
            return Err(damaged("the manifest and the configuration have different numbers of layers"));
        }
        if digests.len() > MOST_LAYERS {
            return Err(refused(format_args!("there are more than {MOST_LAYERS} layers")));
        }
        let mut tables = Vec::new();
        let mut usage = ImageUsage::default();
        for (ArchiveBlob { member, digest: stated }, digest) in image.layers.iter().zip(&digests) {
            let step = format!("unpacking {name}: layer {} of {}", tables.len() + 1, digests.len());
            let table = self.layer(digest, &|directory| {
                let mut from = ProgressReader::new(archive.member(member)?, &step);
                let mut stored = HashingReader::new(&mut from);
                let unpacked = unpack_and_hash(&mut stored, directory, usage);
                // A wrong digest explains any other error.
                if let Some(stated) = stated {
                    stored.finish()?.verify(stated, member)?;
                }
                let (table, found) = unpacked.map_err(|why| self.blame(why, member))?;
                found.verify(digest, member).map(|()| table)
            })?;
            ImageIndex(&table).entries().try_for_each(|entry| usage.add(&entry))?;
            tables.push(table);
        }
        self.add_image(&config, &tables, name)
    }

    pub(super) fn into_image(self, digest: &ContentDigest) -> io::Result<CachedImage> {
        let path = self.path("images", digest.hex());
        let document: ConfigDocument = parse(&read_checked(&path.join("config"))?, "the configuration")?;
        Ok(CachedImage {
            digest: digest.to_string(),
            index: read_checked(&path.join("index"))?,
            layers: document.layers()?.iter().map(|layer| self.path("layers", layer.hex())).collect(),
            config: document.config.unwrap_or_default(),
            _cache: self,
        })
    }
}

/// Returns the table of a layer, and the digest of its uncompressed bytes.
fn unpack_and_hash(
    from: &mut dyn Read,
    directory: &Path,
    usage: ImageUsage,
) -> io::Result<(Vec<u8>, ContentDigest)> {
    // Headers and what follows the last entry do not count as files, so they need a bound of their own.
    let mut bounded = decompressed(from)?.take(2 * MOST_BYTES);
    let mut plain = HashingReader::new(&mut bounded);
    let table = layer::unpack(&mut plain, directory, usage)?;
    Ok((table, plain.finish()?))
}
