package main

import (
	"testing"

	"stead"
	"stead/steadtest"

	api "example.com/my-sample/gen/my_sample"
	"example.com/my-sample/gen/my_sample/stored"
)

func TestQuantitiesAddUp(t *testing.T) {
	ada := steadtest.NewEntity(t, entity, "ada")
	ada.Given(&stored.ItemAdded{Item: "tea", Quantity: 1})
	ada.When("Add", &api.AddToMySample{Id: "ada", Item: "tea", Quantity: 2}).
		Emits(&stored.ItemAdded{Item: "tea", Quantity: 2}).
		Replies(&api.MySampleContents{Items: map[string]uint32{"tea": 3}})
}

func TestNothingCannotBeAdded(t *testing.T) {
	ada := steadtest.NewEntity(t, entity, "ada")
	ada.When("Add", &api.AddToMySample{Id: "ada", Item: "tea"}).Rejects(stead.InvalidArgument)
}
