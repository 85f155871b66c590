use stead_sdk::testing::ReplicatedScenario;

use super::*;

#[test]
fn appended_text_is_at_the_end_of_the_note() {
    let append = |text: &str| Append { note: "list".into(), text: text.into() };
    ReplicatedScenario::<Note>::new("list")
        .when(Note::append, append("tea 🍵"))
        .and()
        .when(Note::append, append(", rice"))
        .and()
        .when(Note::get_text, NoteId { note: "list".into() })
        .then_reply(Content { text: "tea 🍵, rice".into() });
}
