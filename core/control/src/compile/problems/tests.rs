use super::*;
use crate::testing::session::StateFixture;

#[test]
fn the_routes_of_a_service_compile_it_once_and_keep_their_own_problems() {
    let mut session = StateFixture::default();
    session.run("bootstrap 1 demo");
    session.run("put Cluster east {}");
    session.run("report east 1.1 service n/a http:80 exported service n/b http:80 exported");
    for (name, backend) in [("r", "@a"), ("r1", "@b"), ("r2", "@gone")] {
        let spec = format!(r#"{{"parentRefs": [@a], "rules": [{{"backendRefs": [{backend}]}}]}}"#);
        session.run(&format!("put HTTPRoute n/{name} {spec}"));
    }
    let (state, mut finder) = (&session.state, ProblemFinder::default());
    let codes = |route| finder.find(state, route).iter().map(|it| it.code).collect();
    let found: Vec<Vec<Code>> = state.resources(Kind::HttpRoute).map(codes).collect();
    assert_eq!(found, [vec![], vec![Code::Shadowed], vec![Code::NotExported, Code::Shadowed]]);
    assert_eq!(finder.compiled.len(), 3);
}
