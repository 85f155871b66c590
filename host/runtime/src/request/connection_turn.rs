//! The metadata that makes a command a turn of a connection. So it reaches the entity as every other command does.

/// Tells the handler of a streamed command or a connection which turn it has.
pub(crate) const STREAM_TURN: &str = "stead-stream-turn";
const CONNECTION: &str = "stead-connection";
const LISTENER: &str = "stead-listener";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ConnectionTurn {
    Opened { listener: u64 },
    Message,
    Closed,
}

impl ConnectionTurn {
    /// The turn and the connection's id.
    pub(crate) fn named_in(metadata: &[(String, String)]) -> Option<(Self, &str)> {
        let value = |wanted: &str| {
            metadata.iter().find(|(name, _)| name == wanted).map(|(_, value)| value.as_str())
        };
        let turn = match value(STREAM_TURN)? {
            "opened" => Self::Opened { listener: value(LISTENER)?.parse().ok()? },
            "message" => Self::Message,
            "closed" => Self::Closed,
            _ => return None,
        };
        Some((turn, value(CONNECTION)?))
    }

    pub(crate) fn name_in(self, metadata: &mut Vec<(String, String)>, id: &str) {
        metadata.retain(|(name, _)| ![STREAM_TURN, CONNECTION, LISTENER].contains(&name.as_str()));
        let turn = match self {
            Self::Opened { listener } => {
                metadata.push((LISTENER.to_owned(), listener.to_string()));
                "opened"
            }
            Self::Message => "message",
            Self::Closed => "closed",
        };
        metadata.push((STREAM_TURN.to_owned(), turn.to_owned()));
        metadata.push((CONNECTION.to_owned(), id.to_owned()));
    }
}
