package clusterstate

import (
	"errors"
	"runtime"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

func TestConfigIsParsedOnce(t *testing.T) {
	const objects = 4000
	tab := &pb.Table{Name: "t", Schema: MustParseSchema(`{"schemaName":"t","dimensionFieldSpecs":[{"name":"a","dataType":"INT"}]}`),
		ConfigJson: []byte(`{"tableName":"t_OFFLINE","metadata":{"customConfigs":{"x":[` + strings.Repeat("{},", objects) + `1]}}}`)}
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // a collection may discard the parse
	allocations := testing.AllocsPerRun(5, func() {
		def, err := DecodeTable(tab)
		if err != nil || def.Config.Buckets != 0 {
			t.Fatalf("got %+v and the error %v", def, err)
		}
		def.Config.Buckets = 7 // must not affect the next caller
	})
	if allocations > objects/4 {
		t.Errorf("decoding the table again takes %v allocations", allocations)
	}
}

func TestParsedConfigsAreForgotten(t *testing.T) {
	parsedConfigOf(configDigest{1})
	testutil.Eventually(t, func() error {
		runtime.GC()
		parsedConfigs.Lock()
		defer parsedConfigs.Unlock()
		if _, ok := parsedConfigs.byDigest[configDigest{1}]; ok {
			return errors.New("the entry remains")
		}
		return nil
	})
}
