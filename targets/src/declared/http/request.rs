//! The request of one operation: its path, headers and body with the values of their placeholders.

use std::collections::BTreeMap;

use reqwest::Method;
use reqwest::header::{CONTENT_LENGTH, CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue};
use serde::Deserialize;

use super::HttpCall;
use crate::access::HttpServer;
use crate::declared::values::{Unsendable, Values, is_constant, names, percent_encoded};
use crate::http::Call;
use crate::template::{Secrets, Template};

const JSON: &str = "application/json";
const FORM: &str = "application/x-www-form-urlencoded";
/// The HTTP library takes URLs of up to 65,534 bytes, with their origin.
const MOST_PATH_BYTES: usize = 65_000;

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(try_from = "BTreeMap<String, Template>")]
pub(in crate::declared) struct Headers(BTreeMap<String, Template>);

impl TryFrom<BTreeMap<String, Template>> for Headers {
    type Error = String;

    fn try_from(headers: BTreeMap<String, Template>) -> Result<Self, String> {
        if let Some(name) = headers.keys().find(|name| HeaderName::try_from(*name).is_err()) {
            return Err(format!("`{name}` is not the name of a header"));
        }

        let headers = Self(headers);
        let no_values = Values { constants: &Secrets::default(), arguments: Vec::new() };
        headers.map(&no_values).map_err(|error| error.to_string())?;
        Ok(headers)
    }
}

impl Headers {
    pub(in crate::declared) fn templates(&self) -> impl Iterator<Item = &Template> {
        self.0.values()
    }

    pub(in crate::declared) fn map(&self, values: &Values<'_>) -> Result<HeaderMap, Unsendable> {
        let header = |(name, value): (&String, &Template)| {
            let value = HeaderValue::try_from(values.fill(value, str::to_owned));
            let mut value = value.map_err(|_| Unsendable::Header(name.clone()))?;
            value.set_sensitive(true);
            Ok((HeaderName::try_from(name).expect("invariant: it was checked"), value))
        };
        self.0.iter().map(header).collect()
    }
}

/// The headers of all requests. They cannot depend on an operation.
#[derive(Deserialize)]
#[serde(try_from = "Headers")]
pub(in crate::declared) struct CommonHeaders(pub(in crate::declared) Headers);

impl TryFrom<Headers> for CommonHeaders {
    type Error = String;

    fn try_from(headers: Headers) -> Result<Self, String> {
        if let Some(name) = headers.templates().flat_map(names).find(|name| !is_constant(name)) {
            return Err(format!(
                "unknown placeholder {{{name}}}: the headers of all requests have only {{env.NAME}}, \
                 {{value.NAME}} and {{run}}; a function can have `headers` of its own"
            ));
        }
        Ok(Self(headers))
    }
}

/// A method and a path.
#[derive(Debug, Clone, Deserialize)]
#[serde(try_from = "String")]
pub(super) struct RequestLine {
    method: Method,
    pub(super) path: Template,
}

impl TryFrom<String> for RequestLine {
    type Error = String;

    fn try_from(line: String) -> Result<Self, String> {
        let parts = line.split_once(' ').filter(|(method, path)| {
            method.bytes().all(|byte| byte.is_ascii_uppercase())
                && path.starts_with('/')
                && !path.contains(|char: char| char.is_whitespace() || char == '#')
        });
        let request = parts.and_then(|(method, path)| {
            Some(Self { method: method.parse().ok()?, path: Template::from(path.to_owned()) })
        });
        request.ok_or_else(|| format!("`{line}` is not a method and a path, such as `GET /kv/{{key}}`"))
    }
}

/// A request without placeholders.
pub(super) struct FilledRequest {
    method: Method,
    path: String,
    headers: HeaderMap,
    body: Option<String>,
}

impl FilledRequest {
    /// The request to an origin such as `http://127.0.0.1:8001`.
    pub(super) fn build(self, server: &HttpServer) -> Call {
        let request = server.request(self.method, &self.path).with(|request| request.headers(self.headers));
        match self.body {
            Some(body) => request.body(body),
            None => request,
        }
    }
}

impl HttpCall {
    pub(super) fn filled(&self, common: &Headers, values: &Values<'_>) -> Result<FilledRequest, Unsendable> {
        values.check_parts(self.templates().chain(self.response_templates()).flat_map(names))?;

        // A URL has no encoding for these segments, so the request would go to another resource.
        let path = values.fill(&self.send.path, percent_encoded);
        if has_dot_segment(&path) && !has_dot_segment(&self.send.path.fill(|_| None)) {
            return Err(Unsendable::DotSegment);
        }
        if path.len() > MOST_PATH_BYTES {
            return Err(Unsendable::LongUrl);
        }

        let mut headers = HeaderMap::new();
        if self.body.as_ref().is_some_and(|body| is_structured(body, values)) {
            headers.insert(CONTENT_TYPE, HeaderValue::from_static(JSON));
        }
        headers.extend(common.map(values)?);
        headers.extend(self.headers.map(values)?);

        let body = self.body.as_ref().map(|body| filled_body(body, &headers, values));
        // The HTTP library would send an empty value without a length, which many servers take for an error.
        if body.as_deref() == Some("") && self.body.iter().flat_map(names).next().is_some() {
            headers.insert(CONTENT_LENGTH, 0.into());
        }
        Ok(FilledRequest { method: self.send.method.clone(), path, headers, body })
    }

    /// The request as text, with the headers that depend on the operation. Others often hold credentials.
    pub(super) fn text(&self, common: &Headers, values: &Values<'_>) -> String {
        let Ok(request) = self.filled(common, values) else { return "nothing".to_owned() };

        let mut words = vec![request.method.to_string(), request.path];
        for (name, value) in &self.headers.0 {
            if !names(value).all(is_constant) {
                words.push(format!("[{name}: {}]", values.fill(value, str::to_owned)));
            }
        }
        words.extend(request.body);
        words.join(" ").trim_end().to_owned()
    }
}

fn has_dot_segment(path_and_query: &str) -> bool {
    let path = path_and_query.split('?').next().unwrap_or_default();
    path.split('/').any(|segment| matches!(segment, "." | ".."))
}

/// Whether a body is a JSON object or list.
fn is_structured(body: &Template, values: &Values<'_>) -> bool {
    let whole = body.as_name().and_then(|name| values.argument(name));
    body.starts_with(&['{', '[']) || whole.is_some_and(|value| value.is_object() || value.is_array())
}

fn filled_body(body: &Template, headers: &HeaderMap, values: &Values<'_>) -> String {
    let content_type = headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default();

    if body.starts_with(&['{', '[', '"']) {
        values.fill_json(body)
    } else if content_type.starts_with(FORM) && body.as_name().is_none() {
        values.fill_form(body)
    } else {
        values.fill(body, str::to_owned)
    }
}
