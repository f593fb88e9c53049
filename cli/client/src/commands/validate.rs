//! `validate`: checks files with the parsers of the control plane and the agent, without either.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use rialto_files::edge::{self, EDGE_KINDS, FileObject};
use rialto_files::{InputError, Located};
use rialto_types::edge::{CertificateFiles, GatewayParentRef, ListenerSet, ObjectName, RouteKind};
use rialto_types::id::Namespace;
use rialto_types::inventory::EdgeStatus;
use serde::Serialize;
use serde_json::Value;

use super::OutputOptions;
use super::documents::{self, FileArguments, SourceLocation};
use crate::failure::{CliError, Exit};
use crate::{limits, print};

/// Check files for errors, without a control plane
///
/// Checks the resources of `rialto apply`, and Gateway files: Gateways, the routes that name them,
/// and what else an agent reads from its directory. Whether the services and workspaces that they
/// name exist is left to `rialto apply --dry-run`. The exit code is 1 if a file has an error.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  rialto validate -R -f federation/
  rialto validate -f /etc/rialto/edge --for edge --fail-on warning")]
pub struct Arguments {
    #[command(flatten)]
    input: FileArguments,
    /// The namespace of resources that do not set one, as for `apply`
    #[arg(short, long)]
    namespace: Option<Namespace>,
    /// Accept only objects for `rialto apply`, or only Gateway files [default: both]
    #[arg(long = "for", value_enum, value_name = "READER")]
    reader: Option<Reader>,
    /// Exit with code 8 if there are warnings but no errors
    #[arg(long, value_name = "LEVEL", value_parser = ["warning"])]
    fail_on: Option<String>,
    #[command(flatten)]
    output: OutputOptions,
}

/// Who reads an object.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum)]
enum Reader {
    Federation,
    Edge,
}

#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct Report {
    /// The valid objects for `rialto apply`.
    resources: usize,
    /// The valid objects of Gateway files.
    edge_objects: usize,
    errors: Vec<Remark>,
    warnings: Vec<Remark>,
}

#[derive(Debug, Serialize)]
struct Remark {
    file: String,
    line: Option<u64>,
    column: Option<u64>,
    message: String,
    #[serde(skip)]
    text: String,
}

impl Remark {
    fn new(file: &str, error: InputError) -> Self {
        let (line, column) = error.position.map(|at| (at.line, at.column)).unzip();
        Self { file: file.into(), line, column, text: error.in_file(file), message: error.message }
    }

    fn at(origin: &SourceLocation, message: String) -> Self {
        Self::new(&origin.file, InputError { position: origin.position, message })
    }
}

pub(super) fn run(arguments: Arguments) -> Result<Exit, CliError> {
    let files = arguments.input.find()?;
    let mut validator = Validator {
        reader: arguments.reader,
        namespace: arguments.namespace,
        ..Validator::default()
    };
    for path in &files.files {
        let file = path.display().to_string();
        match documents::read_text(path) {
            Ok(text) => validator.add_file(&file, &text),
            Err(failure) => {
                let error = InputError { position: None, message: failure.text.clone() };
                let remark = Remark { text: failure.text, ..Remark::new(&file, error) };
                validator.report.errors.push(remark);
            }
        }
    }
    let report = validator.finish();
    if report.errors.is_empty() && report.resources + report.edge_objects == 0 {
        return Err(CliError::usage(format!("no object in {}", files.given)));
    }
    let printer = arguments.output.printer();
    if !printer.is_structured() {
        print::warnings(report.warnings.iter().map(|it| print::one_line(&it.text)));
        for error in &report.errors {
            print::note(&format!("{} {}", print::label("error"), print::one_line(&error.text)));
        }
    }
    printer.print(&report, |_| summary(&report, files.files.len()))?;
    Ok(if !report.errors.is_empty() {
        Exit::Failed
    } else if arguments.fail_on.is_some() && report.warnings.len() + files.skipped.len() > 0 {
        Exit::Warned
    } else {
        Exit::Done
    })
}

fn summary(report: &Report, file_count: usize) -> String {
    let files = print::pluralize(file_count, "file", "files");
    if !report.errors.is_empty() {
        return format!(
            "{} in {files}\n",
            print::pluralize(report.errors.len(), "error", "errors")
        );
    }
    let Report { resources, edge_objects, .. } = report;
    let objects = print::pluralize(*resources, "object", "objects");
    format!("no errors in {files}: {objects} for `rialto apply`, {edge_objects} for an edge\n")
}

#[derive(Debug, Default)]
struct Validator {
    reader: Option<Reader>,
    namespace: Option<Namespace>,
    /// The valid objects by kind and name. A resource has no `FileObject`.
    objects: BTreeMap<(Reader, String), (SourceLocation, Option<FileObject>)>,
    report: Report,
}

