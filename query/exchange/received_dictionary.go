package exchange

import (
	"context"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/reduce"
)

// stream is what a port knows about one sender.
//
// INVARIANT: a sender sends all its dictionaries before its first row. From then on, only the port's reader
// accesses them.
type stream struct {
	id           uint32 // index in Port.streams
	hasRows      bool
	dictionaries map[int]*receivedDictionary // by column
}

// receivedDictionary is the sorted dictionary of one column of one sender.
type receivedDictionary struct {
	parts []*column.Batch
	// merged maps the sender's codes to those of Port.Dictionary. It is nil if they are the same.
	merged []int32
}

func (d *receivedDictionary) values() *column.Vector {
	if len(d.parts) > 1 {
		d.parts = []*column.Batch{reduce.Concat(d.parts)}
	}
	return d.parts[0].Cols[0]
}

// addDictionary stores a part of a dictionary. p.mu must be held.
func (p *Port) addDictionary(r *Rows) error {
	b, err := r.decode(p.memory)
	if err != nil {
		return err
	}
	if r.from.hasRows || len(b.Cols) != 1 || !kernel.IsBytewise(b.Cols[0].Type) {
		return sqlerr.New(sqlerr.InternalError, "received an invalid dictionary for column %d", r.DictionaryOf)
	}
	col := int(r.DictionaryOf - 1)
	if r.from.dictionaries[col] == nil {
		r.from.dictionaries[col] = &receivedDictionary{}
	}
	d := r.from.dictionaries[col]
	d.parts = append(d.parts, b)
	size := column.MemoryBytes(b.Cols)
	if err = p.memory.Reserve(size); err == nil {
		p.dictionaryBytes += size
	}
	return err
}

// KeepCodes implements rel.Source.
func (p *Port) KeepCodes(columns []int) { p.wanted = slices.Clone(columns) }

// Dictionary implements rel.Source.
func (p *Port) Dictionary(col int) *column.Vector { return p.kept[col] }

// mergeWanted makes one dictionary for each wanted column that all senders have encoded. It must wait for
// the first row or the end of each sender, and applies no backpressure meanwhile.
func (p *Port) mergeWanted() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	for {
		p.wanted = slices.DeleteFunc(p.wanted, func(col int) bool {
			return slices.ContainsFunc(p.streams, func(s *stream) bool { return s.hasRows && s.dictionaries[col] == nil })
		})
		if p.ctx.Err() != nil {
			return context.Cause(p.ctx)
		}
		if p.err != nil || p.closed {
			return p.err
		}
		if len(p.wanted) == 0 || p.silent <= 0 {
			break
		}
		p.changed.Wait()
	}
	p.kept = map[int]*column.Vector{}
	for _, col := range p.wanted {
		var list []*receivedDictionary
		for _, s := range p.streams {
			if s.hasRows {
				list = append(list, s.dictionaries[col])
			}
		}
		if len(list) > 0 {
			p.kept[col] = mergeDictionaries(list)
		}
		for _, d := range list {
			d.parts = nil // their reservation now covers the merged dictionary
		}
	}
	p.wanted = nil
	return nil
}

// mergeDictionaries returns the sorted union of one or more dictionaries, and maps their codes to it.
func mergeDictionaries(list []*receivedDictionary) *column.Vector {
	if len(list) == 1 {
		return list[0].values()
	}
	left, right := list[:len(list)/2], list[len(list)/2:]
	a, b := mergeDictionaries(left), mergeDictionaries(right)
	out, fromA, fromB := column.New(a.Type, a.N+b.N), make([]int32, a.N), make([]int32, b.N)
	out.Grow(0, a.DataBytes()+b.DataBytes())
	for i, k := 0, 0; i < a.N || k < b.N; {
		order := -1
		if i == a.N {
			order = 1
		} else if k < b.N {
			order = kernel.CompareBytes(a.Type, a.Bytes(i), b.Bytes(k))
		}
		var least []byte
		if order <= 0 {
			least, fromA[i] = a.Bytes(i), int32(out.N)
			i++
		}
		if order >= 0 {
			least, fromB[k] = b.Bytes(k), int32(out.N)
			k++
		}
		out.AppendBytes(least)
	}
	remap(left, fromA)
	remap(right, fromB)
	return out
}

// remap applies table to the merged codes of each dictionary.
func remap(list []*receivedDictionary, table []int32) {
	if len(list) == 1 {
		list[0].merged = table
		return
	}
	for _, d := range list {
		for i, code := range d.merged {
			d.merged[i] = table[code]
		}
	}
}

// translate replaces the codes of a sender by strings, or by the codes of the merged dictionary.
func (p *Port) translate(b *column.Batch, from *stream) *column.Batch {
	if len(from.dictionaries) == 0 {
		return b
	}
	out := &column.Batch{N: b.N, Cols: slices.Clone(b.Cols)} // the receivers of a broadcast share b
	for col, codes := range b.Cols {
		switch d := from.dictionaries[col]; {
		case d == nil:
		case p.kept[col] == nil:
			out.Cols[col] = &column.Vector{}
			out.Cols[col].SetAccount(p.memory)
			p.decoder.Decode(d.values(), codes, out.Cols[col])
		case d.merged != nil:
			renumber(codes, d.merged)
		}
	}
	return out
}
