//! Builds the OpenAPI 3.1 document from the descriptions of the routes.

use rialto_types::api::ObjectStatus;
use rialto_types::error::Problem;
use rialto_types::object::{Category, Kind, Metadata, Permission};
use rialto_types::rbac::Verb;
use rialto_types::resource::cluster::ClusterStatus;
use rialto_types::resource::host::HostStatus;
use rialto_types::resource::service::ServiceStatus;
use schemars::generate::SchemaSettings;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde_json::{Map, Value, json};

use super::{ApiOperation, BodySchema, ResponseContent};
use crate::requirement::{Extent, Requirement};

pub(crate) fn build(operations: Vec<(ApiOperation, Requirement)>) -> Value {
    let mut document = OpenApiBuilder::new();
    for (operation, requirement) in operations {
        document.add(operation, requirement);
    }
    document.into_value()
}

/// The document under construction.
struct OpenApiBuilder {
    generator: SchemaGenerator,
    paths: Map<String, Value>,
    objects: Map<String, Value>,
}

impl OpenApiBuilder {
    fn new() -> Self {
        let mut settings = SchemaSettings::draft2020_12();
        settings.definitions_path = "/components/schemas".into();
        settings.meta_schema = None;
        Self { generator: settings.into_generator(), paths: Map::new(), objects: Map::new() }
    }

    /// The type's schema, or a reference to it.
    fn schema<T: JsonSchema>(&mut self) -> Value {
        self.generator.subschema_for::<T>().to_value()
    }

    /// Adds the object schema of a kind, with its spec and status, and returns a reference to it.
    fn object_schema(&mut self, kind: Kind) -> Value {
        let spec = kind.spec_schema(&mut self.generator).to_value();
        let status = match kind.category() {
            Category::Cluster => Some(self.schema::<ClusterStatus>()),
            Category::Service => Some(self.schema::<ServiceStatus>()),
            Category::Export | Category::Route | Category::Policy | Category::Naming => {
                Some(self.schema::<ObjectStatus>())
            }
            Category::Host => Some(self.schema::<HostStatus>()),
            Category::Plain => None,
        };
        let mut metadata = self.schema::<Metadata>();
        if kind.is_namespaced() {
            metadata["required"] = json!(["namespace"]);
            metadata["properties"] = json!({ "namespace": { "type": "string" } });
        } else {
            metadata["properties"] = json!({ "namespace": { "type": "null" } });
        }
        let mut properties = Map::new();
        properties.insert("apiVersion".into(), json!({ "enum": kind.api_versions() }));
        properties.insert("kind".into(), json!({ "const": kind.as_str() }));
        properties.insert("metadata".into(), metadata);
        properties.insert("spec".into(), json!({ "anyOf": [spec, { "type": "null" }] }));
        if let Some(mut status) = status {
            // A write ignores it, so that what was read can be sent back.
            status["readOnly"] = true.into();
            properties.insert("status".into(), status);
        }
        let schema = json!({
            "type": "object",
            "additionalProperties": false,
            "required": ["apiVersion", "kind", "metadata"],
            "properties": properties,
        });
        self.objects.insert(kind.as_str().into(), schema);
        json!({ "$ref": format!("#/components/schemas/{}", kind.as_str()) })
    }

    fn add(&mut self, description: ApiOperation, requirement: Requirement) {
        let mut operation = Map::new();
        operation.insert("operationId".into(), json!(description.id));
        operation.insert("summary".into(), json!(description.summary));
        operation.insert("parameters".into(), self.parameters(&description));
        if let Some(body) = description.body {
            let schema = self.resolve(body);
            let content = json!({ "application/json": { "schema": schema } });
            operation.insert("requestBody".into(), json!({ "required": true, "content": content }));
        }
        let mut responses = Map::new();
        for (status, content) in description.responses {
            let mut response = json!({ "description": "Done." });
            match content {
                ResponseContent::Json(body) => {
                    let schema = self.resolve(body);
                    response["content"] = json!({ "application/json": { "schema": schema } });
                }
                ResponseContent::Events(data) => {
                    let schema = self.resolve(data);
                    response["content"] = json!({ "text/event-stream": { "schema": schema } });
                }
                ResponseContent::Text(media_type) => {
                    let schema = json!({ "schema": { "type": "string" } });
                    response["content"] = json!({ (media_type): schema });
                }
                ResponseContent::Empty => {}
            }
            if let Some(events) = description.events {
                let schema = json!({ "type": "string", "description": events });
                response["content"]["text/event-stream"] = json!({ "schema": schema });
            }
            responses.insert(status.to_string(), response);
        }
        if requirement == Requirement::Nothing {
            operation.insert("security".into(), json!([]));
        }
        operation.extend(permission(requirement).map(|it| ("x-rialto-permission".into(), it)));
        let problem = self.schema::<Problem>();
        let content = json!({ "application/problem+json": { "schema": problem } });
        let refused = json!({ "description": "An error, as problem details.", "content": content });
        responses.insert("default".into(), refused);
        operation.insert("responses".into(), Value::Object(responses));
        let path = self.paths.entry(description.path).or_insert_with(|| json!({}));
        path[description.method.as_str().to_ascii_lowercase()] = Value::Object(operation);
    }

