package build

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
)

func TestLargeIndexesTakeTurns(t *testing.T) {
	for name, indexing := range map[string]schema.IndexingConfig{
		"text": {Text: []string{"s"}},
		"JSON": {JSON: map[string]schema.JSONIndexConfig{"s": {}}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				pool := resource.NewPool(8 << 20)
				write := func(words int) error {
					b, err := NewBuilder(Config{Memory: pool, Table: &schema.Table{
						Schema: &schema.Schema{Fields: []schema.Field{{ID: 1, Name: "s", Type: schema.Text}}},
						Config: &schema.TableConfig{Indexing: indexing},
					}})
					if err != nil {
						return err
					}
					v := column.New(schema.Text, words)
					for i := range words {
						v.AppendString(fmt.Sprintf(`"word%d"`, i))
					}
					if err := b.Add(&column.Batch{N: words, Cols: []*column.Vector{v}}); err != nil {
						return err
					}
					ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
					defer cancel()
					_, err = b.Write(ctx, vfs.OS, t.TempDir()+"/s")
					return err
				}
				const small, large, tooLarge = 100, 10_000, 100_000
				release, err := pool.AwaitTurn(t.Context())
				if err != nil {
					t.Fatal(err)
				}
				if err := write(small); err != nil {
					t.Errorf("a small index: %v", err)
				}
				if err := write(large); !errors.Is(err, context.DeadlineExceeded) {
					t.Errorf("a large index did not wait for the other one; error: %v", err)
				}
				time.AfterFunc(time.Second, release)
				for _, words := range []int{large, tooLarge, large} { // each build must pass the turn on
					if err := write(words); err != nil {
						t.Errorf("%d words: %v", words, err)
					}
				}
			})
		})
	}
}
