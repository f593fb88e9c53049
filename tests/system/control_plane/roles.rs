//! What each role may do at a real control plane, and that no team learns anything about another.
//!
//! Every name of the two teams contains `apple` or `zebra`. The scoped users belong to `apple`.

mod commands;
mod requests;
mod streams;
mod teams;

use std::collections::BTreeMap;

use rialto_types::object::Kind;

use requests::{Operation, Request};
use teams::{APPLE, Teams, USERS, User, ZEBRA};

/// The response to each operation on the objects of `apple`: `x` allowed, `-` forbidden, `.` not
/// found. The columns are `teams::USERS`. `<Rule>` stands for each kind of route and policy.
const TABLE: &str = "
#                                          workspace       tenant  cluster  federation
#                                          ex re vi ow au  ad      op       vi op au ad
list<Rule>                                 -  -  x  x  x   x       x        x  x  x  x
listNamespaced<Rule> get<Rule>             -  -  x  x  x   x       -        x  x  x  x
put<Rule> delete<Rule>                     -  -  -  x  -   x       -        -  x  -  x
listServiceExport                          x  -  x  x  x   x       x        x  x  x  x
listNamespacedServiceExport                x  -  x  x  x   x       -        x  x  x  x
getServiceExport                           x  -  x  x  x   x       -        x  x  x  x
putServiceExport                           x  -  -  x  -   x       -        -  x  -  x
deleteServiceExport                        -  -  -  x  -   x       -        -  x  -  x

listService listRollouts                   -  x  x  x  x   x       x        x  x  x  x
getTraffic getPastTraffic                  -  x  x  x  x   x       x        x  x  x  x
viewOverview viewServices viewTopology     -  x  x  x  x   x       x        x  x  x  x
viewMap listEndpoints listGateways         -  x  x  x  x   x       x        x  x  x  x
listNamespacedService getService           -  x  x  x  x   x       -        x  x  x  x
viewService explainRequest                 -  x  x  x  x   x       -        x  x  x  x
explainEdgeRequest                         -  .  .  .  .   .       -        .  .  .  .
shiftService unshiftService                -  x  -  x  -   x       -        -  x  -  x
beginRollout steerRollout                  -  x  -  x  -   x       -        -  x  -  x
startFault stopFaults tapService           -  x  -  x  -   x       -        -  x  -  x
suggestPolicy getServiceApi                -  x  x  x  x   x       -        x  x  x  x
whoCanCall                                 -  -  x  x  x   x       -        x  x  x  x
rehearseOutage                             -  x  x  x  x   x       x        x  x  x  x
getAccessMatrix                            -  -  x  x  x   x       x        x  x  x  x
planChange beginStagedChange               -  -  -  x  -   x       -        -  x  -  x

listCluster getCluster                     -  -  x  x  x   x       x        x  x  x  x
viewClusters viewCluster                   -  -  x  x  x   x       x        x  x  x  x
putCluster deleteCluster drainCluster      -  -  -  -  -   -       x        -  x  -  x
listJoinToken listHost                     -  -  -  -  x   x       x        -  x  x  x
getJoinToken getHost                       -  -  -  -  .   .       x        -  x  x  x
createJoinToken deleteJoinToken deleteHost -  -  -  -  -   -       x        -  x  -  x

listTenant listWorkspace listRole getRole  -  -  x  x  x   x       x        x  x  x  x
getTenant getWorkspace                     -  -  x  x  x   x       .        x  x  x  x
putTenant putWorkspace putRole             -  -  -  -  -   -       -        -  -  -  x
deleteTenant deleteWorkspace deleteRole    -  -  -  -  -   -       -        -  -  -  x
listRoleBinding getRoleBinding             -  -  -  -  x   x       -        -  -  x  x
putRoleBinding deleteRoleBinding           -  -  -  -  -   x       -        -  -  -  x
listApiToken getApiToken                   -  -  -  -  x   x       -        -  -  x  x
createApiToken deleteApiToken              -  -  -  -  -   x       -        -  -  -  x
whoCan                                     -  -  -  -  x   x       -        -  -  x  x
listGuardrail                              -  -  x  x  x   x       x        x  x  x  x
getGuardrail                               -  -  x  x  x   x       .        x  x  x  x
putGuardrail deleteGuardrail               -  -  -  -  -   x       -        -  -  -  x
listServiceAlias listExternalService       -  -  x  x  x   x       x        x  x  x  x
getServiceAlias getExternalService         -  -  .  .  .   .       .        x  x  x  x
putServiceAlias deleteServiceAlias         -  -  -  -  -   -       -        -  -  -  x
putExternalService deleteExternalService   -  -  -  -  -   -       -        -  -  -  x

