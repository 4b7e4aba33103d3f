//! The arguments of the command. They use clap's builder, because its derive macros would take longer to compile than all the rest.

use clap::{Arg, ArgMatches, Args, Command, FromArgMatches, value_parser};
use std::path::PathBuf;

/// The arguments of `seedfast new` and of `cargo new-protocol`.
pub struct NewCrateArgs {
    pub(crate) name: String,
    pub(crate) parent: PathBuf,
    pub(crate) checkout: Option<PathBuf>,
    pub(crate) git: Option<String>,
}

impl Args for NewCrateArgs {
    fn augment_args(command: Command) -> Command {
        let directory = |id| Arg::new(id).value_name("DIR").value_parser(value_parser!(PathBuf));
        command.args([
            Arg::new("name")
                .value_name("NAME")
                .required(true)
                .help("The name of the crate, its directory and its protocol"),
            directory("parent").long("in").default_value(".").help("The directory in which to create it"),
            directory("checkout").long("checkout").conflicts_with("git").help(
                "Depend on this checkout of Seedfast [default: one above or beside the crate, or else the one that built this program]",
            ),
            Arg::new("git")
                .long("git")
                .value_name("URL")
                .help("Depend on this repository of Seedfast, at the commit of this program"),
        ])
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for NewCrateArgs {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        Ok(NewCrateArgs {
            name: matches.get_one("name").cloned().expect("it is required"),
            parent: matches.get_one("parent").cloned().expect("it has a default"),
            checkout: matches.get_one("checkout").cloned(),
            git: matches.get_one("git").cloned(),
        })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}
