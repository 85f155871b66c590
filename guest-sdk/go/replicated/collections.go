package replicated

import (
	"iter"
	"reflect"

	"stead/internal/core"
)

// Set holds distinct elements. One that a node adds while another removes it stays.
type Set[T any] struct{ handle }

func (Set[T]) shape() (string, reflect.Type, error) { return holding[T]("set", nil) }

// Len returns the number of elements.
func (s Set[T]) Len() int {
	data, at := locate(s.handle)
	return data.SetSize(at)
}

// Contains reports whether the element is there.
func (s Set[T]) Contains(element T) bool {
	data, at := locate(s.handle)
	return data.SetContains(at, s.keys().find(element))
}

// All yields the elements in the order of their encodings, so strings are sorted.
func (s Set[T]) All() iter.Seq[T] {
	return func(yield func(T) bool) {
		s.keys().each(func(element T, _ string) bool { return yield(element) })
	}
}

// Add reports whether the element is new.
func (s Set[T]) Add(element T) bool {
	data, at := locate(s.handle)
	return data.SetInsert(at, s.keys().find(element))
}

// Remove reports whether the element was there.
func (s Set[T]) Remove(element T) bool {
	data, _ := locate(s.handle)
	return s.keys().remove(element, data.SetRemove)
}

// Clear removes all elements.
func (s Set[T]) Clear() {
	data, at := locate(s.handle)
	data.SetClear(at)
}

func (s Set[T]) keys() keys[T] {
	data, _ := locate(s.handle)
	return keys[T]{core.LocationOf(s.handle), data.SetContains, data.SetElements}
}

// GrowSet is a set from which nothing is removed. It costs less than a [Set] if elements are added again and again.
type GrowSet[T any] struct{ handle }

func (GrowSet[T]) shape() (string, reflect.Type, error) { return holding[T]("set", nil) }

// Len returns the number of elements.
func (s GrowSet[T]) Len() int { return Set[T](s).Len() }

// Contains reports whether the element is there.
func (s GrowSet[T]) Contains(element T) bool { return Set[T](s).Contains(element) }

// All yields the elements in the order of their encodings, so strings are sorted.
func (s GrowSet[T]) All() iter.Seq[T] { return Set[T](s).All() }

// Add reports whether the element is new.
func (s GrowSet[T]) Add(element T) bool {
	data, at := locate(s.handle)
	return data.SetAdd(at, Set[T](s).keys().find(element))
}

// Map holds replicated data by keys. V is a type of this package, or a struct with fields like an entity's. If one node
// removes a key while another writes there, those writes stay.
type Map[K, V any] struct{ handle }

func (Map[K, V]) shape() (string, reflect.Type, error) {
	return holding[K]("map", reflect.TypeFor[V]())
}

// At returns the data of a key, to read and to change. They are empty if the key is not there; a write adds it.
func (m Map[K, V]) At(key K) V { return m.at(m.keys().find(key)) }

// Len returns the number of keys.
func (m Map[K, V]) Len() int {
	data, at := locate(m.handle)
	return data.MapSize(at)
}

// Contains reports whether the key is there.
func (m Map[K, V]) Contains(key K) bool {
	data, at := locate(m.handle)
	return data.MapContains(at, m.keys().find(key))
}

// Keys yields the keys in the order of their encodings, so strings are sorted.
func (m Map[K, V]) Keys() iter.Seq[K] {
	return func(yield func(K) bool) {
		m.keys().each(func(key K, _ string) bool { return yield(key) })
	}
}

// All is Keys with the data of each.
func (m Map[K, V]) All() iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		m.keys().each(func(key K, stored string) bool { return yield(key, m.at(stored)) })
	}
}

// Remove removes a key with its data, and reports whether it was there.
func (m Map[K, V]) Remove(key K) bool {
	data, _ := locate(m.handle)
	return m.keys().remove(key, data.MapRemove)
}

// Clear removes all keys.
func (m Map[K, V]) Clear() {
	data, at := locate(m.handle)
	data.MapClear(at)
}

func (m Map[K, V]) keys() keys[K] {
	data, _ := locate(m.handle)
	return keys[K]{core.LocationOf(m.handle), data.MapContains, data.MapKeys}
}

func (m Map[K, V]) at(encodedKey string) (value V) {
	core.Bind(reflect.ValueOf(&value).Elem(), core.LocationOf(m.handle).Within(encodedKey))
	return value
}

func eachPaged(read func(at core.Place, after *string) []string, at core.Place, yield func(string) bool) {
	for page := read(at, nil); len(page) > 0; page = read(at, &page[len(page)-1]) {
		for _, encoded := range page {
			if !yield(encoded) {
				return
			}
		}
	}
}
