package kinesis

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/big"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kinesis/types"

	"github.com/alluviumdb/alluvium/ingest"
)

// An offset has three big-endian parts, so that offsets sort in stream order:
//
//	place  24+ bytes  trim horizon, timestamp, sequence number or shard end
//	sub    4 bytes    0: before the record; 1: after it
//	                  n+1: before user record n >= 1 of a KPL aggregate
//	                  MaxUint32: after the whole aggregate
//	seen   4 bytes    Unix time in seconds up to which the shard was fully read; 0 if unknown
//
// The seen part does not affect where reading resumes. It shows whether unread records may have
// expired in the meantime.
//
// A place starts with a 24-byte number: zero for the trim horizon, Unix milliseconds if it is below
// 2^63, or an AWS sequence number (186 bits). Emulators use sequence numbers of other sizes. One
// below 2^64 follows the prefix smallMark, and an oversized one follows largeMark and a length
// byte. The end of an expired shard sorts last.
const (
	placeBytes = 24
	wordBytes  = 8
	subBytes   = 4
	seenBytes  = 4
	tailBytes  = subBytes + seenBytes
	// maxSeqBytes is the binary size of a 129-digit sequence number, the longest that the Kinesis
	// protocol allows.
	maxSeqBytes = 54
	endMark     = 255 // stored instead of the length byte to encode the end of an expired shard
)

// Values of position.sub for the position after a Kinesis record. subAfter is for a plain record.
// subAfterAll is for a Kinesis Producer Library aggregate, and sorts after the positions of the
// user records inside it.
const (
	subAfter    = 1
	subAfterAll = math.MaxUint32
)

var (
	smallMark = new(big.Int).SetUint64(1<<64 - 1)
	largeMark = new(big.Int).Sub(new(big.Int).Lsh(big.NewInt(1), 8*placeBytes), big.NewInt(1))
)

// kind is the type of a position.
type kind uint8

const (
	atHorizon kind = iota // the trim horizon: the oldest retained record
	atTime
	atRecord
	atEnd // the end of a closed shard whose records have expired
)

// position is a decoded offset.
type position struct {
	kind   kind
	millis int64    // Unix time in milliseconds, if kind is atTime
	seq    *big.Int // Kinesis sequence number, if kind is atRecord
	sub    uint32
	seen   uint32
}

var (
	trimHorizon = position{}.offset()
	shardEnd    = position{kind: atEnd}.offset()
)

func (p position) time() time.Time { return time.UnixMilli(p.millis).UTC() }

// isAfter reports whether the position's record has been fully consumed.
func (p position) isAfter() bool { return p.sub == subAfter || p.sub == subAfterAll }

// index returns the user record index of a position inside an aggregate, and 0 otherwise.
func (p position) index() uint32 {
	if p.sub == 0 || p.isAfter() {
		return 0
	}
	return p.sub - 1
}

// within returns the position of the user record with the given index inside the KPL aggregate at
// p.
func (p position) within(index uint32) position {
	if p.sub = 0; index > 0 {
		p.sub = index + 1
	}
	return p
}

// whole returns the position at the granularity of Kinesis records, without the index into a KPL
// aggregate and without the timestamp in the seen field.
func (p position) whole() position {
	w := position{kind: p.kind, millis: p.millis, seq: p.seq}
	if p.isAfter() {
		w.sub = subAfter
	}
	return w
}

func (p position) before(q position) bool { return p.offset() < q.offset() }

// start converts the position to a Kinesis StartingPosition.
func (p position) start() *types.StartingPosition {
	switch {
	case p.kind == atHorizon:
		return &types.StartingPosition{Type: types.ShardIteratorTypeTrimHorizon}
	case p.kind == atTime:
		return &types.StartingPosition{Type: types.ShardIteratorTypeAtTimestamp, Timestamp: aws.Time(p.time())}
	case p.isAfter():
		return &types.StartingPosition{Type: types.ShardIteratorTypeAfterSequenceNumber, SequenceNumber: aws.String(p.seq.String())}
	}
	return &types.StartingPosition{Type: types.ShardIteratorTypeAtSequenceNumber, SequenceNumber: aws.String(p.seq.String())}
}

