//! Commands that need no control plane: `generate`, `explain-code`, `completion` and `version`.

use std::path::PathBuf;

use rialto_types::error::Code;

use crate::binary::Binary;
use crate::codes;
use crate::commands::OutputOptions;
use crate::failure::{CliError, Exit};
use crate::print::{self, OutputFormat, Printer, TextTable};

mod bench;
pub(crate) mod charts;

/// A test of `rialto-rest` writes this file from the spec types.
const CRDS: &str = include_str!("../../../deploy/helm/rialto/files/policy-crds.yaml");

#[derive(Debug, clap::Subcommand)]
pub enum Tool {
    /// Explain an error code and how to fix it
    ExplainCode {
        /// The code, such as RIA6004; all of them if absent
        code: Option<String>,
        #[command(flatten)]
        output: OutputOptions,
    },
    /// Print a shell completion script
    ///
    /// To install it for new shells, run one of these as root:
    ///
    /// rialto completion bash > /etc/bash_completion.d/rialto
    ///
    /// rialto completion zsh > /usr/local/share/zsh/site-functions/_rialto
    ///
    /// rialto completion fish > /etc/fish/vendor_completions.d/rialto.fish
    Completion {
        /// The shell to generate it for
        shell: clap_complete::Shell,
    },
    /// Generate the OpenAPI document, the Helm charts or the CRDs
    #[command(subcommand)]
    Generate(GenerateCommand),
    /// Print the version, and the commit that it was built from
    Version {
        #[command(flatten)]
        output: OutputOptions,
    },
}

#[derive(Debug, clap::Subcommand)]
pub enum GenerateCommand {
    /// The description of the REST API (OpenAPI 3.1, JSON)
    Openapi,
    /// The Helm charts `rialto` and `rialto-bridge`, as files
    Charts {
        /// Where to write them
        directory: PathBuf,
    },
    /// The Kubernetes CRDs of the policies, ServiceAlias and ExternalService (YAML)
    Crds,
    /// On-disk state for benchmarking a gateway without a control plane
    #[command(hide = true)]
    BenchState(bench::Arguments),
    /// On-disk state for benchmarking a DNS proxy without a control plane
    #[command(hide = true)]
    BenchNames(bench::names::Arguments),
}

pub fn run(tool: &Tool, binary: &Binary) -> Result<(), CliError> {
    match tool {
        Tool::ExplainCode { code, output } => explain_code(code.as_deref(), &output.printer()),
        Tool::Completion { shell } => completion(*shell, (binary.commands)()),
        Tool::Generate(GenerateCommand::Charts { directory }) => charts::write(directory),
        Tool::Generate(GenerateCommand::Crds) => print::text(CRDS),
        Tool::Generate(GenerateCommand::Openapi) => {
            Printer::new(OutputFormat::Json).write(rialto_rest::server::OPENAPI)
        }
        Tool::Generate(GenerateCommand::BenchState(arguments)) => Ok(bench::run(arguments)?),
        Tool::Generate(GenerateCommand::BenchNames(arguments)) => Ok(bench::names::run(arguments)?),
        Tool::Version { output } => version(binary, &output.printer()),
    }
}

fn version(binary: &Binary, printer: &Printer) -> Result<(), CliError> {
    let mut value = serde_json::json!({ "version": env!("CARGO_PKG_VERSION") });
    if !binary.commit.is_empty() {
        value["commit"] = binary.commit.into();
    }
    printer.print(&value, |_| format!("rialto {}\n", binary.release))
}

fn completion(shell: clap_complete::Shell, mut command: clap::Command) -> Result<(), CliError> {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut command, "rialto", &mut script);
    print::text(&String::from_utf8_lossy(&script))
}

fn explain_code(text: Option<&str>, printer: &Printer) -> Result<(), CliError> {
    let Some(text) = text else { return list(printer) };
    let number = text.to_ascii_uppercase();
    let number = number.strip_prefix("RIA").unwrap_or(&number);
    let code = Code::from_text(&format!("RIA{number}")).ok_or_else(|| {
        CliError::new(Exit::NotFound, format!("`{text}` is not an error code"))
            .with_hint("`rialto explain-code` lists them all")
    })?;
    printer.print(&code_to_json(code), |_| explanation(code))
}

fn list(printer: &Printer) -> Result<(), CliError> {
    let values: Vec<_> = Code::ALL.iter().map(|code| code_to_json(*code)).collect();
    let mut table = TextTable::new(&["CODE", "HTTP", "MEANING"]);
    for code in Code::ALL {
        table.add_row(vec![code.to_string(), code.status().to_string(), code.title().to_string()]);
    }
    printer.print_list(&values, Code::ALL, |_| table.render())
}

fn code_to_json(code: Code) -> serde_json::Value {
    serde_json::json!({
        "code": code,
        "status": code.status(),
        "title": code.title(),
        "retryable": code.is_retryable(),
        "fix": codes::hint_for(code),
    })
}

fn explanation(code: Code) -> String {
    let again = match code.is_retryable() {
        true => "yes, without a change",
        false => "no: the same request fails again until something changes",
    };
    format!(
        "{code}  {}\n\n  HTTP status  {}\n  try again    {again}\n  what to do   {}\n",
        code.title(),
        code.status(),
        codes::hint_for(code)
    )
}