whoAmI canI listGrantableRoles             x  x  x  x  x   x       x        x  x  x  x
getHistory exportHistory viewChanges       x  x  x  x  x   x       x        x  x  x  x
getConvergence followViews                 x  x  x  x  x   x       x        x  x  x  x
revertRevision                             x  -  -  x  -   x       x        -  x  -  x
getStatus check listCertificates           -  -  x  x  x   x       x        x  x  x  x
getUpgrade                                 -  -  -  -  -   -       -        x  x  x  x
finishUpgrade takeBackup replaceToken      -  -  -  -  -   -       -        -  -  -  x
rotateCa replaceSealingKey                 -  -  -  -  -   -       -        -  -  -  x
removeMember                               -  -  -  -  -   -       -        -  -  -  .

signIn signOut createSignInCode            x  x  x  x  x   x       x        x  x  x  x
getSession                                 .  .  .  .  .   .       .        .  .  .  .
getSignInMethods                           x  x  x  x  x   x       x        x  x  x  x
# This control plane has no identity provider.
beginOidcSignIn finishOidcSignIn           .  .  .  .  .   .       .        .  .  .  .
beginLogin confirmLogin                    .  .  .  .  .   .       .        .  .  .  .
beginDeviceSignIn pollDeviceSignIn         .  .  .  .  .   .       .        .  .  .  .
";

/// The operations that need no credential.
const PUBLIC: &[&str] = &[
    "signIn",
    "getSignInMethods",
    "beginOidcSignIn",
    "finishOidcSignIn",
    "beginDeviceSignIn",
    "pollDeviceSignIn",
    "beginLogin",
    "confirmLogin",
];

/// These name both teams to an administrator, which shows that the search could find a leak.
const NAME_BOTH_TEAMS: &str = "listService listRollouts getTraffic viewOverview viewServices \
    viewTopology listCluster getCluster viewCluster drainCluster deleteCluster getHistory \
    viewChanges followViews getStatus getConvergence check revertRevision \
    getAccessMatrix rehearseOutage viewMap exportHistory";

/// These must name a service owner's own team, so that an empty response does not pass.
const NAME_OWN_TEAM: &str = "listService listRollouts getTraffic viewOverview viewServices \
    viewService viewTopology getCluster viewCluster getHistory viewChanges followViews check \
    explainRequest revertRevision viewMap exportHistory";

#[tokio::test(flavor = "multi_thread")]
async fn every_operation_follows_the_table_and_names_no_other_team() {
    let teams = Teams::start().await;
    teams.reject_snapshots().await;
    let operations = Operation::all(&teams.bridge.get("/api/openapi.json").json());
    let table = parse_table();
    let unknown = table.keys().filter(|id| !operations.contains_key(*id));
    let mut failures: Vec<String> = unknown.map(|id| format!("the API has no {id}")).collect();
    for (id, operation) in &operations {
        let status = operation.request(&teams, APPLE, "").send(&teams.bridge, None).status;
        if !table.contains_key(id) {
            failures.push(format!("add {id} to TABLE"));
        } else if status != 401 && !PUBLIC.contains(&id.as_str()) {
            failures.push(format!("{id} returns {status} without a credential"));
        }
    }
    let walk = |column: usize| {
        let user = &USERS[column];
        let mut failures = Vec::new();
        for (id, operation) in &operations {
            let found = table.get(id).map(|row| check(&teams, user, operation, row[column]));
            let describe = |text| format!("{id} as {}: {text}", user.name);
            failures.extend(found.into_iter().flatten().map(describe));
        }
        failures
    };
    std::thread::scope(|scope| {
        let walks: Vec<_> = (0..USERS.len()).map(|it| scope.spawn(move || walk(it))).collect();
        failures.extend(walks.into_iter().flat_map(|walk| walk.join().expect("no panic")));
    });
    assert!(failures.is_empty(), "{} failures:\n{}", failures.len(), failures.join("\n"));
}

