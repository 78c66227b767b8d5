package consume

import (
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment/mutable"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/segstore"
)

func TestBacklogThatCannotFitIsRefused(t *testing.T) {
	const width = 1 << 20
	table := &schema.Table{Schema: &schema.Schema{Fields: []schema.Field{{ID: 1, Name: "s", Type: schema.Text}}}, Config: &schema.TableConfig{}}
	live, err := mutable.New(mutable.Config{Table: table})
	if err != nil {
		t.Fatal(err)
	}
	v := column.New(schema.Text, 1)
	v.AppendString(strings.Repeat("x", width))
	if err := live.Append(&column.Batch{N: 1, Cols: []*column.Vector{v}}); err != nil {
		t.Fatal(err)
	}
	for pool, fits := range map[int64]bool{3 * width: false, 10 * width: true} {
		s := &Service{env: &instance.Env{Config: instance.Config{Memory: resource.NewPool(pool)}}, segments: segstore.NewSet()}
		if err := s.checkFits(&pb.Segment{Partition: clusterstate.WritePartition}, live); (err == nil) != fits {
			t.Errorf("a pool of %d bytes: got %v", pool, err)
		}
	}
}
