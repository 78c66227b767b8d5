package file

import (
	"cmp"
	"slices"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/json/jsontext"
	"github.com/alluviumdb/alluvium/internal/schema"
)

type jsonReader struct{ *stream }

func (s jsonReader) readAs(to *schema.Schema, opt Options) (Reader, error) {
	return newRecordReader(s.in, to, opt, s.stream, s.eachRecord)
}

// eachRecord emits each object of a sequence or of a top-level array. It only matches brackets, and
// leaves parsing to ingest/decode.
func (s jsonReader) eachRecord(each EachRecord) error {
	info := &ingest.FileInfo{Partitions: s.in.Partitions}
	row, inArray := int64(1), s.skipByte('[')
	for ; s.skipBlank(); row++ {
		switch {
		case inArray && s.skipByte(']'):
			if s.skipBlank() {
				return s.unexpected(row, "the end of the file")
			}
			return s.err
		case inArray && row > 1 && !s.skipByte(','):
			return s.unexpected(row, "',' or ']'")
		case !s.skipBlank():
			return s.truncated(row, "the top-level JSON array")
		case s.buf[s.at] != '{':
			return s.unexpected(row, "an object")
		}
		object := s.nextObject()
		if object == nil {
			return s.truncated(row, "a JSON object")
		}
		if err := each(ingest.Record{Value: object, File: info}); err != nil {
			return err
		}
	}
	if inArray {
		return s.truncated(row, "the top-level JSON array")
	}
	return s.err
}

// skipBlank moves to the next byte that is not white space. It returns false if there is none.
func (s jsonReader) skipBlank() bool {
	for {
		if s.at = jsontext.SkipSpace(s.buf, s.at); s.at < len(s.buf) {
			return true
		}
		if !s.fill() {
			return false
		}
	}
}

// skipByte consumes c if it is the next byte other than white space, and reports whether it did.
func (s jsonReader) skipByte(c byte) bool {
	found := s.skipBlank() && s.buf[s.at] == c
	if found {
		s.at++
	}
	return found
}

// nextObject consumes the object at the read position. It returns nil if the file ends first.
func (s jsonReader) nextObject() []byte {
	end := jsontext.SkipValue(s.buf, s.at)
	for end == len(s.buf) && s.fill() {
		end = jsontext.SkipValue(s.buf, s.at)
	}
	if s.err != nil {
		return nil
	}
	object := s.buf[s.at:end]
	// An object that is not closed would take in a byte after it too.
	if end == len(s.buf) && jsontext.SkipValue(append(slices.Clip(object), ' '), 0) > len(object) {
		return nil
	}
	s.at = end
	return object
}

func (s jsonReader) unexpected(row int64, want string) error {
	return &Error{Path: s.in.Path, Row: row, Err: corruptf("unexpected character %q, expected %s", s.buf[s.at], want)}
}

// truncated returns the read error, or else an error for the early end of the file.
func (s jsonReader) truncated(row int64, within string) error {
	return cmp.Or[error](s.err, &Error{Path: s.in.Path, Row: row, Err: corruptf("the file ends within %s", within)})
}
