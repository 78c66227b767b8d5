package blockarchive

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/segment"
)

// ErrNotArchived is returned if the deep store has no intact copy of a block.
var ErrNotArchived = errors.New("block is not in the deep store")

// Reader reads archived blocks of one table from the packs that existed when it was opened. It
// caches the last pack, so reading blocks in order costs one request per pack. It is not safe for
// concurrent use.
type Reader struct {
	store  objstore.Store
	packs  []pack
	cached map[string][]byte // data of the blocks in the last pack read, by block ID
}

// OpenReader returns a reader for a table's archived blocks. It lists the pack objects written by
// cluster and by its predecessors, the clusters that it was restored from.
func OpenReader(ctx context.Context, store objstore.Store, cluster string, predecessors []string, table uint32) (*Reader, error) {
	packs, err := listPacks(ctx, store, append([]string{cluster}, predecessors...), fmt.Sprintf("%d/", table))
	if err != nil {
		return nil, err
	}
	return &Reader{store: store, packs: packs[table]}, nil
}

// Read returns the verified data of a committed block. After any error other than ErrNotArchived,
// it is unknown whether the deep store has the block.
func (r *Reader) Read(ctx context.Context, b *pb.WriteBlock) ([]byte, error) {
	if data := r.cached[b.Id]; Matches(b, data) {
		return data, nil
	}
	failure := ErrNotArchived
	for i := 0; i < len(r.packs); i++ {
		if !r.packs[i].spans(b) {
			continue
		}
		switch err := r.load(ctx, r.packs[i]); {
		case errors.Is(err, objstore.ErrNotFound), errors.Is(err, segment.ErrCorrupt):
			// Clone first, because the slice may be shared with a Writer.
			r.packs = slices.Delete(slices.Clone(r.packs), i, i+1)
			i--
		case err != nil:
			failure = err
		case Matches(b, r.cached[b.Id]):
			return r.cached[b.Id], nil
		}
	}
	return nil, failure
}

func (r *Reader) load(ctx context.Context, p pack) error {
	body, err := r.store.Get(ctx, p.key())
	if err != nil {
		return err
	}
	defer body.Close()
	raw := bytes.NewBuffer(make([]byte, 0, min(p.bytes, maxUploadBytes)+bytes.MinRead))
	if _, err := raw.ReadFrom(body); err != nil {
		return fmt.Errorf("could not read %s: %w", r.store.URI(p.key()), err)
	}
	r.cached = decodePack(raw.Bytes())
	return nil
}
