package pushed

import (
	"bytes"
	"encoding/json"

	"github.com/alluviumdb/alluvium/internal/json/jsontext"
)

// The functions in this file only find the ends of JSON records, and leave validation to the decoder.
// A malformed record therefore does not affect its neighbors as long as its quotes and brackets match.

// addNext adds a record whose number is its position in the body.
func (b *batcher) addNext(value []byte) error {
	b.position++
	return b.add(value, b.position)
}

// addNDJSON adds each line as a record. A line that holds a batch is split like a JSON body, and
// counts as one line per record. An array is not a batch if the table stores whole records.
func (b *batcher) addNDJSON(text []byte) (err error) {
	for line := range bytes.Lines(text) {
		line = bytes.TrimRight(line, "\r\n")
		isArray := bytes.HasPrefix(skipSpace(line), []byte("["))
		switch {
		case len(line) == 0:
			b.position++
		case isArray && !b.decoder.storesRecords, !isArray && mayJoinObjects(line):
			err = b.addJSON(line)
		default:
			err = b.addNext(line)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// mayJoinObjects reports whether an opening brace follows a closing one. It spares most lines a full scan.
func mayJoinObjects(line []byte) bool {
	for found := true; found; {
		if _, line, found = bytes.Cut(line, []byte("}")); bytes.HasPrefix(skipSpace(line), []byte("{")) {
			return true
		}
	}
	return false
}

// objectLine precedes an object at the start of a line. It cannot occur within a string, and
// formatters indent nested objects.
const objectLine = "\n{"

// addJSON adds a sequence of objects and arrays. Each object and each element of an array is a record.
// Other text is a record up to the end of its line.
func (b *batcher) addJSON(text []byte) (err error) {
	for text = skipSpace(text); len(text) > 0 && err == nil; {
		var n int
		switch text[0] {
		case '[':
			if n = arrayLength(text); n < 0 {
				return b.addNext(text)
			}
			jsontext.EachItem(text[:n], func(element []byte) bool {
				err = b.addNext(element)
				return err == nil
			})
		case '{':
			if n = jsontext.SkipValue(text, 0); bytes.Contains(text[:n], []byte(objectLine)) && !json.Valid(text[:n]) {
				return b.addObjectLines(text)
			}
			err = b.addNext(text[:n])
		default:
			n = lineLength(text)
			err = b.addNext(bytes.TrimRight(text[:n], "\r\n"))
		}
		text = skipSpace(text[n:])
	}
	return err
}

// addObjectLines adds a text whose first object is not closed and would hide the objects after it.
// It splits the text at each objectLine first.
func (b *batcher) addObjectLines(text []byte) error {
	for {
		n := bytes.Index(text, []byte(objectLine))
		if n < 0 {
			return b.addJSON(text)
		}
		if err := b.addJSON(text[:n]); err != nil {
			return err
		}
		text = text[n+1:]
	}
}

// arrayLength returns the length of the array at the start of text, or -1 if the array is not closed
// or its elements are not separated by commas.
func arrayLength(text []byte) int {
	i := jsontext.SkipSpace(text, 1)
	if i < len(text) && text[i] == ']' {
		return i + 1
	}
	for {
		end := jsontext.SkipValue(text, i)
		switch next := jsontext.SkipSpace(text, end); {
		case end == i || next == len(text):
			return -1
		case text[next] == ']':
			return next + 1
		case text[next] == ',':
			i = jsontext.SkipSpace(text, next+1)
		default:
			return -1
		}
	}
}

func skipSpace(b []byte) []byte { return b[jsontext.SkipSpace(b, 0):] }
