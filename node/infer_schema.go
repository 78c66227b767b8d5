package node

import (
	"context"

	"github.com/alluviumdb/alluvium/controller/httpapi/tableapi"
	"github.com/alluviumdb/alluvium/ingest/file"
)

// suggest infers a schema and a table config from a file on behalf of the controller, which does
// not import the file readers.
func (n *Node) suggest(ctx context.Context, table, path string, stream map[string]string) (*tableapi.Suggestion, error) {
	opt := file.Options{S3: n.s3Options(), FS: n.temp}
	opt.Stores = file.NewStores(opt.S3)
	defer opt.Stores.Close()
	inputs, err := file.Find(ctx, []string{path}, opt)
	if err != nil {
		return nil, err
	}
	inf, err := file.Infer(ctx, inputs, file.InferOptions{Table: table, File: opt, Stream: stream})
	if err != nil {
		return nil, err
	}
	return &tableapi.Suggestion{Schema: inf.SchemaJSON, Config: inf.TableJSON, Notes: append([]string{}, inf.Notes...)}, nil
}
