//! `import istio` and `import ingress`: other systems' objects as Rialto's.

use std::path::PathBuf;

use rialto_import::{
    Conversion, Destination, FieldReport, IstioOptions, Node, Report, SourceDocument, Verdict,
    convert_ingress, convert_istio,
};
use rialto_types::id::{ClusterName, Namespace};
use serde_json::json;

use super::documents::{self, DirectoryOptions, InputFiles};
use super::install::cluster::KubeOptions;
use super::{OutputOptions, selector};
use crate::failure::{CliError, Exit};
use crate::print::{self, OutputFormat, Printer};

/// Convert the objects of Istio or of an ingress controller
#[derive(Debug, clap::Subcommand)]
pub enum ImportCommand {
    Istio(IstioArguments),
    Ingress(IngressArguments),
}

/// Print Rialto's objects for those of Istio
///
/// Converts VirtualService, DestinationRule, Gateway, ServiceEntry, AuthorizationPolicy,
/// RequestAuthentication and PeerAuthentication. Policies select pods, so the input also needs the
/// Services, and is best with their Deployments.
///
/// Nothing is applied. The objects go to stdout, and the report to stderr: the fields that are
/// approximated or refused, or with `--output wide` or `json` all fields. What is refused closes a
/// service and never opens one. The exit code is 7 if a field is refused, and 1 if no safe result
/// exists.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  rialto import istio -f istio/ -n books --cluster east > rialto.yaml
  rialto import istio --from-cluster --cluster east --cluster west --only federation")]
pub struct IstioArguments {
    #[command(flatten)]
    input: Input,
    /// A cluster of the mesh; ALLOW rules admit the principals of these clusters only
    #[arg(long = "cluster", value_name = "NAME")]
    clusters: Vec<ClusterName>,
    /// A trust domain of the mesh besides cluster.local
    #[arg(long = "trust-domain", value_name = "NAME")]
    trust_domains: Vec<String>,
    /// The namespace whose policies apply to the whole mesh
    #[arg(long, value_name = "NAME", default_value = "istio-system")]
    root_namespace: Namespace,
    /// Print only the objects for `rialto apply`, or only those for an edge's cluster
    #[arg(long, value_enum, value_name = "PART")]
    only: Option<Part>,
}

/// Print a Gateway and HTTPRoutes for Ingresses with ingress-nginx's annotations
///
/// Nothing is applied. The objects go to stdout, and the report to stderr: the fields that are
/// approximated or refused, or with `--output wide` or `json` all fields. An Ingress with a refused
/// annotation that may restrict clients responds with status 500. The exit code is 7 if a field is
/// refused, and 1 if no safe result exists.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  rialto import ingress -f ingress.yaml > gateway.yaml
  rialto import ingress --from-cluster --context prod")]
pub struct IngressArguments {
    #[command(flatten)]
    input: Input,
}

#[derive(Debug, clap::Args)]
struct Input {
    /// A file or directory of YAML or JSON, or - for stdin; may be repeated
    #[arg(short, long = "file", value_name = "PATH", required_unless_present = "from_cluster")]
    files: Vec<PathBuf>,
    #[command(flatten)]
    directories: DirectoryOptions,
    /// A label for every object, by which `apply --prune` tells this import from others; may be
    /// repeated
    #[arg(long = "label", value_name = "KEY=VALUE", value_parser = selector::parse_label)]
    labels: Vec<(String, String)>,
    /// Read all namespaces of a Kubernetes cluster instead
    #[arg(long, conflicts_with = "files")]
    from_cluster: bool,
    /// The cluster's kubeconfig [default: the same as kubectl]
    #[arg(long, value_name = "FILE", conflicts_with = "files")]
    kubeconfig: Option<PathBuf>,
    /// The context of the kubeconfig [default: the current one]
    #[arg(long, value_name = "NAME", conflicts_with = "files")]
    context: Option<String>,
    /// The namespace of objects that have none
    #[arg(short, long, value_name = "NAME", default_value = "default")]
    namespace: Namespace,
    #[command(flatten)]
    output: OutputOptions,
}

#[derive(Debug, Clone, Copy, clap::ValueEnum)]
enum Part {
    Federation,
    Edge,
}

/// Kinds, each with the API versions to try.
type Kinds = &'static [(&'static str, &'static [&'static str])];

const NETWORKING: &[&str] =
    &["networking.istio.io/v1", "networking.istio.io/v1beta1", "networking.istio.io/v1alpha3"];
const SECURITY: &[&str] = &["security.istio.io/v1", "security.istio.io/v1beta1"];
const INGRESS: &[&str] = &["networking.k8s.io/v1"];
const SERVICES: (&str, &[&str]) = ("Service", &["/v1"]);
const INGRESS_KINDS: Kinds = &[SERVICES, ("Ingress", INGRESS), ("IngressClass", INGRESS)];
const ISTIO_KINDS: Kinds = &[
    SERVICES,
    ("Deployment", &["apps/v1"]),
    ("StatefulSet", &["apps/v1"]),
    ("DaemonSet", &["apps/v1"]),
    ("Pod", &["/v1"]),
    ("VirtualService", NETWORKING),
    ("DestinationRule", NETWORKING),
    ("Gateway", NETWORKING),
    ("ServiceEntry", NETWORKING),
    ("Sidecar", NETWORKING),
    ("EnvoyFilter", NETWORKING),
    ("WasmPlugin", &["extensions.istio.io/v1alpha1"]),
    ("AuthorizationPolicy", SECURITY),
    ("RequestAuthentication", SECURITY),
    ("PeerAuthentication", SECURITY),
];

