package main

import (
	"io"

	"stead"

	tck "example.com/tck-model/gen/stead/tck/v1"
)

var other = stead.NewMethod[*tck.OtherRequest, *tck.ActionResponse]("stead.tck.v1.ActionTwo/Call")

var _ = stead.Action[Acting]("stead.tck.v1.ActionModel",
	stead.Handle("ProcessUnary", (*Acting).unary),
	stead.ClientStream("ProcessStreamedIn", (*Acting).streamedIn),
	stead.ServerStream("ProcessStreamedOut", (*Acting).streamedOut),
	stead.BidiStream("ProcessStreamed", (*Acting).streamed),
)

var _ = stead.Action[Acting]("stead.tck.v1.ActionTwo", stead.Handle("Call", (*Acting).other))

var _ = stead.Action[Acting]("stead.tck.v1.Relay", stead.Handle("Pass", (*Acting).pass))

// Acting has the action models.
type Acting struct{}

type (
	requests  = stead.Receiver[*tck.ActionRequest]
	responses = stead.Sender[*tck.ActionResponse]
)

func (*Acting) unary(ctx *stead.ActionContext, request *tck.ActionRequest) (*tck.ActionResponse, error) {
	var made answer
	if err := made.follow(ctx, request.Groups...); err != nil {
		return nil, err
	}
	return made.conclude(ctx)
}

func (*Acting) streamedIn(ctx *stead.ActionContext, in *requests) (*tck.ActionResponse, error) {
	var made answer
	err := each(in, func(request *tck.ActionRequest) error { return made.follow(ctx, request.Groups...) })
	if err != nil {
		return nil, err
	}
	return made.conclude(ctx)
}

func (*Acting) streamedOut(ctx *stead.ActionContext, request *tck.ActionRequest, out *responses) error {
	for _, group := range request.Groups {
		var made answer
		if err := made.follow(ctx, group); err != nil {
			return err
		}
		if err := made.send(out); err != nil {
			return err
		}
	}
	return nil
}

func (a *Acting) streamed(ctx *stead.ActionContext, in *requests, out *responses) error {
	return each(in, func(request *tck.ActionRequest) error { return a.streamedOut(ctx, request, out) })
}

func (*Acting) other(ctx *stead.ActionContext, request *tck.OtherRequest) (*tck.ActionResponse, error) {
	ctx.EffectSync(two.With(emit(request.Id, "ActionTwo")))
	return &tck.ActionResponse{}, nil
}

func (*Acting) pass(ctx *stead.ActionContext, request *tck.Request) (*tck.Response, error) {
	return nil, ctx.Forward(two.With(request))
}

func each(in *requests, handle func(*tck.ActionRequest) error) error {
	for {
		request, err := in.Recv()
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
		if err := handle(request); err != nil {
			return err
		}
	}
}

// answer is a reply, a forward, or neither.
type answer struct {
	reply   *tck.ActionResponse
	forward *tck.OtherRequest
}

// Spun keeps the compiler from removing a loop.
var Spun uint64

func (a *answer) follow(ctx *stead.ActionContext, groups ...*tck.ProcessGroup) error {
	var steps []*tck.ProcessStep
	for _, group := range groups {
		steps = append(steps, group.Steps...)
	}
	for _, told := range steps {
		switch step := told.Step.(type) {
		case *tck.ProcessStep_Reply:
			*a = answer{reply: &tck.ActionResponse{Message: step.Reply.Message}}
		case *tck.ProcessStep_Forward:
			*a = answer{forward: &tck.OtherRequest{Id: step.Forward.Id}}
		case *tck.ProcessStep_Effect:
			effect(ctx, other.With(&tck.OtherRequest{Id: step.Effect.Id}), step.Effect.Synchronous)
		case *tck.ProcessStep_Fail:
			return stead.Reject(stead.FailedPrecondition, "%s", step.Fail.Message)
		case *tck.ProcessStep_Call:
			response, err := two.Call(ctx, emit(step.Call.Id, step.Call.Value))
			if err != nil {
				return err
			}
			*a = answer{reply: &tck.ActionResponse{Message: response.Message}}
		case *tck.ProcessStep_Crash:
			panic("as told")
		case *tck.ProcessStep_Spin:
			for round := range step.Spin.Rounds {
				Spun += round
			}
		}
	}
	return nil
}

func (a *answer) conclude(ctx *stead.ActionContext) (*tck.ActionResponse, error) {
	if a.forward != nil {
		return nil, ctx.Forward(other.With(a.forward))
	}
	return a.reply, nil
}

func (a *answer) send(out *responses) error {
	if a.forward != nil {
		return out.Forward(other.With(a.forward))
	}
	return out.Send(a.reply)
}

func emit(id, value string) *tck.Request {
	action := &tck.RequestAction{Action: &tck.RequestAction_Emit{Emit: &tck.Emit{Value: value}}}
	return &tck.Request{Id: id, Actions: []*tck.RequestAction{action}}
}
