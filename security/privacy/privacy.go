// Package privacy applies a table's privacyConfigs before rows are stored: it hashes, truncates or
// drops values, and recognizes erased data subjects.
//
// Every treatment is idempotent, so rows can pass through again on UPDATE or when copied between
// tables.
package privacy

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"math"
	"os"
	"strconv"
	"unicode/utf8"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// ErrKey is wrapped when a key is unavailable. Callers must wait or fail, never store raw values.
var ErrKey = errors.New("could not read the pseudonymization key")

const (
	// mark is the first byte of a pseudonym. The rest is a truncated HMAC in hex.
	mark                     = '~'
	digestBytes              = (schema.PseudonymLength - 1) / 2
	minKeyBytes, maxKeyBytes = 16, 4096
)

// Column applies one column's privacy rule. It is not safe for concurrent use.
type Column struct {
	// Index is the column's position in the schema.
	Index  int
	rule   schema.Protection
	mac    hash.Hash
	erased map[[digestBytes]byte]bool
	sum    []byte
}

// Columns returns a Column for each rule that applies to s, reading the current keys.
func Columns(cfg *schema.TableConfig, s *schema.Schema) (columns []*Column, err error) {
	if cfg == nil {
		return nil, nil
	}
	for _, rule := range cfg.Ingestion.Privacy {
		c := newColumn(rule, s)
		if c.Index < 0 { // this version of the schema does not have the rule's column
			continue
		}
		if rule.Treatment == schema.TreatHash {
			key, err := readKey(rule.Key)
			if err != nil {
				return nil, fmt.Errorf("column %q: %w: %s: %w", rule.Column, ErrKey, rule.Key, err)
			}
			c.mac = hmac.New(sha256.New, key)
		}
		columns = append(columns, c)
	}
	return columns, nil
}

// Erased returns a predicate for each column that has erased data subjects, keyed by column index.
// The predicate is the column's IsErased method. Unlike Columns, Erased does not read any HMAC key.
func Erased(cfg *schema.TableConfig, s *schema.Schema) map[int]func(column.Value) bool {
	out := map[int]func(column.Value) bool{}
	for _, rule := range cfg.Ingestion.Privacy {
		if c := newColumn(rule, s); c.Index >= 0 && c.Erases() {
			out[c.Index] = c.IsErased
		}
	}
	return out
}

func newColumn(rule schema.Protection, s *schema.Schema) *Column {
	c := &Column{Index: s.Index(rule.Column), rule: rule, erased: map[[digestBytes]byte]bool{}}
	for _, text := range rule.Erased {
		var digest [digestBytes]byte
		hex.Decode(digest[:], []byte(text)) // cannot fail: the digest was validated when the config was parsed
		c.erased[digest] = true
	}
	return c
}

func readKey(reference string) (key []byte, err error) {
	variable, file, _ := schema.ParseKeyReference(reference)
	if key = []byte(os.Getenv(variable)); file != "" {
		if st, err := os.Stat(file); err != nil || !st.Mode().IsRegular() {
			return nil, errors.New("the key file does not exist on this machine")
		}
		f, err := os.Open(file)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		if key, err = io.ReadAll(io.LimitReader(f, maxKeyBytes+1)); err != nil {
			return nil, err
		}
	}
	if key = bytes.TrimRight(key, "\r\n"); len(key) == 0 {
		return nil, errors.New("the key is missing on this machine")
	}
	if len(key) < minKeyBytes || len(key) > maxKeyBytes {
		return nil, fmt.Errorf("the key must be %d to %d bytes long", minKeyBytes, maxKeyBytes)
	}
	return key, nil
}

// Treats reports whether the rule hashes, truncates or drops the column's values.
func (c *Column) Treats() bool { return c.rule.Treatment != "" }

// Treat applies the privacy rule to each value of v and writes the results to dst.
func (c *Column) Treat(dst, v *column.Vector) {
	dst.Reset(v.Type)
	for i := range v.N {
		dst.Append(c.Stored(v.Value(i)))
	}
}

// Stored applies the privacy rule to one value and returns the value to store. The bytes of the
// result are valid until the next call.
func (c *Column) Stored(x column.Value) column.Value {
	switch {
	case x.Null || !c.Treats():
	case c.rule.Treatment == schema.TreatDrop:
		return column.NullValue(x.Type)
	case x.Type.Kind() == schema.KindList:
		elems := &column.Vector{}
		c.Treat(elems, x.List)
		x.List = elems
	case c.rule.Step > 0:
		x.I = floorTo(x.Type, x.I, int64(c.rule.Step))
	case c.rule.Length > 0:
		x.B = prefix(x.B, c.rule.Length)
	case !isPseudonym(x.B):
		c.mac.Reset()
		c.mac.Write(x.B)
		c.sum = c.mac.Sum(c.sum[:0])
		c.sum = hex.AppendEncode(append(c.sum, mark), c.sum[:digestBytes])
		x.B = c.sum[sha256.Size:]
	}
	return x
}

func isPseudonym(b []byte) bool {
	return len(b) == schema.PseudonymLength && b[0] == mark && len(bytes.TrimLeft(b[1:], "0123456789abcdef")) == 0
}

func prefix(b []byte, characters int) []byte {
	end := 0
	for ; characters > 0 && end < len(b); characters-- {
		_, width := utf8.DecodeRune(b[end:])
		end += width
	}
	return b[:end]
}

// floorTo rounds x down to a multiple of step, or up if that would underflow. Infinite times are
// unchanged.
func floorTo(t schema.Type, x, step int64) int64 {
	least := int64(math.MinInt64)
	switch {
	case t.ID == schema.TypeInt16:
		least = math.MinInt16
	case t.Kind() == schema.KindInt32:
		least = math.MinInt32
	case !t.IsInteger():
		step = min(step, math.MaxInt64/1000) * 1000
	}
	if !t.IsInteger() && (x == least || x == -(least+1)) {
		return x
	}
	rest := x % step
	if x -= rest; rest < 0 && x >= least+step {
		x -= step
	}
	return x
}

// Erases reports whether the column has erased subjects.
func (c *Column) Erases() bool { return len(c.erased) > 0 }

// IsErased reports whether a stored value belongs to an erased subject.
func (c *Column) IsErased(x column.Value) bool { return !x.Null && c.erased[digestOf(x)] }

func digestOf(x column.Value) [digestBytes]byte {
	var digits [20]byte
	b := x.B
	if x.Type.IsInteger() {
		b = strconv.AppendInt(digits[:0], x.I, 10)
	}
	sum := sha256.Sum256(b)
	return [digestBytes]byte(sum[:])
}

// Digest returns the hex digest that identifies a stored value in a rule's list of erased data
// subjects.
func Digest(x column.Value) string {
	digest := digestOf(x)
	return hex.EncodeToString(digest[:])
}

// RedactsRejected reports whether a table's rejected records must be redacted.
func RedactsRejected(cfg *schema.TableConfig) bool {
	return cfg != nil && len(cfg.Ingestion.Privacy) > 0
}

// Withheld replaces a redacted record and messages that would quote it.
const Withheld = "(withheld: the table has privacyConfigs)"
