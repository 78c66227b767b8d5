package visibility

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment/mutable"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/instance/instancetest"
)

func TestUncommittedRowsReturnTheirMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pool := resource.NewPool(100)
		u := NewUncommitted(&instance.Env{Config: instance.Config{Memory: pool}}, nil)
		read := func(block string, bytes int64) *uncommittedReader {
			reader := &uncommittedReader{user: "writer", entries: map[string]*uncommittedRows{}}
			reader.cancel = func(error) { go u.release(reader) }
			if err := u.acquire(block, reader).memory.Set(bytes); err != nil {
				t.Fatal(err)
			}
			return reader
		}
		u.release(read("idle", 10))
		read("in use", 80)
		other := pool.OpenFor(context.Background(), "other", 0, nil)
		if err := other.Reserve(30); err != nil || pool.Used() != 40 {
			t.Errorf("after an eviction: got %v, and %d bytes are in use", err, pool.Used())
		}
		time.Sleep(uncommittedTTL + time.Second)
		if pool.Used() != 30 {
			t.Errorf("after the expiry: %d bytes are in use", pool.Used())
		}
	})
}

func TestColumnsOfUncommittedRowsAreCharged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := NewUncommitted(&instance.Env{Config: instance.Config{Memory: resource.NewPool(1 << 20)}}, nil)
		fields := slices.Repeat([]schema.Field{{ID: 1, Type: schema.Int32}}, 1600)
		live, err := mutable.New(mutable.Config{Table: &schema.Table{Schema: &schema.Schema{Fields: fields}, Config: &schema.TableConfig{}}})
		if err != nil {
			t.Fatal(err)
		}
		reader := &uncommittedReader{cancel: func(error) {}, entries: map[string]*uncommittedRows{}}
		defer u.release(reader)
		cached := u.acquire("b", reader)
		cached.live, cached.ids = live, []string{"b"}
		if _, err := u.buildSegment(t.Context(), reader, 1, 0, 0, []plan.UncommittedBlock{{ID: "b"}}, nil); sqlerr.Code(err) != sqlerr.OutOfMemory {
			t.Errorf("got %v, want an error for 3 MB of columns", err)
		}
	})
}

func TestUncommittedSchemaIsDecodedOnce(t *testing.T) {
	table := &clusterview.Table{Def: &schema.Table{Config: &schema.TableConfig{}}}
	reader := &uncommittedReader{blocks: []plan.UncommittedBlock{{SchemaVersion: 2, Schema: []byte("{}")}}, altered: map[uint32]*schema.Table{}}
	first, err := reader.definition(table, 2)
	if second, _ := reader.definition(table, 2); err != nil || first != second {
		t.Errorf("got the definitions %p and %p, and the error %v", first, second, err)
	}
}

// Each ROLLBACK TO SAVEPOINT can leave an entry behind that has its own copy of the definition.
func TestUncommittedSchemaIsCharged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		env := instancetest.NewEnv(t, "server", instancetest.Table(""))
		env.Memory = resource.NewPool(1 << 20)
		altered, err := json.Marshal(&schema.Schema{Fields: []schema.Field{{ID: 1, Type: schema.Text, Default: strings.Repeat("a", 2<<20)}}})
		if err != nil {
			t.Fatal(err)
		}
		blocks := []plan.UncommittedBlock{{ID: "b", SchemaVersion: 2, Schema: altered, Data: []byte{0}}}
		reader := &uncommittedReader{cancel: func(error) {}, entries: map[string]*uncommittedRows{}, blocks: blocks, altered: map[uint32]*schema.Table{}}
		u := NewUncommitted(env, nil)
		defer u.release(reader)
		if _, err := u.buildSegment(t.Context(), reader, instancetest.TableID, 0, 0, blocks, nil); sqlerr.Code(err) != sqlerr.OutOfMemory {
			t.Errorf("got %v, want an error for a definition of 2 MB", err)
		}
	})
}
