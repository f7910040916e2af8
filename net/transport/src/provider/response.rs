//! Finds the end and the body of an HTTP/1.1 response (RFC 9112, section 6) with `httparse`.

use httparse::{EMPTY_HEADER, Status, parse_chunk_size};
use serde_json::Value;

const MALFORMED: &str = "the response is not valid HTTP/1.1";

/// `None` means that more bytes are needed.
type Parsed<T> = Result<Option<T>, &'static str>;

#[derive(PartialEq, Eq, Debug)]
pub(super) struct Response {
    pub(super) status: u16,
    pub(super) location: Option<String>,
    pub(super) body: Vec<u8>,
}

impl Response {
    /// Parses all bytes received so far.
    pub(super) fn parse(mut bytes: &[u8], is_closed: bool) -> Parsed<Self> {
        loop {
            let mut headers = [EMPTY_HEADER; 128];
            let mut head = httparse::Response::new(&mut headers);
            let Status::Complete(length) = head.parse(bytes).map_err(|_| MALFORMED)? else {
                return Ok(None);
            };
            bytes = &bytes[length..];
            // Interim responses have no body, and another response follows.
            if let Some(status @ 200..) = head.code {
                let location = header(head.headers, "location").map(str::to_owned);
                // A redirect's body is of no use, and may lack a length.
                let is_redirect = location.is_some() && (300..400).contains(&status);
                let body = if is_redirect {
                    Some(Vec::new())
                } else {
                    body(head.headers, bytes, is_closed)?
                };
                return Ok(body.map(|body| Self { status, location, body }));
            }
        }
    }

    /// Describes a failure. Of the body, which may echo a secret, only OAuth's error code is used.
    pub(super) fn describe(&self) -> String {
        let json: Value = serde_json::from_slice(&self.body).unwrap_or_default();
        let is_code =
            |code: &str| code.len() < 40 && code.chars().all(|c| matches!(c, 'a'..='z' | '_'));
        match (self.status, json["error"].as_str()) {
            (status, Some(code)) if is_code(code) => format!("HTTP status {status} ({code})"),
            (status, _) => format!("HTTP status {status}"),
        }
    }
}

fn header<'a>(headers: &[httparse::Header<'a>], name: &str) -> Option<&'a str> {
    let found = headers.iter().find(|header| header.name.eq_ignore_ascii_case(name));
    found.map(|header| str::from_utf8(header.value).unwrap_or_default().trim())
}

fn body(headers: &[httparse::Header<'_>], bytes: &[u8], is_closed: bool) -> Parsed<Vec<u8>> {
    match (header(headers, "transfer-encoding"), header(headers, "content-length")) {
        (Some(coding), _) if coding.eq_ignore_ascii_case("chunked") => join_chunks(bytes),
        (Some(_), _) => Err("the response has an unsupported Transfer-Encoding"),
        (None, Some(length)) => {
            let length: usize = length.parse().map_err(|_| MALFORMED)?;
            Ok(bytes.get(..length).map(<[u8]>::to_vec))
        }
        (None, None) => Ok(is_closed.then(|| bytes.to_vec())),
    }
}

fn join_chunks(mut bytes: &[u8]) -> Parsed<Vec<u8>> {
    let mut body = Vec::new();
    while let Status::Complete((start, size)) = parse_chunk_size(bytes).map_err(|_| MALFORMED)? {
        if size == 0 {
            return Ok(Some(body));
        }
        match bytes[start..].split_at_checked(usize::try_from(size).map_err(|_| MALFORMED)?) {
            Some((chunk, [b'\r', b'\n', rest @ ..])) => {
                body.extend_from_slice(chunk);
                bytes = rest;
            }
            Some((_, [_, _, ..])) => return Err(MALFORMED),
            _ => break,
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use ringlane_reactor::Rng;

    use super::*;

    const VALID: [&[u8]; 3] = [
        b"HTTP/1.1 103 Hints\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nabc",
        b"HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n2;x\r\nab\r\n1\r\nc\r\n0\r\n",
        b"HTTP/1.0 200 OK\r\n\r\nabc",
    ];

    #[test]
    fn a_response_is_complete_only_with_its_last_byte() {
        for bytes in VALID {
            let whole = Response { status: 200, location: None, body: b"abc".to_vec() };
            assert_eq!(Response::parse(bytes, true), Ok(Some(whole)));
            assert!((0..bytes.len()).all(|end| Response::parse(&bytes[..end], false) == Ok(None)));
        }
    }

    #[test]
    fn mutated_responses_cause_no_panic() {
        let mut rng = Rng::new(1);
        for valid in VALID.iter().cycle().take(20_000) {
            let (mut bytes, at) = (valid.to_vec(), rng.below(valid.len() as u64) as usize);
            let byte = b"\r\n :;09f-\0\xff"[rng.below(11) as usize];
            bytes.splice(at..=at, vec![byte; rng.below(22) as usize]);
            if let Ok(Some(response)) = Response::parse(&bytes, true) {
                assert!(response.body.len() < bytes.len());
            }
        }
    }
}
