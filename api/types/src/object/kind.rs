//! The kinds of resource: their names, versions and scope.

use std::fmt;
use std::str::FromStr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Error;
use crate::format::Format;

/// The kinds of resource that the API knows.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
pub enum Kind {
    Cluster,
    JoinToken,
    Workspace,
    /// Aggregated from the reports of all clusters; read-only.
    Service,
    ServiceExport,
    #[serde(rename = "HTTPRoute")]
    HttpRoute,
    #[serde(rename = "GRPCRoute")]
    GrpcRoute,
    #[serde(rename = "TCPRoute")]
    TcpRoute,
    #[serde(rename = "TLSRoute")]
    TlsRoute,
    #[serde(rename = "UDPRoute")]
    UdpRoute,
    FailoverPolicy,
    AccessPolicy,
    TrafficPolicy,
}

impl Kind {
    pub const ALL: [Kind; 13] = [
        Kind::Cluster,
        Kind::JoinToken,
        Kind::Workspace,
        Kind::Service,
        Kind::ServiceExport,
        Kind::HttpRoute,
        Kind::GrpcRoute,
        Kind::TcpRoute,
        Kind::TlsRoute,
        Kind::UdpRoute,
        Kind::FailoverPolicy,
        Kind::AccessPolicy,
        Kind::TrafficPolicy,
    ];

    /// Those that have parents and backends.
    pub const ROUTES: [Kind; 5] =
        [Kind::HttpRoute, Kind::GrpcRoute, Kind::TcpRoute, Kind::TlsRoute, Kind::UdpRoute];

    /// The oldest format that has this kind.
    pub fn format(self) -> Format {
        match self {
            Kind::GrpcRoute | Kind::TlsRoute | Kind::UdpRoute | Kind::TrafficPolicy => {
                Format::FIFTH
            }
            Kind::Cluster
            | Kind::JoinToken
            | Kind::Workspace
            | Kind::Service
            | Kind::ServiceExport
            | Kind::HttpRoute
            | Kind::TcpRoute
            | Kind::FailoverPolicy
            | Kind::AccessPolicy => Format::FIRST,
        }
    }

    /// The kind as written in documents.
    pub fn as_str(self) -> &'static str {
        match self {
            Kind::Cluster => "Cluster",
            Kind::JoinToken => "JoinToken",
            Kind::Workspace => "Workspace",
            Kind::Service => "Service",
            Kind::ServiceExport => "ServiceExport",
            Kind::HttpRoute => "HTTPRoute",
            Kind::GrpcRoute => "GRPCRoute",
            Kind::TcpRoute => "TCPRoute",
            Kind::TlsRoute => "TLSRoute",
            Kind::UdpRoute => "UDPRoute",
            Kind::FailoverPolicy => "FailoverPolicy",
            Kind::AccessPolicy => "AccessPolicy",
            Kind::TrafficPolicy => "TrafficPolicy",
        }
    }

    /// The kind as written in paths and on the command line.
    pub fn plural(self) -> &'static str {
        match self {
            Kind::Cluster => "clusters",
            Kind::JoinToken => "jointokens",
            Kind::Workspace => "workspaces",
            Kind::Service => "services",
            Kind::ServiceExport => "serviceexports",
            Kind::HttpRoute => "httproutes",
            Kind::GrpcRoute => "grpcroutes",
            Kind::TcpRoute => "tcproutes",
            Kind::TlsRoute => "tlsroutes",
            Kind::UdpRoute => "udproutes",
            Kind::FailoverPolicy => "failoverpolicies",
            Kind::AccessPolicy => "accesspolicies",
            Kind::TrafficPolicy => "trafficpolicies",
        }
    }

    /// The `apiVersion` of the kind's documents.
    pub fn api_version(self) -> &'static str {
        match self {
            Kind::ServiceExport => "multicluster.x-k8s.io/v1beta1",
            Kind::HttpRoute
            | Kind::GrpcRoute
            | Kind::TcpRoute
            | Kind::TlsRoute
            | Kind::UdpRoute => "gateway.networking.k8s.io/v1",
            Kind::Cluster
            | Kind::JoinToken
            | Kind::Workspace
            | Kind::Service
            | Kind::FailoverPolicy
            | Kind::AccessPolicy
            | Kind::TrafficPolicy => "rialto.dev/v1alpha1",
        }
    }

    /// The versions that are accepted. The upstream projects gave them all the same shape.
    pub fn api_versions(self) -> Vec<&'static str> {
        let earlier: &[&str] = match self {
            Kind::ServiceExport => &["multicluster.x-k8s.io/v1alpha1"],
            Kind::HttpRoute => &["gateway.networking.k8s.io/v1beta1"],
            Kind::GrpcRoute | Kind::TcpRoute | Kind::TlsRoute | Kind::UdpRoute => {
                &["gateway.networking.k8s.io/v1alpha2"]
            }
            Kind::Cluster
            | Kind::JoinToken
            | Kind::Workspace
            | Kind::Service
            | Kind::FailoverPolicy
            | Kind::AccessPolicy
            | Kind::TrafficPolicy => &[],
        };
        [&[self.api_version()], earlier].concat()
    }

    /// Whether resources of the kind live in a namespace.
    pub fn is_namespaced(self) -> bool {
        match self {
            Kind::Cluster | Kind::JoinToken | Kind::Workspace => false,
            Kind::Service
            | Kind::ServiceExport
            | Kind::HttpRoute
            | Kind::GrpcRoute
            | Kind::TcpRoute
            | Kind::TlsRoute
            | Kind::UdpRoute
            | Kind::FailoverPolicy
            | Kind::AccessPolicy
            | Kind::TrafficPolicy => true,
        }
    }

    /// Whether users may write resources of this kind.
    pub fn is_writable(self) -> bool {
        !matches!(self, Kind::Service | Kind::JoinToken)
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl FromStr for Kind {
    type Err = Error;
    /// Accepts the kind, its plural and its lower-case singular.
    fn from_str(text: &str) -> Result<Self, Error> {
        let known = |kind: &&Kind| {
            kind.as_str().eq_ignore_ascii_case(text) || kind.plural().eq_ignore_ascii_case(text)
        };
        Kind::ALL.iter().find(known).copied().ok_or_else(|| Error::UnknownKind(text.into()))
    }
}