// readUntil returns the Unix time in seconds up to which the shard was fully read, or 0 if unknown.
func (p position) readUntil() int64 {
	if p.kind == atTime {
		return max(p.time().Unix(), int64(p.seen))
	}
	return int64(p.seen)
}

func (p position) offset() ingest.Offset {
	b := p.place(make([]byte, 0, placeBytes+wordBytes+tailBytes))
	b = binary.BigEndian.AppendUint32(b, p.sub)
	return ingest.Offset(binary.BigEndian.AppendUint32(b, p.seen))
}

// place appends the first part of the encoded offset: the trim horizon, timestamp, sequence number
// or shard end.
func (p position) place(b []byte) []byte {
	switch p.kind {
	case atTime:
		return appendNumber(b, big.NewInt(p.millis))
	case atEnd:
		return append(appendNumber(b, largeMark), endMark)
	case atRecord:
		return appendSequence(b, p.seq)
	}
	return appendNumber(b, new(big.Int))
}

func appendNumber(b []byte, n *big.Int) []byte {
	b = append(b, make([]byte, placeBytes)...)
	n.FillBytes(b[len(b)-placeBytes:])
	return b
}

func appendSequence(b []byte, n *big.Int) []byte {
	switch {
	case n.IsUint64():
		return binary.BigEndian.AppendUint64(appendNumber(b, smallMark), n.Uint64())
	case n.Cmp(largeMark) < 0:
		return appendNumber(b, n)
	}
	raw := n.Bytes()
	return append(append(appendNumber(b, largeMark), byte(len(raw))), raw...)
}

var errOffset = errors.New("kinesis: invalid offset")

func decodeOffset(o ingest.Offset) (position, error) {
	if len(o) < placeBytes+tailBytes {
		return position{}, fmt.Errorf("%w: too short (%d bytes)", errOffset, len(o))
	}
	b, tail := []byte(o[:len(o)-tailBytes]), []byte(o[len(o)-tailBytes:])
	p, err := decodePlace(new(big.Int).SetBytes(b[:placeBytes]), b[placeBytes:])
	p.sub, p.seen = binary.BigEndian.Uint32(tail), binary.BigEndian.Uint32(tail[subBytes:])
	return p, err
}

// decodePlace decodes the first part of an offset: the trim horizon, timestamp, sequence number or
// shard end. n is the part's leading 24-byte number, and more holds its remaining bytes.
func decodePlace(n *big.Int, more []byte) (position, error) {
	switch {
	case n.Cmp(smallMark) == 0 && len(more) == wordBytes:
		return position{kind: atRecord, seq: n.SetBytes(more)}, nil
	case n.Cmp(largeMark) == 0 && len(more) == 1 && more[0] == endMark:
		return position{kind: atEnd}, nil
	case n.Cmp(largeMark) == 0 && len(more) > placeBytes && len(more) <= 1+maxSeqBytes && int(more[0]) == len(more)-1 && more[1] != 0:
		return position{kind: atRecord, seq: n.SetBytes(more[1:])}, nil
	case len(more) > 0 || n.Cmp(smallMark) == 0 || n.Cmp(largeMark) == 0:
		return position{}, errOffset
	case n.Sign() == 0:
		return position{}, nil
	case n.IsInt64():
		return position{kind: atTime, millis: n.Int64()}, nil
	case n.IsUint64():
		return position{}, errOffset
	}
	return position{kind: atRecord, seq: n}, nil
}

func timePosition(ms int64) position { return position{kind: atTime, millis: max(ms, 1)} }

// sequencePosition reads a sequence number, of any size that the protocol allows.
func sequencePosition(seq string) (position, error) {
	n, ok := new(big.Int).SetString(seq, 10)
	if !ok || seq[0] == '+' || seq[0] == '-' || n.BitLen() > 8*maxSeqBytes {
		return position{}, fmt.Errorf("kinesis: invalid sequence number %q", seq)
	}
	return position{kind: atRecord, seq: n}, nil
}
