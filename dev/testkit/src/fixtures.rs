//! Reads what the programs of each release have stored (`dev/fixtures/`, `docs/operating/formats.md`).

use seedfast_core::codec::Reader;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// A directory of fixtures: the set of a release, or a part of one.
#[derive(Clone, Debug)]
pub struct Fixture(PathBuf);

/// The words of a request, and the reply of the release as it was received.
pub type StoredExchange = (Vec<Vec<u8>>, Vec<u8>);

/// Returns the directory with the sets of all releases.
pub fn directory() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../fixtures")
}

/// Extracts an archive of data directories, such as `0.1.5/examples.tar.gz`, into `to`.
///
/// # Panics
/// If `tar` fails.
pub fn extract(archive: &str, to: &Path) {
    let status = Command::new("tar").arg("-xzf").arg(directory().join(archive)).arg("-C").arg(to).status();
    assert!(status.expect("tar is installed").success(), "{archive} cannot be extracted");
}

/// Returns the sets of all releases.
///
/// # Panics
/// If those of the first releases are missing.
pub fn releases() -> Vec<Fixture> {
    let all = Fixture(directory()).parts();
    assert!(all.len() >= 2, "fixtures are missing");
    all
}

impl Fixture {
    /// Returns the fixture in a directory that belongs to no set.
    pub fn at(path: &str) -> Self {
        Fixture(path.into())
    }

    /// The name of the directory: a release, or a case.
    pub fn name(&self) -> String {
        self.0.file_name().unwrap_or_default().to_string_lossy().into_owned()
    }

    /// Returns the directory `name` in this one.
    #[must_use]
    pub fn part(&self, name: &str) -> Fixture {
        Fixture(self.0.join(name))
    }

    /// Returns the directories in this one, in the order of their names.
    pub fn parts(&self) -> Vec<Fixture> {
        self.entries().into_iter().filter(|path| path.is_dir()).map(Fixture).collect()
    }

    /// Returns the names of the files in this directory, as [`read`](Self::read) takes them.
    pub fn files(&self) -> Vec<String> {
        let name = |path: &PathBuf| Some(path.file_name()?.to_str()?.strip_suffix(".zz")?.to_owned());
        self.entries().iter().filter_map(name).collect()
    }

    fn entries(&self) -> Vec<PathBuf> {
        let entries = fs::read_dir(&self.0).unwrap_or_else(|why| panic!("{self:?}: {why}"));
        let mut paths: Vec<PathBuf> = entries.flatten().map(|entry| entry.path()).collect();
        paths.sort();
        paths
    }

    /// Returns the contents of a file.
    ///
    /// # Panics
    /// If the file is missing or damaged.
    pub fn read(&self, name: &str) -> Vec<u8> {
        let inflate = |bytes: &[u8]| miniz_oxide::inflate::decompress_to_vec(bytes).expect("it is deflated");
        let bytes = fs::read(self.0.join(format!("{name}.zz")));
        inflate(&inflate(&bytes.unwrap_or_else(|why| panic!("{name} of {self:?}: {why}"))))
    }

    /// Writes all files below this directory into `to`, as the release has left them.
    ///
    /// # Panics
    /// If a file cannot be read or written.
    pub fn unpack(&self, to: &Path) {
        fs::create_dir_all(to).expect("a writable directory");
        self.parts().iter().for_each(|part| part.unpack(&to.join(part.name())));
        for name in self.files() {
            fs::write(to.join(&name), self.read(&name)).expect("a writable directory");
        }
    }

    /// Returns the requests and replies in a file.
    ///
    /// # Panics
    /// If the file has other contents.
    pub fn exchanges(&self, name: &str) -> Vec<StoredExchange> {
        let blocks = |bytes: &[u8]| -> Vec<Vec<u8>> {
            let mut reader = Reader::new(bytes);
            let next = || (reader.remaining() > 0).then(|| reader.block().expect("a block").to_vec());
            std::iter::from_fn(next).collect()
        };
        blocks(&self.read(name)).chunks(2).map(|pair| (blocks(&pair[0]), pair[1].clone())).collect()
    }
}
