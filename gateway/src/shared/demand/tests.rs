use rialto_types::resource::cluster::ImportMode;
use rialto_types::snapshot::NamesEntry;

use super::*;

fn switch_to(mode: ImportMode, tracker: &DemandTracker) -> Snapshot {
    let east: ClusterName = "east".parse().expect("a name");
    let mut names = NamesEntry::new(east.clone(), None);
    names.imports.mode = mode;
    let snapshot = Snapshot { names: Some(names), ..Snapshot::default() };
    tracker.update_clusters(&snapshot, &east, false);
    snapshot
}

#[test]
fn a_call_from_before_imports_on_request_is_reported_only_if_it_is_still_open() {
    let [ended, open]: [ServiceName; 2] =
        ["a/ended", "a/open"].map(|it| it.parse().expect("a name"));
    for mode in [ImportMode::All, ImportMode::Allowed] {
        let tracker = DemandTracker::default();
        let sweep = || tracker.sweep(Duration::from_secs(300), Instant::now());
        let snapshot = switch_to(mode, &tracker);
        drop(tracker.begin(&snapshot, &ended));
        let _call = tracker.begin(&snapshot, &open);
        sweep();

        switch_to(ImportMode::Requested, &tracker);
        sweep();
        assert_eq!(tracker.take_used(), std::slice::from_ref(&open), "{mode:?}");
    }
}
