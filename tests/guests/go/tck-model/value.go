package main

import (
	"time"

	"stead"

	tck "example.com/tck-model/gen/stead/tck/v1"
)

var valueTwo = stead.NewMethod[*tck.ValueRequest, *tck.ValueResponse]("stead.tck.v1.ValueEntityTwo/Call")

var _ = stead.Value[Value, *tck.ValueState]("stead.tck.v1.ValueEntityModel", "tck-value-model",
	stead.Handle("Process", (*Value).follow),
	stead.History(3),
)

var _ = stead.Value[Value, *tck.ValueState]("stead.tck.v1.ValueEntityTwo", "tck-value-two",
	stead.Handle("Call", (*Value).follow),
)

var _ = stead.Value[Value, *tck.ValueState]("stead.tck.v1.ValueEntityConfigured", "tck-value-configured",
	stead.Handle("Call", (*Value).follow),
	stead.PassivateAfter(100*time.Millisecond),
)

// Value is the value model: its state is a string.
type Value struct{}

func (*Value) follow(ctx *stead.ValueContext[*tck.ValueState], request *tck.ValueRequest) (*tck.ValueResponse, error) {
	var forward *tck.ValueRequest
	for _, action := range request.Actions {
		switch step := action.Action.(type) {
		case *tck.ValueRequestAction_Update:
			ctx.Update(&tck.ValueState{Value: step.Update.Value})
		case *tck.ValueRequestAction_Delete:
			ctx.Delete()
		case *tck.ValueRequestAction_Erase:
			ctx.Erase()
		case *tck.ValueRequestAction_ExpireAfter:
			ctx.ExpireAfter(milliseconds(step.ExpireAfter.Ms))
		case *tck.ValueRequestAction_NeverExpire:
			ctx.NeverExpire()
		case *tck.ValueRequestAction_Fail:
			return nil, stead.Reject(stead.FailedPrecondition, "%s", step.Fail.Message)
		case *tck.ValueRequestAction_Forward:
			forward = &tck.ValueRequest{Id: step.Forward.Id, Actions: step.Forward.Actions}
		case *tck.ValueRequestAction_Effect:
			call := valueTwo.With(&tck.ValueRequest{Id: step.Effect.Id, Actions: step.Effect.Actions})
			effect(ctx, call, step.Effect.Synchronous)
		}
	}
	if forward != nil {
		return nil, ctx.Forward(valueTwo.With(forward))
	}
	return stead.ReplyWith(func() *tck.ValueResponse { return &tck.ValueResponse{Message: ctx.State().GetValue()} })
}
