//! HTTP/1 on the reactor.
