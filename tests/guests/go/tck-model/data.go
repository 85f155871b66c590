package main

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"stead"
	"stead/replicated"

	tck "example.com/tck-model/gen/stead/tck/v1"
)

var _ = stead.Replicated[Article]("stead.tck.v1.DataModel", "tck-data", stead.Handle("Process", (*Article).process))

// Article is the replicated model: it has data of every type.
type Article struct {
	Count   replicated.Counter                  `stead:"count"`
	Visits  replicated.GrowCounter              `stead:"visits"`
	Closed  replicated.Flag                     `stead:"closed"`
	Title   replicated.Register[*tck.DataTitle] `stead:"title"`
	Tags    replicated.Set[string]              `stead:"tags"`
	Numbers replicated.GrowSet[int64]           `stead:"numbers"`
	Readers replicated.Map[string, Reader]      `stead:"readers"`
	Ready   replicated.Votes                    `stead:"ready"`
}

type Reader struct {
	Likes   replicated.Counter                     `stead:"likes"`
	Amounts replicated.Map[int64, replicated.Flag] `stead:"amounts"`
}

func (a *Article) process(ctx *stead.ReplicatedContext, request *tck.DataRequest) (*tck.DataResponse, error) {
	results := []any{}
	for _, step := range request.Steps {
		var verb, text string
		var n int64
		// A step may end after any word.
		_, _ = fmt.Sscan(step, &verb, &n, &text)
		result := a.take(ctx, verb, n, text)
		if err, isError := result.(error); isError {
			return nil, err
		}
		results = append(results, result)
	}
	encoded, err := json.Marshal(results)
	return &tck.DataResponse{Results: string(encoded)}, err
}

func (a *Article) take(ctx *stead.ReplicatedContext, verb string, n int64, text string) any {
	title := &tck.DataTitle{Text: text}
	switch verb {
	case "count":
		return a.Count.Add(n)
	case "visit":
		return a.Visits.Add(n)
	case "counts":
		return []any{a.Count.Value(), a.Visits.Value()}
	case "close":
		a.Closed.Enable()
	case "closed":
		return a.Closed.Enabled()
	case "write":
		return a.Title.Set(title)
	case "write-first":
		return a.Title.SetWith(title, replicated.ReverseTime())
	case "write-at":
		return a.Title.SetWith(title, replicated.Custom(n))
	case "write-next":
		return a.Title.SetWith(title, replicated.CustomOrNext(n))
	case "title":
		if written, exists := a.Title.Get(); exists {
			return written.Text
		}
	case "tag":
		return a.Tags.Add(text)
	case "tag-long":
		return a.Tags.Add(strings.Repeat("x", int(n)))
	case "untag":
		return a.Tags.Remove(text)
	case "tags":
		found := []any{a.Tags.Len(), a.Tags.Contains(text)}
		for tag := range a.Tags.All() {
			found = append(found, tag)
		}
		return found
	case "number":
		added := 0
		for number := range n {
			if a.Numbers.Add(-number) {
				added++
			}
		}
		return added
	case "numbers":
		var sum int64
		for number := range a.Numbers.All() {
			sum += number
		}
		return []any{a.Numbers.Len(), sum}
	case "like":
		a.Readers.At(text).Amounts.At(n).Enable()
		return a.Readers.At(text).Likes.Add(n)
	case "likes":
		return a.Readers.At(text).Likes.Value()
	case "forget":
		return a.Readers.Remove(text)
	case "readers":
		found := []any{a.Readers.Len(), a.Readers.Contains(text)}
		for name, reader := range a.Readers.All() {
			found = append(found, []any{name, reader.Likes.Value(), slices.AppendSeq([]int64{}, reader.Amounts.Keys())})
		}
		return found
	case "clear":
		a.Tags.Clear()
		a.Readers.Clear()
	case "vote":
		a.Ready.Vote(n > 0)
		tally := a.Ready.Tally()
		return []any{tally.For, tally.Voters, tally.Mine}
	case "delete":
		ctx.DeleteForever()
	default:
		return stead.Reject(stead.InvalidArgument, "there is no step %s", verb)
	}
	return nil
}
