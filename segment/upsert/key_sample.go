package upsert

// SampleKeys returns 64-bit hashes of up to n keys, including deleted ones, in O(n) time.
//
// The sample is consistent across indexes: it has the n keys that follow a point on the ring of
// hashes, and the point depends only on round. So if two indexes of at most m keys share a key, both
// samples of a round contain that key with a probability of about n/m, and always if m <= n. The
// points of consecutive rounds spread evenly over the ring (Fibonacci hashing).
//
// Keys whose rows precede First count toward n and m, but are not returned. Neither is the key that is
// all NULL, because producers send records without a key to any partition.
func (x *Index) SampleKeys(round uint64, n int) []uint64 {
	x.mu.Lock()
	defer x.mu.Unlock()
	n = min(n, x.keys.n) // so that no key is visited twice
	sample := make([]uint64, 0, n)
	for _, from := range []uint64{round * golden, 0} {
		for h, row := range x.keys.ascend(from) {
			if n == 0 {
				return sample
			}
			if n--; row >= x.begin && h != x.truncateKey {
				// The keys of a sample have similar high bits, so h.a alone would collide too easily.
				sample = append(sample, mix(h.a)^uint64(h.tag))
			}
		}
	}
	return sample
}
