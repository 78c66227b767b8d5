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

// A line of the trail is the JSON of an entry between its number, the hash of the line before, and its own:
//
//	{"seq":7,"prev":"9f…","at":"…",…,"hash":"c4…"}
//
// The hash is the SHA-256 of the text before ,"hash": in hexadecimal. Blocks hold the entries alone: numbers
// and hashes follow from the block's first and prev.
const (
	seqField  = `{"seq":`
	prevField = `,"prev":"`
	hashField = `,"hash":"`
	hashChars = 2 * sha256.Size
)

// Origin is the hash before the first entry.
var Origin = strings.Repeat("0", hashChars)

// ErrBroken is returned for entries that are not what the chain says.
var ErrBroken = errors.New("the audit log hash chain is broken")

// maxBlockText bounds what a block unpacks to.
const maxBlockText = 64 << 20

// The options of both are valid.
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

// Pack makes the data of a block of entries, each of which is JSON on a line.
func Pack(entries []byte) []byte { return packer().EncodeAll(entries, nil) }

// Unpack appends the entries that Pack was given.
func Unpack(dst, data []byte) ([]byte, error) {
	out, err := unpacker().DecodeAll(data, dst)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrBroken, err)
	}
	return out, nil
}

// Link is a place in the chain: an entry's number and hash.
type Link struct {
	Seq  uint64
	Hash string
}

// String is the form in which people note a link.
func (l Link) String() string { return strconv.FormatUint(l.Seq, 10) + ":" + l.Hash }

// Chain puts entries behind a link and returns the last one's. It gives each line to f, if there is
// one, which must not keep it.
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

// Lines returns the lines of a block's entries, by their numbers from the first on, if they lead to its hash.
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

// Line is an entry in its place.
type Line struct {
	Seq  uint64 `json:"seq"`
	Prev string `json:"prev"`
	Entry
	Hash string `json:"hash"`
}

// Verifier checks lines one after the other, needing nothing but them. The zero value is ready.
type Verifier struct {
	// First and Last are the ends of what was checked, zero before the first line.
	First, Last Link
	// Again counts lines that came a second time, as they may at receivers.
	Again int
	// recent has hashes by their numbers, modulo its length.
	recent []string
}

// maxAgain is how far back a line may repeat one that was checked: further than is sent at once.
const maxAgain = 1 << 18

// Add checks the next line, before which may stand what syslog puts there.
func (v *Verifier) Add(text []byte) (*Line, error) {
	l, err := parseLine(text)
	switch {
	case err != nil:
		return nil, fmt.Errorf("%w after entry %d: %w", ErrBroken, v.Last.Seq, err)
	case v.recent == nil:
		if l.Seq == 1 && l.Prev != Origin {
			return nil, fmt.Errorf("%w: entry 1 must start the chain, but refers to a previous entry", ErrBroken)
		}
		v.First, v.recent = Link{l.Seq, l.Hash}, make([]string, maxAgain)
	case l.Seq <= v.Last.Seq:
		if v.recent[l.Seq%maxAgain] != l.Hash {
			return nil, fmt.Errorf("%w: entry %d is followed by an unexpected entry %d", ErrBroken, v.Last.Seq, l.Seq)
		}
		v.Again++
		return l, nil
	case l.Seq != v.Last.Seq+1:
		return nil, fmt.Errorf("%w: entries %d to %d are missing", ErrBroken, v.Last.Seq+1, l.Seq-1)
	case l.Prev != v.Last.Hash:
		return nil, fmt.Errorf("%w: entry %d does not contain the hash of the preceding entry %d", ErrBroken, l.Seq, v.Last.Seq)
	}
	v.Last, v.recent[l.Seq%maxAgain] = Link{l.Seq, l.Hash}, l.Hash
	return l, nil
}

// parseLine reads a line and holds it against its own hash.
func parseLine(text []byte) (*Line, error) {
	text = bytes.TrimSpace(text[max(bytes.Index(text, []byte(seqField)), 0):])
	l := &Line{}
	if err := json.Unmarshal(text, l); err != nil {
		return nil, fmt.Errorf("a line is not a valid entry: %w", err)
	}
	hashed, ok := bytes.CutSuffix(text, []byte(hashField+l.Hash+`"}`))
	if sum := sha256.Sum256(hashed); !ok || hex.EncodeToString(sum[:]) != l.Hash {
		return nil, fmt.Errorf("entry %d was modified: hash mismatch", l.Seq)
	}
	return l, nil
}
