// Package minheap adapts a slice to container/heap, for elements that need not know their position.
package minheap

// Of implements heap.Interface. Index 0 has the element that is before all others.
type Of[T interface{ Before(T) bool }] []T

func (h Of[T]) Len() int           { return len(h) }
func (h Of[T]) Less(i, j int) bool { return h[i].Before(h[j]) }
func (h Of[T]) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }

// Push is for container/heap only.
func (h *Of[T]) Push(x any) { *h = append(*h, x.(T)) }

// Pop is for container/heap only.
func (h *Of[T]) Pop() any {
	last := len(*h) - 1
	x := (*h)[last]
	clear((*h)[last:])
	*h = (*h)[:last]
	return x
}