    fn resolve(&mut self, body: BodySchema) -> Value {
        match body {
            BodySchema::Object(kind) => self.object_schema(kind),
            BodySchema::Type(schema) => (schema.reference)(&mut self.generator).to_value(),
        }
    }

    fn parameters(&mut self, description: &ApiOperation) -> Value {
        let mut parameters = Vec::new();
        for segment in description.path.split('/') {
            let name = segment.strip_prefix('{').and_then(|name| name.split_once('}'));
            if let Some((name, _action)) = name {
                let schema = json!({ "type": "string" });
                parameters.push(
                    json!({ "name": name, "in": "path", "required": true, "schema": schema }),
                );
            }
        }
        let query = description.query.as_ref().map(|it| (it.inline)(&mut self.generator));
        let query = query.map(Schema::to_value).unwrap_or_default();
        for (name, schema) in query["properties"].as_object().into_iter().flatten() {
            if description.refused.contains(&name.as_str()) {
                continue;
            }
            let mut schema = schema.clone();
            let text = schema.as_object_mut().and_then(|schema| schema.remove("description"));
            if let Some((_, value)) = description.constant.filter(|(it, _)| it == name) {
                schema = json!({ "type": "string", "enum": [value] });
            }
            let mut parameter = json!({ "name": name, "in": "query", "schema": schema });
            if let Some(text) = text {
                parameter["description"] = text;
            }
            let required = query["required"].as_array();
            if required.is_some_and(|required| required.contains(&json!(name))) {
                parameter["required"] = json!(true);
            }
            parameters.push(parameter);
        }
        Value::Array(parameters)
    }

    fn into_value(mut self) -> Value {
        let mut schemas = self.generator.take_definitions(true);
        schemas.extend(self.objects);
        schemas.values_mut().for_each(simplify_maps);
        json!({
            "openapi": "3.1.0",
            "info": {
                "title": "Rialto",
                "version": "v1",
                "description": "The federation's API, which the command line and the web UI use.",
                "license": { "name": "Apache-2.0", "identifier": "Apache-2.0" },
            },
            "security": [{ "token": [] }, { "session": [] }],
            "paths": self.paths,
            "components": {
                "schemas": schemas,
                "securitySchemes": {
                    "token": { "type": "http", "scheme": "bearer" },
                    "session": { "type": "apiKey", "in": "cookie", "name": "rialto_session" },
                },
            },
        })
    }
}

/// The value of `x-rialto-permission`; `None` if the route needs no permission.
fn permission(requirement: Requirement) -> Option<Value> {
    if requirement == Requirement::EachChange {
        return Some(json!({ "verb": Verb::Write, "scope": "object" }));
    }
    let Requirement::Permission(Permission { verb, kind }, extent) = requirement else {
        return None;
    };
    let scope = match extent {
        Extent::Federation => "federation",
        Extent::Namespace => "namespace",
        Extent::Cluster => "cluster",
        Extent::Anywhere => "any",
    };
    Some(json!({ "verb": verb, "kind": kind, "scope": scope }))
}

/// Replaces `patternProperties` with `additionalProperties`, which is how client generators
/// recognize maps.
fn simplify_maps(schema: &mut Value) {
    match schema {
        Value::Object(fields) => {
            let patterns = fields.remove("patternProperties");
            let of_map =
                patterns.as_ref().and_then(Value::as_object).and_then(|it| it.values().next());
            if let Some(value) = of_map {
                fields.insert("additionalProperties".into(), value.clone());
            }
            fields.values_mut().for_each(simplify_maps);
        }
        Value::Array(items) => items.iter_mut().for_each(simplify_maps),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}
