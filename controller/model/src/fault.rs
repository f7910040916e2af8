//! Deliberate deviations from the protocol. Each must make the checker find a lost record.

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Fault {
    /// The protocol as it is written.
    None,
    ElectsWithOneReportLess,
    KeepsReportAcrossRestart,
    CountsReportOfLostLog,
    AcknowledgesBeforeSync,
    CommitsBelowQuorumAtSlackZero,
    CommitsBeforeEveryMemberAcknowledged,
    AdmitsJoinerWithoutAcknowledgement,
    ProposesBeforeMembersCaughtUp,
    IgnoresLogEndAtElection,
    UsesProposedSlack,
    DropsJointRule,
    ForgetsEarlierProposal,
    HandsOverToLaggingSuccessor,
    KeepsElrWhenSlackIsLowered,
    LowersSlackWhenElrIsDropped,
    ResetsSlackOnLostLog,
    ResetsSlackOnModeSwitch,
    CompletesReassignmentAboveSlackZero,
}
