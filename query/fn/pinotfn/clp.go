package pinotfn

import (
	"fmt"
	"strconv"

	"github.com/alluviumdb/alluvium/query/fn"
)

// These bytes mark variables and escapes in a logtype, the message template of CLP (Compressed Log
// Processor).
const clpInteger, clpWord, clpFloat, clpEscape = 0x11, 0x12, 0x13, '\\'

// registerPinotLogs registers CLPDECODE(logtype, dictionaryVars, encodedVars [, default]), which
// reassembles a log message from the columns that Pinot's CLP decoder writes.
func registerPinotLogs(r *fn.Registry) {
	for _, sig := range optionalSignatures("clpdecode", "text,text[],int8[]", "text", "text") {
		r.PinotRow(sig, func(c *fn.Call, i int) error {
			start := len(c.Out.Data)
			if appendLogMessage(c, i) {
				return c.EndRow()
			}
			if c.Out.Data = c.Out.Data[:start]; len(c.Args) > 3 {
				return c.PutBytes(c.Bytes(3, i))
			}
			return c.PutBytes(nullWord)
		})
	}
}

// appendLogMessage expands the logtype of row i into c.Out.Data. It returns false if a variable is
// missing or malformed.
func appendLogMessage(c *fn.Call, i int) bool {
	words, word, wordsEnd := c.ElementRange(1, i)
	numbers, number, numbersEnd := c.ElementRange(2, i)
	for rest, ok := c.Bytes(0, i), true; len(rest) > 0; rest = rest[1:] {
		switch char := rest[0]; {
		case char == clpWord && word < wordsEnd:
			c.Out.Data, word = append(c.Out.Data, words.Bytes(word)...), word+1
		case char == clpInteger && number < numbersEnd:
			c.Out.Data, number = strconv.AppendInt(c.Out.Data, numbers.Int64s[number], 10), number+1
		case char == clpFloat && number < numbersEnd:
			if c.Out.Data, ok = appendLogFloat(c.Out.Data, uint64(numbers.Int64s[number])); !ok {
				return false
			}
			number++
		case char == clpEscape && len(rest) > 1:
			rest = rest[1:]
			c.Out.Data = append(c.Out.Data, rest[0])
		case char >= clpInteger && char <= clpFloat, char == clpEscape:
			return false
		default:
			c.Out.Data = append(c.Out.Data, char)
		}
	}
	return true
}

// appendLogFloat decodes a CLP float to its original text. From the highest bit, x holds the sign,
// an unused bit, the digits (54 bits), the digit count minus 1 (4 bits) and the fractional digit
// count minus 1 (4 bits).
func appendLogFloat(dst []byte, x uint64) ([]byte, bool) {
	n, behind := int(x>>4&15)+1, int(x&15)+1
	digits := fmt.Sprintf("%0*d", n, x<<2>>10)
	if len(digits) > n || behind > n {
		return dst, false
	}
	if x>>63 != 0 {
		dst = append(dst, '-')
	}
	return fmt.Append(dst, digits[:n-behind], ".", digits[n-behind:]), true
}
