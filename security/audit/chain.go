package audit

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"

	"github.com/klauspost/compress/zstd"

	"github.com/alluviumdb/alluvium/api/pb"
)

// An audit log line is an entry's JSON plus its sequence number, the previous line's hash and its
// own hash:
//
//	{"seq":7,"prev":"9f…","at":"…",…,"hash":"c4…"}
//
// The hash is the hex SHA-256 of the bytes before ,"hash":. Blocks store only the entries; sequence
// numbers and hashes are recomputed from the block's First and Prev.
const (
	seqField  = `{"seq":`
	prevField = `,"prev":"`
	hashField = `,"hash":"`
	hashChars = 2 * sha256.Size
)

// Origin is the value of "prev" in the first entry of the hash chain.
var Origin = strings.Repeat("0", hashChars)

// ErrBroken is returned when entries do not match the hash chain.
var ErrBroken = errors.New("the audit log hash chain is broken")

// maxBlockText bounds a block's decompressed size in bytes.
const maxBlockText = 64 << 20

// The shared zstd encoder and decoder. Errors are ignored, because the constructors cannot fail
// with these options.
var (
	packer = sync.OnceValue(func() *zstd.Encoder {
		z, _ := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(2), zstd.WithWindowSize(1<<20))
		return z
	})
	unpacker = sync.OnceValue(func() *zstd.Decoder {
		z, _ := zstd.NewReader(nil, zstd.WithDecoderMaxMemory(maxBlockText))
		return z
	})
)

// Pack compresses newline-delimited JSON entries into block data.
func Pack(entries []byte) []byte { return packer().EncodeAll(entries, nil) }

// Unpack decompresses block data and appends it to dst.
func Unpack(dst, data []byte) ([]byte, error) {
	out, err := unpacker().DecodeAll(data, dst)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrBroken, err)
	}
	return out, nil
}

// Link is a position in the audit log's hash chain: an entry's sequence number and hash.
type Link struct {
	Seq  uint64
	Hash string
}

// String formats the link as seq:hash.
func (l Link) String() string { return strconv.FormatUint(l.Seq, 10) + ":" + l.Hash }

// Chain extends the hash chain from at and returns the last link. It passes each line to f, which
// may be nil and must not retain the line.
func Chain(at Link, entries []byte, f func(seq uint64, line []byte)) (Link, error) {
	var line []byte
	hash := []byte(at.Hash)
	for entry := range bytes.Lines(entries) {
		if len(entry) < 4 || entry[0] != '{' || !bytes.HasSuffix(entry, []byte("}\n")) {
			return at, fmt.Errorf("%w: entry %d is not a JSON object", ErrBroken, at.Seq+1)
		}
		at.Seq++
		line = strconv.AppendUint(append(line[:0], seqField...), at.Seq, 10)
		line = append(append(append(line, prevField...), hash...), `",`...)
		line = append(line, entry[1:len(entry)-2]...)
		sum := sha256.Sum256(line)
		hash = hex.AppendEncode(hash[:0], sum[:])
		if f != nil {
			line = append(append(append(line, hashField...), hash...), `"}`...)
			f(at.Seq, line)
		}
	}
	at.Hash = string(hash)
	return at, nil
}

// Lines returns a block's lines in order, or ErrBroken if they do not match the block's hash.
func Lines(b *pb.AuditBlock) ([][]byte, error) {
	entries, err := Unpack(nil, b.Data)
	if err != nil {
		return nil, fmt.Errorf("entries %d to %d: %w", b.First, b.Last, err)
	}
	var lines [][]byte
	end, err := Chain(Link{b.First - 1, b.Prev}, entries, func(_ uint64, line []byte) { lines = append(lines, bytes.Clone(line)) })
	if err == nil && end != (Link{b.Last, b.Hash}) {
		err = fmt.Errorf("%w: entries %d to %d do not match the hash in the cluster state", ErrBroken, b.First, b.Last)
	}
	if err != nil {
		return nil, err
	}
	return lines, nil
}

// Line is an entry with its position in the hash chain.
type Line struct {
	Seq  uint64 `json:"seq"`
	Prev string `json:"prev"`
	Entry
	Hash string `json:"hash"`
}

// Verifier verifies a sequence of lines offline. The zero value is ready to use.
type Verifier struct {
	// First and Last delimit the verified range. They are zero before the first line.
	First, Last Link
	// Duplicates counts repeated lines, which at-least-once delivery can produce.
	Duplicates int
	// recent holds the hashes of the latest lines, for recognizing duplicates. It is a ring buffer
	// indexed by sequence number.
	recent []string
}

// duplicateWindow is the number of recent lines among which the Verifier recognizes a duplicate. It
// is larger than a batch of exported lines, which may be delivered twice.
const duplicateWindow = 1 << 18

// Add verifies the next line, ignoring any syslog header.
func (v *Verifier) Add(text []byte) (*Line, error) {
	l, err := parseLine(text)
	switch {
	case err != nil:
		return nil, fmt.Errorf("%w after entry %d: %w", ErrBroken, v.Last.Seq, err)
	case v.recent == nil:
		if l.Seq == 1 && l.Prev != Origin {
			return nil, fmt.Errorf("%w: the first entry unexpectedly refers to a previous entry", ErrBroken)
		}
		v.First, v.recent = Link{l.Seq, l.Hash}, make([]string, duplicateWindow)
	case l.Seq <= v.Last.Seq:
		if v.recent[l.Seq%duplicateWindow] != l.Hash {
			return nil, fmt.Errorf("%w: entry %d is followed by an unexpected entry %d", ErrBroken, v.Last.Seq, l.Seq)
		}
		v.Duplicates++
		return l, nil
	case l.Seq != v.Last.Seq+1:
		return nil, fmt.Errorf("%w: entries %d to %d are missing", ErrBroken, v.Last.Seq+1, l.Seq-1)
	case l.Prev != v.Last.Hash:
		return nil, fmt.Errorf("%w: entry %d does not contain the hash of the preceding entry %d", ErrBroken, l.Seq, v.Last.Seq)
	}
	v.Last, v.recent[l.Seq%duplicateWindow] = Link{l.Seq, l.Hash}, l.Hash
	return l, nil
}

// parseLine decodes a line and verifies its hash.
func parseLine(text []byte) (*Line, error) {
	text = bytes.TrimSpace(text[max(bytes.Index(text, []byte(seqField)), 0):])
	l := &Line{}
	if err := json.Unmarshal(text, l); err != nil {
		return nil, fmt.Errorf("could not parse a line as an audit log entry: %w", err)
	}
	hashed, ok := bytes.CutSuffix(text, []byte(hashField+l.Hash+`"}`))
	if sum := sha256.Sum256(hashed); !ok || hex.EncodeToString(sum[:]) != l.Hash {
		return nil, fmt.Errorf("entry %d was modified: hash mismatch", l.Seq)
	}
	return l, nil
}
