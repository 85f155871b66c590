package stead_test

import (
	"slices"
	"strings"
	"testing"

	"stead"
	"stead/internal/core"
	"stead/replicated"
	"stead/steadtest"
)

type Thread struct {
	Likes   replicated.Counter             `stead:"likes"`
	Replies replicated.Map[string, Thread] `stead:"replies"`
}

func (thread *Thread) Do(_ *stead.ReplicatedContext, name *Text) (*Text, error) {
	thread.Replies.At(name.Value).Likes.Add(1)
	switch name.Value {
	case "spam":
		return nil, stead.Reject(stead.InvalidArgument, "spam")
	case "reset":
		thread.Likes = replicated.Counter{}
	}
	return text(strings.Join(slices.Collect(thread.Replies.Keys()), " ")), nil
}

var threads = stead.Replicated[Thread]("test.Unary", "thread", stead.Handle("Do", (*Thread).Do))

func TestARejectionUndoesReplicatedChanges(t *testing.T) {
	thread := steadtest.NewEntity(t, threads, "id")
	thread.When("Do", text("b"))
	thread.When("Do", text("spam")).Rejects(stead.InvalidArgument)
	thread.When("Do", text("a")).Replies(text("a b"))
}

func TestAnAssignmentToReplicatedDataIsACrash(t *testing.T) {
	fails(t, "assigned to a field", func(t testing.TB) { steadtest.NewEntity(t, threads, "id").When("Do", text("reset")) })
}

func TestARecursiveTypeDeclaresEachFieldOnce(t *testing.T) {
	equal(t, strings.Join((*core.Declaration(threads)).Fields, "; "),
		"likes = counter; replies = map string; replies.* = record; replies.*.likes = counter")
}
