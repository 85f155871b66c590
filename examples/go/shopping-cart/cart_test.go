package main

import (
	"testing"

	"stead"
	"stead/steadtest"

	api "example.com/shopping-cart/gen/com/example/shoppingcart"
	stored "example.com/shopping-cart/gen/com/example/shoppingcart/persistence"
)

// sample: test
func TestQuantitiesAddUp(t *testing.T) {
	cart := steadtest.NewEntity(t, Carts, "ada")
	cart.Given(&stored.ItemAdded{Item: &stored.LineItem{ProductId: "tea", Quantity: 1}})
	cart.When("AddItem", &api.AddLineItem{UserId: "ada", ProductId: "tea", Quantity: 2}).
		Emits(&stored.ItemAdded{Item: &stored.LineItem{ProductId: "tea", Quantity: 2}})
	cart.When("GetCart", &api.GetShoppingCart{UserId: "ada"}).
		Replies(&api.Cart{Items: []*api.LineItem{{ProductId: "tea", Quantity: 3}}})
}

// sample: end

func TestAnAbsentItemCannotBeRemoved(t *testing.T) {
	cart := steadtest.NewEntity(t, Carts, "ada")
	cart.When("RemoveItem", &api.RemoveLineItem{UserId: "ada", ProductId: "cup"}).Rejects(stead.NotFound)
}
