use super::*;
use crate::plan::Network;

#[test]
fn the_edge_and_its_agent_accept_their_configuration() -> Result<()> {
    let plan = AddressPlan { network: Network::Namespaces };
    let dir = tempfile::tempdir()?;
    let mut files = DemoFiles::new(dir.path());
    files.edge_sites = &SITES;
    write_objects(&files)?;
    files.write_agent(plan, DemoSite::East, "east")?;
    let text = std::fs::read_to_string(files.config_path("east.agent"))?;
    let agent = serde_saphyr::from_str::<rialto_agent::Config>(&text)?;
    assert!(agent.edge.is_some_and(|edge| edge.objects.join("route.yaml").is_file()));
    let edge = config(&files, plan, DemoSite::East);
    serde_json::from_value::<rialto_gateway::EdgeConfig>(edge)?.check()?;
    Ok(())
}

#[test]
fn parallel_demos_get_different_ports_unless_one_is_chosen() -> Result<()> {
    let (first, second) = (listen(None)?, listen(None)?);
    assert_ne!(first.local_addr()?, second.local_addr()?);
    assert!(second.local_addr()?.ip().is_loopback());
    let error = listen(Some(first.local_addr()?)).expect_err("the port is in use");
    assert!(error.to_string().contains("--edge"), "{error}");
    Ok(())
}