/// Sends one operation for each team, and returns what is wrong with the responses.
fn check(teams: &Teams, user: &User, operation: &Operation, expected: char) -> Vec<String> {
    let token = teams.token(user.name);
    let mut failures = Vec::new();
    let mut send = |request: &Request| {
        let response = request.send(&teams.bridge, Some(token));
        failures.extend(find_leak(user, request, &response.text));
        response
    };
    let own = operation.request(teams, APPLE, token);
    let response = send(&own);
    let mut statuses = vec![response.status];
    statuses.extend(operation.watch(&own).map(|watch| send(&watch).status));
    // `ghost` is a team that does not exist.
    let [other, missing] = [ZEBRA, "ghost"].map(|team| operation.request(teams, team, token));
    if user.scope != "federation" && other != own {
        let (other, missing) = (send(&other), send(&missing));
        let pair = (other.status, missing.status);
        // A question about permissions gets an answer, which must be the same for both.
        let is_same = other.body.replace(ZEBRA, "ghost") == missing.body;
        let is_answer = pair == (200, 200) && ["canI", "whoCan"].contains(&operation.id.as_str());
        if !(matches!(pair, (403, 403) | (404, 404)) || (is_answer && is_same)) {
            let text = format!("{pair:?}: {:.150} and {:.150}", other.body, missing.body);
            failures.push(format!("another team's object and a missing one give {text}"));
        }
    }
    if statuses.iter().any(|status| symbol(*status) != expected) {
        failures.push(format!("expected `{expected}`, got {statuses:?}: {:.150}", response.body));
    }
    let (ids, team) = match user.name {
        "root" => (NAME_BOTH_TEAMS, ZEBRA),
        "owner" => (NAME_OWN_TEAM, APPLE),
        _ => return failures,
    };
    if ids.split_whitespace().any(|id| id == operation.id) && !response.body.contains(team) {
        failures.push(format!("`{team}` is missing: {:.150}", response.body));
    }
    failures
}

/// A 409 refuses to delete an object in use, after the user was authorized.
fn symbol(status: u16) -> char {
    match status {
        200..=204 | 409 => 'x',
        403 => '-',
        404 => '.',
        _ => '?',
    }
}

/// Searches a response for names that the user may not learn, and did not send themselves.
fn find_leak(user: &User, request: &Request, response: &str) -> Option<String> {
    let mut text = response.to_owned();
    if user.scope != "cluster:east" {
        text = teams::without_caller(&text);
    }
    let sent = format!("{} {}", request.path, request.body);
    let words = |text: &str| -> Vec<String> {
        text.split(|c: char| !c.is_ascii_alphanumeric() && c != '-').map(Into::into).collect()
    };
    let (sent, received) = (words(&sent), words(&text));
    let is_hidden = |word: &&String| user.hidden.iter().any(|hidden| word.contains(hidden));
    let leaked = received.iter().filter(is_hidden).find(|word| !sent.contains(word))?;
    let at = text.floor_char_boundary(text.find(leaked.as_str())?.saturating_sub(80));
    Some(format!("{} names `{leaked}`: {:.160}", request.path, &text[at..]))
}

fn parse_table() -> BTreeMap<String, Vec<char>> {
    let is_rule =
        |kind: &Kind| kind.is_namespaced() && ![Kind::Service, Kind::ServiceExport].contains(kind);
    let mut table = BTreeMap::new();
    for line in TABLE.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let (marks, ids): (Vec<&str>, Vec<&str>) =
            line.split_whitespace().partition(|word| word.len() == 1);
        assert_eq!(marks.len(), USERS.len(), "{line}");
        let marks: Vec<char> = marks.concat().chars().collect();
        for id in ids {
            let kinds = Kind::ALL.into_iter().filter(is_rule);
            let expanded = match id.strip_suffix("<Rule>") {
                Some(verb) => kinds.map(|kind| format!("{verb}{kind}")).collect(),
                None => vec![id.to_owned()],
            };
            for id in expanded {
                assert!(table.insert(id, marks.clone()).is_none(), "listed twice: {line}");
            }
        }
    }
    table
}
