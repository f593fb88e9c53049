//! The example commands that the demo prints for the user to try.

use std::net::SocketAddr;
use std::path::Path;

use anyhow::Result;
use serde_json::{Value, json};

use super::config_files::{DATAGRAM_SERVICE, DemoFiles, GRPC_SERVICE};
use super::federation::{DemoFederation, host_name, policy, reviews_policy, url};
use super::plan::{AddressPlan, BOOKSTORE_PORT, CONSOLE, DemoSite, Network, link_hosts};

pub(crate) fn what_to_try(
    dir: &Path,
    plan: AddressPlan,
    outside: SocketAddr,
    federation: &DemoFederation,
) -> Result<String> {
    let policy = federation.files.write_resources("reviews-callers", &reviews_policy())?;
    let limits = federation.files.write_resources("details-bounds", &details_policy())?;
    let fallback = federation.files.write_resources("ratings-fallback", &ratings_policy())?;
    let policy = policy.display();
    let limits = limits.display();
    let token = federation.files.admin_token_path();
    let (dir, token) = (dir.display(), token.display());
    let file = federation.cli.exe.display();
    let calls = calls_to_try(plan, &federation.cli.exe);
    let link = if plan.network == Network::Namespaces { LINKS_TO_TRY } else { NO_LINKS };
    let telemetry = telemetry_to_try(plan, &federation.files, outside);
    let fleet = if plan.network == Network::Namespaces { FLEET_TO_TRY } else { "" };
    let rollouts = rollouts_to_try(plan);
    let staged = staged_to_try(&federation.files.write_resources("details-typo", &typo_policy())?);
    let capacity = federation.files.write_resources("details-capacity", &capacity_policy())?;
    let capacity = capacity_to_try(plan, &federation.cli.exe, &capacity);
    let overload = overload_to_try(plan, &federation.cli.exe);
    let fallback = fallback_to_try(plan, &fallback);
    Ok(format!(
        "In another terminal:\n\n\
         alias rialto={file}\n\
         export RIALTO_SERVER=http://{outside} RIALTO_TOKEN_FILE={token} \
         RIALTO_DEMO_FOLDER={dir}\n\n\
         # call services of other clusters, as the idle workload `{CONSOLE}`\n\
         {calls}\n\
         # inspect the federation\n\
         rialto status\n\
         rialto top\n\
         rialto get services\n\
         rialto support  # collects a support bundle\n\
         rialto demo ps\n\n\
         # break things; bridge-1 leads at first\n\
         rialto demo kill west.gateway-1\n\
         rialto demo start west.gateway-1\n\
         rialto demo kill bridge-1\n\
         rialto demo start bridge-1\n\
         rialto demo kill east.details-1\n\
         rialto demo start east.details-1\n\
         {link}\n\
         {fleet}\
         # move traffic\n\
         rialto shift books/reviews reviews-v1=90 reviews-v3=10 --wait\n\
         rialto shift books/reviews reviews-v3=100 --wait\n\
         rialto drain west --wait\n\
         rialto undrain west --wait\n\n\
         {staged}{rollouts}\
         # 20 calls a second from the whole federation, and slow downloads\n\
         rialto apply -f {limits} --wait\n\
         {overload}\
         rialto describe service books/details\n\
         rialto delete trafficpolicy books/details-bounds\n\n\
         {capacity}{fallback}\
         {telemetry}\
         # who may call whom\n\
         rialto apply -f {policy} --wait\n\
         rialto explain --from books/{CONSOLE}@east --to books/reviews\n\
         rialto explain --from books/productpage@east --to books/reviews\n\
         rialto who-can-call books/reviews\n\
         rialto delete accesspolicy books/reviews-callers\n\
         rialto history\n\n\
         {TEAMS_TO_TRY}\
         Ctrl-C here ends everything.\n"
    ))
}

const TEAMS_TO_TRY: &str = "\
# two teams and an auditor: sign in as `shop`, `billing` or `auditor`
rialto demo sign-in shop
rialto get services --token-file $RIALTO_DEMO_FOLDER/billing.token
rialto auth who-can write httproutes -n books

";

const FLEET_TO_TRY: &str = "\
# vms has two gateway machines and a host, whose calls outlive either machine
rialto get hosts
rialto demo kill vms.machine-2
rialto demo exec vms --as host-1 -- curl -s http://details.books.svc.clusterset.local:9080/about
rialto demo start vms.machine-2

";

