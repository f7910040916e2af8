//! As much of HTTP/1.1 (RFC 9112) as `GET /metrics` and `GET /health` need.

/// A request's head is shorter.
const HEAD_BYTES_MAX: usize = 8 << 10;

/// A status line's code and reason.
pub(crate) type Status = &'static str;

pub(crate) const OK: Status = "200 OK";
pub(crate) const UNAVAILABLE: Status = "503 Service Unavailable";
const BAD_REQUEST: Status = "400 Bad Request";
const NOT_FOUND: Status = "404 Not Found";
const METHOD_NOT_ALLOWED: Status = "405 Method Not Allowed";
const HEAD_TOO_LARGE: Status = "431 Request Header Fields Too Large";

/// What a request asks for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Route {
    Metrics,
    Health,
}

/// Returns what a request comes to, once enough of it is there: the page, or the status that refuses.
pub(crate) fn parse(received: &[u8]) -> Option<Result<Route, Status>> {
    if received.len() > HEAD_BYTES_MAX {
        return Some(Err(HEAD_TOO_LARGE));
    }
    received.windows(4).any(|end| end == b"\r\n\r\n").then(|| {
        let line = received.split(|byte| *byte == b'\r').next().unwrap_or_default();
        let line = std::str::from_utf8(line).map_err(|_| BAD_REQUEST)?;
        let [method, target, version] = line.split(' ').collect::<Vec<_>>()[..] else {
            return Err(BAD_REQUEST);
        };
        let path = target.split('?').next().unwrap_or_default();
        match (version, method, path) {
            ("HTTP/1.1" | "HTTP/1.0", "GET", "/metrics") => Ok(Route::Metrics),
            ("HTTP/1.1" | "HTTP/1.0", "GET", "/health") => Ok(Route::Health),
            ("HTTP/1.1" | "HTTP/1.0", "GET", _) => Err(NOT_FOUND),
            ("HTTP/1.1" | "HTTP/1.0", ..) => Err(METHOD_NOT_ALLOWED),
            _ => Err(BAD_REQUEST),
        }
    })
}

/// Returns the head and the body of an answer.
pub(crate) fn answer(status: Status, body: String) -> [Vec<u8>; 2] {
    let head = format!(
        "HTTP/1.1 {status}\r\nContent-Type: text/plain; version=0.0.4; charset=utf-8\r\n\
         Content-Length: {}\r\nAllow: GET\r\nConnection: close\r\n\r\n",
        body.len()
    );
    [head.into_bytes(), body.into_bytes()]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_get_of_the_page_gets_it() {
        let parse = |line: &str| parse(format!("{line}\r\nHost: a\r\n\r\n").as_bytes());
        assert_eq!(parse("GET /metrics HTTP/1.1"), Some(Ok(Route::Metrics)));
        assert_eq!(parse("GET /metrics?name=a HTTP/1.0"), Some(Ok(Route::Metrics)));
        assert_eq!(parse("GET / HTTP/1.1"), Some(Err(NOT_FOUND)));
        assert_eq!(parse("POST /metrics HTTP/1.1"), Some(Err(METHOD_NOT_ALLOWED)));
        for line in ["GET /metrics", "", "GET  /metrics HTTP/1.1", "GET /metrics HTTP/2.0"] {
            assert_eq!(parse(line), Some(Err(BAD_REQUEST)), "{line}");
        }
    }

    #[test]
    fn a_head_is_waited_for_up_to_a_bound() {
        assert_eq!(parse(b"GET /metrics HTTP/1.1\r\nHost: a\r\n"), None);
        assert_eq!(parse(&[b'a'; HEAD_BYTES_MAX]), None);
        assert_eq!(parse(&[b'a'; HEAD_BYTES_MAX + 1]), Some(Err(HEAD_TOO_LARGE)));
    }

    #[test]
    fn an_answer_says_how_long_it_is() {
        let [head, body] = answer(OK, "a 1\n".into());
        assert!(head.ends_with(b"\r\n\r\n") && body == b"a 1\n");
        assert!(String::from_utf8(head).expect("text").contains("Content-Length: 4\r\n"));
    }
}
