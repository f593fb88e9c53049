//! Compiles the protobuf files without a system protoc.

use std::error::Error;

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo:rerun-if-changed=../proto");
    let files = ["rialto/v1/control.proto", "rialto/v1/local.proto", "rialto/v1/raft.proto"];
    let descriptors = protox::compile(files, ["../proto"])?;
    tonic_prost_build::configure().bytes(".").compile_fds(descriptors)?;
    let collector = "opentelemetry/proto/collector";
    let services = ["trace/v1/trace_service.proto", "logs/v1/logs_service.proto"];
    let files = services.map(|service| format!("{collector}/{service}"));
    let descriptors = protox::compile(files, ["../proto"])?;
    // The packages refer to each other, so they need one module tree.
    tonic_prost_build::configure().include_file("opentelemetry.rs").compile_fds(descriptors)?;
    Ok(())
}