const LINKS_TO_TRY: &str = "\
rialto demo link east west --delay 50ms --loss 0.5%
rialto demo link east west --udp dropped
rialto demo link east west --delay 10ms --loss 0% --udp passes
";

const NO_LINKS: &str =
    "# in namespaces, without `--prometheus`, there is more to try: links, overload, fallbacks\n";

fn rollouts_to_try(plan: AddressPlan) -> String {
    let call = |options: &str| match plan.network {
        Network::Namespaces => {
            format!("rialto demo exec east -- curl -s {options} {}\n", url("reviews", "/about"))
        }
        Network::Loopback => String::new(),
    };
    format!(
        "# a version for testers, and a slow service for one caller\n\
         rialto shift books/reviews reviews-v2=1 --header 'x-canary: yes' --wait\n\
         {tester}\
         rialto fault books/reviews --delay 2s --from 'spiffe://*/ns/books/sa/{CONSOLE}' --wait\n\
         {timed}\
         rialto fault books/reviews --stop\n\n\
         # shift traffic in steps (`--steps 100`: all at once), and roll back if calls fail\n\
         rialto unshift books/reviews --wait\n\
         rialto shift books/reviews reviews-v3 --steps 20,100 --every 20s --requests 10 \
         --guard 'errors<1%' --guard 'p99<1s'\n\
         rialto fault books/reviews-v3 --abort 503 --percent 30 --for 1m\n\
         rialto rollout  # and again after ten seconds\n\n",
        tester = call("-H 'x-canary: yes'"),
        timed = call("-w '%{time_total} s\\n'"),
    )
}

fn staged_to_try(policy: &Path) -> String {
    format!(
        "# a rate limit of 1 goes to east first, does harm there, and reverts itself\n\
         rialto apply -f {policy} --stages east,rest --every 20s --requests 10\n\
         rialto explain --from books/{CONSOLE}@west --to books/details\n\
         rialto rollout wait books/details || echo 'west never had it'\n\n",
        policy = policy.display(),
    )
}

fn capacity_to_try(plan: AddressPlan, file: &Path, policy: &Path) -> String {
    let Network::Namespaces = plan.network else { return String::new() };
    format!(
        "# east takes 20 calls a second and west the rest; after an outage east ramps up\n\
         rialto apply -f {policy} --wait\n\
         rialto demo exec east -- {file} demo load --rate 60 --count 300 --parallel 4 {details}\n\
         rialto demo kill east.details-1\n\
         rialto demo start east.details-1  # some seconds later\n\
         rialto explain --from books/{CONSOLE}@east --to books/details\n\
         rialto delete trafficpolicy books/details-capacity\n\n",
        policy = policy.display(),
        file = file.display(),
        details = url("details", "/about"),
    )
}

/// Commands that exceed the rate limit.
fn overload_to_try(plan: AddressPlan, file: &Path) -> String {
    let Network::Namespaces = plan.network else { return String::new() };
    format!(
        "rialto demo exec vms -- {file} demo load --rate 60 --count 300 --parallel 4 \
         {details}/about\n\
         rialto demo exec vms -- curl -o /dev/null {details}/bytes/3000000\n",
        file = file.display(),
        details = url("details", ""),
    )
}

/// `ratings` has one endpoint in the whole federation.
fn fallback_to_try(plan: AddressPlan, policy: &Path) -> String {
    let Network::Namespaces = plan.network else { return String::new() };
    format!(
        "# a fallback response for a service with no healthy endpoint\n\
         rialto apply -f {policy} --wait\n\
         rialto demo kill vms.ratings-1\n\
         rialto demo exec east -- curl -s http://{ratings}:{BOOKSTORE_PORT}/\n\
         rialto demo start vms.ratings-1\n\n",
        policy = policy.display(),
        ratings = host_name("ratings"),
    )
}

fn telemetry_to_try(plan: AddressPlan, files: &DemoFiles, outside: SocketAddr) -> String {
    let past = match files.prometheus {
        Some(address) => format!(
            "# the last hour is at http://{outside}/services/books/reviews?over=1h\n\
             # alerts; for the dashboards of deploy/prometheus/, give Grafana http://{address}\n\
             curl -s http://{address}/api/v1/alerts\n"
        ),
        None => "# for alerts and charts of hours, start with: rialto demo --prometheus\n".into(),
    };
    let traces = match files.collector {
        Some(_) => traces_to_try(plan),
        None => "# for traces in Jaeger, start with: rialto demo --traces 127.0.0.1:4317\n".into(),
    };
    format!(
        "# what your own tools get: metrics, the access log, the audit log\n\
         rialto demo exec east --as node -- curl -s http://{admin}/metrics | grep requests_total\n\
         grep '\"side\"' {access} | tail -n 1\n\
         tail -n 1 {audit}\n\
         {past}{traces}\n",
        admin = plan.gateway_admin(DemoSite::East, link_hosts(DemoSite::East)[0]),
        access = files.log_path("east.gateway-1").display(),
        audit = files.log_path("audit").display(),
    )
}

