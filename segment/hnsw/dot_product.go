package hnsw

// products sets dst[i] to the dot product of q and the quantized vector of docs[i]. len(q) must be
// the padded vector length (the stride). Sums wrap around on overflow, so the order of summation
// does not matter.
var products = productsPlain

func productsPlain(q, codes []int16, docs []uint32, dst []int32) {
	for i, doc := range docs {
		var even, odd int32
		for a, b := q, codes[int(doc)*len(q):][:len(q)]; len(a) >= 4 && len(b) >= 4; a, b = a[4:], b[4:] {
			even += int32(a[0])*int32(b[0]) + int32(a[2])*int32(b[2])
			odd += int32(a[1])*int32(b[1]) + int32(a[3])*int32(b[3])
		}
		dst[i] = even + odd
	}
}
