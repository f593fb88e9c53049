//! Renders the first screen of a service's page as text.

use rialto_types::view::service::ServicePage;

pub(super) fn render(page: &ServicePage) -> String {
    let mut lines = vec![format!("{}: {}", page.row.level.as_str(), page.row.text)];
    for cause in &page.causes {
        lines.push(format!("- {} {}", cause.level.as_str(), cause.text));
        lines.extend(cause.detail.iter().map(|detail| format!("    {detail}")));
        lines.extend(cause.subject.iter().map(|it| format!("    see {} {}", it.kind, it.name)));
        lines.extend(cause.topic.iter().map(|topic| format!("    see {topic:?}")));
    }
    lines.extend(page.traffic.statuses.iter().map(|it| {
        let now = it.per_second.last().copied().flatten();
        format!("status {} ({:?}): {} calls, now {now:?}/s", it.label, it.class, it.count)
    }));
    lines.extend(page.traffic.backends.iter().map(|it| {
        let counts = it.rates.as_ref().map(|rates| (rates.errors, rates.requests));
        let (errors, requests) = counts.expect("a reporting gateway");
        format!("backend {}: {errors} of {requests} fail", it.name)
    }));
    lines.extend(page.subsets.iter().map(|it| {
        let clusters = it.clusters.iter().map(|it| format!(", {} in {}", it.healthy, it.cluster));
        let clusters = String::from_iter(clusters);
        format!("subset {} {}: {}{clusters}", it.subject.name, it.labels, it.level.as_str())
    }));
    let settings = page.routes.iter().flat_map(|route| &route.settings);
    lines.extend(settings.map(|setting| format!("rule: {setting}")));
    lines.extend(page.filters.iter().map(|it| format!("filter {} {:?}", it.name, it.settings)));
    lines.extend(page.changes.iter().filter(|it| !it.automatic).map(|it| {
        let word = if page.suspect_change == Some(it.revision) { "suspect" } else { "change" };
        format!("{word} {}: {}", it.revision, it.summary)
    }));
    lines.join("\n") + "\n"
}
