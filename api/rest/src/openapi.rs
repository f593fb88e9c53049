//! The descriptions that are declared with the routes. A test builds the OpenAPI 3.1 document from
//! them, and the binary embeds the result.

#![cfg_attr(not(test), expect(dead_code, reason = "only that test reads the descriptions"))]

#[cfg(test)]
pub(crate) mod document;

use http::Method;
use rialto_types::object::Kind;
#[cfg(test)]
use schemars::{JsonSchema, Schema, SchemaGenerator};

/// The OpenAPI 3.1 document, as JSON.
pub const OPENAPI: &str = include_str!("../../openapi.json");

/// Types have schemas only in tests, so elsewhere any type will do.
#[cfg(not(test))]
pub(crate) trait JsonSchema {}

#[cfg(not(test))]
impl<T> JsonSchema for T {}

/// Generates the schema of one type.
pub(crate) struct TypeSchema {
    #[cfg(test)]
    reference: fn(&mut SchemaGenerator) -> Schema,
    #[cfg(test)]
    inline: fn(&mut SchemaGenerator) -> Schema,
}

impl TypeSchema {
    fn of<T: JsonSchema>() -> Self {
        Self {
            #[cfg(test)]
            reference: SchemaGenerator::subschema_for::<T>,
            #[cfg(test)]
            inline: T::json_schema,
        }
    }
}

/// The schema of a request or response body.
pub(crate) enum BodySchema {
    /// An object of this kind, with its spec and status.
    Object(Kind),
    Type(TypeSchema),
}

impl BodySchema {
    pub(crate) fn of<T: JsonSchema>() -> Self {
        BodySchema::Type(TypeSchema::of::<T>())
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
    query: Option<TypeSchema>,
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
        self.query = Some(TypeSchema::of::<T>());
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

    pub(crate) fn object_response(mut self, status: u16, kind: Kind) -> Self {
        self.responses.push((status, ResponseContent::Json(BodySchema::Object(kind))));
        self
    }
}
