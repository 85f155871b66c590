package main

import (
	"strings"

	"stead"

	tck "example.com/tck-model/gen/stead/tck/v1"
)

var _ = stead.Action[Consumer]("stead.tck.v1.EventConsumer", stead.Handle("Persisted", (*Consumer).persisted))

var _ = stead.View[*tck.ModelRow]("stead.tck.v1.ModelView", "tck-model", stead.UpdateRow(updateRow))

// Consumer reads the journals of the event-sourced model.
type Consumer struct{}

func (*Consumer) persisted(_ *stead.ActionContext, event *tck.Persisted) (*tck.ActionResponse, error) {
	if strings.HasPrefix(event.Value, "poison") {
		return nil, stead.Reject(stead.FailedPrecondition, "%s is poison", event.Value)
	}
	if event.Value == "trap" {
		panic("as told")
	}
	return &tck.ActionResponse{}, nil
}

func updateRow(id string, row *tck.ModelRow, event *tck.Persisted) *tck.ModelRow {
	if event.Value == "no row" {
		panic("as told")
	}
	return &tck.ModelRow{Id: id, Text: row.GetText() + stamped(event.Value), Events: row.GetEvents() + 1}
}
