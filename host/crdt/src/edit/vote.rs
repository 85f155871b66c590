use super::{Edit, EditError};
use crate::dot::Dots;
use crate::node::{DataType, Node};

/// The votes of the members of the cluster, one for each.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct VoteTally {
    pub votes_for: usize,
    /// All members, also those that have not voted.
    pub voters: usize,
    /// The vote of this replica.
    pub own: bool,
}

impl Edit {
    pub fn votes(&self, at: &[&[u8]]) -> VoteTally {
        let members = &self.context.members;
        let votes = match self.get(at, DataType::Votes) {
            Some(Node::Votes(votes)) => votes,
            _ => &Dots::default(),
        };
        let mut votes_for = votes.newest().filter(|(_, vote)| *vote).map(|(dot, _)| dot.replica);
        VoteTally {
            votes_for: votes_for.clone().filter(|replica| members.contains(replica)).count(),
            voters: members.len(),
            own: votes_for.any(|replica| replica == self.context.replica),
        }
    }

    /// Votes for this replica.
    pub fn vote(&mut self, at: &[&[u8]], vote: bool) -> Result<(), EditError> {
        let own = self.context.replica;
        let mut dots = Vec::new();
        if let Some(Node::Votes(votes)) = self.get(at, DataType::Votes) {
            let mine = votes.iter().filter(|(dot, _)| dot.replica == own);
            if mine.clone().any(|(_, present)| *present == vote) {
                return Ok(());
            }
            dots.extend(mine.map(|(dot, _)| *dot));
        }
        let dot = self.next_dot();
        dots.push(dot);
        self.write(at, Node::Votes(Dots::one(dot, vote)), dots)
    }
}
