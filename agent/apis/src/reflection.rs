//! gRPC server reflection. `v1` and `v1alpha` have the same messages, of which only the fields that
//! name methods are declared here.

use std::collections::BTreeSet;

use prost::Message;
use rialto_types::api::catalog::{ApiListing, ApiOperation};
use rialto_types::limits::{API_OPERATIONS_MAX, API_PATH_BYTES_MAX};

use crate::limits;

/// The one method of each version, the newer first.
pub const METHODS: [&str; 2] = [
    "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo",
    "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo",
];

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error(
        "the descriptors have more than {} MiB; split the server's services",
        limits::DOCUMENT_BYTES_MAX >> 20
    )]
    TooLarge,
    #[error("the server did not list its services; check its reflection service")]
    NoList,
    #[error("a file descriptor is malformed; check the server's reflection service")]
    Malformed,
}

/// A `ServerReflectionRequest`.
#[derive(Clone, PartialEq, Message)]
pub struct Request {
    #[prost(string, optional, tag = "4")]
    file_containing_symbol: Option<String>,
    #[prost(string, optional, tag = "7")]
    list_services: Option<String>,
}

impl Request {
    pub fn list() -> Self {
        Self { file_containing_symbol: None, list_services: Some("*".into()) }
    }
}

/// A `ServerReflectionResponse`. An error has neither field.
#[derive(Clone, PartialEq, Message)]
pub struct Response {
    #[prost(message, optional, tag = "4")]
    files: Option<Files>,
    #[prost(message, optional, tag = "6")]
    list: Option<ServiceList>,
}

#[derive(Clone, PartialEq, Message)]
struct Files {
    #[prost(bytes = "vec", repeated, tag = "1")]
    encoded: Vec<Vec<u8>>,
}

#[derive(Clone, PartialEq, Message)]
struct ServiceList {
    #[prost(message, repeated, tag = "1")]
    services: Vec<ListedService>,
}

#[derive(Clone, PartialEq, Message)]
struct ListedService {
    #[prost(string, tag = "1")]
    name: String,
}

#[derive(Clone, PartialEq, Message)]
struct FileDescriptor {
    #[prost(string, tag = "2")]
    package: String,
    /// Encoded, like the methods, so that only one at a time is expanded in memory.
    #[prost(bytes = "vec", repeated, tag = "6")]
    services: Vec<Vec<u8>>,
}

#[derive(Clone, PartialEq, Message)]
struct ServiceDescriptor {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(bytes = "vec", repeated, tag = "2")]
    methods: Vec<Vec<u8>>,
}

#[derive(Clone, PartialEq, Message)]
struct MethodDescriptor {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(string, tag = "2")]
    input_type: String,
    #[prost(string, tag = "3")]
    output_type: String,
    #[prost(message, optional, tag = "4")]
    options: Option<MethodOptions>,
    #[prost(bool, tag = "5")]
    client_streaming: bool,
    #[prost(bool, tag = "6")]
    server_streaming: bool,
}

#[derive(Clone, PartialEq, Message)]
struct MethodOptions {
    #[prost(bool, tag = "33")]
    deprecated: bool,
}

/// Collects the methods of the services that a server has listed.
#[derive(Debug)]
pub struct Collector {
    /// Listed, and not described yet. A file may also describe services that are not served.
    pending: BTreeSet<String>,
    listing: ApiListing,
    /// Servers send a file again for each of its services.
    files: BTreeSet<Vec<u8>>,
    bytes: usize,
}

impl Collector {
    /// Takes the response to [`Request::list`]. Reflection itself is not listed.
    pub fn new(response: Response) -> Result<Self, Error> {
        let names = response.list.ok_or(Error::NoList)?.services.into_iter().map(|it| it.name);
        let names: BTreeSet<_> = names.filter(|it| !it.starts_with("grpc.reflection.")).collect();
        let count = names.len();
        let short = names.into_iter().filter(|name| name.len() < API_PATH_BYTES_MAX);
        let pending: BTreeSet<_> = short.take(limits::REFLECTION_SERVICES_MAX).collect();
        let listing = ApiListing { omitted: saturate(count - pending.len()), ..Default::default() };
        Ok(Self { pending, listing, files: BTreeSet::new(), bytes: 0 })
    }

    /// The requests whose responses [`Self::add`] takes.
    pub fn requests(&self) -> Vec<Request> {
        let request = |name: &String| Request {
            file_containing_symbol: Some(name.clone()),
            list_services: None,
        };
        self.pending.iter().map(request).collect()
    }

    pub fn add(&mut self, response: Response) -> Result<(), Error> {
        for file in response.files.into_iter().flat_map(|files| files.encoded) {
            if self.files.contains(&file) {
                continue;
            }
            self.bytes += file.len() + limits::FILE_OVERHEAD_BYTES;
            if self.bytes > limits::DOCUMENT_BYTES_MAX {
                return Err(Error::TooLarge);
            }
            let FileDescriptor { package, services } = decode(&file)?;
            self.files.insert(file);
            if package.len() >= API_PATH_BYTES_MAX {
                continue;
            }
            for service in services {
                let ServiceDescriptor { name, methods } = decode(&service)?;
                let name = if package.is_empty() { name } else { format!("{package}.{name}") };
                if self.pending.remove(&name) {
                    self.add_methods(&name, &methods)?;
                }
            }
        }
        Ok(())
    }

    fn add_methods(&mut self, service: &str, methods: &[Vec<u8>]) -> Result<(), Error> {
        let room = API_OPERATIONS_MAX - self.listing.operations.len();
        let omitted = saturate(methods.len().saturating_sub(room));
        self.listing.omitted = self.listing.omitted.saturating_add(omitted);
        for method in methods.iter().take(room) {
            let method: MethodDescriptor = decode(method)?;
            let input = message_type(&method.input_type, method.client_streaming);
            let output = message_type(&method.output_type, method.server_streaming);
            self.listing.operations.push(ApiOperation {
                method: "POST".into(),
                path: format!("/{service}/{}", method.name),
                summary: format!("({input}) returns ({output})"),
                deprecated: method.options.is_some_and(|it| it.deprecated),
            });
        }
        Ok(())
    }

    /// A service that the server listed and did not describe counts as one omitted operation.
    pub fn finish(mut self) -> ApiListing {
        self.listing.omitted = self.listing.omitted.saturating_add(saturate(self.pending.len()));
        self.listing.bounded()
    }
}

fn decode<T: Message + Default>(bytes: &[u8]) -> Result<T, Error> {
    T::decode(bytes).map_err(|_| Error::Malformed)
}

fn message_type(name: &str, is_stream: bool) -> String {
    let stream = if is_stream { "stream " } else { "" };
    format!("{stream}{}", name.trim_start_matches('.'))
}

fn saturate(count: usize) -> u32 {
    u32::try_from(count).unwrap_or(u32::MAX)
}
