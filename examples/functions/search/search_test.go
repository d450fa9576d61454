package search

import "testing"

func TestKeepsTheLastIndexes(t *testing.T) {
	indexes = nil
	for i, c := range []struct {
		customer string
		cached   bool
	}{{"a", false}, {"b", false}, {"a", true}, {"c", false}, {"a", true}, {"b", false}} {
		res, err := Handle(t.Context(), Request{c.customer, "to"})
		if err != nil || res.Cached != c.cached || res.Documents == 0 {
			t.Errorf("call %d: %+v, %v", i, res, err)
		}
	}
}
