package fn

import (
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// A tid is PostgreSQL's place of a row: a block of 32 bits and an offset of 16, from 1 on.
// Here it stands for the row's partition and number. The offset has the last offsetBits of a
// number of idBits, which is one of these, with the leading bits that tell them apart:
//
//	00        seq            a row that SQL wrote
//	01        seq            one of the open transaction
//	1         partition seq  a row of a stream
//
// So the ids of a table that SQL writes ascend with the rows.
const (
	idBits        = 47
	offsetBits    = 15
	ownBits       = idBits - 2
	partitionBits = 8
	streamBits    = idBits - 1 - partitionBits
)

// RowIDName is the function that makes the tid of a row of its partition and number.
const RowIDName = "ctid"

// rowID returns the tid of a row; false if it has no room.
func rowID(partition, seq int64) (int64, bool) {
	var id int64
	ok := seq >= 0
	switch {
	case partition != schema.WritePartition:
		id = 1<<(idBits-1) | partition<<streamBits | seq
		ok = ok && partition >= 0 && partition < 1<<partitionBits && seq < 1<<streamBits
	case seq >= schema.PrivateSeq:
		seq -= schema.PrivateSeq
		id, ok = 1<<ownBits|seq, seq < 1<<ownBits
	default:
		id, ok = seq, ok && seq < 1<<ownBits
	}
	return id>>offsetBits<<16 | id&(1<<offsetBits-1) + 1, ok
}

// RowOf returns the partition and number of the row that has a tid; false if none can.
func RowOf(tid int64) (partition, seq int64, ok bool) {
	offset := tid&0xffff - 1
	if offset < 0 || offset >= 1<<offsetBits {
		return 0, 0, false
	}
	id := tid>>16<<offsetBits | offset
	switch {
	case id >= 1<<idBits:
		return 0, 0, false
	case id>>(idBits-1) == 1:
		id &^= 1 << (idBits - 1)
		return id >> streamBits, id & (1<<streamBits - 1), true
	case id>>ownBits == 1:
		return schema.WritePartition, id&^(1<<ownBits) + schema.PrivateSeq, true
	}
	return schema.WritePartition, id, true
}

// registerRowID makes the function behind the column ctid. It is NULL for rows without a
// number, those of batch loads, and for what has no room.
func registerRowID(r *registry) {
	r.row(RowIDName+"(int4,int8) tid null", func(c *call, i int) error {
		if c.isNull(0, i) || c.isNull(1, i) {
			return c.null()
		}
		id, ok := rowID(int64(c.i32(0, i)), c.i64(1, i))
		if !ok {
			return c.null()
		}
		return c.putI64(id)
	})
}

// parseTID reads (block,offset).
func parseTID(s string, t schema.Type) (int64, error) {
	// As in PostgreSQL, whatever surrounds the parentheses is ignored. DuckDB sends quotes there.
	_, inner, open := strings.Cut(s, "(")
	inner, _, closed := strings.Cut(inner, ")")
	block, offset, two := strings.Cut(inner, ",")
	b, err := strconv.ParseUint(strings.TrimSpace(block), 10, 32)
	o, err2 := strconv.ParseUint(strings.TrimSpace(offset), 10, 16)
	if !open || !closed || !two || err != nil || err2 != nil {
		return 0, invalid(t, s)
	}
	return int64(b<<16 | o), nil
}

func appendTID(dst []byte, x int64) []byte {
	dst = strconv.AppendInt(append(dst, '('), x>>16, 10)
	return append(strconv.AppendInt(append(dst, ','), x&0xffff, 10), ')')
}
