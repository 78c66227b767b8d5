package jsonb

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"strconv"
	"sync"
)

// The kinds of JSON values in PostgreSQL's sort order ("jsonb Indexing" in its manual). An empty
// top-level array sorts before everything else.
const (
	orderEmptyArray byte = iota
	orderNull
	orderString
	orderNumber
	orderBool
	orderArray
	orderObject
)

// AppendOrderKey appends a key whose byte order is PostgreSQL's order of jsonb values. doc must be in
// canonical form. Equal values, such as 1 and 1.0, have the same key, and no key is a prefix of another.
func AppendOrderKey(dst, doc []byte) []byte {
	if string(doc) == "[]" {
		return append(dst, orderEmptyArray)
	}
	// Arrays and objects sort by their element count first, so their keys start with that count.
	// counters holds the position of the count in dst for each open array or object.
	stack := counterStacks.Get().(*[]int)
	counters := (*stack)[:0]
	for len(doc) > 0 {
		var token []byte
		token, doc = nextToken(doc)
		switch c := token[0]; {
		case c == ' ' || c == ',' || c == ':':
			continue
		case c == ']' || c == '}':
			counters = counters[:max(len(counters)-1, 0)]
			continue
		case c == '"' && len(doc) > 0 && doc[0] == ':':
			dst = appendOrderString(dst, token)
			continue
		}
		if len(counters) > 0 {
			counter := dst[counters[len(counters)-1]:]
			binary.BigEndian.PutUint32(counter, binary.BigEndian.Uint32(counter)+1)
		}
		switch token[0] {
		case '[':
			counters, dst = append(counters, len(dst)+1), append(dst, orderArray, 0, 0, 0, 0)
		case '{':
			counters, dst = append(counters, len(dst)+1), append(dst, orderObject, 0, 0, 0, 0)
		case '"':
			dst = appendOrderString(append(dst, orderString), token)
		case 'n':
			dst = append(dst, orderNull)
		case 'f':
			dst = append(dst, orderBool, 0)
		case 't':
			dst = append(dst, orderBool, 1)
		default:
			dst = appendOrderNumber(append(dst, orderNumber), token)
		}
	}
	*stack = counters
	counterStacks.Put(stack)
	return dst
}

// counterStacks holds scratch space for AppendOrderKey, which array functions call for each pair of elements.
var counterStacks = sync.Pool{New: func() any { return new([]int) }}

// nextToken splits a non-empty document after its first string, number, literal or punctuation byte.
func nextToken(doc []byte) (token, rest []byte) {
	n := 1
	if doc[0] == '"' {
		for ; n < len(doc) && doc[n] != '"'; n++ {
			if doc[n] == '\\' {
				n++
			}
		}
		n = min(n+1, len(doc))
	} else if !isPunctuation(doc[0]) {
		for n < len(doc) && !isPunctuation(doc[n]) {
			n++
		}
	}
	return doc[:n], doc[n:]
}

func isPunctuation(c byte) bool {
	return c == ' ' || c == ',' || c == ':' || c == '[' || c == ']' || c == '{' || c == '}'
}

// appendOrderString appends the unescaped string and a NUL, which jsonb strings cannot contain.
func appendOrderString(dst, quoted []byte) []byte {
	if bytes.IndexByte(quoted, '\\') >= 0 {
		var s string
		if json.Unmarshal(quoted, &s) == nil {
			return append(append(dst, s...), 0)
		}
	}
	return append(append(dst, bytes.Trim(quoted, `"`)...), 0)
}

// appendOrderNumber appends the sign, the decimal exponent and the significant digits. The bits of
// a negative number are inverted.
func appendOrderNumber(dst, number []byte) []byte {
	mantissa, negative := bytes.CutPrefix(number, []byte("-"))
	exponent := 0
	if at := bytes.IndexAny(mantissa, "eE"); at >= 0 {
		exponent, _ = strconv.Atoi(string(mantissa[at+1:])) // saturates on overflow
		mantissa, exponent = mantissa[:at], min(max(exponent, -1<<62), 1<<62)
	}
	whole, fraction, _ := bytes.Cut(mantissa, []byte("."))
	digits := bytes.TrimLeft(append(append(make([]byte, 0, 32), whole...), fraction...), "0")
	exponent += len(digits) - len(fraction)
	if len(digits) == 0 {
		return append(dst, 1)
	}
	at := len(dst)
	dst = binary.BigEndian.AppendUint64(append(dst, 2), uint64(exponent)^1<<63)
	dst = append(append(dst, bytes.TrimRight(digits, "0")...), 0)
	if negative {
		for i := at; i < len(dst); i++ {
			dst[i] = ^dst[i]
		}
		dst[at] = 0
	}
	return dst
}