impl Validator {
    fn add_file(&mut self, file: &str, text: &str) {
        let parsed =
            rialto_files::read_objects(text, |tree| Ok((tree.position, self.parse(tree)?)));
        let objects = match parsed {
            Ok(objects) => objects,
            Err(errors) => {
                self.report.errors.extend(errors.into_iter().map(|it| Remark::new(file, it)));
                return;
            }
        };
        let whole = SourceLocation { file: file.into(), position: None };
        if objects.is_empty() {
            let remark = "is empty, which an agent and `apply --prune` refuse; delete it".into();
            let Report { errors, warnings, .. } = &mut self.report;
            let remarks = if self.reader == Some(Reader::Edge) { errors } else { warnings };
            remarks.push(Remark::at(&whole, remark));
        }
        if objects.iter().any(|(_, (_, object))| object.is_some()) {
            let remark = why_agents_skip(file, text).map(|it| Remark::at(&whole, it));
            self.report.warnings.extend(remark);
        }
        for (position, (title, object)) in objects {
            let origin = SourceLocation { file: file.into(), position: Some(position) };
            let key = (if object.is_some() { Reader::Edge } else { Reader::Federation }, title);
            if let Some((first, _)) = self.objects.get(&key) {
                let text = format!("{} is there already, at {first}; keep one", key.1);
                self.report.errors.push(Remark::at(&origin, text));
            } else {
                self.objects.insert(key, (origin, object));
            }
        }
    }

    fn parse(&self, tree: &Located) -> Result<(String, Option<FileObject>), InputError> {
        if self.reader.unwrap_or_else(|| reader_of(&tree.to_json())) == Reader::Federation {
            let resource = documents::parse_resource(tree, self.namespace.as_ref())?;
            let title = resource.key().to_string();
            resource.metadata.check_protection().map_err(|it| tree.error_in(&title, &it))?;
            return Ok((title, None));
        }
        let (title, object) = edge::parse_object(tree)?;
        if let FileObject::TlsPolicy(policy) = &object {
            policy.validation.as_ref().map_err(|error| tree.error_in(&title, error))?;
        }
        Ok((title, Some(object)))
    }

    fn finish(mut self) -> Report {
        let edge_objects = self.objects.values().filter(|(_, object)| object.is_some()).count();
        // The objects of a file with an error are missing, which would cause misleading warnings.
        if self.report.errors.is_empty() {
            for (title, problem) in self.edge_problems() {
                let Some((origin, _)) = self.objects.get(&(Reader::Edge, title.clone())) else {
                    continue;
                };
                self.report.warnings.push(Remark::at(origin, format!("{title}: {problem}")));
            }
        }
        Report { resources: self.objects.len() - edge_objects, edge_objects, ..self.report }
    }

    /// Compiles the Gateways as an agent does. They are warnings, because a cluster may have more
    /// objects than these files.
    fn edge_problems(&self) -> Vec<(String, String)> {
        let objects = self.objects.values().filter_map(|(_, object)| object.as_ref());
        let any_files = || CertificateFiles { chain: PathBuf::new(), key: PathBuf::new() };
        let inputs = edge::to_inputs(objects, |_| Ok(any_files()));
        let compilation = rialto_routing::edge::compile(&inputs);
        let mut problems = Vec::new();
        for gateway in compilation.gateway_summaries() {
            problems.extend(gateway.problem.map(|it| (format!("Gateway {}", gateway.name), it)));
        }
        for route in compilation.route_summaries() {
            // Only the agent knows the cluster's services.
            let is_known = |problem: &String| {
                route.status == EdgeStatus::Rejected || !problem.starts_with("BackendNotFound")
            };
            let title = format!("{} {}/{}", route.kind, route.namespace, route.name);
            problems.extend(route.problem.clone().filter(is_known).map(|it| (title, it)));
        }
        for route in inputs.routes.iter().filter(|it| !compilation.routes.contains_key(&it.key())) {
            let text = "none of its parents is a Gateway in these files; a service as the parent \
                        needs `group: multicluster.x-k8s.io` and `kind: ServiceImport`";
            problems.push((route.key().to_string(), text.into()));
        }
        let is_known = |gateway: &ObjectName| compilation.gateways.contains_key(gateway);
        for set in inputs.listener_sets.iter().filter(|set| !is_known(&set.gateway)) {
            let text = format!("there is no Gateway {} in these files", set.gateway);
            problems.push((format!("{} {}", ListenerSet::KIND, set.meta.name), text));
        }
        problems
    }
}

/// A route belongs to an edge if a parent is a Gateway, which is the default kind.
fn reader_of(object: &Value) -> Reader {
    let kind = object["kind"].as_str().unwrap_or_default();
    let mut parents = object["spec"]["parentRefs"].as_array().into_iter().flatten();
    let is_gateway =
        |parent: &Value| parent["kind"].as_str().is_none_or(GatewayParentRef::supports);
    let is_edge_route = RouteKind::from_name(kind).is_some() && parents.any(is_gateway);
    if is_edge_route || EDGE_KINDS.contains(&kind) { Reader::Edge } else { Reader::Federation }
}

fn why_agents_skip(file: &str, text: &str) -> Option<String> {
    let max = limits::STATIC_FILE_BYTES_MAX;
    if text.len() as u64 > max {
        return Some(format!("an agent reads at most {max} bytes of a file; divide it"));
    }
    let extension = Path::new(file).extension()?;
    (extension != "yaml" && extension != "yml")
        .then(|| "an agent reads only files whose names end in `.yaml` or `.yml`".into())
}

#[cfg(test)]
mod tests;
