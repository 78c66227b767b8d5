package transform

import (
	"context"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/decode"
)

// cancelableDecoder is a decoder whose stages take their memory and their deadline from a context.
type cancelableDecoder struct {
	ingest.Decoder
	pipelines []*pipeline
	// build replaces the two fields above with new stages.
	build func() error

	// The arguments of the current call of Decode.
	ctx     context.Context
	reserve func(bytes int) bool
}

// newCancelable returns a decoder with the stages that newStages creates from opt, in which it sets Scope and Reserve.
func newCancelable(opt decode.Options, newStages func(decode.Options) (ingest.Decoder, []*pipeline, error)) (ingest.Decoder, error) {
	d := &cancelableDecoder{ctx: context.Background()}
	opt.Scope = func() context.Context { return d.ctx }
	opt.Reserve = func(bytes int) bool { return d.reserve == nil || d.reserve(bytes) }
	d.build = func() error {
		stages, pipelines, err := newStages(opt)
		if err == nil {
			d.Decoder, d.pipelines = stages, pipelines
		}
		return err
	}
	if err := d.build(); err != nil {
		return nil, err
	}
	return d, nil
}

// ReservesMemory reports whether dec is a decoder of this package, which reports its memory to the caller of Decode.
func ReservesMemory(dec ingest.Decoder) bool {
	_, ok := dec.(*cancelableDecoder)
	return ok
}

// DropBuffers frees all that a decoder of this package keeps from earlier batches, including Decoded.Unmatched.
func DropBuffers(dec ingest.Decoder) {
	if d, ok := dec.(*cancelableDecoder); ok {
		_ = d.build() // the same call has succeeded before
	}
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
// reserve, which may be nil, is called for the memory of the rows, as decode.Options.Reserve is. After an error, or if
// reserve has returned false, the caller must discard out, in which valid records may be rejected or have NULLs.
func Decode(ctx context.Context, dec ingest.Decoder, records []ingest.Record, out *ingest.Decoded, reserve func(bytes int) bool) error {
	d, ok := dec.(*cancelableDecoder)
	if !ok {
		dec.Decode(records, out)
		return nil
	}
	d.setLimits(ctx, reserve)
	defer d.setLimits(context.Background(), nil)
	d.Decode(records, out)
	return context.Cause(ctx)
}

func (d *cancelableDecoder) setLimits(ctx context.Context, reserve func(bytes int) bool) {
	d.ctx, d.reserve = ctx, reserve
	for _, p := range d.pipelines {
		p.ctx = ctx
	}
}
