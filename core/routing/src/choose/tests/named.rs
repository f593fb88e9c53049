//! The destination gateway's lookup of a named endpoint.

use rialto_types::resource::service::Transport;

use crate::choose::named::find_endpoint;
use crate::choose::{EndpointRequest, Excluded};
use crate::testing::world::World;

fn world(has_opted_in: bool) -> World {
    let mut world = World::new();
    for line in [
        "own west",
        "service data/db ports=5432/tcp clusters=west headless",
        "endpoint data/db 10.2.0.1 5432=15432 healthy host=db-0",
        "endpoint data/db 10.2.0.2 5432=15432 unhealthy host=db-1",
    ] {
        world.run(line);
    }
    let entry = world.snapshot.services.get_mut(&"data/db".parse().expect("a name"));
    let clusters = &mut entry.expect("just added").stateful.endpoint_ip_clusters;
    clusters.extend(has_opted_in.then(|| world.table.cluster.clone()));
    world
}

fn find(world: &World, hostname: &str, port: u16, excluded: &[Excluded<'_>]) -> String {
    let service = &"data/db".parse().expect("a name");
    let transport = Transport::Tcp;
    let request =
        EndpointRequest { dialled: service, service, transport, port, affinity: None, excluded };
    let hostname = hostname.parse().expect("a name");
    let found = find_endpoint(&world.snapshot, &world.table, &request, &hostname);
    found.map_or_else(|error| error.text, |address| address.to_string())
}

#[test]
fn only_the_named_endpoint_is_dialled_whatever_its_health() {
    let world = world(true);
    assert_eq!(find(&world, "db-0", 5432, &[]), "10.2.0.1:15432");
    assert_eq!(find(&world, "db-1", 5432, &[]), "10.2.0.2:15432");
    let tried = Excluded::Endpoint("10.2.0.2:15432".parse().expect("an address"));
    assert!(find(&world, "db-1", 5432, &[tried]).ends_with("is not ready"));
    assert!(find(&world, "10-2-0-1", 5432, &[]).ends_with("is not ready"));
    assert!(find(&world, "db-0", 22, &[]).contains("has no port 22"));
}

#[test]
fn a_cluster_that_has_not_opted_in_refuses() {
    assert!(find(&world(false), "db-0", 5432, &[]).ends_with("without `endpointIps`"));
}
