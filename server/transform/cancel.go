package transform

import (
	"context"

	"github.com/alluviumdb/alluvium/ingest"
)

// cancelableDecoder is a decoder whose stages take their memory and their deadline from a context.
type cancelableDecoder struct {
	ingest.Decoder
	ctx       context.Context
	pipelines []*pipeline
}

// pipelinesOf returns the pipelines of a record decoder or a tombstone decoder.
func pipelinesOf(d ingest.Decoder) []*pipeline {
	switch d := d.(type) {
	case *decoder:
		return []*pipeline{d.p}
	case *tombstoneDecoder:
		return append(pipelinesOf(d.dec), pipelinesOf(d.keyDecoder)...)
	}
	return nil
}

// HasExpressions reports whether dec evaluates expressions, which Decode can interrupt.
func HasExpressions(dec ingest.Decoder) bool {
	d, ok := dec.(*cancelableDecoder)
	return ok && len(d.pipelines) > 0
}

// Decode calls dec.Decode. If dec is a decoder of this package, its expressions stop once ctx is done.
// They and its jsonb parser take their memory from its scope (see resource.Pool.WithScope).
// After an error the caller must discard out, in which valid records may be rejected or have NULLs.
func Decode(ctx context.Context, dec ingest.Decoder, records []ingest.Record, out *ingest.Decoded) error {
	d, ok := dec.(*cancelableDecoder)
	if !ok {
		dec.Decode(records, out)
		return nil
	}
	d.setContext(ctx)
	defer d.setContext(context.Background())
	d.Decode(records, out)
	return context.Cause(ctx)
}

func (d *cancelableDecoder) setContext(ctx context.Context) {
	d.ctx = ctx
	for _, p := range d.pipelines {
		p.ctx = ctx
	}
}
