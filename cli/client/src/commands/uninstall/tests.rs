use super::*;

/// The flags relevant to uninstalling that `--help` lists in both releases.
const OF_HELM_3_AND_4: [&str; 8] = [
    "--namespace",
    "--filter",
    "--output",
    "--deployed",
    "--failed",
    "--pending",
    "--uninstalling",
    "--wait",
];

#[test]
fn helm_is_run_with_flags_that_both_helm_3_and_helm_4_have() {
    for command in [
        list_args("rialto", "^rialto$"),
        values_args("rialto", "rialto"),
        uninstall_args("rialto", "rialto"),
    ] {
        let flags = command.iter().filter(|word| word.starts_with('-'));
        for flag in flags.map(|flag| flag.split('=').next().unwrap_or(flag)) {
            assert!(OF_HELM_3_AND_4.contains(&flag), "`helm {}` has {flag}", command.join(" "));
        }
    }
}
