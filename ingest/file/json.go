package file

import (
	"context"
	"errors"
	"io"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// jsonReader reads a sequence or a top-level array of JSON objects. It only finds object boundaries
// and leaves parsing to ingest/decode.
type jsonReader struct {
	*stream
	recordDecoder
	info  *ingest.FileInfo // attached to each record that findObjects produces
	state jsonState
}

func openJSON(ctx context.Context, in Input, s *schema.Schema, opt Options) (_ *jsonReader, err error) {
	r := &jsonReader{info: &ingest.FileInfo{Partitions: in.Partitions}}
	if r.recordDecoder, err = newRecordDecoder(in, s, opt, "", r.findObjects); err != nil {
		return nil, err
	}
	if r.stream, err = openStream(ctx, in, opt); err != nil {
		return nil, err
	}
	r.skipBOM()
	return r, nil
}

// findObjects splits the buffered input into the next batch of records, one per JSON object.
func (r *jsonReader) findObjects() error {
	for r.records = r.records[:0]; len(r.records) < batchRows; {
		b, err := r.object(len(r.records) > 0)
		if errors.Is(err, errBufferPinned) || errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err
		}
		r.records = append(r.records, ingest.Record{Value: b, File: r.info})
	}
	if r.todo = r.records; len(r.todo) == 0 {
		return io.EOF
	}
	return nil
}

// errBufferPinned reports that the buffer needs a refill while the current batch still points into it.
var errBufferPinned = errors.New("cannot refill the JSON read buffer while the current batch is using it")

// jsonState is the token that the reader expects next.
type jsonState uint8

const (
	jsonStart   jsonState = iota // start of the file: an object or an array of objects
	jsonObjects                  // the next object in a sequence of top-level objects
	jsonFirst                    // after the opening bracket: an object or the closing bracket
	jsonComma                    // after an array element: a comma or the closing bracket
	jsonObject                   // an object, after a comma
	jsonEnd                      // end of the file, after the top-level array has closed
)

// object returns the text of the next JSON object, or io.EOF. pinned means that the caller still
// holds slices of the read buffer, so object returns errBufferPinned instead of refilling the buffer.
func (r *jsonReader) object(pinned bool) ([]byte, error) {
	for {
		r.at = skipBlank(r.buf, r.at)
		if r.at < len(r.buf) {
			b, moved, err := r.token()
			if b != nil || err != nil {
				return b, err
			}
			if moved {
				continue
			}
		}
		if pinned && !r.eof {
			return nil, errBufferPinned
		}
		if !r.fill() {
			return nil, r.atEnd()
		}
	}
}

// atEnd returns io.EOF if the file ended cleanly, and an error otherwise.
func (r *jsonReader) atEnd() error {
	switch {
	case r.err != nil:
		return r.err
	case r.at < len(r.buf):
		return r.bad("the file ends within a JSON object")
	case r.state != jsonStart && r.state != jsonObjects && r.state != jsonEnd:
		return r.bad("the file ends within the top-level JSON array")
	}
	return io.EOF
}

func (r *jsonReader) bad(format string, args ...any) error {
	return &Error{Path: r.in.Path, Row: r.rows + int64(len(r.records)) + 1, Err: corruptf(format, args...)}
}

func (r *jsonReader) takesObject() bool {
	return r.state == jsonObjects || r.state == jsonFirst || r.state == jsonObject
}

// token consumes the next separator or object. moved is false if the object is only partly
// buffered.
func (r *jsonReader) token() (object []byte, moved bool, err error) {
	c := r.buf[r.at]
	switch {
	case r.state == jsonStart:
		r.state = jsonObjects
		if c == '[' {
			r.state = jsonFirst
			r.at++
		}
	case c == ']' && (r.state == jsonFirst || r.state == jsonComma):
		r.state = jsonEnd
		r.at++
	case c == ',' && r.state == jsonComma:
		r.state = jsonObject
		r.at++
	case c == '{' && r.takesObject():
		end := objectEnd(r.buf, r.at)
		if end < 0 {
			return nil, false, nil
		}
		b := r.buf[r.at:end]
		r.at = end
		if r.state != jsonObjects {
			r.state = jsonComma
		}
		return b, true, nil
	default:
		want := [...]string{jsonObjects: "an object", jsonFirst: "an object or ']'", jsonComma: "',' or ']'",
			jsonObject: "an object", jsonEnd: "the end of the file"}
		return nil, false, r.bad("unexpected character %q, expected %s", c, want[r.state])
	}
	return nil, true, nil
}

// objectEnd returns the position after the object that begins at i, or -1 if b ends first. It only
// matches brackets and leaves validation to the decoder.
func objectEnd(b []byte, i int) int {
	depth := 0
	for ; i < len(b); i++ {
		switch b[i] {
		case '{', '[':
			depth++
		case '}', ']':
			if depth--; depth == 0 {
				return i + 1
			}
		case '"':
			for i++; i < len(b) && b[i] != '"'; i++ {
				if b[i] == '\\' {
					i++
				}
			}
		}
	}
	return -1
}

func skipBlank(b []byte, i int) int {
	for i < len(b) && (b[i] == ' ' || b[i] == '\n' || b[i] == '\r' || b[i] == '\t') {
		i++
	}
	return i
}
