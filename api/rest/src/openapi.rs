//! Builds the OpenAPI 3.1 document from the descriptions declared with the routes.

use http::Method;
use rialto_types::api::ObjectStatus;
use rialto_types::error::Problem;
use rialto_types::object::{Category, Kind, Metadata};
use rialto_types::resource::cluster::ClusterStatus;
use rialto_types::resource::host::HostStatus;
use rialto_types::resource::service::ServiceStatus;
use schemars::generate::SchemaSettings;
use schemars::{JsonSchema, SchemaGenerator};
use serde_json::{Map, Value, json};

use crate::requirement::Requirement;

type SchemaOf = fn(&mut OpenApiBuilder) -> Value;

/// The schema of a request or response body.
pub(crate) enum BodySchema {
    Schema(Value),
    Type(SchemaOf),
}

impl BodySchema {
    pub(crate) fn of<T: JsonSchema>() -> Self {
        BodySchema::Type(|document| document.schema::<T>())
    }
}

pub(crate) enum ResponseContent {
    Json(BodySchema),
    /// Server-sent events, with the schema of each one's data.
    Events(BodySchema),
    Text(&'static str),
    Empty,
}

/// The OpenAPI description of one route.
#[derive(Default)]
pub(crate) struct ApiOperation {
    pub(crate) method: Method,
    pub(crate) path: String,
    id: String,
    summary: String,
    query: Option<SchemaOf>,
    /// The fields of `query` that this operation refuses.
    refused: &'static [&'static str],
    constant: Option<(&'static str, &'static str)>,
    body: Option<BodySchema>,
    responses: Vec<(u16, ResponseContent)>,
    /// Describes the server-sent events, if the route can stream.
    events: Option<&'static str>,
}

impl ApiOperation {
    pub(crate) fn new(method: Method, path: &str, id: &str) -> Self {
        Self { method, path: path.into(), id: id.into(), ..Self::default() }
    }

    pub(crate) fn summary(mut self, summary: impl Into<String>) -> Self {
        self.summary = summary.into();
        self
    }

    /// The query parameters are the type's fields.
    pub(crate) fn query<T: JsonSchema>(mut self) -> Self {
        self.query = Some(|document| document.inline_schema::<T>());
        self
    }

    pub(crate) fn without(mut self, parameters: &'static [&'static str]) -> Self {
        self.refused = parameters;
        self
    }

    /// A query parameter that has only one possible value in this operation.
    pub(crate) fn only(mut self, parameter: &'static str, value: &'static str) -> Self {
        self.constant = Some((parameter, value));
        self
    }

    pub(crate) fn body(mut self, body: BodySchema) -> Self {
        self.body = Some(body);
        self
    }

    pub(crate) fn response<T: JsonSchema>(mut self, status: u16) -> Self {
        self.responses.push((status, ResponseContent::Json(BodySchema::of::<T>())));
        self
    }

    pub(crate) fn event_response<T: JsonSchema>(mut self, status: u16) -> Self {
        self.responses.push((status, ResponseContent::Events(BodySchema::of::<T>())));
        self
    }

    /// Adds a response without a body.
    pub(crate) fn empty_response(mut self, status: u16) -> Self {
        self.responses.push((status, ResponseContent::Empty));
        self
    }

    pub(crate) fn text_response(mut self, status: u16, media_type: &'static str) -> Self {
        self.responses.push((status, ResponseContent::Text(media_type)));
        self
    }

    /// Also offers the response as server-sent events, which `events` describes.
    pub(crate) fn or_events(mut self, events: &'static str) -> Self {
        self.events = Some(events);
        self
    }

    pub(crate) fn schema_response(mut self, status: u16, schema: Value) -> Self {
        self.responses.push((status, ResponseContent::Json(BodySchema::Schema(schema))));
        self
    }
}

/// The document under construction.
pub(crate) struct OpenApiBuilder {
    generator: SchemaGenerator,
    paths: Map<String, Value>,
    objects: Map<String, Value>,
}

impl OpenApiBuilder {
    pub(crate) fn new() -> Self {
        let mut settings = SchemaSettings::draft2020_12();
        settings.definitions_path = "/components/schemas".into();
        settings.meta_schema = None;
        Self { generator: settings.into_generator(), paths: Map::new(), objects: Map::new() }
    }

    /// The type's schema, or a reference to it.
    pub(crate) fn schema<T: JsonSchema>(&mut self) -> Value {
        self.generator.subschema_for::<T>().to_value()
    }

    fn inline_schema<T: JsonSchema>(&mut self) -> Value {
        T::json_schema(&mut self.generator).to_value()
    }

    /// Adds the object schema of a kind, with its spec and status, and returns a reference to it.
    pub(crate) fn object_schema(&mut self, kind: Kind) -> Value {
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

    pub(crate) fn add(&mut self, description: ApiOperation, requirement: Requirement) {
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
        operation.extend(requirement.to_openapi().map(|it| ("x-rialto-permission".into(), it)));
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
            BodySchema::Schema(schema) => schema,
            BodySchema::Type(schema_of) => schema_of(self),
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
        let query = description.query.map(|schema_of| schema_of(self)).unwrap_or_default();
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

    pub(crate) fn into_value(mut self) -> Value {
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
