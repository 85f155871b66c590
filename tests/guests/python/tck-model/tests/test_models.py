"""Tests without WebAssembly and without a host."""

from datetime import UTC, datetime
from typing import Any

from stead import Code
from stead.testing import effect, fold_view, no_timer, scenario, timer
from tck_model import Acting, Consumer, Model, ModelText, Other, Rows, Steps
from tck_model.action import emit, other
from tck_model.event_sourced import two
from tck_model.proto.stead.tck.v1 import action, model, reader, value, workflow


def told(**step: Any) -> list[model.RequestAction]:
    return [model.RequestAction(**step)]


def request(*steps: dict[str, Any]) -> model.Request:
    return model.Request(id="one", actions=[model.RequestAction(**step) for step in steps])


def emits(text: str) -> dict[str, Any]:
    return {"emit": model.Emit(value=text)}


def persisted(text: str) -> model.Persisted:
    return model.Persisted(value=text)


def test_the_reply_shows_the_state_after_the_events() -> None:
    (
        scenario(Model, "one")
        .given(persisted("a"))
        .when(Model.process, request(emits("b"), emits("c")))
        .then(persisted("b"), persisted("c"), reply=model.Response(message="abc"))
    )


def test_a_failure_keeps_none_of_the_events_before_it() -> None:
    (
        scenario(Model, "one")
        .when(Model.process, request(emits("a"), {"fail": model.Fail(message="expected")}))
        .then_rejected(Code.FAILED_PRECONDITION)
        .when(Model.process, request(emits("b")))
        .then_reply(model.Response(message="b"))
    )


def test_another_entity_is_told_by_forwards_and_effects() -> None:
    def tell(text: str, synchronous: bool) -> dict[str, Any]:
        return {"effect": model.Effect(id="two", synchronous=synchronous, actions=told(**emits(text)))}

    forward = {"forward": model.Forward(id="two", actions=told(**emits("x")))}
    (
        scenario(Model, "one")
        .when(Model.process, request(emits("a"), tell("b", False), forward, tell("c", True)))
        .then_events(persisted("a"))
        .then_effects(
            effect(two("two", told(**emits("b")), False)),
            effect(two("two", told(**emits("c")), False), synchronous=True),
        )
        .then_forward(two("two", told(**emits("x")), False))
    )


def test_a_forward_in_a_circle_passes_on_the_command() -> None:
    step = {"forward": model.Forward(id="two", in_a_circle=True)}
    scenario(Model, "one").when(Model.process, request(step)).then_forward(two("two", told(**step), False))


def test_timers_wake_the_entity_with_what_they_were_told() -> None:
    def sets(name: str, **when: int) -> dict[str, Any]:
        return {"set_timer": model.SetTimer(name=name, actions=told(**emits("ring")), **when)}

    wake = model.EventSourcedModelClient.wake(request(emits("ring")))
    steps = [sets("a", after_ms=5), sets("b", at_ms=2000), sets("c", every_ms=100)]
    (
        scenario(Model, "one")
        .at_ms(1000)
        .when(Model.process, request(*steps, {"cancel_timer": model.CancelTimer(name="d")}))
        .then_timers(
            timer("a", 1005, wake),
            timer("b", datetime(1970, 1, 1, 0, 0, 2, tzinfo=UTC), wake),
            timer("c", 1100, wake, every=0.1),
            no_timer("d"),
        )
    )


def value_request(*steps: dict[str, Any]) -> value.ValueRequest:
    return value.ValueRequest(id="one", actions=[value.ValueRequestAction(**step) for step in steps])


def update(text: str) -> dict[str, Any]:
    return {"update": value.ValueUpdate(value=text)}


def test_the_last_change_of_a_value_wins() -> None:
    delete = {"delete": value.ValueDelete()}
    (
        scenario(ModelText, "one")
        .given(value.ValueState(value="a"))
        .when(ModelText.process, value_request(update("b"), delete, update("c")))
        .then_updated(value.ValueState(value="c"))
        .then_reply(value.ValueResponse(message="c"))
        .when(ModelText.process, value_request(update("d"), delete))
        .then_deleted()
        .then_reply(value.ValueResponse())
    )


def test_a_failure_keeps_no_change_of_a_value() -> None:
    (
        scenario(ModelText, "one")
        .given(value.ValueState(value="a"))
        .when(ModelText.process, value_request(update("b"), {"fail": value.ValueFail(message="expected")}))
        .then_rejected(Code.FAILED_PRECONDITION)
        .when(ModelText.process, value_request())
        .then_unchanged()
        .then_reply(value.ValueResponse(message="a"))
    )


