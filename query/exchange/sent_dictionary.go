package exchange

import (
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
)

// A receiver decodes most columns at once. Their codes save only copies, which justifies only small
// dictionaries. The codes of a compared column also speed up a sort or a window.
const (
	minDecodedRepeats, minComparedRepeats = 16, 0.5
	// An aggregation only hashes its keys, so it gains less than a sort (see BenchmarkGroupKeys).
	minGroupedRepeats = 4
	// The longest values bound the size of a decoded batch.
	maxDecodedValueBytes, maxComparedValueBytes = 128, 1 << 10
	// Dictionaries cannot spill, so those of one port may take only these fractions of the memory limit.
	decodedMemoryShare, comparedMemoryShare = 1.0 / 128, 1.0 / 8
	// maxDictionaryBytes also bounds them if there is no limit.
	maxDictionaryBytes = 256 << 20
)

// sentDictionary is the state of a column that a Partitioner may get as dictionary codes.
type sentDictionary struct {
	plan.CodeRequest
	// isKey is true for a partitioning key. Its values are hashed once, instead of in each row.
	isKey bool
	// digests has the kernel.StableHashValue of each value of a key, followed by that of NULL.
	digests []uint64
	// divided is true if the column alone determines a row's receiver. Each receiver then gets only its own
	// values, and renumbered maps a code to its position among them.
	divided    bool
	renumbered []int32
}

// requestCodes returns the columns of l that Add accepts as codes.
func (p *Partitioner) requestCodes(l *plan.Leaf) (requests []*plan.CodeRequest) {
	if l.Temporal != nil || p.sampler != nil {
		return nil
	}
	_, isRemote := p.to[0].out.(Copier)
	staysHere := len(p.to) == 1 && !isRemote
	limit := float64(p.ctx.Memory.Limit())
	if limit <= 0 {
		limit = math.Inf(1)
	}
	columns, minRepeats := l.Output, float64(minComparedRepeats)
	if l.Aggregate {
		columns, minRepeats = l.GroupBy, minGroupedRepeats
	}
	for col, e := range columns {
		compared := slices.Contains(p.send.Compared, col)
		if !kernel.IsBytewise(e.Type()) || (staysHere || l.Aggregate) && !compared {
			continue
		}
		d := p.newDictionary(col)
		if d == nil {
			continue
		}
		bytes := limit * decodedMemoryShare / float64(len(columns))
		d.MinRepeats, d.MaxValueBytes = minDecodedRepeats, maxDecodedValueBytes
		if compared {
			bytes = limit * comparedMemoryShare / float64(len(p.send.Compared))
			d.MinRepeats, d.MaxValueBytes = minRepeats, maxComparedValueBytes
		}
		if bytes = min(bytes, maxDictionaryBytes); !d.divided {
			// Each receiver gets the whole dictionary of each server.
			bytes, d.MinRepeats = bytes/float64(max(p.send.Servers, 1)), d.MinRepeats*float64(len(p.to))
		}
		d.MaxBytes = int64(bytes)
		p.dictionaries, requests = append(p.dictionaries, d), append(requests, &d.CodeRequest)
	}
	return requests
}

// newDictionary returns the state of a column, or nil if a partitioning key is computed from its strings.
func (p *Partitioner) newDictionary(col int) *sentDictionary {
	d := &sentDictionary{CodeRequest: plan.CodeRequest{Column: col}}
	for _, key := range p.send.Keys {
		if len(p.to) == 1 || !plan.MayReadColumn(key, col) {
			continue
		}
		if _, d.isKey = key.(*plan.ColRef); !d.isKey {
			return nil
		}
	}
	d.divided = d.isKey && len(p.send.Keys) == 1 && p.send.Heavy == nil
	return d
}

// sendDictionaries sends the dictionaries of the columns that the leaf has chosen to encode.
func (p *Partitioner) sendDictionaries() error {
	p.dictionaries = slices.DeleteFunc(p.dictionaries, func(d *sentDictionary) bool { return d.Dictionary == nil })
	for _, d := range p.dictionaries {
		for i, values := range d.partition(len(p.to)) {
			if err := p.sendDictionary(&p.to[i], d.Column, values); err != nil {
				return err
			}
		}
	}
	return nil
}

// partition returns the dictionary for each receiver.
func (d *sentDictionary) partition(receivers int) []*column.Vector {
	all := d.Dictionary
	if d.isKey {
		d.digests = make([]uint64, all.N+1)
		for code := range all.N {
			d.digests[code] = kernel.StableHashValue(all, code)
		}
		d.digests[all.N] = kernel.StableHashValue(column.NewConst(column.NullValue(schema.Text), 1), 0)
	}
	parts := slices.Repeat([]*column.Vector{all}, receivers)
	if !d.divided {
		return parts
	}
	codes := make([][]uint32, receivers)
	d.renumbered = make([]int32, all.N)
	for code := range all.N {
		to := receiverOf(kernel.StableHashWord(d.digests[code]), receivers)
		d.renumbered[code], codes[to] = int32(len(codes[to])), append(codes[to], uint32(code))
	}
	for i := range parts {
		parts[i] = &column.Vector{}
		kernel.Gather(all, codes[i], parts[i])
	}
	return parts
}

// sendDictionary sends at least one message, because an empty dictionary marks the column as encoded too.
func (p *Partitioner) sendDictionary(r *receiver, col int, values *column.Vector) error {
	whole, step := &column.Batch{N: values.N, Cols: []*column.Vector{values}}, max(values.N, 1)
	if _, isRemote := r.out.(Copier); isRemote {
		step = maxBatchBytes / maxComparedValueBytes
	}
	for from := 0; !r.done && (from == 0 || from < values.N); from += step {
		if err := p.put(r, Rows{Batch: whole.Slice(from, min(from+step, values.N)), DictionaryOf: uint32(col + 1)}); err != nil {
			return err
		}
	}
	return nil
}

// dictionaryOf returns the dictionary of a partitioning key, or nil if the key is not encoded.
func (p *Partitioner) dictionaryOf(key plan.Expr) *sentDictionary {
	for _, d := range p.dictionaries {
		if ref, ok := key.(*plan.ColRef); ok && ref.Index == d.Column {
			return d
		}
	}
	return nil
}

// hashRows equals kernel.StableHashRows of the decoded column, so senders need not agree on an encoding.
func (d *sentDictionary) hashRows(hashes []uint64, codes *column.Vector) {
	for i, code := range codes.Int32s[:len(hashes)] {
		if codes.Nulls.Get(i) {
			code = int32(d.Dictionary.N)
		}
		hashes[i] = kernel.StableHashWord(hashes[i] ^ d.digests[code])
	}
}

// renumber replaces each code by its entry in table.
func renumber(codes *column.Vector, table []int32) {
	for i, code := range codes.Int32s[:codes.N] {
		if !codes.Nulls.Get(i) {
			codes.Int32s[i] = table[code]
		}
	}
}
