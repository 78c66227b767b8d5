package httpapi

import (
	"context"
	"io"
	"net/http"

	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/httpmemory"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
)

// rowBlocks buffers the JSON-encoded rows until the result is complete, because a query that fails
// midway must return only the error. Using a list of blocks avoids copying the whole result as it
// grows.
type rowBlocks struct {
	// encode appends row i of a batch.
	encode func(dst []byte, ctx *fn.Context, b *column.Batch, i int) []byte
	blocks [][]byte
	limit  int64 // maximum size of the buffered result in bytes; 0 means no limit
	held   int64
	memory resource.Reservation
}

// newRowBlocks returns a buffer for rows in Pinot's format. It is charged to the request with the
// given context.
func newRowBlocks(ctx context.Context, limit int64) rowBlocks {
	return rowBlocks{encode: appendRow, limit: limit, memory: resource.Reservation{Account: httpmemory.Of(ctx).Account()}}
}

// rowBlockBytes is the initial capacity of a block.
const rowBlockBytes = 64 << 10

// addResult appends all rows of a result and returns their number. It fails above maxRows rows.
func (r *rowBlocks) addResult(res *session.Result, maxRows int64) (rows int64, err error) {
	err = eachBatch(res, func(b *column.Batch) error {
		if rows += int64(b.N); rows > maxRows {
			return sqlerr.New(sqlerr.ConfigLimitExceeded, "the result has more than %d rows", maxRows).
				WithHint("Add a LIMIT, or request a streaming format such as application/x-ndjson.")
		}
		return r.add(res.FnContext(), b)
	})
	return rows, err
}

// add appends the rows of a batch.
func (r *rowBlocks) add(ctx *fn.Context, b *column.Batch) (err error) {
	defer sqlerr.RecoverAbort(&err)
	for i := range b.N {
		last := len(r.blocks) - 1
		if last < 0 || len(r.blocks[last]) > rowBlockBytes/2 {
			if err := r.begin(); err != nil {
				return err
			}
			last++
		}
		block := r.blocks[last]
		room := cap(block)
		if last > 0 || len(block) > 0 {
			block = append(block, ',')
		}
		block = r.encode(block, ctx, b, i)
		r.blocks[last] = block
		r.held += int64(cap(block) - room)
	}
	return r.check()
}

// begin allocates the next buffer for encoded rows. The first buffer is small, because most query
// results are small.
func (r *rowBlocks) begin() error {
	room := rowBlockBytes
	if len(r.blocks) == 0 {
		room = rowBlockBytes / 64
	}
	r.held += int64(room)
	if err := r.check(); err != nil {
		return err
	}
	r.blocks = append(r.blocks, make([]byte, 0, room))
	return nil
}

func (r *rowBlocks) check() error {
	if r.limit > 0 && r.held > r.limit {
		return sqlerr.New(sqlerr.OutOfMemory, "out of memory: the result exceeds the query memory limit of %d bytes (memory_limit)", r.limit).
			WithHint("Add a LIMIT, raise memory_limit, or request a streaming format such as application/x-ndjson.")
	}
	return r.memory.Set(r.held)
}

// write writes the rows as an array.
func (r *rowBlocks) write(w io.Writer) {
	io.WriteString(w, "[")
	for _, b := range r.blocks {
		w.Write(b)
	}
	io.WriteString(w, "]")
}

// write sends a response, splicing in the pre-encoded rows.
func (h *Handler) write(w http.ResponseWriter, resp *response) {
	if resp.table == nil {
		writeJSON(w, http.StatusOK, resp)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(http.StatusOK)
	b := make([]byte, 0, 1<<10)
	b = append(resp.table.schema.appendTo(append(b, `{"resultTable":{"dataSchema":`...)), `,"rows":`...)
	w.Write(b) // an error means that the client is gone
	resp.table.rows.write(w)
	w.Write(append(resp.appendTo(append(b[:0], "},"...)), '\n'))
}
