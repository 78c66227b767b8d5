package minion

import (
	"context"
	"slices"
	"sync"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/blockcache"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/segment/immutable"
)

// Reading an encrypted segment file decrypts its columns into memory, where they stay until the file is released.
// A segment build includes them in its memory estimate (build.Footprint). A subtask that reads all segments of a
// bucket cannot hold that much, and reads through a block cache instead.

// decryptable returns the leading segments that one merge may decrypt together. They are at least two, so that the merge
// makes progress, and otherwise just enough to make a full segment.
func (w *Work) decryptable(segs []*pb.Segment) []*pb.Segment {
	var bytes int64
	for i := 0; w.m.cfg.Keys != nil && i < len(segs); i++ {
		if bytes > mergeLimit()/2 && i >= 2 {
			return segs[:i]
		}
		bytes += int64(segs[i].Bytes)
	}
	return segs
}

// viewTogether returns a copy of inputs in which encrypted files are read through a block cache. Only one goroutine
// may read them. Call done, once or more, before releasing inputs.
func (w *Work) viewTogether(ctx context.Context, inputs []build.MergeInput) (out []build.MergeInput, done func(), err error) {
	if w.m.cfg.Keys == nil {
		return inputs, func() {}, nil
	}
	limit := mergeLimit() / 8
	all := &inputViews{cache: blockcache.New(blockcache.Config{MemoryBytes: limit}), limit: limit}
	free := w.m.cfg.Memory.Hold(ctx.Done(), 2*limit) // cached and pinned data
	done = sync.OnceFunc(func() {
		all.unloadExcept(nil)
		all.cache.Close()
		all.cache.SetMemoryBytes(0)
		free()
	})
	session := all.cache.Session(ctx)
	out = slices.Clone(inputs)
	for i, in := range inputs {
		if file, ok := in.Segment.(*immutable.Segment); ok && file.Sparse() {
			r, err := file.ViaBlockCache(session)
			if err != nil {
				done()
				return nil, nil, err
			}
			v := &inputView{Segment: file, view: r.View(session), all: all}
			out[i].Segment, all.views = v, append(all.views, v)
		}
	}
	return out, done, nil
}

// inputViews bounds the dictionaries and arrays that the views of a subtask pin in its block cache.
type inputViews struct {
	cache *blockcache.Cache
	limit int64 // of pinned bytes, apart from those of the segment that is being read
	views []*inputView
}

func (all *inputViews) unloadExcept(current *inputView) {
	for _, v := range all.views {
		if v != current {
			v.view.Unload()
		}
	}
}

// inputView is a file whose columns are read through a block cache. They expose no dictionaries or indexes.
type inputView struct {
	segment.Segment
	view *immutable.View
	all  *inputViews
}

// Column implements segment.Segment.
func (v *inputView) Column(id uint32) (segment.Column, error) {
	if v.all.cache.Stats().PinnedBytes-v.view.Held() > v.all.limit {
		v.all.unloadExcept(v)
	}
	return v.view.Column(id)
}
