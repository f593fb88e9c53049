use super::routes;
use crate::openapi::document;

/// `UPDATE_EXPECT=1` rewrites the file; review the diff.
#[test]
fn the_generated_openapi_document_is_current() {
    let document = document::build(routes().operations);
    let text = serde_json::to_string_pretty(&document).expect("text keys only") + "\n";
    expect_test::expect_file!["../../../../openapi.json"].assert_eq(&text);
}