/// A command that sends one trace, with a recognizable ID, through every bookstore service.
fn traces_to_try(plan: AddressPlan) -> String {
    let Network::Namespaces = plan.network else { return String::new() };
    format!(
        "# a trace through all services: search your collector for its id, {TRACE}\n\
         rialto demo exec vms -- curl -s -H traceparent:00-{TRACE}-00000000000000aa-01 \
         http://{page}:{BOOKSTORE_PORT}/\n",
        page = host_name("productpage"),
    )
}

/// Easily recognised.
const TRACE: &str = "0123456789abcdef0123456789abcdef";

/// Commands that call services by name, from the console or another workload.
fn calls_to_try(plan: AddressPlan, file: &Path) -> String {
    match plan.network {
        Network::Namespaces => format!(
            "rialto demo exec east -- dig +short {reviews}\n\
             rialto demo exec east -- dig +short SRV {ratings}\n\
             rialto demo exec east -- curl -s http://{reviews}:{BOOKSTORE_PORT}/\n\
             rialto demo exec vms -- curl -s http://{page}:{BOOKSTORE_PORT}/\n\
             rialto demo exec vms -- {file} demo load --grpc --count 30 \
             http://{stock}:{BOOKSTORE_PORT}/books.Stock/Count\n\
             rialto demo exec vms -- {file} demo load --udp --count 30 \
             http://{details}:{BOOKSTORE_PORT}/\n\
             rialto demo exec vms -- {file} demo load --websocket --count 30 \
             http://{page}:{BOOKSTORE_PORT}/live\n\
             rialto demo exec east --as productpage-1 -- sh\n",
            file = file.display(),
            reviews = host_name("reviews"),
            ratings = host_name("ratings"),
            page = host_name("productpage"),
            stock = host_name(GRPC_SERVICE),
            details = host_name(DATAGRAM_SERVICE),
        ),
        Network::Loopback => {
            let resolver = plan.resolver(DemoSite::East);
            let address = resolver.ip();
            let port = resolver.port();
            let reviews = host_name("reviews");
            format!(
                "dig -p {port} @{address} +short {reviews}\n\
                 curl -s --interface {from} --connect-to \
                 {reviews}:{BOOKSTORE_PORT}:$(dig -p {port} @{address} +short {reviews}):\
                 {BOOKSTORE_PORT} http://{reviews}:{BOOKSTORE_PORT}/\n",
                from = plan.workload_ip(DemoSite::East, 9),
            )
        }
    }
}

/// Limits for `details`, low enough to exceed by hand.
fn details_policy() -> Value {
    let spec = json!({
        "limits": [
            { "requests": 20, "scope": "Federation" },
            { "requests": 5, "each": "Endpoint", "above": { "cpuPercent": 80 } },
            { "bytes": 1_000_000, "each": "Identity", "paths": ["/bytes/*"] },
        ],
        "breaker": { "maxRequests": 20, "maxPending": 100 },
        "importance": [{ "class": "Low", "paths": ["/bytes/*"] }],
        "ejection": { "successPercent": 90, "latency": "500ms" },
        "adaptive": {},
    });
    policy("TrafficPolicy", "details-bounds", "details", spec)
}

/// A limit that the background traffic exceeds.
fn typo_policy() -> Value {
    policy("TrafficPolicy", "details-typo", "details", json!({ "limits": [{ "requests": 1 }] }))
}

fn capacity_policy() -> Value {
    let spec = json!({
        "balancing": { "algorithm": "LeastRequest", "slowStart": "30s", "failback": "1m" },
        "capacity": { "east": { "requestsPerSecond": 20 } },
    });
    policy("TrafficPolicy", "details-capacity", "details", spec)
}

/// A fallback response for when the only endpoint of `ratings` is down.
fn ratings_policy() -> Value {
    let body = "{\"stars\": []}\n";
    let answer = json!({ "status": 200, "body": body, "contentType": "application/json" });
    let spec = json!({ "fallback": { "answer": answer } });
    policy("TrafficPolicy", "ratings-fallback", "ratings", spec)
}
