package geofn

import (
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/geo"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
)

func TestHugeGeometriesAreNotCompared(t *testing.T) {
	line := geo.Geometry{Kind: geo.KindLineString, Points: make([]geo.Point, 40_000)}
	v := column.BytesValue(schema.Bytea, line.AppendBytes(nil))
	if _, err := builtins.CallWithin(t, "st_distance", v, v); err == nil || sqlerr.Code(err) != "54000" {
		t.Errorf("got %v, want SQLSTATE 54000", err)
	}
}
