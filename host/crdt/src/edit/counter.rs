use super::{Edit, EditError};
use crate::dot::{Dot, Dots};
use crate::node::{DataType, Node, saturated};

impl Edit {
    pub fn counter(&self, at: &[&[u8]]) -> i64 {
        saturated(self.counted(at).map(|dots| sum(dots, |_| true)).unwrap_or_default())
    }

    /// Adds to a counter, and returns its new value.
    pub fn counter_add(&mut self, at: &[&[u8]], n: i64) -> Result<i64, EditError> {
        let own = self.context.replica;
        let (mut total, mut mine, mut dots) = (0, 0, Vec::new());
        if let Some(counted) = self.counted(at) {
            total = sum(counted, |_| true);
            mine = sum(counted, |dot| dot.replica == own);
            dots.extend(counted.dots().filter(|dot| dot.replica == own));
        }
        let fits = |n: i128| i64::try_from(n).map_err(|_| EditError::Overflow);
        let total = fits(total + i128::from(n))?;
        let mine = fits(mine + i128::from(n))?;
        if n != 0 {
            let dot = self.next_dot();
            dots.push(dot);
            self.write(at, Node::Counter(Dots::one(dot, mine)), dots)?;
        }
        Ok(total)
    }

    fn counted(&self, at: &[&[u8]]) -> Option<&Dots<i64>> {
        match self.get(at, DataType::Counter)? {
            Node::Counter(dots) => Some(dots),
            _ => None,
        }
    }
}

fn sum(dots: &Dots<i64>, of: impl Fn(Dot) -> bool) -> i128 {
    dots.newest().filter(|(dot, _)| of(*dot)).map(|(_, n)| i128::from(*n)).sum()
}