def test_a_value_is_erased_and_expires_as_told() -> None:
    (
        scenario(ModelText, "one")
        .when(ModelText.process, value_request(update("a"), {"expire_after": value.ValueExpireAfter(ms=1500)}))
        .then_expires_after(1.5)
        .when(ModelText.process, value_request({"never_expire": value.ValueNeverExpire()}))
        .then_never_expires()
        .when(ModelText.process, value_request({"erase": value.ValueErase()}))
        .then_erased()
    )


def test_events_end_and_expire_as_told() -> None:
    entity = scenario(Model, "one")

    def process(**step: Any) -> Any:
        return entity.when(Model.process, model.Request(id="one", actions=[model.RequestAction(**step)]))

    process(expire_after=model.ExpireAfter(ms=1500)).then_expires_after(1.5)
    process(never_expire=model.NeverExpire()).then_never_expires()
    process(delete=model.Delete()).then_deleted()
    process(erase=model.Erase()).then_erased()


def action_request(*groups: list[dict[str, Any]]) -> action.ActionRequest:
    made = [action.ProcessGroup(steps=[action.ProcessStep(**step) for step in group]) for group in groups]
    return action.ActionRequest(groups=made)


def replies(text: str) -> dict[str, Any]:
    return {"reply": action.ActionReply(message=text)}


def effects(id: str, synchronous: bool) -> dict[str, Any]:
    return {"effect": action.ActionEffect(id=id, synchronous=synchronous)}


FAILS = {"fail": action.ActionFail(message="expected")}


def response(text: str) -> action.ActionResponse:
    return action.ActionResponse(message=text)


def test_a_unary_answer_is_made_of_all_groups() -> None:
    (
        scenario(Acting)
        .when(Acting.process_unary, action_request([replies("a"), effects("e", True)], [replies("b")]))
        .then_effects(effect(other("e"), synchronous=True))
        .then_reply(response("b"))
    )


def test_a_failure_of_an_action_keeps_the_effects() -> None:
    (
        scenario(Acting)
        .when(Acting.process_unary, action_request([effects("e", False), FAILS]))
        .then_rejected(Code.FAILED_PRECONDITION)
        .then_effects(effect(other("e")))
    )


def test_a_streamed_request_makes_one_answer() -> None:
    requests = [action_request([replies("a")]), action_request([replies("b")])]
    scenario(Acting).when(Acting.process_streamed_in, requests).then_reply(response("b"))


def test_each_group_makes_a_response_until_one_fails() -> None:
    groups = action_request([replies("a")], [], [effects("e", False), replies("b")], [FAILS])
    (
        scenario(Acting)
        .when(Acting.process_streamed_out, groups)
        .then_sent_at_first(response("a"), response("b"))
        .then_effects(effect(other("e")))
        .then_rejected(Code.FAILED_PRECONDITION)
    )


def test_a_stream_ends_when_its_caller_goes_away() -> None:
    (
        scenario(Acting)
        .gone_after(1)
        .when(Acting.process_streamed, [action_request([replies("a")]), action_request([replies("b")])])
        .then_sent_at_first(response("a"))
        .then_rejected(Code.CANCELLED)
    )


def test_a_call_is_answered_by_another_function() -> None:
    call = {"call": action.ActionCall(id="c", value="x")}
    (
        scenario(Acting)
        .answering(model.EventSourcedTwoClient.call, lambda request: model.Response(message=f"{request.id} was told"))
        .when(Acting.process_unary, action_request([call]))
        .then_reply(response("c was told"))
    )


def test_action_two_leaves_a_trace() -> None:
    (
        scenario(Other)
        .when(Other.call, action.OtherRequest(id="o"))
        .then_effects(effect(emit("o", "ActionTwo"), synchronous=True))
        .then_reply(response(""))
    )


def test_a_consumer_refuses_poison() -> None:
    scenario(Consumer).when(Consumer.persisted, persisted("poison pill")).then_rejected(Code.FAILED_PRECONDITION)


def test_a_row_has_the_text_and_the_number_of_events() -> None:
    row = fold_view(Rows, "one", persisted("a"), persisted("b"), persisted("c"))
    assert row == reader.ModelRow(id="one", text="abc", events=3)


def test_a_flow_replies_what_its_last_step_replied() -> None:
    steps = [workflow.FlowStep(id="x", actions=told(**emits("a"))), workflow.FlowStep(id="y")]
    flow = scenario(Steps, "one").answering(
        model.EventSourcedTwoClient.call, lambda request: model.Response(message=request.id)
    )
    flow.send(workflow.FlowModelClient.start(workflow.Flow(id="one", steps=steps)))
    assert flow.result() == model.Response(message="y")
