use super::*;

/// As an API server of 1.32 shows an export after the agent applied its conditions.
const EXPORT: &str = r#"{
  "apiVersion": "multicluster.x-k8s.io/v1beta1",
  "kind": "ServiceExport",
  "metadata": {
    "name": "web", "namespace": "shop", "resourceVersion": "812", "generation": 1,
    "managedFields": [
      {"manager": "kubectl-client-side-apply", "operation": "Update",
       "fieldsType": "FieldsV1", "fieldsV1": {"f:spec": {"f:exportedLabels": {"f:team": {}}}}},
      {"manager": "rialto-agent", "operation": "Apply", "subresource": "status",
       "fieldsType": "FieldsV1", "fieldsV1": {"f:status": {"f:conditions": {
         "k:{\"type\":\"Ready\"}": {".": {}, "f:status": {}, "f:type": {}},
         "k:{\"type\":\"Valid\"}": {".": {}, "f:status": {}, "f:type": {}}}}}}
    ]
  },
  "spec": {"exportedLabels": {"team": "a"}},
  "status": {"conditions": [
    {"type": "Ready", "status": "True", "reason": "Exported", "message": "",
     "lastTransitionTime": "2026-01-01T00:00:00Z"},
    {"type": "Valid", "status": "True", "reason": "Valid", "message": "",
     "lastTransitionTime": "2026-01-01T00:00:00Z"}
  ]}
}"#;

fn read(change: impl FnOnce(&mut Value)) -> ExportObject {
    let mut export: Value = serde_json::from_str(EXPORT).expect("JSON");
    change(&mut export);
    serde_json::from_value(export).expect("an export")
}

#[test]
fn a_status_with_only_our_conditions_is_removed() {
    let patch = read(|_| {}).removal_patch();
    let expected = json!({"metadata": {"resourceVersion": "812"}, "status": null});
    assert_eq!(patch, Some(expected));
}

#[test]
fn conditions_of_other_controllers_are_preserved() {
    let theirs = json!({"type": "Audited", "status": "True", "reason": "Yes", "message": "",
                        "lastTransitionTime": "2026-01-01T00:00:00Z"});
    let held = theirs.clone();
    let export = read(|export| {
        export["status"]["conditions"].as_array_mut().expect("a list").push(held);
    });
    let expected =
        json!({"metadata": {"resourceVersion": "812"}, "status": {"conditions": [theirs]}});
    assert_eq!(export.removal_patch(), Some(expected));

    let export = read(|export| export["status"]["observed"] = json!(7));
    let expected = json!({"metadata": {"resourceVersion": "812"}, "status": {"conditions": null}});
    assert_eq!(export.removal_patch(), Some(expected));
}

#[test]
fn an_export_without_our_conditions_is_not_modified() {
    let others = |export: &mut Value| {
        export["metadata"]["managedFields"][1]["manager"] = "another-controller".into();
    };
    assert_eq!(read(others).removal_patch(), None);
    let bare = |export: &mut Value| {
        let export = export.as_object_mut().expect("an object");
        export.remove("status");
    };
    assert_eq!(read(bare).removal_patch(), None);
    let hidden = |export: &mut Value| export["metadata"]["managedFields"] = json!([]);
    assert_eq!(read(hidden).removal_patch(), None);
}
