package stead_test

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"stead"
	"stead/replicated"
	"stead/steadhttp"
	"stead/steadtest"
)

func (s Sum) addedToCopy(*Number) {}

func TestAWrongDeclarationIsReportedWithItsLine(t *testing.T) {
	handle := stead.Handle("Do", (*Sum).Do)
	sum := func(options ...stead.Option) *stead.Function {
		return stead.EventSourced[Sum]("test.Unary", "sum", options...)
	}
	type untagged struct{ Views replicated.Counter }
	type plain struct {
		Views int `stead:"views"`
	}
	type odd struct {
		Times replicated.Set[time.Time] `stead:"times"`
	}
	for want, function := range map[string]*stead.Function{
		`add stead.Handle("Do", ..)`:     sum(),
		`has no rpc "Undo"; it has Do`:   sum(handle, stead.Handle("Undo", (*Sum).Do)),
		"has a handler already":          sum(handle, handle),
		"but the code has":               sum(stead.Handle("Do", (func(*Sum, *stead.Context, *Old) (*Text, error))(nil))),
		"takes a *stead.ActionContext":   sum(stead.Handle("Do", (func(*Sum, *stead.ActionContext, *Text) (*Text, error))(nil))),
		"is for a *int":                  sum(handle, stead.Apply(func(*int, *Number) {})),
		"would change a copy":            sum(handle, stead.Apply((*Sum).addedToCopy)),
		"type is an interface":           sum(handle, stead.Apply(func(*Sum, proto.Message) {})),
		"Int64Value already":             sum(handle, stead.Apply((*Sum).added), stead.Ignore[*Number]()),
		"which is no event of":           sum(handle, stead.Older(func(*Old) *Number { return nil })),
		"lead in a circle":               sum(handle, stead.Older(func(*Old) *Old { return nil })),
		"History is for the kinds":       sum(handle, stead.History(2)),
		"it must be 1 to 1000":           sum(handle, stead.Share(0)),
		"multiply it by a unit":          sum(handle, stead.PurgeAfter(3600)),
		"needs stead.Snapshots":          sum(handle, stead.KeepEvents(5)),
		"both KeepEvents and KeepFor":    sum(handle, stead.KeepEvents(5), stead.KeepFor(time.Hour)),
		"is for steadhttp.Handle":        sum(handle, steadhttp.CrossSiteForms()),
		"no .proto file has the service": stead.EventSourced[Sum]("Unary", "sum", handle),
		"is never called":                stead.EventSourced[Sum]("test.Out", "sum", handle),
		"use stead.Connection":           stead.EventSourced[Sum]("test.Both", "sum", handle),
		"reads no events":                stead.View[*Text]("test.Unary", "sum"),
		"needs a stored name":            stead.Replicated[untagged]("test.Out", "data"),
		"which is not replicated":        stead.Replicated[plain]("test.Out", "data"),
		"cannot hold a time.Time":        stead.Replicated[odd]("test.Out", "data"),
	} {
		failure := fails(t, want, func(t testing.TB) { steadtest.NewEntity(t, function, "id") })
		if !strings.Contains(failure, "function_test.go:") {
			t.Errorf("%q names no line", failure)
		}
	}
}
