package payload

import (
	"bytes"
	"context"
	"slices"

	"github.com/alluviumdb/alluvium/internal/interruptible"
	"github.com/alluviumdb/alluvium/internal/json/jsontext"
)

// Unwrapper removes the layers around JSON records whose format no table config declares. It is not
// safe for concurrent use.
type Unwrapper struct {
	decoder
	// Produced is the number of bytes that Unwrap has decompressed or generated. A value that it
	// could not unwrap counts as the size limit. Callers use it to bound the work for untrusted input.
	Produced int
}

// NewUnwrapper returns an Unwrapper that rejects values larger than maxBytes after decompression. Once ctx has
// ended, it fails for all compressed values.
func NewUnwrapper(ctx context.Context, maxBytes int) *Unwrapper {
	u := &Unwrapper{decoder: decoder{maxBytes: maxBytes}}
	u.checked = interruptible.NewReader(&u.source, ctx.Err)
	return u
}

// Unwrap decompresses a gzip or zstd value. If the value is a CloudWatch Logs subscription message,
// Unwrap returns its events, one per line, in the form that NewLogDecoder describes.
func (u *Unwrapper) Unwrap(value []byte) (_ []byte, err error) {
	if codec := Detect(value); codec != "" {
		value, err = u.decompress(codec, value)
		if u.Produced += len(value); err != nil {
			u.Produced += u.maxBytes
			return nil, err
		}
	}
	if !bytes.Contains(value, []byte(`"logEvents"`)) || jsontext.Field(value, "logEvents") == nil || jsontext.Field(value, "messageType") == nil {
		return value, nil
	}
	events, err := u.flattenLogEvents(value, maxLogExpansion*u.maxBytes)
	if err != nil {
		u.Produced += u.maxBytes
		return nil, err
	}
	if slices.ContainsFunc(events, func(event []byte) bool { return event == nil }) {
		return nil, errEmptyEvent
	}
	value = bytes.Join(events, []byte("\n"))
	u.Produced += len(value)
	return value, nil
}
