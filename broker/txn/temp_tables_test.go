package txn

import (
	"testing"

	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/vfs"
)

func TestTemporaryOIDsDoNotWrap(t *testing.T) {
	temps := TempSpace{made: 1<<27 - 3}
	for range 5 {
		oid, err := temps.nextOID()
		if err != nil {
			return
		}
		if oid < catalog.FirstTempOID {
			t.Fatalf("got the OID %d", oid)
		}
	}
	t.Error("the OIDs did not run out")
}

func TestReadingSpilledBlocksChargesDecodedSize(t *testing.T) {
	spill, err := resource.OpenSpill(vfs.OS, t.TempDir(), 1<<30)
	if err != nil {
		t.Fatal(err)
	}
	tx, x := &Txn{Config: Config{Spill: spill}}, &TempTable{}
	defer tx.Temps.Close()
	zeros := column.New(schema.Int64, 0) // equal numbers take no space in the encoding
	zeros.Resize(tempMemoryBytes / 4)
	if err := tx.AddTempRows(x, &column.Batch{N: zeros.N, Cols: []*column.Vector{zeros}}); err != nil {
		t.Fatal(err)
	}
	if _, err := tx.Temps.reader(resource.NewAccount(1<<20), x)(); sqlerr.Code(err) != sqlerr.OutOfMemory {
		t.Errorf("got %v, want SQLSTATE %s", err, sqlerr.OutOfMemory)
	}
}
