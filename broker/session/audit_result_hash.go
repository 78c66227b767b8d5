package session

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"math/bits"
	"strconv"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/rel"
	"github.com/alluviumdb/alluvium/security/audit"
)

// A query result within these limits is buffered completely, so that the query needs only one audit
// entry.
const (
	shortRows  = 4096
	shortBytes = 1 << 20
)

// auditedRows hashes the rows of a result for the audit log.
type auditedRows struct {
	rel.Rows
	auditor *statementAuditor
	digest  resultHash
	started bool
	ahead   []*column.Batch // read ahead and not yet returned
}

// Next implements rel.Rows.
func (r *auditedRows) Next() (*column.Batch, error) {
	if !r.started && r.auditor.synchronous {
		if err := r.bufferUntilLogged(); err != nil {
			r.ahead = nil
			return nil, err
		}
	}
	r.started = true
	if len(r.ahead) == 0 {
		return r.pull()
	}
	b := r.ahead[0]
	r.ahead = r.ahead[1:]
	return b, nil
}

// bufferUntilLogged buffers rows until the query has a durable audit entry. If the result is short, that
// entry records the query's outcome. Otherwise it records only that the query has started.
func (r *auditedRows) bufferUntilLogged() error {
	for size := int64(0); !r.auditor.ex.Paused && r.digest.Rows <= shortRows && size <= shortBytes; {
		b, err := r.pull()
		if b == nil || err != nil {
			return err
		}
		b = b.CloneFlat()
		size += column.MemoryBytes(b.Cols)
		r.ahead = append(r.ahead, b)
	}
	r.auditor.entry.Tables = r.auditor.ex.Runner.Stats().Tables
	return r.auditor.logStart()
}

// pull reads a batch, and logs the outcome after the last one.
func (r *auditedRows) pull() (*column.Batch, error) {
	of := r.auditor
	if of.ended {
		return nil, nil
	}
	b, err := r.Rows.Next()
	if b != nil {
		r.digest.Add(b)
	}
	if b != nil || err != nil {
		return b, err
	}
	e := of.outcome(audit.OK)
	e.Rows, e.ResultHash = &r.digest.Rows, r.digest.String()
	if !of.synchronous || e.ID != "" {
		// The result is not being held back for this entry, so the client may already have rows.
		// Either auditing is asynchronous, or an entry for the start of the query is already
		// durable (e.ID is then set).
		return nil, auditFailureError(of.record(e))
	}
	err = of.rec.Require(e)
	of.ended = err == nil
	return nil, auditFailureError(err)
}

// resultHash is an order-independent hash of a result: the SHA-256 of the row count and of the sum
// of each row's SHA-256. Audit entries store it permanently, so the algorithm must not change. The
// zero value is the hash of no rows.
type resultHash struct {
	sum  [4]uint64
	Rows int64
	buf  []byte
}

// Add adds the rows of a batch.
func (h *resultHash) Add(b *column.Batch) {
	for i := range b.N {
		h.buf = h.buf[:0]
		for _, v := range b.Cols {
			h.buf = appendHashed(h.buf, v, i)
		}
		hash, carry := sha256.Sum256(h.buf), uint64(0)
		for k := range h.sum {
			h.sum[k], carry = bits.Add64(h.sum[k], binary.LittleEndian.Uint64(hash[8*k:]), carry)
		}
	}
	h.Rows += int64(b.N)
}

// String returns the hash: 128 bits in hexadecimal.
func (h *resultHash) String() string {
	b := binary.LittleEndian.AppendUint64(h.buf[:0], uint64(h.Rows))
	for _, part := range h.sum {
		b = binary.LittleEndian.AppendUint64(b, part)
	}
	hash := sha256.Sum256(b)
	return hex.EncodeToString(hash[:16])
}

// Only the leading digits of floats are hashed, because the last digits of a sum depend on the
// order of its terms.
const (
	hashedDigits64 = 10
	hashedDigits32 = 5
)

// appendHashed appends a self-delimiting encoding of a value.
func appendHashed(dst []byte, v *column.Vector, i int) []byte {
	if v.IsNull(i) {
		return append(dst, 0)
	}
	if dst = append(dst, 1); v.Const {
		i = 0
	}
	switch v.Kind() {
	case schema.KindInt32:
		return binary.AppendVarint(dst, int64(v.Int32s[i]))
	case schema.KindInt64:
		return binary.AppendVarint(dst, v.Int64s[i])
	case schema.KindFloat32:
		dst = strconv.AppendFloat(dst, float64(v.Float32s[i])+0, 'e', hashedDigits32-1, 64) // adding 0 normalizes -0
	case schema.KindFloat64:
		dst = strconv.AppendFloat(dst, v.Float64s[i]+0, 'e', hashedDigits64-1, 64)
	case schema.KindBytes:
		b := v.Bytes(i)
		return append(binary.AppendUvarint(dst, uint64(len(b))), b...)
	default:
		dst = textio.FormatText(dst, nil, v, i)
	}
	return append(dst, 0)
}
