package window

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// eachPeerGroup calls f for each peer group [a, b) of each partition [from, to). group starts at 1 in
// each partition.
func (r *run) eachPeerGroup(f func(from, to, a, b uint32, group int)) {
	peers, g := r.rows.Peers, 0
	r.eachPartition(func(from, to uint32) {
		for n := 1; peers[g] < to; n++ {
			f(from, to, peers[g], peers[g+1], n)
			g++
		}
	})
}

func rowNumber(r *run) (*column.Vector, error) {
	out := r.newResult()
	r.eachPartition(func(from, to uint32) {
		for i := from; i < to; i++ {
			out.Int64s[i] = int64(i-from) + 1
		}
	})
	return out, nil
}

func rank(r *run) (*column.Vector, error) {
	out := r.newResult()
	r.eachPeerGroup(func(from, _, a, b uint32, _ int) { fillWith(out.Int64s[a:b], int64(a-from)+1) })
	return out, nil
}

func denseRank(r *run) (*column.Vector, error) {
	out := r.newResult()
	r.eachPeerGroup(func(_, _, a, b uint32, group int) { fillWith(out.Int64s[a:b], int64(group)) })
	return out, nil
}

func percentRank(r *run) (*column.Vector, error) {
	out := r.newResult()
	r.eachPeerGroup(func(from, to, a, b uint32, _ int) {
		x := 0.0
		if to-from > 1 {
			x = float64(a-from) / float64(to-from-1)
		}
		fillWith(out.Float64s[a:b], x)
	})
	return out, nil
}

func cumeDist(r *run) (*column.Vector, error) {
	out := r.newResult()
	r.eachPeerGroup(func(from, to, a, b uint32, _ int) {
		fillWith(out.Float64s[a:b], float64(b-from)/float64(to-from))
	})
	return out, nil
}

// ntile divides each partition into equal buckets, taking the bucket count from the partition's
// first row. If the rows do not divide evenly, the first buckets get one extra row each.
func ntile(r *run) (*column.Vector, error) {
	out := r.newResult()
	arg := r.Args[0]
	var failed error
	r.eachPartition(func(from, to uint32) {
		if arg.IsNull(int(from)) {
			for i := from; i < to; i++ {
				out.SetNull(int(i))
			}
			return
		}
		buckets := int64(arg.Int32s[from])
		if buckets <= 0 {
			failed = sqlerr.New("22014", "argument of ntile must be greater than zero")
			return
		}
		size, larger := int64(to-from)/buckets, int64(to-from)%buckets
		for i := range int64(to - from) {
			n := i / (size + 1)
			if n >= larger {
				n = larger + (i-larger*(size+1))/size
			}
			out.Int32s[int64(from)+i] = int32(n + 1)
		}
	})
	return out, failed
}