pub(super) async fn run(command: ImportCommand) -> Result<Exit, CliError> {
    match command {
        ImportCommand::Ingress(IngressArguments { input }) => {
            let (documents, _) = input.read(INGRESS_KINDS).await?;
            let mut conversion = convert_ingress(&documents, &input.namespace);
            add_labels(&mut conversion, "ingress", &input.labels);
            finish(&conversion, None, input.output.printer())
        }
        ImportCommand::Istio(arguments) => {
            let IstioArguments { input, clusters, trust_domains, root_namespace, only } = arguments;
            let (documents, missing) = input.read(ISTIO_KINDS).await?;
            let options = IstioOptions {
                namespace: input.namespace,
                root_namespace,
                clusters,
                trust_domains,
                has_all_services: input.from_cluster,
                now: rialto_wire::identity::now(),
            };
            let mut conversion = convert_istio(&documents, &options);
            report_missing(&missing, &mut conversion.report);
            add_labels(&mut conversion, "istio", &input.labels);
            finish(&conversion, only, input.output.printer())
        }
    }
}

/// Marks the objects, so that `--prune` finds those that a later import no longer has.
fn add_labels(conversion: &mut Conversion, source: &str, labels: &[(String, String)]) {
    for object in &mut conversion.objects {
        let own = &mut object.document["metadata"]["labels"];
        own["rialto.dev/imported-from"] = source.into();
        labels.iter().for_each(|(key, value)| own[key] = value.as_str().into());
    }
}

fn report_missing(missing: &[&str], report: &mut Report) {
    let mut own = ISTIO_KINDS.iter().filter(|it| it.1.iter().any(|api| api.contains(".istio.io/")));
    if own.all(|it| missing.contains(&it.0)) {
        let error = "the cluster has none of Istio's CRDs; check `--kubeconfig` and `--context`";
        report.errors.push(error.to_owned());
    } else if !missing.is_empty() {
        report.notes.push(format!("the cluster has no CRD for {}", missing.join(", ")));
    }
}

impl Input {
    /// Also returns the kinds that the cluster does not serve.
    async fn read(
        &self,
        kinds: Kinds,
    ) -> Result<(Vec<SourceDocument>, Vec<&'static str>), CliError> {
        if !self.from_cluster {
            let files = InputFiles::find(&self.files, self.directories)?;
            return Ok((documents::read_foreign(&files)?, Vec::new()));
        }
        let options = KubeOptions::for_context(self.kubeconfig.clone(), self.context.clone());
        let cluster = options.connect().await?;
        let (mut documents, mut missing) = (Vec::new(), Vec::new());
        for (kind, versions) in kinds {
            let Some((resource, objects)) = cluster.list_custom(kind, versions).await? else {
                missing.push(*kind);
                continue;
            };
            for object in objects {
                let mut value = json!(object);
                value["apiVersion"] = resource.api_version.as_str().into();
                value["kind"] = (*kind).into();
                let root = Node::from_json(value);
                documents.push(SourceDocument { file: cluster.server.clone(), root });
            }
        }
        Ok((documents, missing))
    }
}

fn finish(conversion: &Conversion, only: Option<Part>, printer: Printer) -> Result<Exit, CliError> {
    let Conversion { objects, report } = conversion;
    let wanted = only.map(|part| match part {
        Part::Federation => Destination::Federation,
        Part::Edge => Destination::Edge,
    });
    let selected = objects.iter().filter(|it| wanted.is_none_or(|only| only == it.destination));
    let documents: Vec<_> = selected.map(|object| &object.document).collect();
    if printer.format == OutputFormat::Json {
        print::note(print::json(report).trim_end());
    } else {
        print::note(&render(report, printer.format == OutputFormat::Wide, documents.len()));
    }
    if !report.errors.is_empty() {
        return Ok(Exit::Failed);
    }
    if printer.format == OutputFormat::Json {
        printer.write(&print::json(
            &json!({ "apiVersion": "v1", "kind": "List", "items": documents }),
        ))?;
    } else {
        printer.write(&print::yaml_stream(&documents)?)?;
    }
    Ok(if report.count(Verdict::Refused) > 0 { Exit::Partial } else { Exit::Done })
}

fn render(report: &Report, shows_all: bool, object_count: usize) -> String {
    let shown = report.fields.iter().filter(|it| shows_all || it.verdict != Verdict::Converted);
    let mut lines: Vec<_> = shown.map(render_field).collect();
    for rename in &report.renames {
        let callers = match rename.callers.is_empty() {
            true => "every caller".into(),
            false => rename.callers.join(", "),
        };
        lines.push(format!("rename: {callers} must call {} instead of {}", rename.to, rename.from));
    }
    lines.extend(report.notes.iter().map(|note| format!("note: {note}")));
    lines.extend(report.errors.iter().map(|error| format!("error: {error}")));
    lines.push(format!(
        "fields: {} converted, {} approximated, {} refused; objects written: {object_count}",
        report.count(Verdict::Converted),
        report.count(Verdict::Approximated),
        report.count(Verdict::Refused),
    ));
    lines.iter().map(|line| print::one_line(line)).collect::<Vec<_>>().join("\n")
}

fn render_field(report: &FieldReport) -> String {
    let FieldReport { file, line, object, field, verdict, reason } = report;
    let place = line.map_or(file.clone(), |line| format!("{file}:{line}"));
    let verdict = match verdict {
        Verdict::Converted => "converted",
        Verdict::Approximated => "approximated",
        Verdict::Refused => "refused",
    };
    let parts: [&str; 5] = [&place, verdict, object, field, reason];
    parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join(": ")
}
