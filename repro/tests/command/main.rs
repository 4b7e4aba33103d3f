//! The command `seedfast` and the library behind it, as their users call them.

mod behaviours;
mod binary;
mod browser;
mod check;
mod ci;
#[cfg(all(feature = "executables", target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
mod cluster_file;
#[cfg(all(feature = "executables", target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
mod compose;
#[cfg(all(feature = "executables", target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
mod compose_files;
#[cfg(all(feature = "executables", target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
mod connections;
#[cfg(all(feature = "executables", target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
mod containers;
#[cfg(all(feature = "executables", target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
mod density;
mod durable_election;
#[cfg(all(feature = "executables", target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
mod evidence;
mod explore;
#[cfg(all(feature = "executables", target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
mod failure_records;
mod fakes;
mod fault_wording;
#[cfg(all(feature = "executables", target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
mod fix_evidence;
#[cfg(all(feature = "executables", target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
mod image_writer;
#[cfg(all(feature = "executables", target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
mod images;
#[cfg(all(feature = "executables", target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
mod init;
mod interpreters;
mod json_keys;
#[cfg(all(feature = "executables", target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
mod judges;
#[cfg(all(feature = "executables", target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
mod junit_input;
#[cfg(all(feature = "executables", target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
mod keys;
mod kinds;
#[cfg(all(feature = "executables", target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
mod known;
mod languages;
#[cfg(all(feature = "executables", target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
mod lasting;
#[cfg(all(feature = "executables", target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
mod lifecycle;
mod long_traces;
#[cfg(all(feature = "executables", target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
mod machine;
#[cfg(all(feature = "executables", target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
mod manual;
mod merge;
mod new;
#[cfg(all(feature = "executables", target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
mod node_files;
#[cfg(all(feature = "executables", target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
mod operators;
mod own_protocol;
#[cfg(all(feature = "executables", target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
mod panics;
mod play;
#[cfg(all(feature = "executables", target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
mod privacy;
#[cfg(all(feature = "executables", target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
mod progress;
#[cfg(all(feature = "executables", target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
mod races;
mod recording;
mod redact;
#[cfg(all(feature = "executables", target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
mod reference;
#[cfg(all(feature = "executables", target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
mod remedies;
mod replay;
#[cfg(all(feature = "executables", target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
mod reports;
#[cfg(all(feature = "executables", target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
mod requests;
mod reruns;
mod run;
#[cfg(all(feature = "executables", target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
mod secrets;
mod show;
mod shrink;
mod shrink_pasted;
#[cfg(all(feature = "executables", target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
mod starts;
#[cfg(all(feature = "executables", target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
mod steering;
#[cfg(all(feature = "executables", target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
mod story;
#[cfg(all(feature = "executables", target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
mod suites;
#[cfg(all(feature = "executables", target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
mod supervision;
mod traces;
mod typed;
#[cfg(all(feature = "executables", target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
mod verdicts;
mod volumes;
