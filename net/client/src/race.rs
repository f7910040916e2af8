//! The reactor's `race`, under the names that this crate has released.

/// What came first.
#[derive(Debug, PartialEq, Eq)]
pub enum Either<A, B> {
    /// The first.
    Left(A),
    /// The second.
    Right(B),
}

/// The result of whichever is ready first, the left one when both are; the other is dropped.
pub async fn race<A, B>(
    left: impl Future<Output = A>,
    right: impl Future<Output = B>,
) -> Either<A, B> {
    match ringlane_reactor::race(left, right).await {
        ringlane_reactor::Either::First(value) => Either::Left(value),
        ringlane_reactor::Either::Second(value) => Either::Right(value),
    }
}
