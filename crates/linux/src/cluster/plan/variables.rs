//! The environment variables that every program gets.

use crate::INSTANCE;
use crate::cluster::ProgramSpec;
use crate::kernel::settings::container::NodeContainer;
use crate::kernel::{ANTITHESIS_DIRECTORY, ANTITHESIS_PATH, WORKING_DIRECTORY};
use crate::platform::ProgramMain;
use std::collections::BTreeMap;

impl ProgramSpec {
    pub(super) fn default_variables(
        &self,
        instance: u8,
        host: &str,
        container: &NodeContainer,
    ) -> BTreeMap<&'static str, String> {
        let mut environment = BTreeMap::from([
            ("ANTITHESIS_OUTPUT_DIR", ANTITHESIS_DIRECTORY.to_owned()),
            ("ANTITHESIS_SDK_LOCAL_OUTPUT", ANTITHESIS_PATH.to_owned()),
            ("HOME", container.user.as_ref().map_or(WORKING_DIRECTORY, |user| &user.home).to_owned()),
            ("HOSTNAME", self.host_names_of(instance).own.unwrap_or_else(|| host.to_owned())),
            (INSTANCE, instance.to_string()),
        ]);
        let is_executable = matches!(self.main, ProgramMain::Executable(_));
        // Many runtimes accept only the name of a zone. Functions share one libc, which must not cache a zone's file.
        let zone = if is_executable { "UTC" } else { "UTC0" };
        environment.extend(container.root.is_none().then(|| ("TZ", zone.to_owned())));
        environment
    }
}
