package build

import (
	"math/bits"
	"runtime"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// boundBitsPerValue sizes the bitmap of distinctLowerBound, which then undercounts by at most about 3%.
const boundBitsPerValue = 16

// distinctLowerBound returns lower bounds on the number of distinct values and, for strings, on
// their total size. It hashes the values into a bitmap, which is much cheaper than building a
// dictionary, and stops once the count exceeds limit. d must hold plain values, not dictionary ids.
//
// If count is at most limit, excess is a lower bound on the distinct strings' total size minus
// shortText bytes for each.
func (d *data) distinctLowerBound(p *plan, limit int) (count, bytes, excess int) {
	width := bits.Len(uint(limit * boundBitsPerValue))
	v, nulls, seen := d.values, d.nullBits(), column.Bitmap(touched[uint64](column.Words(1<<width)))
	isText := v.Kind() == schema.KindBytes
	var keys [keyStep]uint64
	for from := 0; from < d.n && count <= limit; from += keyStep {
		if from%(8*keyStep) == 0 {
			p.yield()
		}
		part := keys[:min(keyStep, d.n-from)]
		hashKeys(v, from, part)
		var warm uint64
		for i, key := range part { // load the words of a batch first, so that their cache misses overlap
			part[i] = spreadHash(spreadHash(key)) >> (64 - width)
			warm += seen[part[i]/64]
		}
		runtime.KeepAlive(warm)
		for i, bit := range part {
			at, row := int(bit), from+i
			if nulls.Get(row) {
				continue
			}
			size := 0
			if isText {
				size = int(v.Offsets[row+1] - v.Offsets[row])
			}
			if seen.Get(at) {
				excess += min(size-shortText, 0) // the value may be a new one whose hash collides
				continue
			}
			seen.Set(at)
			count, bytes, excess = count+1, bytes+size, excess+size-shortText
		}
	}
	return count, bytes, excess
}

// probeValues is the dictionary size at which an accumulator starts to consider switching to plain
// values (see postponeDictionary).
const probeValues = 1 << 15

// maxPostponedText limits the bytes of strings that an accumulator buffers as plain values after
// postponeDictionary. Later rows may repeat long strings, which would exceed the column size limit
// without a dictionary.
const maxPostponedText = 512 << 20

// postponeDictionary switches to plain values if nearly all values so far are distinct. Such a
// column will probably not get a dictionary. If it does, buildDictionary can size its hash table
// once. Integers switch even if they repeat, because a denseSet is cheaper than a large hash table.
// The output file is the same either way.
//
// Builder must not call postponeDictionary, because that would change MemoryBytes. A bulk load uses
// MemoryBytes to split its input into segments, and must split at the same rows if a different
// release resumes it.
func (a *accumulator) postponeDictionary() {
	d := &a.data
	if a.dict == nil || a.postponed || a.dict.values.N < probeValues {
		return
	}
	if k := d.typ.Kind(); k != schema.KindInt32 && k != schema.KindInt64 && a.dict.values.N < d.n-d.n/8 {
		return
	}
	if a.textBytes()/d.n*a.rows > maxPostponedText {
		return
	}
	d.dict, a.dict, a.postponed = a.dict.values, nil, true
	d.materialise()
}

// resumeDictionary switches from plain values back to dictionary ids (undoing postponeDictionary)
// if adding the batch next would exceed limit bytes of string data.
func (a *accumulator) resumeDictionary(next *column.Encoded, limit int) {
	if !a.postponed || a.dict != nil || next.Values.Kind() != schema.KindBytes || a.textBytes()+plainTextBytes(next) <= limit {
		return
	}
	d := &a.data
	a.dict, a.last = newDictEncoder(d.typ), nil
	d.ids, d.values = a.dict.encode(d.values, d.nullBits(), 0, make([]uint32, 0, a.rows)), nil
}

// plainTextBytes returns the total size of the strings in e after dictionary decoding.
func plainTextBytes(e *column.Encoded) (size int) {
	if e.IDs == nil {
		v := e.Values.Flatten()
		return int(v.Offsets[v.N] - v.Offsets[0])
	}
	for i, id := range e.IDs {
		if !e.Nulls.Get(i) {
			size += len(e.Values.Bytes(int(id)))
		}
	}
	return size
}
