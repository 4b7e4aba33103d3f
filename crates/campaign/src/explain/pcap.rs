//! `replay --pcap`: writes the traffic of programs to a file.

use super::programs::program_views;
use crate::base::files;
use crate::base::user_error::UserError;
use crate::options::ReplayArgs;
use crate::run::trial::Trial;
use crate::store::target::ReplayTarget;

/// Writes the file that `--pcap` names, and returns the line about it.
pub(crate) fn write(case: &ReplayTarget, options: &ReplayArgs) -> Result<String, UserError> {
    let Some(path) = &options.pcap else { return Ok(String::new()) };
    let trial = Trial { seed: case.seed, plan: case.plan.clone() };
    let (Some(mut explanation), _) = super::of_case(case.scenario, &trial, options.watchdog)? else {
        let name = case.scenario.name();
        return Err(UserError::new(format!(
            "--pcap: `{name}` is no cluster of programs, and has no sockets; --verbose prints its messages"
        )));
    };
    if let Some(until) = options.until_time()? {
        explanation.traffic.retain(|event| u128::from(event.origin.at) <= until.as_nanos());
    }
    files::write_private(path, &program_views().packet_capture(&explanation.traffic))?;
    let hosts =
        explanation.nodes.iter().zip(1..).map(|(node, number)| format!("{} is 10.0.0.{number}", node.name));
    Ok(format!("  traffic      {}: {}\n", path.display(), Vec::from_iter(hosts).join(", ")))
}
