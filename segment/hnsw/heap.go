package hnsw

import "math"

// hit packs a distance and a document so that integer order is by distance, then document.
type hit uint64

func newHit(distance float32, doc uint32) hit {
	bits := math.Float32bits(distance)
	bits ^= uint32(int32(bits)>>31) | 1<<31
	return hit(bits)<<32 | hit(doc)
}

func (h hit) doc() uint32 { return uint32(h) }

func (h hit) distance() float32 {
	bits := h.rank()
	return math.Float32frombits(bits ^ (uint32(int32(^bits)>>31) | 1<<31))
}

// rank returns the order-preserving encoding of the distance.
func (h hit) rank() uint32 { return uint32(h >> 32) }

// heap is a max-heap. Storing bitwise complements makes it a min-heap.
type heap []hit

func (h *heap) push(x hit) {
	*h = append(*h, x)
	s, i := *h, len(*h)-1
	for ; i > 0 && s[(i-1)/2] < x; i = (i - 1) / 2 {
		s[i] = s[(i-1)/2]
	}
	s[i] = x
}

func (h *heap) pop() hit {
	s := *h
	top, last := s[0], s[len(s)-1]
	if *h = s[:len(s)-1]; len(s) > 1 {
		h.replace(last)
	}
	return top
}

// replace replaces the maximum with x.
func (h heap) replace(x hit) {
	i := 0
	for child := 1; child < len(h); child = 2*i + 1 {
		if child+1 < len(h) && h[child+1] > h[child] {
			child++
		}
		if h[child] <= x {
			break
		}
		h[i], i = h[child], child
	}
	h[i] = x
}

// wants reports whether x would be among the n smallest hits.
func (h heap) wants(x hit, n int) bool { return len(h) < n || x < h[0] }

// keep adds x, evicting the maximum if the heap has n hits. The caller must check wants first.
func (h *heap) keep(x hit, n int) {
	if len(*h) < n {
		h.push(x)
	} else {
		h.replace(x)
	}
}
