//! Gives a build of any one crate the features of the whole workspace's tests.
//!
//! Cargo resolves features over the packages that a command selects, and compiles a dependency
//! again for each result. So `.ci/cargo` selects this package, too. It depends on the simulation,
//! whose manifest asks for the union of all features, and it has no target that would be built.
//! Cargo's own `resolver.feature-unification` does the same, but is unstable.
