package group

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// buffer appends the given chunk rows to the buffer of p.
func (pt *partitioner) buffer(p *partition, words []uint64, rows []uint32) error {
	if p.words == nil {
		p.words = pt.s.r.Buf.Uint64s(pt.expected * pt.s.table.p.width)[:0]
		for i := range pt.cols {
			p.cols = append(p.cols, *column.New(pt.cols[i].vec.Type, pt.expected))
		}
	}
	if p.n > 0 && pt.typeChanged(p) {
		if err := pt.fold(p); err != nil {
			return err
		}
	}
	for i := range pt.cols {
		v, dst := pt.cols[i].vec, &p.cols[i]
		if p.n == 0 {
			dst.Reset(v.Type)
		}
		kernel.AppendRows(dst, v, rows)
	}
	p.words = appendWords(p.words, words, pt.s.table.p.width, rows)
	p.n += len(rows)
	return nil
}

// appendWords appends the packed keys of the given rows.
func appendWords(dst, words []uint64, width int, rows []uint32) []uint64 {
	at := len(dst)
	dst = slices.Grow(dst, len(rows)*width)[:at+len(rows)*width]
	switch to := dst[at:]; width {
	case 1:
		for i, row := range rows {
			to[i] = words[row]
		}
	case 2:
		for i, row := range rows {
			to[2*i], to[2*i+1] = words[2*row], words[2*row+1]
		}
	default:
		for i, row := range rows {
			copy(to[i*width:], words[int(row)*width:(int(row)+1)*width])
		}
	}
	return dst
}

// typeChanged reports whether a column's type differs from that of the buffer. The scale of scaled
// numerics can change between chunks.
func (pt *partitioner) typeChanged(p *partition) bool {
	for i := range pt.cols {
		if pt.cols[i].vec.Type != p.cols[i].Type {
			return true
		}
	}
	return false
}

// clearBuffer empties the buffer and retains its capacity.
func (p *partition) clearBuffer() { p.n, p.words = 0, p.words[:0] }

// filledBytes returns the part of bufferedBytes that holds rows. The buffers are allocated for the whole budget at
// once, so their capacity does not show when they are full.
func (pt *partitioner) filledBytes() (n int64) {
	for i := range pt.parts {
		p := &pt.parts[i]
		n += int64(len(p.words)) * 8
		for k := 0; k < len(p.cols) && p.n > 0; k++ {
			n += filledBytes(&p.cols[k])
		}
	}
	return n
}

func filledBytes(v *column.Vector) (n int64) {
	for ; v != nil; v = v.Elems {
		n += column.RowWidth(v.Type)*int64(v.N) + int64(len(v.Data))
	}
	return n
}

// bufferedBytes returns the capacity of the buffers.
func (pt *partitioner) bufferedBytes() int64 {
	n := int64(0)
	for i := range pt.parts {
		p := &pt.parts[i]
		n += int64(cap(p.words)) * 8
		for k := range p.cols {
			n += p.cols[k].MemoryBytes()
		}
	}
	return n
}

func (pt *partitioner) bytes() int64 {
	n := pt.bufferedBytes()
	for i := range pt.parts {
		if s := pt.parts[i].sink; s != nil {
			n += s.Bytes()
		}
	}
	return n
}
