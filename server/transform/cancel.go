package transform

import (
	"context"
	"weak"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/decode"
)

// cancelableDecoder is a decoder whose stages take their memory and their deadline from a context.
type cancelableDecoder struct {
	*stages
	build   func() error         // replaces stages with new ones
	dropped weak.Pointer[stages] // see RecoverBuffers

	// The arguments of the current call of Decode.
	ctx     context.Context
	reserve func(bytes int) bool
}

// stages is the part of a cancelableDecoder that keeps buffers.
type stages struct {
	ingest.Decoder
	pipelines []*pipeline
}

// newCancelable returns a decoder with the stages that newStages creates from opt, in which it sets Scope and Reserve.
func newCancelable(opt decode.Options, newStages func(decode.Options) (ingest.Decoder, []*pipeline, error)) (ingest.Decoder, error) {
	d := &cancelableDecoder{ctx: context.Background()}
	opt.Scope = func() context.Context { return d.ctx }
	opt.Reserve = func(bytes int) bool { return d.reserve == nil || d.reserve(bytes) }
	d.build = func() error {
		first, pipelines, err := newStages(opt)
		if err == nil {
			d.stages = &stages{first, pipelines}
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

// DropBuffers leaves to the garbage collector all that a decoder of this package keeps from earlier batches, including
// Decoded.Unmatched.
func DropBuffers(dec ingest.Decoder) {
	if d, ok := dec.(*cancelableDecoder); ok {
		d.dropped = weak.Make(d.stages)
		_ = d.build() // the same call has succeeded before
	}
}

// RecoverBuffers undoes the last DropBuffers, unless the garbage collector has reclaimed the buffers, and reports
// whether it did. That is much faster than growing new ones.
func RecoverBuffers(dec ingest.Decoder) bool {
	d, ok := dec.(*cancelableDecoder)
	if !ok {
		return false
	}
	old := d.dropped.Value()
	if old != nil {
		d.stages, d.dropped = old, weak.Pointer[stages]{}
	}
	return old != nil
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
