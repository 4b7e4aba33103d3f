//! Turns a container image into the root and the default settings of a program.
//!
//! `entrypoint = []` removes the image's entry point, and `setup`, `audit` and health checks run without it.
//! `machine_paths` appear only where the image has nothing. A bundle stores only the hashes of the files in `mounts`.
//!
//! Process 1 adopts orphans. A server that does not handle its stop signal runs on, and is killed after its
//! `stop_grace_period`. Below an init, the program has the id 7. `abort` in process 1 is reported as an abort, where
//! Linux ends it with `SIGSEGV`.
//!
//! A health check runs until it first succeeds. If it has failed as often as its `retries` allow, and another server
//! waits for this one to be ready, the boot fails. If no server waits, the check continues, and tests wait for it for
//! up to two more minutes.
//!
//! Root can change owners and drop to another user, with `gosu`, `setpriv`, `su` or `chroot --userspec=USER /`. It has
//! Docker's default capabilities, except `MKNOD`, `NET_RAW`, `SETFCAP` and `AUDIT_WRITE`. Permissions apply to files
//! and signals. System V objects and `/dev/stdout` are open to all users, and `/proc/net` shows the user who reads it
//! as the owner of every socket.

use crate::HealthCheck;
use crate::cluster::spec::container::ProgramImage;
use crate::cluster::spec::lifecycle::signal_number;
use crate::cluster::{Cluster, strings};
use crate::job::sys_job::prepare_for_children;
use crate::kernel::settings::container::{FileOwner, RootEntry, RootTree};
use crate::platform::FileContents;
use seedfast_containers::image::{
    CachedImage, ImageConfig, ImageIndex, ImageReference, ImageRequest, IndexEntry,
};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

struct ImageTree {
    image: CachedImage,
    /// The index, where jobs do not copy it.
    index: FileContents,
}

impl RootTree for ImageTree {
    fn entry(&self, position: u32) -> RootEntry<'_> {
        let IndexEntry {
            name,
            target,
            mode,
            owner: [user, group],
            modified,
            length,
            children,
            first_name,
            links,
            ..
        } = ImageIndex(&self.index).entry(position);
        RootEntry {
            name,
            target,
            mode,
            owner: FileOwner { user, group },
            modified,
            length,
            children,
            first_name,
            links,
        }
    }

    fn contents(&self, position: u32) -> PathBuf {
        self.image.contents(&ImageIndex(&self.index).entry(position))
    }
}

fn health_check(config: &ImageConfig) -> Option<HealthCheck> {
    let stated = config.healthcheck.as_ref()?;
    let (kind, words) = stated.test.as_ref()?.split_first().filter(|(_, words)| !words.is_empty())?;
    let shell = match &**kind {
        "CMD" => Vec::new(),
        "CMD-SHELL" => config
            .shell
            .clone()
            .filter(|shell| !shell.is_empty())
            .unwrap_or_else(|| strings(["/bin/sh", "-c"])),
        _ => return None,
    };
    let mut check = HealthCheck::docker(shell.iter().chain(words));
    // Zero stands for Docker's default.
    if stated.interval > 0 {
        check = check.interval(Duration::from_nanos(stated.interval));
    }
    if stated.timeout > 0 {
        check = check.timeout(Duration::from_nanos(stated.timeout));
    }
    if stated.start_interval > 0 {
        check = check.start_interval(Duration::from_nanos(stated.start_interval));
    }
    if stated.retries > 0 {
        check = check.retries(stated.retries);
    }
    Some(check.start_period(Duration::from_nanos(stated.start_period)))
}

impl Cluster {
    /// Gives the program that was added last an image, or the sentence about why it has none.
    pub(crate) fn load_image(
        mut self,
        reference: ImageReference<'_>,
        alias: Option<&str>,
        directory: &Path,
        pinned: Option<&str>,
    ) -> Self {
        prepare_for_children();
        let request =
            ImageRequest { reference, directory, archives: &self.executables.image_archives, pinned };
        let mut image = match self.executables.open_archives.load(&request, alias) {
            Ok(image) => image,
            Err(why) => return self.without_image(why),
        };
        let config = std::mem::take(&mut image.config);
        if self.last().role.is_in_boot() {
            if let Some(check) = health_check(&config).filter(|_| self.last().ready.is_none()) {
                self = self.ready_on_command(check);
            }
            if let Some(signal) = config.stop_signal.as_ref().filter(|signal| !signal.is_empty()) {
                let Some(number) = signal_number(signal) else {
                    let name = reference.text();
                    return self.without_image(format!(
                        "the image `{name}` has the unknown stop signal {signal:?}: build it with another"
                    ));
                };
                self = self.stop_signal(number);
            }
        }
        let digest = image.digest.clone();
        let mut earlier = self.programs.iter().filter_map(|program| program.container.image.as_ref());
        let shared = earlier.find(|other| other.digest == digest).map(|other| other.tree.clone());
        let tree = shared.unwrap_or_else(|| {
            Arc::new(ImageTree { index: FileContents::for_jobs(std::mem::take(&mut image.index)), image })
        });
        let variables = config.env.iter().flatten().filter_map(|variable| variable.split_once('='));
        self.last().container.image = Some(ProgramImage {
            name: reference.text().to_owned(),
            digest,
            tree,
            health_check: health_check(&config),
            environment: variables.map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
            entrypoint: config.entrypoint.unwrap_or_default(),
            command: config.cmd.unwrap_or_default(),
            user: config.user.unwrap_or_default(),
            working_directory: format!("/{}", config.working_dir.unwrap_or_default().trim_matches('/')),
            volumes: config.volumes.unwrap_or_default().into_keys().collect(),
        });
        self.changed()
    }
}
